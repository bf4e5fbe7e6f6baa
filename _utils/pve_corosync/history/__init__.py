"""What the journals say of past runs. Pure."""
