"""A simulated cluster that a node leaves for good."""

from pve_corosync.members.remove import remove as remove_node
from pve_corosync.run.request import Request

from tests.support.simulated_cluster import cluster, pillar

THREE = ("pve1", "pve2", "pve3")


def leaving(*faults, nodes=THREE, dead=()):
    """A cluster whose last node is to leave: it is off, unless other faults are given."""
    ports = cluster("nominal", dead=dead, nodes=nodes)
    ports.sim.harm(nodes[-1], *(faults or ["it is off"]))
    ports.guests = {"pve1/lxc/1.conf": "a"}
    return ports


def remove(ports, node="pve3", force=(), test=False, names=THREE):
    given = pillar(THREE)
    given["nodes"] = {name: given["nodes"][name] for name in names}
    return remove_node(Request(given, force=force), ports, node, test=test)
