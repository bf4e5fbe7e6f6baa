"""States of a lab's cluster that take long to reach: each is reached once, saved, and restored from then on.

A state is what the nodes and the master have on disk; ``lab-reset`` lists the files of a node. Corosync and
pmxcfs start anew from them, so a test of what only a running daemon knows must reach its state itself.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from lab.shell import wait_for
from lab.state import MASTER

if TYPE_CHECKING:
    from lab.cluster import Lab

#: what the master remembers of its clusters: journals, and the state of the watch.
MEMORY = "/var/cache/salt/master/pve-corosync"
FOLDER = "/usr/local/share/lab/states"
#: makes $2 a copy of the folder $1, which need not exist. A check of the watch may write there meanwhile.
MIRROR = """
mkdir -p "${2%/*}"
[ ! -e "$2" ] || mv -T "$2" "$2.$$"
# cp fails if a folder appears just before it makes that folder
[ ! -e "$1" ] || cp -aT "$1" "$2" || cp -aT "$1" "$2"
rm -rf "$2.$$"
"""


def reach(lab: Lab, name: str, prepare: Callable[[Lab], object]) -> None:
    """Bring a lab, whatever its state, to the one that ``prepare`` makes of the first state.

    Only the first call with a name runs ``prepare``, which must leave all nodes healthy. Pillar, faults and
    the minions' settings are no part of the state.
    """
    if name in lab.record.read().get("states", []):
        lab.reset(state=name)
        _mirror(lab, f"{FOLDER}/{name}", MEMORY)
        wait_for(lambda: all(map(lab.connected, lab.nodes)), 30, what="all links to connect")
        return
    lab.reset()
    prepare(lab)
    for node in lab.nodes:
        lab.exec(node, ["lab-reset", "keep", name], check=True)
    _mirror(lab, MEMORY, f"{FOLDER}/{name}")
    with lab.record.change() as record:
        record.setdefault("states", []).append(name)


def _mirror(lab: Lab, source: str, target: str) -> None:
    lab.exec(MASTER, ["sh", "-ec", MIRROR, "sh", source, target], check=True)
