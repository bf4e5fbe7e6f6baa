"""A simulated cluster with storage on its networks, and its screens."""

from pve_corosync import render as show
from pve_corosync.diagnosis import status
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.plan.request import build_request
from pve_corosync.run.survey import complete_facts

from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import SimulatedCluster, pillar

NODES = ("pve1", "pve2", "pve3")


def site(layout="nominal", dead=(), subnet="10.66.0"):
    """A cluster on the vRack; migration, Ceph and an NFS server are in a subnet."""
    tree = pillar(NODES)
    for number, row in enumerate(tree["nodes"].values(), 1):
        row["addresses"]["third"] = simulation.address("third", number)
    sim = simulation.Sim({0: "vrack"}, NODES, dead=dead)
    sim.storage_cfg = f"nfs: nas\n\tserver {subnet}.50\n\nrbd: guests\n\tpool guests\n"
    sim.ceph_conf = f"[global]\npublic_network = {subnet}.0/24\n"
    backend = SimulatedCluster(build_request(load_config(tree), layout), sim)
    backend.datacenter_cfg = f"migration: secure,network={subnet}.0/24\n"
    return backend, tree


def judge(backend, tree):
    return status.build_status(
        "prod", parse_pillar(tree), complete_facts(backend.request, backend, backend.gather()[0]), []
    )


def render(do, report):
    """Return a screen as one line."""
    lines = show.format_report({"do": do} | report)
    return " ".join(word for line in lines for word in line.split())
