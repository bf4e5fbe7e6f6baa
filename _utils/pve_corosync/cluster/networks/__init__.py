"""The networks: which are up, what uses them, and whether one is at fault. Pure."""
