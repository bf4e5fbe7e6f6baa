"""Tests of ``pve_corosync.node``."""
