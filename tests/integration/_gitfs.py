"""Git repositories, and the GitFS configuration of docs/master.md."""

import re
import subprocess

import salt.utils.yaml

from tests.support.package_layout import REPO

PAGE = REPO / "docs/master.md"
ADDRESS = "https://git.example/pve-corosync.git"


def git(folder, *words):
    call = ["git", "-C", str(folder), "-c", "user.name=a", "-c", "user.email=a@b.example", *words]
    subprocess.run(call, check=True, capture_output=True)


def gitfs_lines(address):
    """The configuration of the page, with the address of a repository that is there."""
    block = re.search(r"```yaml\n(# GitFS\n.*?)```", PAGE.read_text(), re.DOTALL)[1]
    return salt.utils.yaml.safe_load(block.replace(ADDRESS, address))
