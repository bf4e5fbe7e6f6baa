"""The guard on a node: its unit, its block, its rollback, and the step that it ends."""

import json
import threading
import time

import pytest
from _corosync_world import PUBLIC, VRACK, conf
from _steps import local
from _two_nodes import PILLAR
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.write_guard import has_change_failed
from pve_corosync.conf import parse
from pve_corosync.node import files, runs, write_guard
from pve_corosync.pillar.config import load_config
from salt.exceptions import CommandExecutionError, SaltInvocationError

pytestmark = pytest.mark.slow

GUARD = {
    "txn": "run1",
    "layout": "nominal",
    "network": "vrack",
    "sockets": {name: [[address, 5405]] for name, address in VRACK.items()},
    "back": {"layout": "degraded", "pillar": {}, "is_in_pillar": True, "names": True},
}


def send(node, guard):
    return node.salt["corosync.guard_writes"](json.dumps({"guard": guard}).encode().hex())


def locate(node, name):
    return node.root / f"run/pve-corosync/{name}.json"


@pytest.fixture
def guarded(staged):
    staged.tool("systemd-run", "exit 0")
    staged.tool("nft", f"cat >{staged.root}/nft-input")
    assert send(staged, GUARD) == {"armed": True}
    return staged


def test_it_outlasts_the_run_lock_until_it_is_released(guarded):
    assert "--unit=pve-corosync-guard" in guarded.calls("systemd-run")[0]
    guarded.salt["corosync.finish"]("run1")
    assert guarded.salt["corosync.facts"]()["guard"]["network"] == "vrack"
    send(guarded, None)
    assert guarded.salt["corosync.facts"]()["guard"] is None


def test_an_operator_can_end_it(guarded):
    guarded.salt["corosync.disarm_back"]()
    assert not locate(guarded, "guard").exists()


def test_a_request_without_this_node_starts_nothing(staged):
    with pytest.raises(SaltInvocationError):
        send(staged, GUARD | {"sockets": {}})
    assert not locate(staged, "guard").exists()


@pytest.fixture
def guard(guarded, monkeypatch):
    """The guard's program on a node with two links, without its patience."""
    assert guarded.salt["corosync.step"]("run1", local())["ok"]
    monkeypatch.setattr(files, "root", lambda: str(guarded.root))
    monkeypatch.setattr("pve_corosync.cluster.write_guard.FAILED_AFTER_S", 0)
    return write_guard.Guard(json.loads(locate(guarded, "guard").read_text()))


@pytest.mark.parametrize(("lines", "state"), [(1, "watching"), (50, "blocking")])
def test_refused_writes_count_only_while_totem_keeps_resending(guarded, guard, monkeypatch, lines, state):
    monkeypatch.setattr("pve_corosync.cluster.write_guard.FAILED_AFTER_S", 5)
    guarded.tool("journalctl", f"yes '[TOTEM ] Retransmit List: 1a' | head -{lines}")
    guard.unwritten_since = time.monotonic() - 6
    guard.check()
    assert guard.rule.state == state


def test_a_run_cannot_release_it_while_a_write_hangs(guarded, monkeypatch):
    monkeypatch.setattr("pve_corosync.node.etc_pve_client.is_write_hanging", lambda: True)
    assert send(guarded, None) == {"armed": True} and locate(guarded, "guard").exists()


def test_it_restores_a_backup_link_that_was_removed(guarded, guard):
    guard.check()
    edited = parse(conf(7))
    edited.set("totem.token", 5000)
    assert guarded.salt["corosync.step"]("run1", local(2, edited.text, 7, connected=[0]))["ok"]
    guard.check()
    assert guarded.salt["corosync.runtime"]()["version"] == 7
    guarded.daemon(dead_links=[0])
    guard.check()
    facts = guarded.salt["corosync.facts"]()
    restored = parse(facts["local"]["text"])
    assert {number: link["addresses"] for number, link in restored.links().items()} == {0: VRACK, 2: PUBLIC}
    assert restored.get("totem.token") == "5000" and facts["runtime"]["version"] == 8


def test_it_blocks_while_another_link_is_up_and_else_rolls_back(guarded, guard, monkeypatch):
    monkeypatch.setattr("pve_corosync.cluster.write_guard.RESTORE_S", 0)

    def check(*dead_links):
        guarded.daemon(dead_links=list(dead_links))
        guard.check()
        return guarded.salt["corosync.facts"]()["guard"].get("blocked")

    assert not check()
    assert check(0) == VRACK["pve1"] and "10.66.0.1 . 5405" in (guarded.root / "nft-input").read_text()
    assert not locate(guarded, "back").exists()
    with pytest.raises(write_guard.NetworkFailed):
        write_guard.check_address(VRACK["pve1"])
    assert not check(0, 2) and "element" not in (guarded.root / "nft-input").read_text()
    assert json.loads(locate(guarded, "back").read_text())["names"]
    assert guarded.calls("systemd-run")[-1].endswith("corosync.go_back run1")


def test_a_failure_ends_a_step_that_hangs_but_no_run_that_leaves_the_network(guarded):
    def note_failure():
        path = locate(guarded, "guard")
        files.write_json(str(path), json.loads(path.read_text()) | {"failed": time.time()})

    guarded.daemon(syncs_until=2**40)
    threading.Timer(1, note_failure).start()
    assert guarded.salt["corosync.step"]("run1", local(deadline_s=60))["code"] == "writes-stalled"
    guarded.daemon(syncs_until=0)
    leaving = local(2, conf(7, {2: PUBLIC}), 7)
    guarded.salt["corosync.stage"]("run2", [local(), leaving], takes_over=["run1"])
    assert guarded.salt["corosync.step"]("run2", local())["ok"]


@pytest.mark.parametrize(
    ("unwritten_s", "unguarded", "version", "blocks"),
    [(0, [], 8, False), (6, [], 8, True), (6, ["pve2"], 7, False)],
    ids=["writes pass", "writes fail", "a peer has no guard"],
)
def test_the_block_of_the_only_link(guarded, guard, monkeypatch, unwritten_s, unguarded, version, blocks):
    monkeypatch.setattr("pve_corosync.cluster.write_guard.FAILED_AFTER_S", 5)
    guard.record["unguarded"] = unguarded
    guard.check()
    assert guarded.salt["corosync.step"]("run1", local(2, conf(7), 7, connected=[0]))["ok"]
    guard.rule.state, guard.unwritten_since = "stranded", time.monotonic() - unwritten_s
    (rules := guarded.root / "nft-input").touch()
    guard.check()
    assert guarded.salt["corosync.runtime"]()["version"] == version
    assert ("10.66.0.1 . 5405" in rules.read_text()) == blocks


def test_a_confirmation_that_is_too_late_leaves_it(guarded, guard):
    with runs.locked(runs.GOING_BACK, 1.0), pytest.raises(CommandExecutionError):
        guarded.salt["corosync.disarm_back"]()
    assert locate(guarded, "guard").exists()


@pytest.mark.parametrize("other", [{}, {"failed": None}, {"layout": "degraded"}, {"network": "third"}])
def test_only_its_own_guard_fails_a_change(other):
    observed = Cluster().with_nodes(Node("pve1", {"guard": GUARD | {"failed": 1} | other}))
    assert has_change_failed(observed, load_config(PILLAR).get_layout("nominal")) == (not other)
