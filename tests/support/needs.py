"""What some tests need of the machine: where it is missing, the test is skipped."""

import os
import shutil
import subprocess

import pytest


def need(*programs, root=False, network=False):
    """Skip the test unless these programs are there, and root or a network of its own can be had."""
    for name in programs:
        if not shutil.which(name):
            pytest.skip(f"there is no {name} here")
    if root and os.geteuid():
        pytest.skip("only root may do this")
    if network and subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False).returncode:
        pytest.skip("who runs this may not make a network namespace")
