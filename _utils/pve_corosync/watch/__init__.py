"""The automatic failover and failback. ``cycle.py`` explains how the files work together."""
