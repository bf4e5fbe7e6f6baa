"""Tests of ``pve_corosync.cluster.layouts``."""
