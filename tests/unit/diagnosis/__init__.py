"""Tests of ``pve_corosync.diagnosis``."""
