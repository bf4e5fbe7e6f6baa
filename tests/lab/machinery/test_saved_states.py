"""A restored state is the one that a real failover leaves."""

import pytest

from lab import saved_states
from lab.cluster import MASTER
from tests.lab.support.links import addresses, version
from tests.lab.support.phases import codes, failing, members, run

pytestmark = [pytest.mark.nightly, pytest.mark.weekly]

#: prints owner, mode and digest of the files below some paths, but for HA's heartbeats and pmxcfs's own.
LIST_FILES = """
find "$@" -type f ! -name '.*' ! -name 'lrm_status*' ! -name 'manager_status*' \
    -printf '%u %m ' -exec sha256sum {} \\; | sort
"""
NODE_PATHS = [
    *("/etc/corosync", "/etc/hosts", "/etc/pve", "/run/pve-corosync", "/var/lib/pve-corosync"),
    *("/var/lib/lab-volumes", "/var/lib/pve-manager"),
]


def describe(lab):
    """Return the files of all machines, what the daemons run, and what the product makes of it."""
    paths = dict.fromkeys(lab.nodes, NODE_PATHS) | {MASTER: [saved_states.MEMORY]}
    files = {name: lab.exec(name, ["sh", "-c", LIST_FILES, "sh", *paths[name]]).stdout for name in paths}
    assert all(files.values())
    status = run(lab, "corosync.status")[1]
    return {
        "files": {name: text.splitlines() for name, text in files.items()},
        "links": addresses(lab),
        "daemons": [(version(lab, node), members(lab, node), lab.connected(node)) for node in lab.nodes],
        "status": (status["verdict"]["kind"], status["verdict"]["command"], codes(status, None)),
        "open items": failing(run(lab, "corosync.verify")[1]),
    }


def test_a_failover_is_restored_on_nodes_and_master(booted_three):
    lab = booted_three
    failovers = []

    def fail_over(_lab):
        failovers.append(run(lab, "corosync.failover")[0])

    first = addresses(lab)
    saved_states.reach(lab, "compared", fail_over)
    real = describe(lab)
    assert real["links"] != first
    assert run(lab, "corosync.failback")[0] == 0
    lab.lose_packets("vrack", 30)

    saved_states.reach(lab, "compared", fail_over)
    assert describe(lab) == real
    assert failovers == [0]

    lab.reset()
    assert addresses(lab) == first
    assert run(lab, "corosync.status")[1]["verdict"]["kind"] == "healthy"
