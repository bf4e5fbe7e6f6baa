"""Ending the replications that a node was sending when it went offline, before their guests start.

The receiving process waits for two hours. It then rolls its disk back, even under a running guest
(``volume_import`` in PVE/Storage/ZFSPoolPlugin.pm).
"""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.members.guest_survey import read_guest_paths
from pve_corosync.members.nodelist_entry import get_running_peers
from pve_corosync.members.procedure import Procedure, Stopped
from pve_corosync.messages import format_message
from pve_corosync.results import Result

#: the part of what ``pvesr.end_receives`` returns that says whether there was a replication.
ENDED_SCHEMA = {"ended!": [response_schemas.plain]}


def end_receives(run: Procedure, nodes: Iterable[str], vmids: list[str]) -> bool:
    """End the replications that some nodes are receiving into the disks of some guests.

    Return whether there was any. One whose stream has not begun is ended too, although ZFS does not show it.
    No disk is rolled back.

    :raises Stopped: A node has failed to do so. All other nodes have been called by then.
    """
    errors = []
    acts = run.acts
    wait = run.settings["exit_timeout"]
    for node in nodes if vmids else ():
        started = run.backend.elapsed()
        answers, failures = run.ask([node], "pvesr.end_receives", {"guests": vmids}, wait, form=ENDED_SCHEMA)
        if failures.get(node):
            errors.append(f"{node}: {failures[node]}")
        elif answers and answers[node]["ended"]:
            text = format_message("recover/end-receives", guests=vmids)
            run.backend.report_progress(text)
            run.record_act(node, text, started)
    if errors:
        raise Stopped("; ".join(errors))
    return run.acts > acts


def end_receives_from(run: Procedure, cluster: Cluster, node: str, member: str) -> bool:
    """End the replications that a dead or reinstalled node has left; return whether there was any.

    That includes the guests that HA has recovered from the node already.

    :param member: The node to ask for the cluster's guests.
    """
    targets = get_running_peers(cluster, node)
    vmids = {vmid for target in targets.values() for vmid in target.receiving_guests}
    vmids.update(vmid for vmid, path in read_guest_paths(run, member).items() if path.startswith(f"{node}/"))
    return end_receives(run, targets, sorted(vmids))


def end_refused(run: Procedure, has_ended: bool) -> Result:
    """End a refused run. Its summary must not say that nothing was changed if it has ended a replication."""
    return run.ends("refused", format_message("refused-receives-ended")) if has_ended else "refused"
