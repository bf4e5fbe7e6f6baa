"""What the public functions share: argument types, the master's settings, errors and exit codes."""
