"""Tests that need Salt but no daemon: most load the code with Salt's loader."""
