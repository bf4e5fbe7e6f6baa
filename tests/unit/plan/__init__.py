"""Tests of ``pve_corosync.plan``."""
