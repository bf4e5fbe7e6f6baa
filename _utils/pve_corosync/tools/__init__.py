"""Parsers of the output and the files of other programs. Pure."""
