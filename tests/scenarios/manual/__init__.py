"""The manual's commands and screens."""
