"""A failover from the consoles does the whole job, on the simulated clusters of real designs."""

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message

from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

minions = pytest.importorskip("tests.support.simulator.simulated_minion")  # it needs Salt

APPLY = "salt-call --local corosync.apply"
DEGRADED = "salt-call --local corosync.failover degraded"


@pytest.fixture
def guide():
    with build_site(DESIGNS["guide"]) as site:
        site.sim.dead = {"private"}
        yield site


def test_the_last_console_moves_the_names_of_all_nodes(guide):
    results = [guide.type(DEGRADED, name)["result"] for name in guide.nodes]
    assert results == ["waiting", "waiting", "reached"]
    assert guide.has_quorum() and set(guide.traffic().values()) == {"public"}
    assert not guide.backend.certified_earlier and not guide.backend.due
    assert guide.count_publications() == 3
    assert {row["layout"] for row in guide.backend.reached.values()} == {"degraded"}
    again = guide.type(DEGRADED, "pve1")
    assert (again["result"], guide.count_publications()) == ("already", 3)
    assert "alone-to-follow" not in [item["code"] for item in again["findings"]]


def test_a_node_changes_only_itself(guide, monkeypatch):
    """The others are asked to follow, and decide for themselves."""
    ask, words = minions.PeerSsh.ask, set()

    def record_command(ssh, name, address, command, *rest):
        words.update(command)
        return ask(ssh, name, address, command, *rest)

    monkeypatch.setattr(minions.PeerSsh, "ask", record_command)
    for name in guide.nodes:
        guide.type(DEGRADED, name)
    assert "corosync.follow_phase" in words
    assert words.isdisjoint({"pve_node.names", "pve_node.publish_address", "pve_certs.update"})


def test_a_console_names_the_next_ones_before_it_waits_and_says_when_quorum_is_back(guide, capsys):
    backend, said_before_waiting = guide.backend, []
    wait = backend.corosync_wait

    def read_screen():
        return " ".join(capsys.readouterr().err.split())

    backend.corosync_wait = lambda *a, **k: said_before_waiting.append(read_screen()) or wait(*a, **k)
    guide.type(DEGRADED, "pve1")
    assert format_message("go-to", node="pve1", nodes=["pve2", "pve3"]) in said_before_waiting[0]
    assert DEGRADED in said_before_waiting[0]
    assert format_message("quorum-back/here") not in " ".join([*said_before_waiting, read_screen()])
    said_before_waiting.clear()
    guide.type(DEGRADED, "pve2")
    assert format_message("go-to", node="pve2", nodes=["pve3"]) in said_before_waiting[0]
    assert format_message("quorum-back/here") in said_before_waiting[1]


def test_a_node_whose_names_do_not_move_fails_the_run_and_is_named(guide, monkeypatch):
    is_simulated = minions.Minion.is_simulated
    monkeypatch.setattr(
        minions.Minion,
        "is_simulated",
        lambda minion, function: (
            (function, minion.name) in guide.backend.returns or is_simulated(minion, function)
        ),
    )
    guide.backend.returns["pve_node.names", "pve2"] = "disk full"
    *_, report = (guide.type(DEGRADED, name) for name in guide.nodes)
    (item,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert (report["result"], item["data"]["node"]) == ("failed", "pve2")
    assert "disk full" in item["text"] and item["remedy"].endswith(DEGRADED)
    guide.backend.returns.clear()
    assert guide.type(DEGRADED, "pve2")["result"] == "reached"
    assert guide.traffic()["names"] == "public"


def test_a_run_of_only_the_links_advises_a_command_that_moves_the_names(guide):
    *_, report = (guide.type(f"{APPLY} degraded degraded=True names=False", name) for name in guide.nodes)
    assert report["result"] == "reached" and guide.traffic()["names"] == "private"
    (item,) = [item for item in report["findings"] if item["code"] == "alone-to-follow"]
    command = item["remedy"][item["remedy"].index(DEGRADED) :]
    preview = guide.type(f"{command} test=True", "pve1")
    assert preview["result"] == "test" and guide.traffic()["names"] == "private"
    assert format_message("published/test", nodes=["pve1"]) in " ".join(
        " ".join(render.format_report({"do": "apply"} | preview)).split()
    )
    moved = guide.type(command, "pve1")
    assert moved["result"] == "reached" and guide.traffic()["names"] == "public"
    assert "name-not-primary" not in [item["code"] for item in moved["findings"]]


def test_one_console_moves_the_names_off_the_lan_and_back():
    with build_site(DESIGNS["recommended"]) as site:
        before = site.state()
        site.sim.dead = {"lan"}
        assert site.type(f"{APPLY} avoid-lan-via-bulk degraded=True", "pve2")["result"] == "reached"
        assert site.traffic()["names"] == "bulk" and site.links() == ["ring0", "ring1"]
        site.sim.dead = set()
        assert site.type(f"{APPLY} nominal names=True", "pve1")["result"] == "reached"
        assert site.state() == before
