"""Setup and removal on a master."""
