"""A quorum device comes, changes and goes: what is refused, what is done in which order, what is read."""

import pytest
from pve_corosync import conf
from pve_corosync.messages import format_message
from pve_corosync.plan.request import build_request
from pve_corosync.run.apply import apply

from tests.support.simulator import simulation
from tests.support.simulator.device_cluster import (
    DEVICE,
    HOST,
    NOTHING,
    PEM,
    carry_out,
    cluster,
    cut,
    edited,
    filtered,
    namesake,
    odd,
    silent,
    two_node,
    votes,
)

NODES = ["pve1", "pve2"]


def codes(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def text(backend):
    """The file of all nodes, without the precision that a change adds."""
    (found,) = {daemon.local for daemon in backend.sim.daemons.values()}
    return found.replace("    knet_ping_precision: 64\n", "")


@pytest.mark.parametrize("is_installed", [False, True])
def test_only_an_arbiter_that_the_run_installs_is_made_to_require_tls(is_installed):
    backend = cluster()
    backend.arbiter["installed"] = is_installed
    assert carry_out(backend)["result"] == "done"
    assert (backend.arbiter.get("tls"), "drop-in" in backend.arbiter) == (
        (None, False) if is_installed else ("Required", True)
    )


def test_the_run_stops_if_its_new_arbiter_serves_clients_without_tls_all_the_same():
    backend = cluster()
    backend.arbiter["tls"] = "Supported"
    assert carry_out(backend)["result"] == "failed" and backend.did == [("install", "arbiter")]


def test_a_qdevice_is_added_without_a_loss_of_quorum_and_a_repeat_does_nothing():
    backend = cluster()
    outcome = carry_out(backend, test=True)
    assert outcome["result"] == "test" and backend.did == []
    assert outcome["summary"].split("; ") == [
        format_message("install/on", package="corosync-qnetd", node="arbiter"),
        format_message("device-certificates", nodes=NODES),
        format_message("step/device"),
        format_message("device-start/on", service="corosync-qdevice", nodes=NODES),
    ]
    report = carry_out(backend)
    assert (report["result"], report["retcode"]) == ("done", 0), report
    state = format_message("device-votes", cluster="prod", host=HOST)
    votes = format_message("votes-of", total=3, expected=3)
    assert report["summary"] == format_message("device-done", state=state, votes=votes)
    assert [row[0] for row in backend.did] == [
        "install",
        "install",
        *("device_request", "device_certificate") * 2,
        "step",
        "device_start",
    ]
    document = conf.parse(text(backend))
    assert document.get("quorum.device.net.tls") == "required"
    assert document.get("quorum.device.net.tie_breaker") is None
    before = text(backend)
    report = carry_out(backend)
    assert (report["result"], backend.did, text(backend)) == ("already", [], before), report
    same = format_message("device-same", state=format_message("device-there", cluster="prod"))
    assert carry_out(backend, test=True)["summary"] == same


def test_a_changed_qdevice_is_read_again_by_its_service():
    backend = cluster()
    carry_out(backend)
    assert carry_out(backend, DEVICE | {"prefer": "pve2"})["result"] == "done"
    assert backend.did == [("step", "pve1", "pve2"), ("device_start", "pve1", "pve2")]
    assert backend.nodes["pve1"]["tie_breaker"] == "3", "the id of pve2"
    backend.arbiter["authority"] = PEM.format("another")  # reinstalled
    assert carry_out(backend)["result"] == "done"
    assert [row[0] for row in backend.did] == [*("device_request", "device_certificate") * 2, "device_start"]


@pytest.mark.parametrize("lost", ["service", "all"])
def test_a_node_that_lost_its_qdevice_certificate_is_connected_again(lost):
    backend = cluster()
    carry_out(backend)
    backend.nodes["pve2"] = dict(NOTHING) if lost == "all" else backend.nodes["pve2"] | {"active": False}
    assert carry_out(backend)["result"] == "done"
    assert {row[1:] for row in backend.did} == {("pve2",)}
    assert backend.did[-1] == ("device_start", "pve2")


def test_a_qdevice_is_removed_without_leftovers():
    backend = cluster()
    first = text(backend)
    carry_out(backend)
    assert carry_out(backend, False, test=True)["summary"].split("; ") == [
        format_message("step/no-device"),
        format_message("device-stop/on", service="corosync-qdevice", nodes=NODES),
        format_message("device-forget/on", nodes=NODES),
    ]
    report = carry_out(backend)
    state, votes = (
        format_message("device-gone", cluster="prod"),
        format_message("votes-of", total=2, expected=2),
    )
    assert (report["result"], report["summary"]) == (
        "done",
        format_message("device-done", state=state, votes=votes),
    )
    assert [row[0] for row in backend.did] == ["step", "device_stop", "device_forget"]
    assert text(backend).replace("config_version: 7", "config_version: 5") == first
    assert carry_out(backend)["result"] == "already" and backend.did == []


def test_an_arbiter_that_gives_no_vote_fails_the_run_with_a_hint():
    backend = cluster()
    backend.arbiter["alive"] = False
    report = carry_out(backend)
    assert (report["result"], codes(report)) == ("failed", ["device-failed"])
    about = {"host": HOST, "nodes": NODES, "seconds": 40}
    assert report["findings"][0]["text"] == format_message("device-no-vote/after", **about)
    assert "journalctl -u corosync-qnetd" in report["findings"][0]["text"]
    backend.arbiter["alive"] = True
    assert carry_out(backend)["result"] in ("done", "already")


def expected_votes(backend):
    """Corosync would take it in a reload, and not start again."""
    edited(backend, "quorum {\n", "quorum {\n  expected_votes: 2\n")


def filtered_after_the_install(backend):
    backend.filtered = {"pve2"}


@pytest.mark.parametrize(
    ("breaks", "code", "data"),
    [
        (odd, "device-odd", {"nodes": 3}),
        (silent, "device-not-whole", {"nodes": ["pve2"]}),
        (cut, "device-not-whole", {"nodes": ["pve1", "pve2"]}),
        (two_node, "device-refused", {"key": "quorum.two_node"}),
        (expected_votes, "device-refused", {"key": "quorum.expected_votes"}),
        (votes, "device-refused", {}),
        (filtered, "device-arbiter", {"nodes": ["pve2"]}),
        (filtered_after_the_install, "device-arbiter", {"nodes": ["pve2"]}),
        (namesake, "device-arbiter", {"nodes": []}),
    ],
)
def test_an_impossible_setup_is_refused_before_a_node_is_touched(breaks, code, data):
    backend = cluster()
    backend = breaks(backend) or backend
    before = text(backend)
    report = carry_out(backend)
    assert (report["result"], report["retcode"], codes(report)) == ("refused", 1, [code]), report
    assert [item["data"] for item in report["findings"]] == [data]
    assert set(backend.did) <= {("install", "arbiter")} and text(backend) == before


@pytest.mark.parametrize(
    ("device", "code"),
    [
        (None, "device-none"),
        ({"host": HOST}, "device-refused"),
        (DEVICE | {"host": simulation.address("vrack", 99)}, "device-network"),
    ],
)
def test_a_pillar_that_names_no_usable_arbiter_is_refused(device, code):
    backend = cluster(device)
    report = carry_out(backend)
    assert (report["result"], codes(report), backend.did) == ("refused", [code], [])


@pytest.mark.parametrize("alive", [True, False])
def test_an_offline_arbiter_does_not_fail_a_failover(alive):
    backend = cluster()
    carry_out(backend)
    backend.arbiter["alive"], backend.sim.dead, backend.kept = alive, {"vrack"}, {}
    report = apply(build_request(backend.request.config, "degraded"), backend, jid="1")
    assert (report["result"], report["retcode"]) == ("reached", 0), report
    assert [item["code"] for item in report["findings"]].count("qdevice-mute") == (not alive)
