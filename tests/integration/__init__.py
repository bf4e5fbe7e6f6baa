"""A real master and real minions, on simulated nodes."""
