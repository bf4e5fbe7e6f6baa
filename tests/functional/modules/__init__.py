"""The execution modules in Salt's loader, on nodes with fake programs."""
