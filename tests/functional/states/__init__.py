"""The states and the SLS files in Salt's loader."""
