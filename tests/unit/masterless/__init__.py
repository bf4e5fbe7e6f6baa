"""Tests of ``pve_corosync.masterless``."""
