"""Whether a step or a run has had its effect. Pure."""
