"""What is wrong with a cluster, and which command helps. Pure."""
