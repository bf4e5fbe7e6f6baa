"""The observed cluster: the facts of its nodes, their quorum, HA and guests. Pure."""
