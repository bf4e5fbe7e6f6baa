"""Commands typed on a simulated cluster, with the real runners, watch and states."""
