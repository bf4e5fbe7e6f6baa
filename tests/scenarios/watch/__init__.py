"""Automatic failover and failback."""
