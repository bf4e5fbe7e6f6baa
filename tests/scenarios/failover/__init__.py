"""Failovers from the master."""
