"""Runs from a console or over salt-ssh."""
