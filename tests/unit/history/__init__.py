"""Tests of ``pve_corosync.history``."""
