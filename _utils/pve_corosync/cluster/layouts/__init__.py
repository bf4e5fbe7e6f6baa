"""The layouts of a cluster: the active, effective, recorded and pinned one. Pure."""
