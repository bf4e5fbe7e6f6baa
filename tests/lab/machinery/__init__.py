"""The lab itself: its machines, faults and saved states."""
