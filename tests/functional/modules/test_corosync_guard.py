"""The guard on a node: its unit, its block, its rollback, and the step that it ends."""

import contextlib
import json
import threading
import time

import pytest
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.write_guard import has_change_failed
from pve_corosync.cluster.node import Node
from pve_corosync.node import carrier_check, etc_pve_client, files, runs, sampler, subprocesses, write_guard
from pve_corosync.pillar.config import load_config
from salt.exceptions import CommandExecutionError, SaltInvocationError

from lab.patience import patient
from tests.support.builders.plan_steps import local
from tests.support.fakes._corosync_world import PUBLIC, VRACK, conf, step
from tests.support.fakes._two_nodes import PILLAR

pytestmark = pytest.mark.slow

GUARD = {
    "txn": "run1",
    "layout": "nominal",
    "network": "vrack",
    "sockets": {name: [[address, 5405]] for name, address in VRACK.items()},
    "back": {"layout": "degraded", "pillar": {}, "is_in_pillar": True, "names": True},
}
PATH = VRACK["pve1"], VRACK["pve2"]


def send(node, guard):
    return node.salt["corosync.guard_writes"](json.dumps({"guard": guard}).encode().hex())


def locate(node, name):
    return node.root / f"run/pve-corosync/{name}.json"


def is_blocking(node):
    return "10.66.0.1 . 5405" in (node.root / "nft-input").read_text()


@pytest.fixture
def guarded(staged):
    staged.tool("systemd-run", "exit 0")
    staged.tool("nft", f'case "$*" in *list*) ;; *) cat >{staged.root}/nft-input;; esac')
    assert send(staged, GUARD) == {"armed": True}
    return staged


def test_a_guard_outlasts_the_run_lock_until_it_is_released(guarded):
    assert "--unit=pve-corosync-guard" in guarded.calls("systemd-run")[0]
    guarded.salt["corosync.finish"]("run1")
    assert guarded.salt["corosync.facts"]()["guard"]["network"] == "vrack"
    send(guarded, None)
    assert guarded.salt["corosync.facts"]()["guard"] is None


def test_an_operator_can_end_a_guard(guarded):
    guarded.salt["corosync.disarm_back"]()
    assert not locate(guarded, "guard").exists()


def test_a_request_without_this_node_starts_nothing(staged):
    with pytest.raises(SaltInvocationError):
        send(staged, GUARD | {"sockets": {}})
    assert not locate(staged, "guard").exists()


@pytest.fixture
def guard(guarded, monkeypatch):
    """The guard's program on a node with two links."""
    assert guarded.salt["corosync.step"]("run1", local())["ok"]
    monkeypatch.setattr(files, "root", lambda: str(guarded.root))
    return write_guard.Guard(json.loads(locate(guarded, "guard").read_text()))


def test_a_run_releases_a_guard_unless_it_has_fired(guarded, guard):
    guarded.daemon(dead_links=[0])
    guard.rule.state = "blocking"
    guard.check()
    assert send(guarded, None) == {"armed": True} and locate(guarded, "guard").exists()


@pytest.mark.parametrize("answers", [True, False], ids=["the daemon answers", "it does not"])
def test_with_one_link_left_a_guard_ends_and_lifts_its_block(guarded, guard, monkeypatch, answers):
    monkeypatch.setattr(write_guard, "CLEANUP_S", 0)
    guard.rule.state = "blocking"
    assert guard.check() and is_blocking(guarded)
    guarded.reload(conf(7))
    (guarded.root / "etc/corosync/corosync.conf").write_text(conf(7))
    if not answers:
        guarded.tool("corosync-cmapctl", "exit 1")
    guard.run()
    assert not is_blocking(guarded) and not locate(guarded, "guard").exists()
    assert (guarded.root / "etc/corosync/corosync.conf").read_text() == conf(7)


def test_a_guard_keeps_its_block_while_a_daemon_with_two_links_does_not_answer(guarded, guard):
    guard.rule.state = "blocking"
    guarded.tool("corosync-cmapctl", "exit 1")
    assert guard.check() and is_blocking(guarded)


def test_a_guard_keeps_its_block_until_the_daemon_has_loaded_the_file_with_one_link(guarded, guard):
    guard.rule.state = "blocking"
    guarded.local.write_text(conf(7))
    assert guard.check() and is_blocking(guarded)


def test_a_guard_that_was_released_ends_and_blocks_nothing(guarded, guard):
    guard.rule.state = "blocking"
    assert guard.check()
    guarded.salt["corosync.disarm_back"]()
    assert not guard.check() and not is_blocking(guarded)


def test_a_guard_starts_one_rollback_even_after_the_run_has_ended(guarded, guard, monkeypatch):
    """A second start would stop the rollback that is at work."""
    monkeypatch.setattr("pve_corosync.cluster.networks.write_guard.RUN_FIRST_S", 0)
    guarded.salt["corosync.finish"]("run1")
    guard.rule.state = "blocking"
    assert guard.check() and guard.check()
    assert sum(call.endswith("corosync.go_back run1") for call in guarded.calls("systemd-run")) == 1


def test_a_guard_that_has_fired_lets_the_name_move_to_another_network(guarded, guard):
    guard.rule.state = "blocking"
    guard.check()
    guarded.salt["corosync.finish"]("run1")
    write_guard.check_run()
    write_guard.check_address(PUBLIC["pve1"])
    with pytest.raises(write_guard.NetworkFailed):
        write_guard.check_address(VRACK["pve1"])


def test_the_next_network_of_a_run_does_not_take_over_a_guard_that_has_stopped_it(guarded, guard):
    guard.rule.state = "blocking"
    guard.check()
    with pytest.raises(CommandExecutionError, match="vrack has failed"):
        send(guarded, GUARD | {"network": "public", "sockets": {"pve1": [[PUBLIC["pve1"], 5407]]}})
    assert is_blocking(guarded) and json.loads(locate(guarded, "guard").read_text())["failed"]


def test_writes_that_are_refused_again_and_again_count_from_the_first(guard, monkeypatch):
    starts = []

    def refuse(*_):
        starts.append(guard.unwritten_since)
        if len(starts) == 3:
            guard.has_ended.set()
        raise etc_pve_client.NoAnswer("busy")

    monkeypatch.setattr(write_guard, "PAUSE_S", 0.01)
    monkeypatch.setattr(etc_pve_client, "write_samples", refuse)
    guard.rule.state = "watching"
    guard._keep_writing()
    assert starts[0] and starts == [starts[0]] * 3


@pytest.mark.parametrize(
    ("burst", "state"),
    [
        ({"lost": 0}, "watching"),
        ({"lost": 50, "scattered": True}, "blocking"),
        ({"lost": 0, "limit": 1000}, "blocking"),
        ({"lost": 90}, "watching"),
    ],
    ids=["a slow disk", "loss", "large packets are dropped", "a filter limits echoes"],
)
def test_echoes_decide_while_a_write_fails(guard, monkeypatch, burst, state):
    result = {"sent": 100, "limit": None, "mtu": 1500} | burst
    monkeypatch.setattr("pve_corosync.node.burst._measure_path", lambda *ends: ends == PATH and result)
    guard.check()
    guard.unwritten_since = time.monotonic() - 6
    guard.check()
    assert guard.rule.state == state


def test_a_guard_blocks_while_another_link_is_up_and_rolls_back_only_with_a_peer(guarded, guard, monkeypatch):
    monkeypatch.setattr("pve_corosync.cluster.networks.write_guard.STRANDED_S", 0)

    def check(*dead_links):
        guarded.daemon(dead_links=list(dead_links))
        guard.check()
        return guarded.salt["corosync.facts"]()["guard"].get("blocked")

    assert not check()
    assert not check(0)
    guard.rule.samples = [sample._replace(at=sample.at - 60) for sample in guard.rule.samples]
    assert check(0) == VRACK["pve1"] and is_blocking(guarded)
    with pytest.raises(write_guard.NetworkFailed):
        write_guard.check_address(VRACK["pve1"])
    assert not check(0, 2) and not is_blocking(guarded)
    assert not locate(guarded, "back").exists()
    assert not check(2)
    assert json.loads(locate(guarded, "back").read_text())["names"]
    assert guarded.calls("systemd-run")[-1].endswith("corosync.go_back run1")


@pytest.mark.parametrize("leaves", [True, False], ids=["a rollback", "a run that it has stopped"])
def test_a_guard_that_ends_unlocks_the_node_only_for_a_run_that_it_has_stopped(guarded, guard, leaves):
    last = local(2, conf(7, {2: PUBLIC} if leaves else {0: VRACK}), 7)
    guarded.salt["corosync.stage"]("run2", [last], takes_over=["run1"])
    guard.record["failed"] = time.time()
    guard.end()
    assert bool(guarded.salt.run(runs.holder)) == leaves


def test_the_rollback_of_a_guard_belongs_to_the_run_that_holds_the_node_now(guarded, guard, monkeypatch):
    monkeypatch.setattr("pve_corosync.cluster.networks.write_guard.RUN_FIRST_S", 0)
    guarded.salt["corosync.stage"]("run2", [local(2, conf(7), 7)], takes_over=["run1"])
    guard.rule.state = "blocking"
    guard.check()
    assert json.loads(locate(guarded, "back").read_text())["txn"] == "run2"


def test_a_guard_that_has_fired_frees_the_lock_that_an_aborted_write_has_left(guarded, guard):
    """No other node can, and the rollback would wait two minutes for it."""
    lock = guarded.pve / "priv/lock/file-corosync_conf"
    lock.mkdir(parents=True)
    guard.record["failed"] = time.time()
    writer = threading.Thread(target=guard._keep_writing, daemon=True)
    writer.start()
    writer.join(patient(10))
    assert not lock.exists() and not writer.is_alive()


def test_a_guard_that_has_not_fired_frees_no_lock(guarded, guard):
    """``pvecm qdevice`` works under this lock without taking the one on its node."""
    lock = guarded.pve / "priv/lock/file-corosync_conf"
    lock.mkdir(parents=True)
    guard.end()
    guard._keep_writing()
    assert lock.exists()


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


SOUND_BURST = {"sent": 40, "lost": 0, "limit": None, "mtu": 1500}
LOSSY_BURST = {"sent": 100, "lost": 50, "limit": None, "mtu": 1500, "scattered": True}
#: ``{case: (dead links, the burst to the peer, its answer to a ping, the carrier, whether the step ends)}``
HANGING_STEPS = {
    "a slow disk": ([], SOUND_BURST, True, VRACK, False),
    "a slow disk beside a slight loss": ([], LOSSY_BURST | {"lost": 12}, True, VRACK, False),
    "a slow disk behind a firewall": ([], None, True, VRACK, False),
    "the peer's Corosync pauses": ([0, 2], SOUND_BURST, True, VRACK, False),
    "it pauses behind a firewall": ([0, 2], None, True, VRACK, False),
    "the plan knew of the loss": ([], LOSSY_BURST, True, {}, False),
    "loss": ([], LOSSY_BURST, True, VRACK, True),
    "cut": ([0, 2], None, False, VRACK, True),
}


@pytest.mark.parametrize("case", HANGING_STEPS)
def test_a_step_that_hangs_ends_early_only_if_its_carrier_has_failed(guarded, guard, monkeypatch, case):
    dead_links, burst, answer, carrier, does_end = HANGING_STEPS[case]
    guarded.daemon(dead_links=dead_links)
    bursts = {VRACK["pve2"]: burst} if burst else {}
    monkeypatch.setattr("pve_corosync.node.burst.start_bursts", lambda *_: lambda: bursts)
    monkeypatch.setattr("pve_corosync.node.ping._ping", lambda *_: answer)
    monkeypatch.setattr(carrier_check, "CHECK_AFTER_S", 0.2)
    outcome = pytest.raises(carrier_check.CarrierFailed) if does_end else contextlib.nullcontext()
    with outcome, carrier_check.watching_carrier("pve1", carrier):
        assert subprocesses.run(["sleep", "1"], timeout=30).rc == 0


@pytest.mark.parametrize(
    ("check_after_s", "deadline_s", "code"),
    [(0, 10, "carrier-failed"), (600, 1, "timed-out")],
    ids=["it hangs", "it has only just begun"],
)
def test_a_step_is_given_up_for_a_lossy_carrier_only_once_it_hangs(
    staged, monkeypatch, check_after_s, deadline_s, code
):
    monkeypatch.setattr("pve_corosync.node.burst._measure_path", lambda *_: LOSSY_BURST)
    monkeypatch.setattr(carrier_check, "CHECK_AFTER_S", check_after_s)
    entry = step(1, "cluster", conf(6), 6, carrier=VRACK, deadline_s=deadline_s)
    assert staged.salt["corosync.step"]("run1", entry, "pve2")["code"] == code


def test_a_step_that_hangs_ends_early_for_retransmits_that_no_echo_explains(guarded, guard, monkeypatch):
    now = sampler.take_sample()
    earlier = [now._replace(at=now.at - 0.1 * (5 - count), retransmits=count) for count in range(5)]
    monkeypatch.setattr(sampler, "sampling", lambda: contextlib.nullcontext(earlier))
    monkeypatch.setattr(sampler, "take_sample", lambda: now._replace(retransmits=5))
    monkeypatch.setattr("pve_corosync.node.burst.start_bursts", lambda *_: dict)
    monkeypatch.setattr(carrier_check, "CHECK_AFTER_S", 0)
    with pytest.raises(carrier_check.CarrierFailed), carrier_check.watching_carrier("pve1", VRACK):
        subprocesses.run(["sleep", "3"], timeout=30)


def test_the_facts_show_a_rollback_that_is_under_way(guarded, guard):
    with runs.locked(runs.GOING_BACK, 1.0):
        assert guarded.salt["corosync.facts"]()["rolls_back"]
    assert "rolls_back" not in guarded.salt["corosync.facts"]()


def test_a_late_confirmation_does_not_stop_the_rollback(guarded, guard):
    with runs.locked(runs.GOING_BACK, 1.0), pytest.raises(CommandExecutionError):
        guarded.salt["corosync.disarm_back"]()
    assert locate(guarded, "guard").exists()


@pytest.mark.parametrize("other", [{}, {"failed": None}, {"layout": "degraded"}, {"network": "third"}])
def test_only_its_own_guard_fails_a_change(other):
    observed = Cluster().with_nodes(Node("pve1", {"guard": GUARD | {"failed": 1} | other}))
    assert has_change_failed(observed, load_config(PILLAR).get_layout("nominal")) == (not other)
