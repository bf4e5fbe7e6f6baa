"""Tests of ``pve_corosync.watch``."""
