"""Tests of ``pve_corosync.fleet``."""
