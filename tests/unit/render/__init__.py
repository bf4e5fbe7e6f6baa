"""Tests of ``pve_corosync.render``."""
