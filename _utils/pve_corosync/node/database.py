"""The database of pmxcfs, /var/lib/pve-cluster/config.db: what is in it, and copies of it.

One table ``tree``, a row for each file and directory of ``/etc/pve``; the row of inode 0 has the version and
the time of the last change of all (pve-cluster ``src/pmxcfs/database.c``). It is read by SQLite's own means
beside the running pmxcfs, which writes every change to it before it answers.

pmxcfs holds no lock on it after its fork, so SQLite takes any other connection for the only one. Unless that
is read-only, it deletes the write-ahead log when it closes, and a crash then loses all later changes. Unless
it has ``readonly_shm`` too, it truncates the log's index, which pmxcfs has mapped: a write at that moment
kills pmxcfs with SIGBUS (both seen with pve-cluster 9.1.6).
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator
from typing import Any

from pve_corosync.node import files
from pve_corosync.tools.file_digests import compute_digests

CONFIG_DB = "/var/lib/pve-cluster/config.db"
HALVES = f"{files.STATE_DIR}/halves"
HALVES_KEPT = 10
#: seconds to wait for pmxcfs's own lock.
BUSY_S = 5.0
# DT_DIR, DT_REG
DIRECTORY = 4
FILE = 8


class DatabaseError(OSError):
    """The database cannot be read or copied; the text says why and what to do."""


def index() -> dict | None:
    """Return ``{"version", "mtime", "files": {path: digest}}`` of the database, None where there is none.

    ``tools.file_digests`` explains the digests.

    :raises DatabaseError: it cannot be read.
    """
    path = files.path(CONFIG_DB)
    return _index(_rows(path)) if os.path.exists(path) else None


def save(name: str) -> dict:
    """Copy the database, and every file of it as it is in /etc/pve, below /var/lib/pve-corosync/halves/NAME.

    What is there already under that name is kept: it was saved before the halves met.

    :param name: the name of the run.
    :returns: ``{"folder", "version", "mtime", "files"}`` as :func:`index`, of the copy.
    :raises DatabaseError: there is no database, or no complete copy of it.
    """
    folder = f"{HALVES}/{name}"
    target = files.path(folder)
    copy = os.path.join(target, "config.db")
    if not os.path.exists(copy):
        os.makedirs(target, mode=0o700, exist_ok=True)
        os.chmod(target, 0o700)
        _copy(files.path(CONFIG_DB), copy)
        _remove_old_copies(target)
    rows = _rows(copy)
    for place, data in _contents(rows).items():
        path = os.path.join(target, "pve", place)
        os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
        files.replace(path, data, 0o600)
    return {"folder": folder} | _index(rows)


def _remove_old_copies(newest: str) -> None:
    """Keep a copy and the latest others, :data:`HALVES_KEPT` in all."""
    others = [entry.path for entry in os.scandir(os.path.dirname(newest)) if entry.path != newest]
    for folder in sorted(others, key=files.changed, reverse=True)[HALVES_KEPT - 1 :]:
        shutil.rmtree(folder, ignore_errors=True)


def _copy(source: str, target: str) -> None:
    if not os.path.exists(source):
        raise DatabaseError(f"{source} does not exist: is pve-cluster installed here?")
    temporary = f"{target}.part"
    files.remove(temporary)
    os.close(os.open(temporary, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600))
    with _open(source) as database, _open(temporary, "rw") as copy:
        database.backup(copy)
    os.replace(temporary, target)


@contextlib.contextmanager
def _open(path: str, mode: str = "ro") -> Iterator[Any]:
    """Open a database; its errors become DatabaseError."""
    try:
        import sqlite3  # every job of a node loads this file, and hardly one asks for the database
    except ImportError:
        raise DatabaseError(f"{path} cannot be read: this Python has no sqlite3") from None
    uri = f"file:{path}?mode={mode}"
    if mode == "ro" and os.path.exists(f"{path}-shm"):  # without that file, no pmxcfs runs
        uri += "&readonly_shm=1"
    try:
        database = sqlite3.connect(uri, uri=True, timeout=BUSY_S)
        with contextlib.closing(database):
            yield database
    except sqlite3.Error as exc:
        raise DatabaseError(f"{path} cannot be {'read' if mode == 'ro' else 'written'}: {exc}") from exc


def _rows(path: str) -> list[tuple]:
    with _open(path) as database:
        return database.execute("SELECT inode, parent, version, mtime, type, name, data FROM tree").fetchall()


def _index(rows: list[tuple]) -> dict:
    version, mtime = next(((row[2], row[3]) for row in rows if row[0] == 0), (0, 0))
    digests = compute_digests(_contents(rows), files.read(files.path(files.AUTHKEY)) or os.urandom(32))
    return {"version": version, "mtime": mtime, "files": digests}


def _contents(rows: list[tuple]) -> dict[str, bytes]:
    """Return {path below /etc/pve: bytes} of the files; what has no way to the root is left out."""
    names = {row[0]: (row[1], str(row[5])) for row in rows if row[4] == DIRECTORY and row[0]}
    files = {}
    for inode, parent, _version, _mtime, kind, name, data in rows:
        if kind != FILE or not inode:
            continue
        parts = [str(name)]
        at = parent
        while at in names and len(parts) < 32:
            parts.append(names[at][1])
            at = names[at][0]
        if at == 0 and all(part and part not in (".", "..") and "/" not in part for part in parts):
            files["/".join(reversed(parts))] = bytes(data or b"")
    return files
