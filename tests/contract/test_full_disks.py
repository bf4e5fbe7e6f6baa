"""Real file systems count as full exactly when root can no longer write a run's files."""

import contextlib
import os
import subprocess

import pytest
from pve_corosync.node import files


@pytest.fixture(params=["tmpfs", "ext4"])
def disk(request, tmp_path):
    folder, image = tmp_path / "disk", tmp_path / "image"
    folder.mkdir()
    source = ["-t", "tmpfs", "-o", "size=8M", "tmpfs"]
    if request.param == "ext4":
        subprocess.run(["mkfs.ext4", "-q", "-F", "-b", "4096", image, "64M"], check=True)
        source = ["-o", "loop", image]
    subprocess.run(["mount", *source, folder], check=True)
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


def allocate(path, size):
    with path.open("ab") as file:
        os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)


def test_a_disk_is_full_once_a_write_fails(disk):
    assert files.find_unwritable([str(disk)]) == ("", "")
    for size in (2**22, 2**18, 2**12):
        with contextlib.suppress(OSError):
            while True:
                allocate(disk / "log", size)
    with pytest.raises(OSError, match="No space"):
        files.try_disk(str(disk), 1000)
    assert files.find_unwritable([str(disk)])[0] == str(disk), os.statvfs(disk)


@pytest.mark.parametrize("disk", ["ext4"], indirect=True)
def test_the_reserve_of_root_is_free_space(disk):
    allocate(disk / "log", os.statvfs(disk).f_bavail * 4096)
    assert os.statvfs(disk).f_bavail == 0
    files.try_disk(str(disk), 1000)
    assert files.find_unwritable([str(disk)]) == ("", "")
