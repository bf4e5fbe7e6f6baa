"""Links to probe, and the results that nodes report of them."""

from pve_corosync.run import probe

from tests.support.builders import rules_world as world
from tests.support.builders.clusters import as_cluster, as_layout

NODES = ("pve1", "pve2")


def observed(vrack_up=True, nodes=2):
    found = {name: world.facts(name, nodes) for name in sorted(world.VRACK)[:nodes]}
    for facts in found.values():
        for links in facts["links"].values():
            links[0]["connected"] = vrack_up
    return {"nodes": found, "silent": []}


def fresh(layout="degraded", nodes=2, **kwargs):
    return probe.fresh(as_layout(world.layout(layout, nodes)), as_cluster(observed(nodes=nodes)), **kwargs)


def build_responses(links, shut=(), silent=(), nodes=NODES):
    """Answers of all nodes; ``shut``: (link, from, to) where nothing arrives; ``silent``: (link, node)."""
    results = {}
    for key in links:
        for node in nodes:
            peers = {}
            for peer in nodes:
                if peer != node:
                    out, back = (key, node, peer) not in shut, (key, peer, node) not in shut
                    both = out and back
                    peers[peer] = {
                        "in": back,
                        "out": both,
                        "latency_us": 300 if both else None,
                        "mtu": 1500 if both else None,
                        "answers": 3 if both else 0,
                    }
            answer = {"busy": "", "peers": peers}
            results.setdefault(key, {})[node] = {"error": "no address"} if (key, node) in silent else answer
    return results
