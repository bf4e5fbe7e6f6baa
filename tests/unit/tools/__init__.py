"""Tests of ``pve_corosync.tools``."""
