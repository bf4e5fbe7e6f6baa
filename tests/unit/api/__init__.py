"""Tests of ``pve_corosync.api``."""
