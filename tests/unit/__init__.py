"""Unit tests: a folder for each package of ``pve_corosync``. Shared helpers are in ``tests/support``."""
