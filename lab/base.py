"""The Debian roots that nodes run on: built once, kept for the next time, deleted when nothing uses them."""

from __future__ import annotations

import fcntl
import hashlib
import re
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab import cgroups, host, requirements, root
from lab.shell import LabError, note

#: of Proxmox VE 9 first, which is played and tested where nobody asks for another one.
SUITES = ("trixie", "bookworm")


def folder(suite: str) -> Path:
    """Return the cache folder of a suite; its name holds a hash of everything that goes into the root."""
    if suite not in SUITES:
        raise LabError(f"there is no suite {suite!r}: choose one of {', '.join(SUITES)}")
    parts = [suite, root.MIRROR, *root.packages(), requirements.build_cache_key(suite)]
    recipe = Path(root.__file__).read_bytes() + "\n".join(parts).encode()
    return host.CACHE / f"{suite}-{hashlib.sha256(recipe).hexdigest()[:12]}"


def provide(suite: str) -> Path:
    """Return the root of a suite, building it first where the cache has none of this recipe."""
    target = folder(suite)
    if (target / "root").is_dir():
        return target / "root"
    with locked():
        if not (target / "root").is_dir():
            _build(suite, target)
    return target / "root"


def prune() -> None:
    """Delete every cached root that neither the present recipes nor a lab that is up make use of."""
    wanted = {folder(suite).name for suite in SUITES} | _in_use()
    with locked():
        for old in host.CACHE.iterdir() if host.CACHE.is_dir() else ():
            if old.is_dir() and old.name not in wanted:
                shutil.rmtree(old)


def _in_use() -> set[str]:
    """Return the cache folders that the labs of this machine run on."""
    texts = (state.read_text(encoding="utf-8") for state in host.HOME.glob("*/state.json"))
    return {Path(path).parent.name for text in texts for path in re.findall(r'"base": "([^"]+)"', text)}


@contextmanager
def locked() -> Iterator[None]:
    """Let one process build at a time; the others find its result."""
    host.CACHE.mkdir(parents=True, exist_ok=True)
    with open(host.CACHE / ".lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _build(suite: str, target: Path) -> None:
    """Build a root beside its place; it appears in the cache by one rename."""
    begin = time.monotonic()
    note(f"Building Debian {suite} for the nodes. This happens once, and takes about 2 minutes.")
    running = cgroups.make("pcl_building")
    try:
        for stale in host.CACHE.glob(".building-*"):
            shutil.rmtree(stale)
        work = host.CACHE / f".building-{target.name}"
        (work / "root").mkdir(parents=True)
        root.build(suite, work / "root", running)
        work.rename(target)
    finally:
        cgroups.kill(running)
    note(f"Built {target} in {time.monotonic() - begin:.0f} s.")
