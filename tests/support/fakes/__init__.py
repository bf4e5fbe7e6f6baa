"""Nodes made of folders and fake programs."""
