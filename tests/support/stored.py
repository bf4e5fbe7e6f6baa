"""The files that earlier releases have stored."""

import pathlib
import shutil

from tests.support.package_layout import REPO

STORED = REPO / "tests/compat/stored"


def restore_master(world, name):
    """Give a simulated master the files of ``NAME-master``."""
    shutil.copytree(STORED / f"{name}-master", pathlib.Path(world.cache, "pve-corosync"), dirs_exist_ok=True)


def is_part_of(part, whole):
    """Return whether a record has every value of an older one."""
    if not isinstance(part, dict):
        return part == whole
    return all(is_part_of(value, whole[key]) for key, value in part.items())
