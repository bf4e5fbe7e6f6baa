"""Rebooting, adding, rebuilding and removing nodes, recovering their guests, and the QDevice."""
