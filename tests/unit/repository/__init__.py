"""Checks of the repository itself: layers, conventions, the manual, the interface and the test tools."""
