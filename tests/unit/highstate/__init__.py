"""Tests of ``pve_corosync.highstate``."""
