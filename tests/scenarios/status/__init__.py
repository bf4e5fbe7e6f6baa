"""What status reports and advises."""
