"""The wrappers for salt-ssh."""
