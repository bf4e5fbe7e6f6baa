"""``corosync.step`` on a link that loses packets: the block, and the test writes of a trial."""

import json

import pytest
from salt.exceptions import CommandExecutionError

from tests.support.builders.plan_steps import BOTH, local
from tests.support.fakes._corosync_world import PUBLIC, VRACK, conf, step

pytestmark = pytest.mark.slow

BLOCK = {"links": [0], "sockets": {"pve1": [[VRACK["pve1"], 5405]]}, "after_s": {"pve1": 1}}
TRIAL = {"links": [2], "sockets": {name: [[address, 5407]] for name, address in PUBLIC.items()}}
LOSSY_BURST = {"sent": 100, "lost": 50, "limit": None, "mtu": 1500, "scattered": True}


@pytest.fixture
def read_rules(staged):
    """Install an nft whose block lets the daemon take reloads again; return a reader of all its input."""
    rules = staged.root / "nft-input"
    unstick = f"sed -i \"s/'syncs_until': [0-9]*/'syncs_until': 0/\" {staged.state_file}"
    staged.tool("nft", f"cat >>{rules}; {unstick}")
    return lambda: rules.read_text().splitlines() if rules.exists() else []


def test_nothing_is_blocked_if_the_reload_gets_through(staged, read_rules):
    outcome = staged.salt["corosync.step"]("run1", local(block=BLOCK | {"after_s": {"pve1": 9}}))
    assert outcome["ok"] and not read_rules()


def test_a_stuck_reload_gets_a_block_that_expires_and_is_lifted(staged, read_rules):
    staged.daemon(syncs_until=2**40)
    outcome = staged.salt["corosync.step"]("run1", local(block=BLOCK))
    assert outcome["ok"] and outcome["seconds"]["blocked"] < outcome["seconds"]["version"]
    (element,) = (line for line in read_rules() if line.startswith("add element"))
    assert "10.66.0.1 . 5405 timeout" in element and read_rules()[-1].startswith("delete table")


def test_a_block_may_come_before_any_reload_and_ends_at_its_limit(staged, read_rules):
    block = BLOCK | {"after_s": {"pve1": 0}, "until_s": 1}
    assert staged.salt["corosync.step"]("run1", local(block=block))["ok"]
    assert any("5405 timeout 1s" in line for line in read_rules())


def test_a_reload_whose_new_link_does_not_connect_gets_a_block(staged, read_rules, monkeypatch):
    monkeypatch.setattr("pve_corosync.node.step.CONNECT_S", 0.1)
    staged.daemon(dead_links=[2])
    outcome = staged.salt["corosync.step"]("run1", local(block=BLOCK, deadline_s=2))
    assert "blocked" in outcome["seconds"] and any("10.66.0.1 . 5405" in line for line in read_rules())


def test_a_reload_that_is_lost_is_repeated_under_a_block(staged, read_rules):
    staged.daemon(lost_reloads=1)
    outcome = staged.salt["corosync.step"]("run1", local(connected=[0], block=BLOCK))
    assert outcome["ok"] and read_rules()


@pytest.mark.parametrize("block", [BLOCK | {"stuck_s": 1}, None], ids=["blocked", "no block"])
def test_a_membership_that_delivers_no_reload_is_formed_anew_only_under_a_block(staged, read_rules, block):
    staged.daemon(misses_message=True)
    outcome = staged.salt["corosync.step"]("run1", local(block=block, deadline_s=8 if block else 2))
    assert outcome["ok"] == bool(block) != staged.daemon()["misses_message"]


@pytest.mark.parametrize("state", [{"refusals": 3}, {"running": False}], ids=str)
def test_a_reload_that_fails_for_another_reason_than_the_network_gets_no_block(staged, read_rules, state):
    staged.daemon(**state)
    outcome = staged.salt["corosync.step"]("run1", local(block=BLOCK | {"after_s": {"pve1": 9}}))
    assert not outcome["ok"] and not read_rules()


def test_a_node_that_the_block_leaves_out_executes_the_step_without_one(staged, read_rules):
    outcome = staged.salt["corosync.step"]("run1", local(block=BLOCK | {"after_s": {"pve2": 0}}))
    assert outcome["ok"] and not read_rules()


def run_trial(node):
    finish = node.distribute(reload=True)
    outcome = node.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2], trial=TRIAL), "pve1")
    finish()
    return outcome


def test_a_trial_leaves_no_file(staged, read_rules):
    outcome = run_trial(staged)
    assert outcome["ok"] and "trial" in outcome["seconds"] and not read_rules()
    assert not list(staged.pve.glob("priv/**/*sample*"))


@pytest.mark.parametrize(("failures", "code"), [(1, None), (99, "writes-stalled")], ids=["a blip", "always"])
def test_writes_during_which_the_link_failed_do_not_count(staged, read_rules, monkeypatch, failures, code):
    counts = []

    def write_over_other_link(count, _end):
        counts.append(count)
        failed = {"2": min(len(counts), failures)}
        staged.daemon(down_counts=failed, lost_pings=failed)
        return ""

    monkeypatch.setattr("pve_corosync.node.trial._write_samples", write_over_other_link)
    monkeypatch.setattr("pve_corosync.node.trial.TRIAL_S", 3)
    monkeypatch.setattr("pve_corosync.node.sampler.PAUSE_S", 0.05)
    assert run_trial(staged).get("code") == code
    assert counts[:2] == [6, 24] and bool(read_rules()) == bool(code)


def test_a_link_that_goes_down_and_stays_down_fails_its_trial(staged, read_rules, monkeypatch):
    def write_over_other_link(*_):
        staged.daemon(dead_links=[2], down_counts={"2": 1})
        return ""

    monkeypatch.setattr("pve_corosync.node.trial._write_samples", write_over_other_link)
    monkeypatch.setattr("pve_corosync.node.burst._measure_path", lambda *_: LOSSY_BURST)
    monkeypatch.setattr("pve_corosync.node.trial.TRIAL_S", 1.5)
    assert run_trial(staged).get("code") == "writes-stalled"


@pytest.mark.parametrize("dead_links", [[], [0]], ids=["the old link is up", "the old link is down"])
def test_a_link_that_fails_its_trial_is_blocked_unless_it_is_the_last(
    staged, read_rules, monkeypatch, dead_links
):
    monkeypatch.setattr("pve_corosync.node.trial._write_samples", lambda *_: "they hang")
    monkeypatch.setattr("pve_corosync.node.burst._measure_path", lambda *_: LOSSY_BURST)
    staged.daemon(dead_links=dead_links)
    assert run_trial(staged)["code"] == "writes-stalled"
    is_blocked = any("198.51.100.10 . 5407 timeout 30s" in line for line in read_rules()[-1:])
    assert is_blocked == (not dead_links)


@pytest.mark.parametrize("failed", [[], ["0", "2"]], ids=["a slow disk", "the peer has paused"])
def test_a_fault_in_the_nodes_fails_no_trial(staged, read_rules, monkeypatch, failed):
    def hang(*_):
        staged.daemon(down_counts=dict.fromkeys(failed, 1))
        return "they hang"

    monkeypatch.setattr("pve_corosync.node.trial._write_samples", hang)
    outcome = run_trial(staged)
    assert outcome["ok"] and outcome["notes"] and not read_rules()


def test_a_step_whose_test_writes_fail_without_a_fault_of_the_network_needs_one_write(
    staged, read_rules, monkeypatch
):
    def refuse_from_now_on(*_):
        staged.refuse_writes(monkeypatch)
        return "they hang"

    monkeypatch.setattr("pve_corosync.node.trial._write_samples", refuse_from_now_on)
    outcome = run_trial(staged)
    assert not outcome["ok"] and not read_rules()
    assert "trial" not in outcome["seconds"], "the master would take the step for merely late"


def test_a_link_that_has_not_connected_in_time_does_not_count_as_tried(staged, read_rules):
    staged.reload(BOTH)
    staged.local.write_text(BOTH)
    (staged.pve / "priv").mkdir()
    staged.daemon(dead_links=[2])
    entry = step(1, "cluster", BOTH, 6, [2], trial=TRIAL, deadline_s=1)
    outcome = staged.salt["corosync.step"]("run1", entry, "pve2")
    assert outcome["code"] == "timed-out" and "trial" not in outcome["seconds"] and not read_rules()


def test_a_link_that_lets_no_write_through_is_blocked_without_waiting_for_one(
    staged, read_rules, monkeypatch
):
    """HA's watchdog runs meanwhile."""
    monkeypatch.setattr("pve_corosync.node.step.run_trial", lambda *_: ("they hang", True))
    staged.reload(BOTH)
    staged.local.write_text(BOTH)
    staged.refuse_writes(monkeypatch)
    entry = step(1, "cluster", BOTH, 6, [2], trial=TRIAL, deadline_s=75)
    assert staged.salt["corosync.step"]("run1", entry, "pve2")["seconds"]["blocked"] < 20


def test_a_failed_trial_is_not_reported_as_a_mere_timeout(staged, read_rules, monkeypatch):
    """The master rolls back after stalled writes, but waits for a step that is only late."""
    monkeypatch.setattr("pve_corosync.node.step.run_trial", lambda *_: ("they hang", True))
    staged.reload(BOTH)
    staged.daemon(dead_links=[2])
    entry = step(1, "cluster", BOTH, 6, [2], trial=TRIAL, deadline_s=0.5)
    assert staged.salt["corosync.step"]("run1", entry, "pve2")["code"] == "writes-stalled"


def test_a_link_that_the_daemon_has_not_loaded_is_not_put_on_trial(staged, read_rules, monkeypatch):
    monkeypatch.setattr("pve_corosync.node.step.run_trial", lambda *_: ("they hang", True))
    entry = step(1, "cluster", BOTH, 6, [2], trial=TRIAL, deadline_s=0.2)
    assert staged.salt["corosync.step"]("run1", entry, "pve2")["code"] == "timed-out"


@pytest.mark.parametrize(
    ("prefers", "sends_on", "code"),
    [(2, 2, None), (2, 0, "writes-stalled"), (0, 0, None)],
    ids=["it is used", "it is connected but unused", "a better link reaches this peer"],
)
def test_a_link_on_trial_must_pass_the_test_writes(staged, read_rules, monkeypatch, prefers, sends_on, code):
    monkeypatch.setattr("pve_corosync.node.trial.TRIAL_S", 3)
    staged.daemon(prefers=prefers, sends_on=sends_on)
    outcome = run_trial(staged)
    assert (outcome["ok"], outcome.get("code")) == (not code, code)


def test_a_link_is_not_removed_while_it_stands_in_for_an_unused_one(staged):
    assert staged.salt["corosync.step"]("run1", local())["ok"]
    removal = step(2, "cluster", conf(7, {0: VRACK}), 7, [0], remove=[2])
    staged.daemon(sends_on=2)
    with pytest.raises(CommandExecutionError, match="pve2"):
        staged.salt["corosync.stage"]("run1", [removal])
    for other in (
        {"act": "local"},
        {"trial": TRIAL},
    ):  # a failover in an outage, and a step with its own test
        assert staged.salt["corosync.stage"]("run1", [removal | other])["ok"]
    staged.daemon(sends_on=0)
    assert staged.salt["corosync.stage"]("run1", [removal])["ok"]


@pytest.mark.parametrize("dead_links", [[], [0]], ids=["the other link is up", "the other link is down"])
def test_abandon_links_blocks_a_link_unless_it_is_the_last(staged, read_rules, dead_links):
    assert staged.salt["corosync.step"]("run1", local())["ok"]
    staged.daemon(dead_links=dead_links)
    result = staged.salt["corosync.abandon_links"](json.dumps({"ends": TRIAL}).encode().hex())
    is_blocked = any("198.51.100.10 . 5407 timeout 30s" in line for line in read_rules())
    assert result["blocked"] == is_blocked == (not dead_links)
    staged.salt["corosync.step_back"](json.dumps({"action": "unblock"}).encode().hex())
    assert (read_rules()[-1:] == ["delete table inet pve_corosync_block"]) == is_blocked
