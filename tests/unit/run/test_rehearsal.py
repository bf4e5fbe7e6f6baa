"""``corosync.probe`` as the rehearsal of a failover: what it finds is what the failover would meet."""

import dataclasses

import pytest
from pve_corosync.history import journal
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run import rehearsal

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.simulated_cluster import NODES, SimulatedCluster, cluster, pillar, run
from tests.support.simulator.simulation import Sim


def probe(backend):
    report = rehearsal.probe(backend.request, backend)
    return report, [item["code"] for item in report["findings"] if item["severity"] == "error"]


def past(backend):
    return journal.summarize_run(
        [row | {"jid": "1", "cluster": "prod"} for row in backend.notes], has_ended=True
    )


def test_a_cluster_that_can_fail_over_passes():
    backend = cluster(dead=())
    report, wrong = probe(backend)
    assert (report["result"], report["retcode"], wrong) == ("done", 0, [])
    functions = [call[0] for call in backend.calls]
    assert functions == [
        "pve_probe.links",
        "corosync.stage",
        "pve_certs.try_web_port",
        "pve_node.rehearse_address",
        "pve_probe.find_ban_tools",
        "corosync.finish",
    ]
    assert not backend.locks and backend.rehearsed == dict.fromkeys(NODES, {"layout": "degraded", "ok": True})
    assert backend.calls[1][2]["steps"] and not any(backend.ready.values())


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ("port", "port-filtered"),
        ("ssh", "ssh-refused"),
        ("disk", "stage-failed"),
        ("file", "stage-failed"),
    ],
)
def test_an_obstacle_to_the_failover_is_named_and_recorded_on_the_nodes(fault, code):
    backend = cluster(dead=())
    if fault == "port":
        backend.shut.add(("0 public", "pve1", "pve2"))
    elif fault == "ssh":
        backend.no_ssh.add("pve2")
    elif fault == "disk":
        backend.sim.harm("pve2", "the disk is full")
    else:
        backend.stage_says["pve2"] = "parse error in config"
    report, wrong = probe(backend)
    assert (report["result"], report["retcode"], wrong) == ("failed", 1, [code])
    assert backend.rehearsed == dict.fromkeys(NODES, {"layout": "degraded", "ok": False})


@pytest.mark.parametrize("is_file_refused", [False, True])
def test_a_failed_login_makes_a_test_partial_only_if_the_links_would_work(is_file_refused):
    backend = cluster(dead=())
    backend.no_ssh.add("pve2")
    if is_file_refused:
        backend.stage_says["pve2"] = "parse error in config"
    probe(backend)
    assert (
        "is_partial" in journal.find_last_test([past(backend)], backend.request.layout)
    ) != is_file_refused


def test_an_error_that_was_forced_does_not_count_against_the_links():
    backend = cluster(dead=())
    backend.request = dataclasses.replace(backend.request, force=("port-filtered",))
    backend.shut.add(("0 public", "pve1", "pve2"))
    backend.no_ssh.add("pve2")
    report, _wrong = probe(backend)
    assert [item["code"] for item in report["findings"] if item["data"].get("forced")] == ["port-filtered"]
    assert journal.find_last_test([past(backend)], backend.request.layout)["is_partial"]


def test_a_fault_that_status_knows_fails_the_rehearsal_too():
    """The keys differ: each port is open, and a reload would disconnect the nodes."""
    backend = cluster(dead=())
    backend.sim.harm("pve2", "the key is another one")
    report, _wrong = probe(backend)
    assert report["result"] == "failed" and "authkey" in report["summary"]


def test_a_layout_that_adds_no_link_is_rehearsed_too():
    """Both networks have a link: a failover moves only the names, and replication with them."""
    given = pillar()
    given["layouts"]["nominal"]["links"] = given["layouts"]["degraded"]["links"]
    backend = SimulatedCluster(
        build_request(load_config(given), "degraded"), Sim({0: "public", 1: "vrack"}, NODES)
    )
    for daemon in backend.sim.daemons.values():
        daemon.published = given["nodes"][daemon.name]["addresses"]["vrack"]
    backend.no_ssh.add("pve2")
    assert probe(backend)[1] == ["ssh-refused"]


def test_a_layout_whose_plan_is_refused_does_not_pass():
    """Without steps there are no files to check. Here the port of the vRack's present link is filtered."""
    backend = SimulatedCluster(build_request(load_config(pillar())), Sim({0: "public", 1: "vrack"}, NODES))
    backend.sim.blocked = {5406}
    report, wrong = probe(backend)
    assert (report["result"], wrong) == ("failed", ["goal-cannot-carry"])


@pytest.mark.parametrize("layout", ["degraded", "nominal"])
def test_a_test_during_the_repair_is_no_rehearsal_of_the_next_failover(layout):
    """The schedule goes on each night, and the old network is still down."""
    failover = cluster()
    run(failover)
    for name, daemon in failover.sim.daemons.items():
        daemon.published = failover.request.layout.primary_addresses[name]
    backend = SimulatedCluster(build_request(load_config(pillar()), layout), failover.sim)
    assert probe(backend)[0]["result"] == "failed" and not backend.rehearsed
    assert journal.find_last_test([past(backend)], failover.request.layout) is None


@pytest.mark.parametrize("change", ["nothing", "port", "address"])
def test_a_rehearsal_proves_nothing_of_a_layout_that_was_changed_since(change):
    backend = cluster(dead=())
    assert probe(backend)[0]["result"] == "done"
    given = pillar()
    if change == "port":
        given["layouts"]["degraded"]["links"][0]["port"] = 5410
    elif change == "address":
        given["nodes"]["pve2"]["addresses"]["public"] = "203.0.113.99"
    test = journal.find_last_test([past(backend)], build_request(load_config(given), "degraded").layout)
    assert bool(test) == (change == "nothing")


def probe_failovers(backend):
    config = load_config(backend.request.config.raw_pillar)  # a test may have edited the pillar
    return rehearsal.probe_failovers(build_request(config), backend)


def test_without_a_layout_the_failover_is_rehearsed():
    backend = cluster(dead=())
    report = probe_failovers(backend)
    assert (report["result"], report["layouts"]) == ("done", ["degraded"])
    backend.shut.add(("0 public", "pve1", "pve2"))
    report = probe_failovers(backend)
    assert (report["retcode"], report["layout"]) == (1, "degraded")
    assert "port-filtered" in [item["code"] for item in report["findings"]]


def test_without_a_layout_the_failover_of_each_network_is_rehearsed():
    with build_site(DESIGNS["rented"], 2, "bare") as site:
        report = probe_failovers(site.backend)
        names = ["avoid-private-via-public", "avoid-public-via-private"]
        assert (report["result"], report["layouts"]) == ("done", names), report
        for name in names:
            assert journal.find_last_test(
                [past(site.backend)], build_request(load_config(site.pillar), name).layout
            )["ok"]


def test_the_loss_of_all_links_is_rehearsed_too():
    with build_site(DESIGNS["recommended"], 3, "bare") as site:
        report = probe_failovers(site.backend)
        assert report["result"] == "done" and "avoid-ring0+ring1-via-lan" in report["layouts"]
        assert report["tested"]["ports"] == [format_message("port-on", port=5407, network="lan")]
        site.sim.blocked = {5407}
        report = probe_failovers(site.backend)
        assert (report["retcode"], report["layout"]) == (1, "avoid-ring0+ring1-via-lan")


def test_a_rehearsal_that_tests_no_port_calls_none_open():
    with build_site(DESIGNS["recommended"], 2, "bare") as site:
        report = rehearsal.probe(build_request(load_config(site.pillar), "avoid-lan-via-bulk"), site.backend)
        assert report["tested"] == {"ports": [], "files": 0, "ssh": ["bulk"]}
        assert format_message("rehearsed/no-ports") in report["summary"]


def test_the_first_rehearsal_that_fails_is_the_last():
    with build_site(DESIGNS["rented"], 2, "bare") as site:
        site.backend.no_ssh.add("pve2")
        report = probe_failovers(site.backend)
        assert (report["retcode"], report["layouts"]) == (1, ["avoid-private-via-public"])
        assert report["next"][-1] == format_message("not-rehearsed", layouts=["avoid-public-via-private"])
        assert not site.backend.rehearsed["pve1"]["ok"]


def test_a_cluster_without_any_failover_does_not_pass():
    with build_site(DESIGNS["guide"], 2, "bare") as site:
        for node in site.pillar["nodes"].values():
            del node["addresses"]["public"]
        report = probe_failovers(site.backend)
        assert (report["retcode"], report["layouts"]) == (1, ["nominal"])
        assert format_message("network-fails/none", network="private") in report["summary"]


def test_after_a_failover_the_failback_is_tested():
    backend = cluster()
    run(backend)
    report = probe_failovers(backend)
    assert (report["result"], report["layouts"]) == ("failed", ["nominal"])


@pytest.mark.parametrize(("port", "remedy"), [(2222, "fail2ban-client banned"), (22, "'Port 2222'")])
def test_the_remedy_for_ssh_goes_by_the_port_that_ssh_would_use(port, remedy):
    backend = cluster(dead=())
    backend.no_ssh.add("pve2")
    backend.pvesr_find_ssh_ports = lambda *_name, **_call: {"port": port, "current": 2222}
    (refused,) = [row for row in probe(backend)[0]["findings"] if row["code"] == "ssh-refused"]
    assert remedy in refused["remedy"] and "2222" in refused["remedy"]


@pytest.mark.parametrize("is_routed", [False, True])
def test_a_network_of_the_names_alone_is_blamed_only_if_it_is_known_to_be_down(is_routed):
    backend = cluster("nominal", dead=())
    raw = backend.request.config.raw_pillar
    raw["layouts"]["nominal"]["primary"] = "public"
    backend.request = build_request(load_config(raw))
    backend.sim.dead.add("public")
    backend.sim.routed = frozenset({"public"} if is_routed else ())

    report, wrong = probe(backend)

    assert report["retcode"] == 1 and {*wrong} == {"ssh-refused" if is_routed else "primary-dead"}
    is_recorded = journal.find_last_test([past(backend)], backend.request.layout) is not None
    assert is_recorded == is_routed
