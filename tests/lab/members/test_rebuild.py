"""A reinstalled node joins its cluster again, on real daemons."""

import json
import re

import pytest

from lab.cluster import wait_for
from tests.lab.support.highstates import highstate, layout_state, unmet
from tests.lab.support.links import files
from tests.lab.support.phases import typed
from tests.lab.support.reinstalled import GUESTS, reinstall, unlike

pytestmark = pytest.mark.nightly


@pytest.fixture(autouse=True)
def answering(lab):
    lab.wait_minions()


@pytest.mark.weekly
def test_a_reinstalled_node_joins_again_and_guests_stay(lab):
    """
    Same name, empty disk, other keys, the names of an installation: back by one command, over the links in
    force, with the guests untouched.
    """
    for guest in ("/etc/pve/nodes/pve1/qemu-server/1100.conf", "/etc/pve/nodes/pve2/qemu-server/1200.conf"):
        lab.write("pve1", guest, "memory: 64\n")
    before = lab.exec("pve1", GUESTS, check=True).stdout
    refused = lab.salt_run("--out=json", "corosync.rebuild", "pve2", "progress=False")
    assert json.loads(refused.stdout)["result"] == "already", "a healthy member is left alone"
    reinstall(lab, "pve2")
    wait_for(lambda: not lab.quorate("pve1"), 30, what="pve1 to lose quorum")
    state = ["state.single", "corosync.ring_layout", "name=links of the cluster", "rebuild=3"]
    asked = lab.call("-t", "60", "pve2", *state)
    row = layout_state(asked["pve2"])
    assert row["result"] is False and "is its reactor configured" in row["comment"]
    assert "corosync.rebuild" in row["comment"]
    old = lab.exec("pve1", ["sh", "-c", "grep root@pve2 /etc/pve/priv/authorized_keys"], check=True).stdout
    code, said = typed(lab, "One node unreachable", 3)
    assert code == 0, said
    assert "old-key-revoked" in said
    left = lab.read("pve1", "/etc/pve/priv/authorized_keys")
    assert old not in left and "root@pve2" in left, "the old key is out, the new one is in"
    assert all(map(lab.healthy, lab.nodes)) and len(files(lab)) == 1
    assert lab.exec("pve1", GUESTS, check=True).stdout == before
    assert not unlike(lab, "replication")
    states = highstate(lab, "pve2")["pve2"]
    assert unmet(states) == {}
    assert not any(row["changes"] for row in highstate(lab, "pve2")["pve2"].values())
    lab.reset(force=True)


def test_a_join_that_costs_its_member_quorum_leaves_no_lock(lab):
    """The reload ends ``pvecm expected``, so ``pvecm addnode`` cannot release its lock."""
    reinstall(lab, "pve2")
    wait_for(lambda: not lab.quorate("pve1"), 30, what="pve1 to lose quorum")
    lab.exec("pve1", ["pvecm", "expected", "1"], check=True)
    code, said = typed(lab, "One node unreachable", 3)
    assert code == 0, said
    assert "file-corosync_conf" not in lab.exec("pve1", ["ls", "/etc/pve/priv/lock"], check=True).stdout
    lab.reset(force=True)


def test_the_survivor_of_two_nodes_gets_quorum_though_its_file_has_expected_votes(lab):
    """Typed as soon as the other node is off: Corosync sees it still."""
    path = "/etc/pve/corosync.conf"
    text = lab.read("pve1", path).replace("quorum {\n", "quorum {\n  expected_votes: 2\n")
    version = int(re.search(r"config_version: (\d+)", text)[1])
    lab.write(
        "pve1", f"{path}.new", text.replace(f"config_version: {version}", f"config_version: {version + 1}")
    )
    lab.exec("pve1", ["mv", f"{path}.new", path], check=True)
    ask = ["corosync-cmapctl", "-g", "totem.config_version"]
    wait_for(
        lambda: lab.exec("pve2", ask).stdout.strip().endswith(f" {version + 1}"), 30, what="the new file"
    )
    lab.crash("pve2")
    done = lab.salt_run("--out=json", "corosync.remove", "pve2", "force=remove-no-quorum", timeout=400)
    report = json.loads(done.stdout)
    assert report["result"] == "removed", report
    assert lab.quorate("pve1") and "expected_votes" not in lab.read("pve1", path)
