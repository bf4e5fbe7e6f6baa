"""Tests of ``pve_corosync.conf``."""
