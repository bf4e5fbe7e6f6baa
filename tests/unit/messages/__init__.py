"""Tests of ``pve_corosync.messages``."""
