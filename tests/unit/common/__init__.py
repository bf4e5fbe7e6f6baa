"""Tests of the modules beside the packages of ``pve_corosync``, such as ``api`` and ``commands``."""
