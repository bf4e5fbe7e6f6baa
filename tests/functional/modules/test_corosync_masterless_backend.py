"""masterless.backend: a run from a node on its own outlives the terminal that it was started in."""

import functools
import io
import json
import os
import signal
import sys
from dataclasses import asdict
from types import SimpleNamespace

import pytest
from pve_corosync.cluster.networks.carrier import CHECK_AFTER_S
from pve_corosync.cluster.step_outcome import make_outcome
from pve_corosync.masterless import node_request
from pve_corosync.masterless.backend import LocalBackend
from pve_corosync.plan.plan import Step
from salt.exceptions import SaltInvocationError

pytestmark = pytest.mark.slow

LINKS = {"0 public": {"port": 5405, "addresses": {"pve1": "198.51.100.10", "pve2": "203.0.113.20"}}}


def look_with(pair):
    """The functions with which a node gathers the facts."""
    return {name: functools.partial(pair.call, name) for name in ("corosync.facts", "corosync.ping")}


def test_ports_are_tested_by_all_nodes_at_once_each_with_its_own_salt(pair):
    """The node that makes the change asks the others over ssh: no master is needed."""
    pair.two.tool("salt-call", 'for last; do :; done; printf \'{"local": {"asked": "%s"}}\' "$last"')
    request = node_request.build_node_request(pair.pillar, "pve1", "pve1", "degraded")
    asked, heard = [], []

    def links(**kwarg):
        asked.append(kwarg)
        return {"links": {}}

    functions = look_with(pair) | {"pve_probe.links": links}
    backend = LocalBackend(request, functions, (), "run1")
    backend.gather()
    responses = backend.call_nodes(
        ["pve1", "pve2"],
        "pve_probe.links",
        {"txn": "run1", "links": LINKS},
        9,
        on_response=lambda *a: heard.append(a[0]),
    )
    assert sorted(heard) == sorted(responses) == ["pve1", "pve2"] and responses["pve1"]["return"] == {
        "links": {}
    }
    given = json.loads(bytes.fromhex(responses["pve2"]["return"]["asked"]))
    assert [given] == asked and given["links"] == LINKS
    (line,) = pair.two.calls("salt-call ")
    assert line.startswith("salt-call --local") and "pve_probe.answer" in line


@pytest.mark.parametrize("says", ["exit 1", "echo 'pve_probe.answer is not available'; exit 1", "echo {}"])
def test_a_node_that_cannot_test_ports_reports_that(pair, says):
    pair.two.tool("salt-call", says)
    request = node_request.build_node_request(pair.pillar, "pve1", "pve1", "degraded")
    backend = LocalBackend(request, look_with(pair), (), "run1")
    backend.gather()
    responses = backend.call_nodes(["pve2"], "pve_probe.links", {"txn": "run1", "links": LINKS}, 9)
    assert responses["pve2"]["success"] is False and responses["pve2"]["return"]


def test_a_peer_is_asked_to_follow_with_this_nodes_pillar(pair):
    pair.two.tool("salt-call", 'for last; do :; done; printf \'{"local": {"asked": "%s"}}\' "$last"')
    request = node_request.build_node_request(pair.pillar, "pve1", "pve1", "degraded")
    backend = LocalBackend(request, look_with(pair), (), "run1", pillar=pair.pillar)
    backend.gather()
    call = {"layout": "missing", "skip": [], "force": [], "phase": "move_primary"}
    asked = backend.call_nodes(["pve2"], "corosync.follow_phase", call, 9)["pve2"]["return"]["asked"]
    assert json.loads(bytes.fromhex(asked)) == call | {"pillar": pair.pillar}
    report = pair.call("corosync.follow_phase", asked)
    assert (report["result"], report["findings"][0]["code"]) == ("refused", "layout-unknown")
    with pytest.raises(SaltInvocationError, match="no arguments of corosync.apply"):
        pair.call("corosync.follow_phase", "7b7d")


@pytest.mark.parametrize("answers_ping", [True, False], ids=["its Corosync pauses", "cut"])
def test_a_peer_without_links_or_echoes_is_given_up_early_only_if_it_answers_no_ping(
    pair, monkeypatch, answers_ping
):
    request = node_request.build_node_request(pair.pillar, "pve1", "pve1", "nominal")
    step = Step("cluster", 9, "another file", "", deadline_s=45, carrier=request.layout.networks["vrack"])
    pair.quorum(False, dead=[0])
    facts = pair.call("corosync.facts") | {"bursts": {}, "pings": {}}  # as behind a firewall
    functions = {
        "corosync.facts": lambda **_: facts,
        "corosync.ping": lambda networks: {networks[0]["pve2"]: answers_ping},
        "corosync.step": lambda **_: make_outcome("pve1", step.number, step.act, "", "run1") | {"ok": True},
    }
    backend = LocalBackend(request, functions, (), "run1")
    backend.gather(facts)
    monkeypatch.setattr(backend.sight.peers, "facts", lambda *_: {"pve2": facts})
    waits = []
    clock = SimpleNamespace(monotonic=lambda: sum(waits), sleep=waits.append)
    monkeypatch.setattr("pve_corosync.masterless.backend.time", clock)
    backend.call_nodes(["pve1", "pve2"], "corosync.step", {"step": asdict(step), "phase": ""}, 60)
    assert round(sum(waits)) == (step.deadline_s if answers_ping else CHECK_AFTER_S)


class Gone(io.StringIO):
    """A terminal that was closed."""

    def write(self, text):
        raise OSError(5, "Input/output error")


@pytest.mark.nightly
def test_the_run_goes_on_when_its_terminal_is_closed(pair, monkeypatch):
    """The operator's ssh may die of what the run does: it came over the network that is left."""
    collected, idle = [], LocalBackend.gather_when_idle
    before = signal.signal(signal.SIGHUP, lambda *_: collected.append("hangup"))

    def hung_up(self):
        os.kill(os.getpid(), signal.SIGHUP)
        monkeypatch.setattr(sys, "stderr", Gone())
        return idle(self)

    monkeypatch.setattr(LocalBackend, "gather_when_idle", hung_up)
    try:
        with pair.pmxcfs():
            report = pair.call("corosync.apply", "degraded", progress=True)
    finally:
        signal.signal(signal.SIGHUP, before)
    assert (report["result"], collected) == ("reached", []), report


@pytest.mark.parametrize("request_", ["7b7d", "zz", b"[]".hex(), "00"])
def test_an_invalid_request_for_a_port_test_is_refused(pair, request_):
    with pytest.raises(SaltInvocationError, match="no arguments of pve_probe.links"):
        pair.call("pve_probe.answer", request_)
