"""Nodes that join, leave or reboot, and their guests."""
