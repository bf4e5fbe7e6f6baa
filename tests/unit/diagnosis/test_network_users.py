"""Status, the preview and the end of a failover name what is down with a network; adoption promises no
failover onto a network that cannot work."""

import pytest
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.members.reboot import gather_readiness
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar_generator import adopt
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run import checks, failover
from pve_corosync.run.forecast import preview_failover
from pve_corosync.watch import decisions
from pve_corosync.watch.state import State
from pve_corosync.watch.watched_cluster import WatchedCluster

from tests.support.simulator import simulation
from tests.support.simulator.storage_site import NODES, judge, render, site

#: the users of the subnet in ``site``: those that no failover can move, and all
FIXED_USERS = [
    format_message("user/ceph-storages", storages=["guests"]),
    format_message("user/storage", storage="nas"),
]
USERS = [format_message("user/migration"), format_message("user/replication"), *FIXED_USERS]


def test_a_healthy_status_names_what_would_stop():
    report = judge(*site(subnet="192.0.2"))
    assert report["retcode"] == 0
    risk = format_message("users-risk/both", network="third", users=USERS, fixed=FIXED_USERS)
    assert risk in render("status", report)


def test_the_node_names_are_explained_by_the_services_that_need_them():
    services = [format_message("user/web"), format_message("user/ssh"), *USERS]
    risk = format_message("users-risk/both", network="vrack", users=services, fixed=FIXED_USERS)
    assert risk in render("status", judge(*site()))


def test_the_outage_names_what_no_failover_moves():
    report = judge(*site(dead={"vrack"}))
    assert "corosync.failover" in report["verdict"]["command"]
    assert format_message("users-down", network="vrack", users=FIXED_USERS) in render("status", report)


def test_status_notices_a_network_without_a_link():
    report = judge(*site(dead={"third"}, subnet="192.0.2"))
    down = format_message("down", networks=["third"], nodes=[format_message("all-nodes")])
    assert report["retcode"]
    assert format_message("unreachable-network/cause", down=down, users=USERS) in report["verdict"]["text"]
    assert report["networks"]["pve1"] == {"vrack": "up", "public": "ready", "third": "DOWN"}


def test_a_spare_network_that_is_down_is_shown_and_is_no_outage():
    report = judge(*site(dead={"public"}, subnet="192.0.2"))
    assert report["retcode"] == 0 and report["networks"]["pve1"]["public"] == "DOWN"


def test_the_preview_of_planned_work_names_what_stays():
    backend, _tree = site("degraded")
    warning = format_message("users-stay", network="vrack", users=FIXED_USERS)
    assert warning in render("plan", checks.report_plan(backend.request, backend))
    assert warning in render("apply", preview_failover(backend.request, backend))


def test_a_failover_succeeds_and_warns_of_the_storage_that_is_still_down():
    backend, _tree = site("degraded", dead={"vrack"})
    screen = ProgressScreen(lambda text: None, lambda: backend.clock)
    report = failover.FailoverRun(
        backend.request, backend, screen, "salt-run corosync.failover", by="root"
    ).run_all()
    assert report["retcode"] == 0
    assert format_message("users-down", network="vrack", users=FIXED_USERS) in render("failover", report)


def test_ready_names_a_network_that_is_down_and_does_not_refuse_for_it():
    backend, _tree = site(dead={"third"}, subnet="192.0.2")
    answer = gather_readiness(backend.request, backend, backend.gather()[0], ["pve1"])["pve1"]
    (check,) = [check for check in answer.checks if check.subject == "networks"]
    assert check.text == format_message("ready-network-down", network="third", users=USERS)
    assert not check.finding


@pytest.mark.parametrize(
    ("subnet", "down", "key", "users"),
    [
        ("192.0.2", ["third"], "watch-backup-dead/used", USERS),
        ("10.66.0", ["vrack", "third"], "cause/fixed-users", FIXED_USERS),
    ],
)
def test_the_watch_names_what_is_down_with_a_link(subnet, down, key, users):
    backend, tree = site(subnet=subnet)
    tree["layouts"]["nominal"]["links"][1] = {"network": "third"}
    for daemon in backend.sim.daemons.values():
        daemon.start(simulation.conf({0: "vrack", 1: "third"}, NODES, 5))
    config = load_config(tree | {"watch": {}})
    layouts = config.layouts
    backend.sim.dead = set(down)
    looks = {
        name: {"state": "running", "age": 600, "quorate": backend.sim.has_quorum(name)} for name in NODES
    }
    seen = WatchedCluster(Diagnosis(backend.gather()[0], layouts, "nominal"), "nominal", looks)
    decision, _state = decisions.decide(seen, config.watch, layouts, "nominal", State(), 1000.0)
    cause = format_message("down", networks=down, nodes=[format_message("all-nodes")])
    if "vrack" in down:
        cause = format_message("cause/quorum", cause=cause)
    assert format_message(key, cause=cause, users=users) in decision.why["text"]


@pytest.mark.parametrize(
    ("cards", "layouts"),
    [
        ({"portless": {"public", "third"}}, ["nominal"]),
        ({"portless": {"third"}, "interfaces": {"public": "eth0"}}, ["nominal"]),
        ({"portless": {"third"}, "interfaces": {"vrack": "eth1.4000"}}, ["nominal", "degraded"]),
    ],
)
def test_adoption_writes_a_failover_only_if_a_network_can_step_in(cards, layouts):
    sim = simulation.Sim({0: "vrack"}, NODES)
    vars(sim).update(cards)
    assert [*adopt(sim.observed()["nodes"], "pve*")[0]["layouts"]] == layouts
