"""Single changes to ``/etc/pve``, and the meaning of the errors that pmxcfs returns for them.

Part of the program :mod:`.node.etc_pve`: it does I/O, may hang, and uses only the standard library. Each call
here is one message to all nodes. If pmxcfs does not know whether the other nodes applied a change, the change
is retried until the result is definite (:func:`retry_until_confirmed`). That is safe because messages keep
their order.
"""

from __future__ import annotations

import contextlib
import errno
import os
import time
from collections.abc import Callable

TYPE_CHECKING = False  # importing typing would take a sixth of this program's run time
if TYPE_CHECKING:
    from typing import TypeVar

    _T = TypeVar("_T")

#: errors after which a change is retried. pve-cluster 9.1.10 returns EIO if the change was sent but not
#: confirmed, and EBUSY if it was not sent; older versions return EBUSY for both. A broken database returns
#: EIO once and then accepts no change (dcdb.c dcdb_send_fuse_message, dcdb_deliver).
UNCONFIRMED = (errno.EIO, errno.EBUSY)
#: errors after which the change may have been applied all the same. Older versions of pve-cluster return
#: EPERM for a change that was in flight when quorum was lost.
MAY_BE_APPLIED = (*UNCONFIRMED, errno.EPERM)
#: seconds between two attempts at a change to ``/etc/pve`` whose result pmxcfs has not confirmed.
PAUSE_S = 0.25


class Refused(Exception):
    """The operation was refused; the message gives the reason and the remedy."""


def retry_until_confirmed(base: str, change: Callable[[], _T], end: float) -> _T:
    """Retry a change until pmxcfs confirms or refuses it, and return its result.

    :param base: The path of ``/etc/pve``.
    :param change: The function that makes the change. It must cope with an earlier attempt that has taken
        effect.
    :param end: The deadline, on the monotonic clock.
    :raises OSError: pmxcfs has refused the change, or the deadline has passed. At the deadline, an earlier
        EIO is raised instead of the last error, because it may mean that the database is broken.
    """
    last_error: OSError | None = None
    while True:
        try:
            return change()
        except OSError as exc:
            if exc.errno not in UNCONFIRMED:
                raise
            last_error = last_error if last_error and last_error.errno == errno.EIO else exc
            if time.monotonic() >= end:
                raise last_error from None
        time.sleep(PAUSE_S)
        require_mounted(base)


def require_mounted(base: str) -> None:
    """Raise OSError if pmxcfs is not mounted: a file written to the mount point would block its start."""
    if not os.path.islink(os.path.join(base, "local")):
        raise OSError(errno.ENOTCONN, "not mounted", base)


def make_parents(base: str, path: str) -> None:
    """Create the missing folders above a path in ``/etc/pve``, but never in the bare mount point."""
    parent = os.path.dirname(path)
    # Call mkdir only for a missing folder, because pmxcfs sends a mkdir to the cluster as a message.
    if not os.path.isdir(parent):
        # The folder is also missing if pve-cluster has stopped since the caller's own check.
        require_mounted(base)
        make_parents(base, parent)
        mkdir(parent)


def mkdir(path: str) -> bool:
    """Create a directory; return False if it already exists."""
    try:
        os.mkdir(path)
    except FileExistsError:
        return False
    return True


def create(path: str, data: bytes) -> None:
    """Create or replace a file with a single write: each write() to pmxcfs is one message to the cluster."""
    unlink(path)
    handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o640)
    try:
        if os.write(handle, data) != len(data):
            raise Refused(f"{path}: pmxcfs took only a part of the bytes: is its database full?")
    finally:
        os.close(handle)


def unlink(path: str) -> None:
    """Remove a file if it exists."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
