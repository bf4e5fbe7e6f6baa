"""run.logins: which moves of the node names are tested, and which failed logins refuse one."""

import pytest
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.apply import attempt
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.logins import FIREWALL_ROUND_S, check_logins
from pve_corosync.run.rollback import Rollback
from pve_corosync.run.run import Run

from tests.support.simulator.simulated_cluster import SimulatedCluster, pillar
from tests.support.simulator.simulation import Sim

NODES = ("pve1", "pve2")


def build_backend(fault="no_login", links=None):
    """Return a healthy cluster on the vRack, with a fault of SSH on the public network."""
    sim = Sim(links or {0: "vrack"}, NODES)
    setattr(sim, fault, frozenset({"public"}))
    return SimulatedCluster(build_request(load_config(pillar(NODES)), "degraded"), sim)


def list_refusing(backend, **facts_of_pve2):
    observed = backend.gather()[0]
    observed = observed.with_nodes(observed.node("pve2").with_facts(**facts_of_pve2))
    return [item["data"]["node"] for item in check_logins(Run(backend.request, backend), observed)]


def test_each_node_that_refuses_a_login_has_an_error():
    assert list_refusing(build_backend()) == ["pve1", "pve2"]


def test_a_node_without_a_published_address_is_not_tested():
    assert list_refusing(build_backend(), pmxcfs={"mounted": False}) == ["pve1"]


def test_nothing_is_tested_while_a_node_lacks_quorum_on_working_networks():
    backend = build_backend()
    quorum = backend.gather()[0].node("pve2").quorum | {"quorate": False}
    assert list_refusing(backend, quorum=quorum) == []
    assert not backend.sim.refused_logins


def test_nothing_is_tested_on_a_network_that_is_down():
    backend = build_backend(links={0: "vrack", 1: "public"})
    backend.sim.dead.add("public")
    backend.sim.settle()
    assert list_refusing(backend) == []


@pytest.mark.parametrize(
    ("fault", "change", "refusing"),
    [
        ("no_ssh", "kept", []),
        ("no_sshd", "opened", []),
        ("no_ssh", "released", ["pve1", "pve2"]),
        ("no_login", "kept", ["pve1", "pve2"]),
    ],
)
def test_only_a_closed_port_is_excused_if_the_move_opens_the_firewall(fault, change, refusing):
    backend = build_backend(fault)
    for name in NODES:
        backend.returns["pve_node.names", name] = {"firewall": {change: ["198.51.100.0/24"]}}
    assert list_refusing(backend) == ["pve1", "pve2"]  # Proxmox VE's firewall is off
    backend.sim.report_firewall = lambda name: {"pve_firewall_peers": []}
    assert list_refusing(backend) == refusing


def admit_public_addresses(backend):
    """Let cluster.fw have this project's rule for the addresses that the names move to."""
    peers = [*backend.request.layout.primary_addresses.values()]
    backend.sim.report_firewall = lambda name: {"pve_firewall_peers": peers}


def list_codes(backend):
    return [item["code"] for item in check_logins(Run(backend.request, backend), backend.gather()[0])]


@pytest.mark.parametrize("fault", ["no_ssh", "no_web"])
def test_a_closed_port_refuses_only_after_the_firewall_had_time_to_load_our_rule(fault):
    backend = build_backend(fault)
    admit_public_addresses(backend)
    pauses = []
    backend.sleep = pauses.append
    assert list_codes(backend)
    assert pauses == [FIREWALL_ROUND_S]

    backend.sleep = lambda _seconds: setattr(backend.sim, fault, frozenset())
    assert list_codes(backend) == []


@pytest.mark.parametrize("error", ["root@pve2: Permission denied (publickey).", "no answer within 5 s"])
def test_a_login_that_may_have_reached_sshd_is_not_repeated_for_the_firewall(error):
    backend = build_backend()
    admit_public_addresses(backend)
    backend.returns["corosync.stage", "pve1"] = {"ssh": {"pve2": error}}
    backend.returns["corosync.stage", "pve2"] = {"ssh": {"pve1": ""}}
    pauses = []
    backend.sleep = pauses.append
    list_codes(backend)
    assert pauses == []


@pytest.mark.parametrize("has_changed_nodes", [False, True])
def test_a_run_that_has_executed_steps_is_not_refused_any_more(has_changed_nodes):
    backend = build_backend()
    run = LayoutRun(backend.request, backend)
    run.tests_logins = True
    run.touched = has_changed_nodes
    assert (attempt(run, Rollback(run), run.refresh_facts()) == "refused") is not has_changed_nodes
