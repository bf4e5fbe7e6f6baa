"""Failovers on real daemons."""
