"""Highstate beside the repairs that Proxmox's manual describes."""

import pytest
from pve_corosync.commands import REJOIN

from lab.cluster import wait_for

pytestmark = pytest.mark.nightly


def apply_links_and_names(lab, node):
    """Return the comment of the state of the links, which must have failed without a change."""
    states = lab.call("-t", "300", node, "state.apply", "corosync.names", timeout=400)[node]
    assert not any(state["result"] or state["changes"] for state in states.values()), states
    (comment,) = [state["comment"] for key, state in states.items() if key.endswith("ring_layout")]
    return " ".join(comment.split())


def is_active(lab, node, unit):
    return lab.exec(node, ["systemctl", "is-active", "--quiet", unit]).returncode == 0


def test_highstate_undoes_neither_lowered_votes_nor_local_mode(lab):
    lab.exec("pve2", ["systemctl", "stop", "corosync"], check=True)
    wait_for(lambda: lab.members("pve1") == ["pve1"], 30, what="pve1 to be the only member")
    lab.exec("pve1", ["corosync-quorumtool", "-e", "1"], check=True)  # what pvecm expected runs
    wait_for(lambda: lab.writable("pve1"), 30, what="pve1 to take writes")
    assert REJOIN in apply_links_and_names(lab, "pve2")
    assert not is_active(lab, "pve2", "corosync")

    lab.exec("pve2", ["systemctl", "stop", "pve-cluster"], check=True)
    lab.exec("pve2", ["systemd-run", "--collect", "--property=Type=forking", "pmxcfs", "-l"], check=True)
    wait_for(lambda: lab.writable("pve2"), 30, what="the local pmxcfs to take writes")
    comment = apply_links_and_names(lab, "pve2")
    assert "pmxcfs -l" in comment and REJOIN in comment
    assert not is_active(lab, "pve2", "corosync") and not is_active(lab, "pve2", "pve-cluster")
