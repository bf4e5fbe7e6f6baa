"""Tests of ``pve_corosync.verification``."""
