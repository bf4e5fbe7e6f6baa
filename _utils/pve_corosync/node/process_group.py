"""Ends a wait of pmxcfs that nothing else would end, after a node has left in the middle of its join.

After each change of its process group, pmxcfs takes no write until all members have sent their state.
Corosync before 3.1.10-pve3 can list such a departed node again, on all nodes or only on some (its commit
2ab885ab). Their pmxcfs then waits for that node, or for peers that have seen no change (pve-cluster, dfsm.c).
"""

from __future__ import annotations

import contextlib
import logging
import math
import re
import sys
from collections.abc import Iterable

from pve_corosync.node import daemon, etc_pve_client, files, subprocesses
from pve_corosync.tools import corosync

log = logging.getLogger(__name__)

#: seconds between two nodes' turns to call :func:`form_membership`. A node that is already forming one would
#: take the call for the end of its consensus timeout, and give up on its peers (exec/totemsrp.c).
TURN_S = 0.5
#: how many nodes get a turn. One suffices, but the first ones may be cut off.
TURNS = 4
#: joins the group and leaves it, which no tool of Corosync does. 1 is ``CS_OK``, and 6 ``CS_ERR_TRY_AGAIN``.
#: It must neither just end nor be killed. During a synchronization, the leave that Corosync then sends would
#: overtake the join, and the group would list a dead process for ever (exec/cpg.c: cpg_lib_exit_fn).
VISITOR = """import ctypes, struct, time
cpg, handle = ctypes.CDLL("libcpg.so.4"), ctypes.c_uint64()
def is_accepted(call):
    while (code := call(handle, struct.pack("I128s", 12, b"pve_dcdb_v1"))) == 6:
        time.sleep(0.05)
    return code == 1
if cpg.cpg_initialize(ctypes.byref(handle), None) == 1 and is_accepted(cpg.cpg_join):
    cpg.cpg_dispatch(handle, 1)  # waits for one event, usually the join
    is_accepted(cpg.cpg_leave)
"""


def drop_departed_nodes(timeout: float) -> None:
    """Have Corosync form a new membership if a group lists a node that has left. That removes the node."""
    quorum = daemon.parse_output(corosync.quorum, daemon.query("quorum", timeout=timeout)["quorum"])
    groups = subprocesses.run(["corosync-cpgtool", "-d", ","], timeout).out
    listed = {int(nodeid) for nodeid in re.findall(r"(?m),(\d+)$", groups)}
    if quorum and (departed := listed - {*quorum["members"]}):
        log.warning("forming a new membership, because pmxcfs waits for the departed node IDs %s", departed)
        form_membership(timeout)
        restart_synchronization(timeout)


def find_turn_s(name: str, nodes: Iterable[str]) -> float:
    """Return the seconds after which a node may call :func:`form_membership`; infinity if it has no turn."""
    turn = sum(other < name for other in nodes)
    return turn * TURN_S if turn < TURNS else math.inf


def form_membership(timeout: float) -> None:
    """Have Corosync act as after a lost token. Nodes that reach each other form a membership again at once.

    That also frees a membership that has formed after heavy loss, and waits for a message that no node sends
    again. Corosync 3.1.9 then logs the same "Retransmit List" for minutes, even on a sound link.
    """
    subprocesses.run(["corosync-cmapctl", "-s", "runtime.force_gather", "str", "yes"], timeout)


def restart_synchronization(timeout: float) -> None:
    """Change the group on all nodes alike, so that every pmxcfs sends its state again.

    Nothing happens if this node's pmxcfs is paused or waits for its disk: all nodes would then wait for it.
    """
    with contextlib.suppress(files.Failed):
        etc_pve_client.read_age("corosync.conf", timeout)
        subprocesses.run([sys.executable or "python3", "-I", "-S", "-c", VISITOR], timeout, kill=False)
