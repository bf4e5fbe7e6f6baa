"""Files of a node on its own disk: replaced in one step, kept as backups, and small JSON records.

Only local file systems; ``/etc/pve`` is :mod:`.node.etc_pve`. A file is replaced by writing a temporary file
in the same directory, ``fsync``, ``rename`` and ``fsync`` of the directory, so that a reader, or a power cut,
finds the old bytes or the new ones.

Which code lies there is read here too: a digest of this project's, which a master compares with that of its
nodes, and the version of a package.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import functools
import gzip
import hashlib
import json
import os
import pathlib
import re
import socket
import stat
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Iterable
from typing import Any

from pve_corosync.node import free_space, upgrade
from pve_corosync.texts import MAX_FILE, TOO_LARGE

STATE_DIR = "/var/lib/pve-corosync"
RUN_DIR = "/run/pve-corosync"
LOCAL_CONF = "/etc/corosync/corosync.conf"
AUTHKEY = "/etc/corosync/authkey"
BACKUPS = f"{STATE_DIR}/backups"
#: the names of the backups of the local file and of the cluster file.
LOCAL_COPIES = "corosync.conf.local"
CLUSTER_COPIES = "corosync.conf.cluster"
#: the directories that a run writes to on a node.
WRITTEN = (os.path.dirname(LOCAL_CONF), RUN_DIR, STATE_DIR)

#: a read of megabytes from ``/proc/sys`` fails with ENOMEM, and costs more than a small file.
_FIRST_READ = 2**16
BACKUPS_KEPT = 20
#: nobody writes on a temporary file any more at this age, in seconds.
OLD_S = 600


class Failed(Exception):
    """What a node was to do was not done; the text says why, and what to do."""


class BadArgument(ValueError):
    """A value that no call can work with; the text names it and what is allowed."""


def why(exc: Exception) -> str:
    """Return the text of an error; one of the operating system names its file."""
    named = isinstance(exc, OSError) and exc.filename
    return f"{exc.filename}: {exc.strerror}" if named else str(exc)  # type: ignore[attr-defined]


#: what stands in front of every path: nothing on a node. ``adapters.salt_module`` asks Salt's options, in
#: which a test names a directory.
root: Callable[[], str] = str


def path(name: str) -> str:
    """Return an absolute path of the node as it is to be opened."""
    return root() + name


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def read(path: str, most: int | None = None) -> bytes | None:
    """Return the bytes of a file, or None if it does not exist.

    :param most: return only the first so many.
    :raises OSError: it cannot be read, or is wanted whole and has more than ``MAX_FILE`` bytes.
    """
    size = MAX_FILE + 1 if most is None else most
    try:
        with open(path, "rb") as file:
            data = file.read(min(size, _FIRST_READ))
            if len(data) == _FIRST_READ:
                data += file.read(size - _FIRST_READ)
    except FileNotFoundError:
        return None
    if most is None and len(data) > MAX_FILE:
        raise OSError(errno.EFBIG, TOO_LARGE, path)
    return data


def read_tail(path: str, size: int) -> str:
    """Return the last bytes of a log with one character per byte, "" if it cannot be read."""
    try:
        with open(path, "rb") as file:
            file.seek(max(0, os.fstat(file.fileno()).st_size - size))
            return file.read(size).decode("latin-1")
    except OSError:
        return ""


def read_text(path: str) -> str:
    """Return a file with one character per byte, "" if it does not exist."""
    return (read(path) or b"").decode("latin-1")


def try_read_text(path: str) -> str:
    """Return a file with one character per byte, "" if it cannot be read."""
    try:
        return read_text(path)
    except OSError:
        return ""


def read_sockets(table: str) -> str:
    """Return a table of ``/proc/net``. Of a huge one, return the first rows: TCP's listeners come first."""
    data = read(path(f"/proc/net/{table}"), MAX_FILE) or b""
    return data[: data.rfind(b"\n") + 1].decode("latin-1")


def list_folder(name: str) -> list[str]:
    """Return the entries of a folder of the node; none if it cannot be listed."""
    try:
        return os.listdir(path(name))
    except OSError:
        return []


def boot_id() -> str:
    """Return which boot of this machine it is; the kernel makes a new id at each."""
    return read_text(path("/proc/sys/kernel/random/boot_id")).strip()


def booted() -> float:
    """Return when this boot began, in seconds of the epoch: when process 1 did."""
    ticks = int((read("/proc/1/stat") or b"").rpartition(b")")[2].split()[19])
    return time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + ticks / os.sysconf("SC_CLK_TCK")


def host() -> str:
    """Return this node's host name, which is its name in PVE."""
    return socket.gethostname().split(".")[0]


def changed(path: str) -> float:
    """Return when a file was changed, in seconds of the epoch; 0 if there is none."""
    try:
        return os.stat(path).st_mtime
    except OSError:
        return 0.0


def is_locked(path: str) -> bool:
    """Tell whether a process holds a ``flock`` on a file now; a file that is not there is held by none."""
    try:
        with open(path, "rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except FileNotFoundError:
        return False
    except BlockingIOError:
        return True
    return False


def replace(path: str, data: bytes, mode: int | None = 0o644, durable: bool = True) -> None:
    """Replace a file in one step, owned by root:root.

    :param mode: None for that of the present file, 0644 without one.
    :param durable: have it on the disk when this returns, and read it back; for anything but a cache.
    :raises OSError: with the path in it; the old file is in place if anything fails before the rename.
    """
    folder, name = os.path.split(path)
    _remove_left(folder, name)
    if mode is None:
        mode = stat.S_IMODE(os.stat(path).st_mode) if os.path.exists(path) else 0o644
    try:
        handle, temporary = tempfile.mkstemp(prefix=f".{name}.", dir=folder)
        try:
            with os.fdopen(handle, "wb") as file:
                file.write(data)
                file.flush()
                os.fchmod(file.fileno(), mode)
                if os.geteuid() == 0:
                    os.fchown(file.fileno(), 0, 0)
                if durable:
                    os.fsync(file.fileno())
            os.rename(temporary, path)
        except BaseException:
            remove(temporary)
            raise
        if durable:
            _sync_folder(folder)
    except OSError as exc:
        if exc.errno is None:
            raise
        raise OSError(exc.errno, exc.strerror, path) from exc
    if durable and read(path, len(data) + 1) != data:
        raise OSError(
            f"{path} does not hold the bytes that were written: another program replaced it meanwhile"
        )


def install(path: str, data: bytes, mode: int | None = 0o644, folder_mode: int = 0o755) -> None:
    """Do what :func:`replace` does; a folder that is missing is made first."""
    ensure_folder(os.path.dirname(path), folder_mode)
    replace(path, data, mode)


def append_line(path: str, line: str) -> None:
    """Add a line to a text file, on the disk when this returns.

    If the last line was cut off, as on a full disk, this one begins behind a line end all the same.
    """
    with open(path, "ab+") as file:
        if file.tell():
            file.seek(-1, os.SEEK_END)
            line = line if file.read() == b"\n" else f"\n{line}"
        file.write(f"{line}\n".encode())
        file.flush()
        os.fsync(file.fileno())


def try_disk(folder: str, size: int) -> None:
    """Write as many bytes into a directory as a change will, and take them away again.

    :raises OSError: with the directory in it: it is read-only, full, or missing and cannot be made.
    """
    try:
        ensure_folder(folder, 0o755)
        with tempfile.TemporaryFile(dir=folder) as file:
            file.write(b"\0" * size)
            file.flush()
            os.fsync(file.fileno())
    except OSError as exc:
        raise OSError(exc.errno, exc.strerror, folder) from exc


def find_unwritable(folders: Iterable[str]) -> tuple[str, str]:
    """Return the first directory on a full or read-only file system, and its error; both "" if there is none.

    Unlike :func:`try_disk` this writes only to a disk that seems full.
    """
    for folder in folders:
        if error := free_space.find_write_error(folder):
            return folder, f"{folder}: {error}"
    return "", ""


def _remove_left(folder: str, name: str) -> None:
    """Remove temporary files of a file that a killed process left beside it."""
    # with a pid, as earlier releases named them
    left = re.compile(rf"\.{re.escape(name)}\.(?:\d+-)?\w{{8}}\Z")
    with contextlib.suppress(OSError):  # what comes next says why
        for path in [os.path.join(folder, entry) for entry in os.listdir(folder) if left.match(entry)]:
            if time.time() - os.lstat(path).st_mtime > OLD_S:
                remove(path)


def ensure_folder(path: str, mode: int = 0o700) -> None:
    """Create a directory and its parents (``mode`` is that of the last one) if it does not exist."""
    os.makedirs(os.path.dirname(path), mode=0o755, exist_ok=True)
    with contextlib.suppress(FileExistsError):  # made by an earlier call, or by another job at this moment
        os.mkdir(path, mode)


def back_up(name: str, data: bytes) -> str:
    """Keep the bytes that are about to be replaced, and return the path of the copy.

    The newest :data:`BACKUPS_KEPT` copies stay. Bytes equal to the newest copy are not kept twice.

    :param name: what the file is, e.g. ``corosync.conf.local``; the copy is ``<name>.<UTC time>.<number>.<8
        digits of the digest>``. The number counts up: copies are ordered by it, as a clock can go back.
    """
    ensure_folder(path(BACKUPS))
    digest = sha256(data)[:8]
    copies = backups(name)
    if copies and copies[-1].endswith(f".{digest}"):
        return copies[-1]
    now = time.time()
    stamp = time.strftime("%Y%m%dT%H%M%S", time.gmtime(now)) + f"{int(now % 1 * 1e6):06d}Z"
    number = _place(copies[-1])[0] + 1 if copies else 1
    copy = path(f"{BACKUPS}/{name}.{stamp}.{number:06d}.{digest}")
    replace(copy, data, mode=0o600)
    for old in backups(name)[:-BACKUPS_KEPT]:
        remove(old)
    return copy


#: the end of a copy's name: its time, its number, its digest; copies of older versions have no number.
_COPY = re.compile(r"\.(\d{8}T\d{12}Z)(?:\.(\d{6,}))?\.[0-9a-f]{8}\Z")


def backups(name: str) -> list[str]:
    """Return the paths of the copies of ``name``, oldest first."""
    try:
        entries = list(os.scandir(path(BACKUPS)))
    except FileNotFoundError:
        return []
    copies = [entry.path for entry in entries if _COPY.sub("", entry.name) == name != entry.name]
    return sorted(copies, key=_place)


def _place(entry: str) -> tuple[int, str]:
    """Return what copies are ordered by: their number, 0 where they have none, then their time."""
    stamp, number = _COPY.search(entry).groups()  # type: ignore[union-attr]
    return int(number or 0), stamp


def read_json(path: str) -> Any:
    """Return what a JSON file holds; None if it does not exist or is no whole JSON within the limit."""
    data = read(path, MAX_FILE)
    try:
        return None if data is None else json.loads(data)
    except (ValueError, RecursionError):
        return None


def write_json(path: str, record: Any) -> None:
    """Replace a JSON file in one step; a folder that is missing is made."""
    ensure_folder(os.path.dirname(path))
    # only keys of one type can be sorted, and a pillar merged from YAML and JSON has the links 0 and "1"
    record = json.loads(json.dumps(record))
    replace(path, (json.dumps(record, sort_keys=True) + "\n").encode(), mode=0o600)


def keep_newest(folder: str, suffix: str, keep: int, written: str | None = None) -> None:
    """Remove all files of a directory with this suffix but the ``keep`` newest ones, by time of change.

    :param written: path of the one that was written just now. It is the newest, whatever the clock says:
        where others are later, its time is set above theirs.
    """
    entries = [entry for entry in os.scandir(folder) if entry.name.endswith(suffix)]
    times = {entry.path: entry.stat().st_mtime_ns for entry in entries}
    if written and times[written] < max(times.values()):
        times[written] = max(times.values()) + 1_000_000  # file systems keep at least milliseconds here
        os.utime(written, ns=(times[written], times[written]))
    for path in sorted(times, key=lambda path: times[path])[:-keep]:
        remove(path)


def _sync_folder(folder: str) -> None:
    handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def remove(path: str) -> bool:
    """Remove a file, and tell whether there was one."""
    try:
        os.unlink(path)
    except FileNotFoundError:
        return False
    return True


# ---- which code is here ----

#: Debian policy 12.7 has the file, 4.4 the line: a quarter of a millisecond, and no process.
CHANGELOG = "/usr/share/doc/{}/changelog.Debian.gz"
_FIRST = re.compile(r"\S+ \((?P<version>[^)\s]+)\) (?P<release>[\w-]+)")


def code(caller: str) -> dict:
    """Return ``{"core": digest of this package, "modules": that of the execution modules, or None}``.

    Files are read as they lie on the disk, so that a synced tree and an installed wheel of one version agree;
    and again after each change, since a process that lives on would report code from before a sync.

    :param caller: the file of an execution module or of a runner; the folders of both are side by side.
    """
    base = pathlib.Path(caller).absolute().parent.parent
    folder = next((path for path in (base / "modules", base / "_modules") if path.is_dir()), None)
    modules = None
    if folder:  # each module of ours that matters names the package somewhere
        sources = _read_sources(str(folder))
        modules = _digest({name: data for name, data in sources.items() if b"pve_corosync" in data})
    return {"core": digest_core(), "modules": modules}


def digest_core() -> str:
    """Return the digest of this package's files."""
    folder = str(pathlib.Path(__file__).resolve().parent.parent)
    return _digest_tree(folder, tuple(upgrade.stat_sources(folder).items()))


@functools.lru_cache(maxsize=1)
def _digest_tree(folder: str, _stats: tuple) -> str:
    return _digest(read_package(folder))


def read_package(folder: str) -> dict[str, bytes]:
    """Return ``{relative path: content}`` of this package's sources, also if setup has packed them."""
    on_disk = _read_sources(folder, recursive=True)
    archive = getattr(sys.modules[upgrade.CORE], "archive", None)  # see setup/archive_importer.py
    return archive.read_sources(on_disk) if archive else on_disk


def _read_sources(folder: str, recursive: bool = False) -> dict[str, bytes]:
    """Return ``{relative path: content}`` of the Python files. Every check asks, and pathlib is slow."""
    with contextlib.suppress(FileNotFoundError):  # a sync may be removing it
        paths = [path for path in upgrade.stat_sources(folder, recursive) if path.endswith(".py")]
        return {path.removeprefix(f"{folder}/"): read(path) or b"" for path in paths}
    return {}


def _digest(sources: dict[str, bytes]) -> str:
    total = hashlib.sha256()
    for name, data in sorted(sources.items()):
        total.update(name.encode() + b"\0" + hashlib.sha256(data).digest())
    return total.hexdigest()[:12]


def package(name: str) -> dict | None:
    """Return ``{"version", "release"}`` of an installed package, as its changelog has it.

    None if the node does not have that file, as without documentation.
    """
    try:
        with gzip.open(path(CHANGELOG.format(name)), "rt", encoding="utf-8") as file:
            match = _FIRST.match(file.readline(200))
    except (OSError, EOFError, ValueError, zlib.error):
        return None
    return match.groupdict() if match else None
