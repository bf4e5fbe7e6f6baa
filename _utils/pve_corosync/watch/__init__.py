"""The automatic failover and failback."""
