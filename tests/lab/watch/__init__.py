"""The watch on real daemons."""
