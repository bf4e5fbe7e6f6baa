"""A cluster in memory: daemons, networks and the functions of its nodes."""
