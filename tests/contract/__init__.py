"""The stand-ins and the parsers against the real programs."""
