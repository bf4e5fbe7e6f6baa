"""Tests of ``pve_corosync.pillar``."""
