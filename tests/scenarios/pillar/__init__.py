"""Pillars that are invalid, edited or in conflict."""
