"""A file system with chosen counters, as ``node.free_space`` sees it."""

import contextlib
import errno
import os
import tempfile
import types
from unittest import mock

from pve_corosync.node import free_space

ROOMY = {
    "f_frsize": 4096,
    "f_flag": 0,
    **dict.fromkeys(("f_blocks", "f_bfree", "f_bavail", "f_files", "f_ffree", "f_favail"), 10**6),
}
#: ext4 keeps 2 % of its blocks, at most 4,096, for its own use; ``tests/contract/test_full_disks.py``.
FULL_EXT4 = {"f_bfree": 4096, "f_bavail": 0}


@contextlib.contextmanager
def fake_disk(counters, takes_writes):
    """Yield the folders that have had a test write."""
    attempts = []

    def open_temporary(**options):
        attempts.append(options["dir"])
        if not takes_writes:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return tempfile.TemporaryFile(**options)

    with (
        mock.patch.object(os, "statvfs", lambda path: types.SimpleNamespace(**ROOMY | counters)),
        mock.patch.object(free_space, "tempfile", types.SimpleNamespace(TemporaryFile=open_temporary)),
    ):
        yield attempts
