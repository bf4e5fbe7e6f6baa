"""What earlier releases promised and stored, and the programs that record it."""
