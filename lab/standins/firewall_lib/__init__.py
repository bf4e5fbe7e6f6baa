"""The parts of the stand-in for pve-firewall."""
