"""The states on real daemons."""
