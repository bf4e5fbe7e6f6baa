"""Installing on a cluster that is already damaged."""
