"""What earlier releases promised and stored, on nodes with fake programs."""
