"""What status and the checklist see on real daemons."""
