"""Input and output on one node: its files, programs and daemons."""
