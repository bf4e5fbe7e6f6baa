"""All clusters of a master, and their metrics."""
