"""Which file systems are reported as low."""

import os
from types import SimpleNamespace

import pytest
from pve_corosync.node import free_space

GIB = 2**30


@pytest.mark.parametrize(
    ("size_gib", "free_gib", "inodes", "free_inodes", "lacking"),
    [
        (96, 50, 1000, 500, {}),
        (96, 9, 1000, 500, {"space": 9}),
        (96, 50, 1000, 40, {"inodes": 4}),
        (96, 1, 1000, 0, {"space": 1, "inodes": 0}),
        (4000, 100, 1000, 500, {}),  # a pool that the guests fill
        (2, 1, 0, 0, {}),  # Btrfs
    ],
)
def test_a_file_system_is_reported_once_for_each_thing_that_it_lacks(
    tmp_path, monkeypatch, size_gib, free_gib, inodes, free_inodes, lacking
):
    state = {"f_blocks": size_gib, "f_bavail": free_gib, "f_files": inodes, "f_favail": free_inodes}
    monkeypatch.setattr(os, "statvfs", lambda path: SimpleNamespace(f_frsize=GIB, **state))
    rows = free_space.list_low_disks([str(tmp_path), str(tmp_path / "not/made/yet")])
    assert sorted((row["lacks"], row["percent"]) for row in rows) == sorted(lacking.items())
    assert all(os.path.ismount(row["folder"]) for row in rows)
