"""Asks the nodes which transfers hang on a network, and has them end hanging replications and imports.

A *transfer* is a running replication, migration or backup, or the import that receives a disk or a VM. One
that was interrupted may have left its guest locked or stopped, so the nodes are asked for those guests too.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import ENDED_STALLS, INTERRUPTED_GUESTS, STALL
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.run.backend import RunBackend, ask_nodes
from pve_corosync.run.run import Run
from pve_corosync.verification.stalls import name_import, report_ended, report_migrations, report_tasks

#: seconds to wait for a node to end its hanging replications. It first observes its transfers, and asks the
#: nodes at their other ends, to tell which ones hang. It then stops those, and waits for ZFS to end them.
WAIT_S = 90.0


def add_stalls(backend: RunBackend, cluster: Cluster, wait_s: float = 0) -> Cluster:
    """Ask the nodes which of their transfers hang, and return the cluster with that as the fact ``stalls``.

    A node that has reported no transfer is not called.

    :param wait_s: The seconds to wait for the nodes. The default is the setting ``exit_timeout``.
    """
    nodes = [name for name, node in cluster.answered.items() if node.transfers]
    wait_s = wait_s or backend.settings["exit_timeout"]
    values = ask_nodes(backend, nodes, "pvesr.stalled", {}, wait_s, [STALL])[0]
    for node in map(cluster.node, nodes):
        stalls = values.get(node.name)
        cluster = cluster.with_nodes(node.with_facts(stalls=stalls, stalls_unknown=stalls is None))
    return cluster


def add_interrupted_guests(backend: RunBackend, cluster: Cluster) -> Cluster:
    """Return the cluster with each node's answer to ``pve_guests.interrupted`` as the fact ``guests``.

    Only nodes that can write to ``/etc/pve`` are asked. Any other node may see outdated locks, and could not
    remove one.
    """
    nodes = [name for name, node in cluster.answered.items() if node.writable]
    wait = backend.settings["phase_timeout"]
    answers = ask_nodes(backend, nodes, "pve_guests.interrupted", {}, wait, INTERRUPTED_GUESTS)[0]
    for name, guests in answers.items():
        cluster = cluster.with_nodes(cluster.node(name).with_facts(guests=guests))
    return cluster


def free_replication(run: Run, observed: Cluster, on_any_network: bool = False) -> str:
    """Have the nodes end their hanging replications; return a text for the run's summary, or "" if none.

    Only nodes that have reported a transfer are called. If a call fails, that is only a warning, because the
    replication phase and the exit checklist show what still hangs. The migrations that still use a network
    which the layout has left get a warning too.

    :param on_any_network: Whether to also end replications that hang on the network that replication uses
        now. By default those are left to continue after the repair, unless their other end is offline.
    """
    asked = map(observed.node, run.request.nodes)
    nodes = [node.name for node in asked if node.transfers]
    if not nodes:
        return ""
    text = format_message("end-stalled")
    begun = run.backend.elapsed()
    run.backend.report_progress(format_message("act", text=text, nodes=nodes))
    offline = [name for name in observed.nodelist if name and name not in observed.answered]
    call = {"nodes": None if on_any_network else offline}
    answers, errors = run.ask(nodes, "pvesr.end_stalled", call, WAIT_S, form=ENDED_STALLS)
    for node, outcome in sorted(answers.items()):
        run.add_findings(*(report_ended(node, stall) for stall in outcome["ended"]))
        run.add_findings(*report_migrations(node, outcome.get("migrations") or (), run.request.layout))
        if run.request.console:
            # A masterless run reports the migrations and backups that still hang here. In a run on the
            # master, the exit checklist reports them.
            run.add_findings(*report_tasks(node, outcome["left"]))
    for node, error in errors.items():
        words = {"minion": run.request.minions[node]}
        run.add_findings(found("replication-unfreed", node=node, error=error, words=words))
    ended = [stall for outcome in answers.values() for stall in outcome["ended"]]
    done = []
    if jobs := {stall["job"] for stall in ended if stall["job"]}:
        done.append(format_message("end-stalled/ended", jobs=sorted(jobs)))
    if volumes := {name_import(stall) for stall in ended if not stall["job"]}:
        done.append(format_message("end-stalled/imports", volumes=sorted(volumes)))
    if done or errors:
        run.note_act(run.add_row(text, nodes, errors, begun))
    return "; ".join(done)
