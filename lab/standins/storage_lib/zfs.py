"""The commands of ``zfs`` that replication uses.

The volumes of a storage are the files in /var/lib/lab-volumes/STORAGE, and VOLUME@NAME is a snapshot. Every
node has the installer's pool; that of another storage exists if its folder does. A stream has each snapshot
whole, behind a line with its name, its size and its base.
"""

import contextlib
import getopt
import os
import re
import signal
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

VOLUMES = Path("/var/lib/lab-volumes")
#: STORAGE:VOLUME has the pid of its receiver. As in ZFS, a receive ends with its process.
RECEIVES = Path("/run/lab-receives")
CONFIG = Path("/etc/pve/storage.cfg")
INSTALLED = {"local-zfs": "rpool/data"}
BLOCK = 65536

Options = dict[str, str]


def read_pools() -> dict[str, str]:
    """Return ``{storage: its dataset}``."""
    config = CONFIG.read_text() if CONFIG.exists() else ""
    return INSTALLED | dict(re.findall(r"^zfspool: (\S+)\n(?:.+\n)*?\s+pool (\S+)", config, re.MULTILINE))


def locate(dataset: str) -> Path:
    pool, _, name = dataset.rpartition("/")
    for storage, own in read_pools().items():
        if own == pool:
            return VOLUMES / storage / name
    sys.exit(describe_missing(dataset))


def locate_existing(dataset: str) -> Path:
    path = locate(dataset)
    if not path.exists():
        sys.exit(describe_missing(dataset))
    return path


def describe_missing(dataset: str) -> str:
    return f"cannot open '{dataset}': dataset does not exist"


def get_volume(snapshot: Path) -> Path:
    return snapshot.with_name(snapshot.name.partition("@")[0])


def get_label(snapshot: Path) -> str:
    return snapshot.name.partition("@")[2]


def list_snapshots(volume: Path) -> list[Path]:
    """Return a volume's snapshots in the order of their creation."""
    return sorted(volume.parent.glob(f"{volume.name}@*"), key=lambda path: (path.stat().st_mtime_ns, path))


def write_snapshot(snapshot: Path, data: bytes) -> None:
    snapshot.write_bytes(data)
    os.utime(snapshot, ns=(time.time_ns(),) * 2)  # the file system's own clock is too coarse for an order


def list_receives(folder: Path) -> dict[Path, str]:
    """Return ``{volume: base snapshot, or ""}`` of the receives into a storage."""
    receives = {}
    for note in RECEIVES.glob(f"{folder.name}:*"):
        pid, _, base = note.read_text().partition(" ")
        with contextlib.suppress(OSError):
            if b"\0recv\0" in Path("/proc", pid, "cmdline").read_bytes():
                receives[folder / note.name.partition(":")[2]] = base
    return receives


def has_clone(snapshot: Path) -> bool:
    return list_receives(snapshot.parent).get(get_volume(snapshot)) == get_label(snapshot)


def describe_datasets() -> Iterator[dict[str, object]]:
    """Yield the properties of all pools, volumes and snapshots."""
    plain = {"written": 0, "inconsistent": 0, "clones": "-"}
    for storage, pool in read_pools().items():
        folder = VOLUMES / storage
        if storage in INSTALLED or folder.exists():
            yield plain | {"name": pool, "type": "filesystem"}
        for volume in sorted({*map(get_volume, folder.glob("*")), *list_receives(folder)}):
            row = plain | {"name": f"{pool}/{volume.name}", "type": "volume"}
            snapshots = list_snapshots(volume)
            if volume.exists():
                yield row | {"written": count_written(volume, snapshots)}
            elif not snapshots:
                yield row | {"written": BLOCK, "inconsistent": 1}
            for place, snapshot in enumerate(snapshots):
                yield plain | {
                    "name": f"{pool}/{snapshot.name}",
                    "type": "snapshot",
                    "written": count_written(snapshot, snapshots[:place]),
                    "clones": f"{row['name']}/%recv" if has_clone(snapshot) else "",
                }


def count_written(path: Path, earlier: list[Path]) -> int:
    """Return the size of a volume or snapshot that differs from the snapshot before it, else 0."""
    return 0 if earlier and earlier[-1].read_bytes() == path.read_bytes() else path.stat().st_size


def show_list(options: Options, *names: str) -> None:
    rows = {str(row["name"]): row for row in describe_datasets()}
    types = options.get("-t", "filesystem,volume").split(",")
    for name, row in rows.items():
        if name in names or (not names and row["type"] in types):
            print(*(row[column] for column in options["-o"].split(",")), sep="\t")
    if missing := [name for name in names if name not in rows]:
        sys.exit("\n".join(map(describe_missing, missing)))


def take_snapshot(_options: Options, name: str) -> None:
    write_snapshot(locate(name), locate_existing(name.partition("@")[0]).read_bytes())


def roll_back(_options: Options, name: str) -> None:
    """Roll back, and delete the later snapshots. That succeeds on a volume that is in use."""
    snapshot = locate_existing(name)
    snapshots = list_snapshots(get_volume(snapshot))
    for later in snapshots[snapshots.index(snapshot) + 1 :]:
        later.unlink()
    get_volume(snapshot).write_bytes(snapshot.read_bytes())


def destroy(_options: Options, name: str) -> None:
    """Destroy a snapshot, all snapshots (``@%``), or a volume with its snapshots."""
    path = locate_existing(name.removesuffix("@%"))
    if path in list_receives(path.parent):
        sys.exit(f"cannot destroy '{name}': dataset is busy")
    if has_clone(path):
        sys.exit(f"cannot destroy '{name}': snapshot has dependent clones")
    for snapshot in list_snapshots(path):
        snapshot.unlink()
    if not name.endswith("@%"):
        path.unlink()


def send(options: Options, name: str) -> None:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    last = locate_existing(name)
    snapshots = list_snapshots(get_volume(last))
    base = options.get("-I", "")
    first = [*map(get_label, snapshots)].index(base) + 1 if base else 0
    sent = 0

    def report_size() -> None:
        while True:  # also while nothing moves
            time.sleep(1)
            os.write(2, f"{time.strftime('%H:%M:%S')}   {sent / 2**20:.2f}M   {name}\n".encode())

    threading.Thread(target=report_size, daemon=True).start()
    for snapshot in snapshots[first : snapshots.index(last) + 1]:
        with snapshot.open("rb") as file:
            print(get_label(snapshot), snapshot.stat().st_size, base, flush=True)
            while block := file.read(BLOCK):
                sent += sys.stdout.buffer.write(block)
        base = get_label(snapshot)
    print(flush=True)


def receive(_options: Options, name: str) -> None:
    """Receive a stream. The volume keeps its state until a snapshot has arrived whole."""
    volume = locate(name)
    is_busy = volume in list_receives(volume.parent)
    volume.parent.mkdir(parents=True, exist_ok=True)
    RECEIVES.mkdir(exist_ok=True)
    while (header := sys.stdin.buffer.readline().decode()) != "\n":
        if not header.endswith("\n"):
            sys.exit("cannot receive: failed to read from stream")
        label, size, base = header.removesuffix("\n").split(" ")
        failure = f"cannot receive {'incremental' if base else 'new filesystem'} stream"
        if is_busy:
            sys.exit(f"{failure}: dataset is busy")
        (RECEIVES / f"{volume.parent.name}:{volume.name}").write_text(f"{os.getpid()} {base}")
        data = sys.stdin.buffer.read(int(size))
        if len(data) < int(size):
            sys.exit(f"{failure}: incomplete stream")
        volume.write_bytes(data)
        write_snapshot(Path(f"{volume}@{label}"), data)


#: the function of each command, and its options as getopt has them.
COMMANDS = {
    "list": (show_list, "Hpo:t:"),
    "snapshot": (take_snapshot, ""),
    "rollback": (roll_back, "r"),
    "destroy": (destroy, "r"),
    "send": (send, "RpvUI:"),
    "recv": (receive, "Fx:"),
}


def main(arguments: list[str]) -> None:
    try:
        function, letters = COMMANDS[arguments[0]]
        options, names = getopt.getopt(arguments[1:], letters)
    except (LookupError, getopt.GetoptError):
        sys.exit(f"unrecognized command '{' '.join(arguments)}'")
    function(dict(options), *names)
