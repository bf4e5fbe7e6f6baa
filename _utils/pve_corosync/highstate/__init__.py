"""The state ``ring_layout``: which layout highstate enforces, and how."""
