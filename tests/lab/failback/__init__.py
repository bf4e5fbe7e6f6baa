"""Failbacks and planned changes of the links on real daemons."""
