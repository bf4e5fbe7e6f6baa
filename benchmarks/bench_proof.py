"""How long a node thinks until it knows that nothing is to do: tests/bench highstate

The proof of one node (``highstate.noop_proof``), which asks nobody, beside the check of all nodes that it
replaces: plan and checklist of the answers of all, without the ssh to each of them. CPU time, medians of one
process; ratios to the smallest cluster. The node's own tools come on top of both, the same for any number of
nodes.
"""

import statistics
import time

from pve_corosync.highstate import noop_proof
from pve_corosync.masterless import node_request
from pve_corosync.masterless.node_planning import plan_on_node
from pve_corosync.verification import checklist
from pve_corosync.verification.acceptance import check_layout

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import pillar


def world(size):
    """Return the request of a node, what all nodes report, and a note of the key."""
    nodes = tuple(f"pve{number}" for number in range(1, size + 1))
    observed = simulation.Sim({0: "vrack"}, nodes).observed()
    for name, facts in observed["nodes"].items():
        rows = facts["runtime"]["nodes"]
        facts["pmxcfs"]["members"] = {
            "nodename": name,
            "cluster": {"name": "prod", "version": facts["runtime"]["version"], "nodes": size, "quorate": 1},
            "nodelist": {
                peer: {"id": row["nodeid"], "online": 1, "ip": row["addresses"][0]}
                for peer, row in rows.items()
            },
        }
    request = node_request.build_node_request(pillar(nodes), "pve1.site.example", "pve1")
    return request, observed, noop_proof.build_note(observed["nodes"]["pve1"])


def middle(work, runs):
    """Return the median of the CPU seconds of some work."""
    taken = []
    for _run in range(runs):
        begun = time.process_time()
        work()
        taken.append(time.process_time() - begun)
    return statistics.median(taken)


def main(runs=5, sizes=(2, 3, 8, 32)):
    """Print the table."""
    print(f"{runs} runs, medians, CPU; ratio to {sizes[0]} nodes\n")
    print(f"{'nodes':>5} {'proof':>12} {'ratio':>6} {'look at all':>12} {'ratio':>6}")
    first = None
    for size in sizes:
        request, observed, noted = world(size)
        own = observed["nodes"]["pve1"]

        def prove():
            layout = request.config.get_layout()
            found = noop_proof.list_unproved(own, layout, "pve1", noted)
            if found:
                raise SystemExit(f"not proved: {found}")

        def look():
            made = plan_on_node(request, as_cluster(observed))
            if made.steps or not checklist.passed(check_layout(request.view(as_cluster(observed)))[0]):
                raise SystemExit("there is something to do")

        row = (middle(prove, runs), middle(look, runs))
        first = first or row
        print(
            f"{size:>5} {1000 * row[0]:>9.1f} ms {row[0] / first[0]:>6.2f} {1000 * row[1]:>9.1f} ms"
            f" {row[1] / first[1]:>6.2f}"
        )
