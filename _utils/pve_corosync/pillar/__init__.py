"""Validating and parsing the pillar, and resolving its layouts. Pure."""
