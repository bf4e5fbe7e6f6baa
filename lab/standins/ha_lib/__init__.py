"""The parts of the stand-ins for ha-manager, its two daemons, and pvesh."""
