"""``pve_corosync.adapters`` against Salt's own code."""
