"""Tests of ``pve_corosync.adapters``."""
