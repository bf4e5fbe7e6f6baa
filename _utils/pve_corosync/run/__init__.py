"""The sequences that change a cluster. A backend gives them the nodes, the clock and the journal."""
