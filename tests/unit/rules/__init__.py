"""Tests of ``pve_corosync.rules``."""
