"""Failbacks, planned changes and their rollbacks."""
