"""Nodes that reboot, join or leave, their guests, and the QDevice, on real daemons."""
