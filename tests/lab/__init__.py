"""Booted nodes with real daemons."""
