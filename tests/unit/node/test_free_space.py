"""Which file systems are reported as full or low."""

import errno
import os
from types import SimpleNamespace

import pytest
from pve_corosync.node import free_space

from tests.support.fakes.disks import FULL_EXT4, fake_disk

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


@pytest.mark.parametrize(
    ("counters", "takes_writes", "error", "writes"),
    [
        pytest.param({}, True, None, 0, id="free space"),
        pytest.param(FULL_EXT4, False, errno.ENOSPC, 1, id="ext4 keeps blocks even from root"),
        pytest.param(FULL_EXT4, True, None, 1, id="root has its reserve"),
        pytest.param({"f_bfree": 3, "f_bavail": 3}, False, errno.ENOSPC, 1, id="tmpfs"),
        pytest.param({"f_ffree": 0, "f_favail": 0}, False, errno.ENOSPC, 1, id="no inodes"),
        pytest.param({"f_ffree": 0, "f_favail": 0, "f_files": 0}, True, None, 0, id="Btrfs"),
        pytest.param({"f_flag": os.ST_RDONLY}, False, errno.EROFS, 0, id="read-only"),
    ],
)
def test_only_a_failed_write_proves_a_full_disk(tmp_path, counters, takes_writes, error, writes):
    with fake_disk(counters, takes_writes) as attempts:
        found = free_space.find_write_error(str(tmp_path / "not/made/yet"))
    assert found == (os.strerror(error) if error else "")
    assert len(attempts) == writes and os.listdir(tmp_path) == []
