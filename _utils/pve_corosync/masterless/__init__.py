"""Status, failover and rollback on a node, without a master."""
