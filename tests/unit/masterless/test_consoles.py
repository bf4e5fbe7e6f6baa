"""A failover from the consoles does the whole job, on the simulated clusters of real designs."""

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message

from tests.support.network_designs import DESIGNS, build_site

APPLY = "salt-call --local corosync.apply"
DEGRADED = f"{APPLY} degraded degraded=True"


@pytest.fixture
def guide():
    with build_site(DESIGNS["guide"]) as site:
        site.sim.dead = {"private"}
        yield site


def test_the_last_console_moves_the_names_of_all_nodes(guide):
    results = [guide.type_on(name, DEGRADED)["result"] for name in guide.nodes]
    assert results == ["waiting", "waiting", "reached"]
    assert guide.has_quorum() and set(guide.traffic().values()) == {"public"}
    assert guide.backend.certified == guide.backend.published() and not guide.backend.due
    assert guide.count_restarts() == 3
    assert {row["layout"] for row in guide.backend.reached.values()} == {"degraded"}
    again = guide.type_on("pve1", DEGRADED)
    assert (again["result"], guide.count_restarts()) == ("already", 3)
    assert "alone-to-follow" not in [item["code"] for item in again["findings"]]


def test_a_node_changes_only_itself(guide):
    for name in guide.nodes:
        guide.type_on(name, DEGRADED)
    writes = ("pve_node.names", "pve_node.restart_pve_cluster", "pve_certs.update")
    assert {len(nodes) for function, nodes, _kwarg in guide.backend.calls if function in writes} == {1}


def test_a_console_names_the_next_ones_before_it_waits_and_says_when_quorum_is_back(guide):
    backend, said_before_waiting = guide.backend, []
    wait = backend.corosync_wait
    backend.corosync_wait = lambda *a, **k: said_before_waiting.append(list(backend.said)) or wait(*a, **k)
    guide.type_on("pve1", DEGRADED)
    assert format_message("go-to", node="pve1", nodes=["pve2", "pve3"]) in said_before_waiting[0]
    assert f"  {DEGRADED}" in said_before_waiting[0]
    assert format_message("quorum-back/here") not in backend.said
    said_before_waiting.clear()
    guide.type_on("pve2", DEGRADED)
    assert format_message("go-to", node="pve2", nodes=["pve3"]) in said_before_waiting[0]
    assert format_message("quorum-back/here") in said_before_waiting[1]


def test_a_node_whose_names_do_not_move_fails_the_run_and_is_named(guide):
    guide.backend.returns["pve_node.names", "pve2"] = "disk full"
    *_, report = (guide.type_on(name, DEGRADED) for name in guide.nodes)
    (item,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert (report["result"], item["data"]["node"]) == ("failed", "pve2")
    assert "disk full" in item["text"] and item["remedy"].endswith(DEGRADED)
    guide.backend.returns.clear()
    assert guide.type_on("pve2", DEGRADED)["result"] == "reached"
    assert guide.traffic()["names"] == "public"


def test_links_alone_advise_a_command_that_moves_the_names(guide):
    *_, report = (guide.type_on(name, f"{DEGRADED} names=False") for name in guide.nodes)
    assert report["result"] == "reached" and guide.traffic()["names"] == "private"
    (item,) = [item for item in report["findings"] if item["code"] == "alone-to-follow"]
    command = item["remedy"][item["remedy"].index(APPLY) :]
    preview = guide.type_on("pve1", f"{command} test=True")
    assert preview["result"] == "test" and guide.traffic()["names"] == "private"
    assert format_message("restarted/test", nodes=["pve1"]) in " ".join(
        " ".join(render.format_report({"do": "apply"} | preview)).split()
    )
    moved = guide.type_on("pve1", command)
    assert moved["result"] == "reached" and guide.traffic()["names"] == "public"
    assert "name-not-primary" not in [item["code"] for item in moved["findings"]]


def test_one_console_moves_the_names_off_the_lan_and_back():
    with build_site(DESIGNS["recommended"]) as site:
        before = site.state()
        site.sim.dead = {"lan"}
        assert site.type_on("pve2", f"{APPLY} avoid-lan-via-bulk degraded=True")["result"] == "reached"
        assert site.traffic()["names"] == "bulk" and site.links() == ["ring0", "ring1"]
        site.sim.dead = set()
        assert site.type_on("pve1", f"{APPLY} nominal names=True")["result"] == "reached"
        assert site.state() == before
