"""Installations and upgrades, typed as the manual gives them."""
