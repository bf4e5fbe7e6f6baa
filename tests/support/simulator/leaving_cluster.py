"""A simulated cluster that a node leaves for good."""

from pve_corosync.members.remove import remove as remove_node
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.simulator.simulated_cluster import cluster, pillar

THREE = ("pve1", "pve2", "pve3")


def leaving(*faults, nodes=THREE, dead=()):
    """A cluster whose last node is to leave: it is off, unless other faults are given."""
    backend = cluster("nominal", dead=dead, nodes=nodes)
    backend.sim.harm(nodes[-1], *(faults or ["it is off"]))
    backend.guests = {"pve1/lxc/1.conf": "a"}
    backend.call_outside_minion = lambda *call: None
    backend.find_minions_at = lambda address: set()
    for name in nodes:
        own = {"node": name, "cluster": "prod", "pillar": pillar(nodes), "since": None, "is_good": True}
        backend.returns["corosync.fleet_facts", name] = own
    return backend


def remove(backend, node="pve3", force=(), test=False, names=THREE):
    given = pillar(THREE)
    given["nodes"] = {name: given["nodes"][name] for name in names}
    return remove_node(build_request(load_config(given), force=force), backend, node, test=test)
