"""run.run: who is asked again in a step, and waited for; and what the call of a function returns."""

import types

import pytest
from pve_corosync.cluster.step_outcome import make_outcome
from pve_corosync.members.procedure import Procedure, Stopped
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.plan import Step
from pve_corosync.plan.request import build_request
from pve_corosync.run.run import Run
from pve_corosync.run.step_call import SILENCE_S

from tests.support.simulator.simulated_cluster import NODES, cluster, pillar


def outcome(ok, error=""):
    return make_outcome("pve1", 2, "local", "") | {"ok": ok, "error": error}


def nodes(answers):
    """Nodes with these answers alone: ``{(node, function): value}``."""
    backend = cluster(dead=())
    for function in ("corosync.step", "corosync.outcome"):
        backend.returns |= {(function, name): answers.get((name, function), ...) for name in NODES}
    return backend


def trip(answers, act):
    backend = nodes(answers)
    return carried_out(backend, act), backend.clock


def carried_out(backend, act, phase=""):
    step = Step(act, 6, "", "x", number=2)
    return Run(backend.request, backend, "run1").step(step, "pve1", phase, NODES)[0]


@pytest.mark.parametrize(("act", "phase", "takes"), [("local", "", 2.4), ("restart", "restart", 7.0)])
def test_a_step_that_takes_as_long_as_such_a_step_does_is_no_lost_call(act, phase, takes):
    done = outcome(True) | {"phase": phase}
    backend = nodes({(name, "corosync.step"): done for name in NODES})
    backend.takes = {"corosync.step": takes}
    assert set(carried_out(backend, act, phase)) == {"pve1", "pve2"}
    assert backend.clock == takes and [call[0] for call in backend.calls] == ["corosync.step"]
    assert "no answer" not in " ".join(backend.said)


def test_once_the_last_outcome_is_there_nothing_is_waited_for():
    backend = nodes({("pve1", "corosync.step"): outcome(True), ("pve2", "corosync.outcome"): outcome(True)})
    carried_out(backend, "local")
    assert backend.clock == SILENCE_S + 0.3


def test_a_node_that_is_still_at_work_is_reported_as_busy():
    """To say that it does not answer would send someone to look for a broken network."""
    backend = nodes(
        {("pve1", "corosync.step"): outcome(True), ("pve2", "corosync.outcome"): {"under_way": True}}
    )
    carried_out(backend, "local")
    entries = [line.strip() for line in backend.said if "pve2" in line]
    assert entries == [
        format_message("no-answer-yet/task", nodes=["pve2"], task=format_message("task/corosync.step")),
        format_message("still-at-work", nodes="pve2"),
    ]


@pytest.mark.parametrize("act", ["cluster", "publish"])
@pytest.mark.parametrize("reported", [outcome(False, "EBUSY"), "Traceback: boom"])
def test_no_node_is_waited_for_once_the_writer_has_failed(act, reported):
    """The others wait for a file that does not come, up to the deadline of the step."""
    answers = {("pve1", "corosync.step"): reported, ("pve2", "corosync.outcome"): {"under_way": True}}
    found, seconds = trip(answers, act)
    assert seconds < 10 and found["pve1"] == (
        reported if isinstance(reported, str) else reported | {"delivery_s": 0.3}
    )
    assert found["pve2"] == format_message("not-waited-for", writer="pve1")


@pytest.mark.parametrize("reported", [outcome(False, "a\x1b[2Jb"), "a\x1b[2Jb"])
def test_a_nodes_message_is_kept_and_shown_without_control_characters(reported):
    found, _ = trip({(name, "corosync.step"): reported for name in NODES}, "local")
    assert [row if isinstance(row, str) else row["error"] for row in found.values()] == [
        "ab",
        "ab",
    ]


@pytest.mark.parametrize(("act", "ok"), [("cluster", True), ("local", False)])
def test_a_node_that_works_on_its_own_is_waited_for(act, ok):
    answers = {("pve1", "corosync.step"): outcome(ok), ("pve2", "corosync.outcome"): {"under_way": True}}
    found, seconds = trip(answers, act)
    assert "pve2" not in found and seconds > 20


# ---- one node's function: plain data comes back, or the text of an error


def value_of(value):
    backend = types.SimpleNamespace(
        jid="1", settings={}, call_nodes=lambda *_, **__: {"pve1": {"return": value}}
    )
    return Procedure("rebuild", build_request(load_config(pillar())), backend).query_node("pve1", "x.y")


def test_a_nodes_return_has_no_control_characters():
    assert value_of({"log": ["a\x1b[2Jb"], 1: None}) == {"log": ["ab"], 1: None}
    assert value_of(True) is True


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ("Traceback\na\x1b]0;title\x07b\x9b", "ab"),
        ({"log": {1, 2}}, "its answer cannot be used: log: 'set'; allowed: plain data"),
        (None, format_message("no-answer", value=None)),
    ],
)
def test_a_nodes_error_has_no_control_characters(value, text):
    with pytest.raises(Stopped, match=f"^pve1: {text}$"):
        value_of(value)
