"""Facts, pillars and files as plain data."""
