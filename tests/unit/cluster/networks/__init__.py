"""Tests of ``pve_corosync.cluster.networks``."""
