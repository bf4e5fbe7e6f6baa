"""What highstate keeps and changes."""
