"""Tests of ``pve_corosync.run``."""
