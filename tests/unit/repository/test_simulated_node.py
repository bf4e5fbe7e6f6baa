"""The simulated cluster of the demonstration, and that nothing of it outlives who started it."""

import os
import signal
import subprocess
import sys

from lab import marks, seed
from lab.network import NETWORKS, PUBLIC, VRACK, address
from lab.shell import wait_for
from lab.simulated_node import world

NODES = ("pve1", "pve2")
#: starts a keeper and a process in a session of its own, tells the mark, and waits.
PROGRAM = """
import subprocess, sys
from lab.marks import Keeper
keeper = Keeper(sys.argv[1])
subprocess.Popen(["sleep", "600"], env=keeper.environment, start_new_session=True)
print(next(iter(keeper.environment)), flush=True)
sys.stdin.read()
"""


def state(*networks, cut=()):
    """A cluster whose nodes run a file with one link each, on these networks."""
    rows = {
        node: {"running": world.parsed(seed.corosync_conf(NODES, network).encode())}
        for node, network in zip(NODES, networks)
    }
    addresses = {node: {name: address(node, name) for name in NETWORKS} for node in NODES}
    return {
        "addresses": addresses,
        "cut": [[network, node] for network in cut for node in NODES],
        "nodes": rows,
    }


def test_quorum_follows_the_links():
    whole = state(VRACK, VRACK)
    assert world.members(whole, "pve1") == [*NODES] and world.quorate(whole, "pve1")
    for alone in (state(VRACK, VRACK, cut=[VRACK]), state(PUBLIC, VRACK)):
        assert world.links(alone, "pve2") == {"pve1": {0: False}}
        assert world.members(alone, "pve2") == ["pve2"] and not world.quorate(alone, "pve2")
    assert world.quorate(state(PUBLIC, PUBLIC, cut=[VRACK]), "pve2")


def test_the_children_of_a_killed_process_end(tmp_path):
    folder = tmp_path / "kept"
    folder.mkdir()
    command = [sys.executable, "-c", PROGRAM, str(folder)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        mark = program.stdout.readline().strip()
        wait_for(lambda: len(marks.marked(mark)) == 1, 5, what="the child to show its mark")
        os.kill(program.pid, signal.SIGKILL)
    wait_for(lambda: not marks.marked(mark) and not folder.exists(), 5, what="the keeper to clear up")
