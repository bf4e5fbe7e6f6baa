"""Tests of ``pve_corosync.members``."""
