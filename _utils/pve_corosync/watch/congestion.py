"""What the watch reports while a network loses packets only because it is busy. Pure.

``cluster.networks.load`` recognizes such a network.
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.networks import load
from pve_corosync.findings import found
from pve_corosync.watch import traits
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.watched_cluster import WatchedCluster

#: seconds between checks of a busy network. No beacon reports when writes begin to hang, or a transfer ends.
CHECK_S = 10


def report_load(decision: Decision, seen: WatchedCluster) -> Decision:
    """Return the decision, adapted if a network is busy: the watch reports the load, and checks again soon.

    A decision that changes the cluster is returned as it is.
    """
    loaded = load.list_loaded(seen.view)
    is_busy = bool(loaded) or load.is_congested(seen.view)
    if not is_busy or decision.acts:
        return decision
    cause = seen.describe({name: seen.view.unstable[name] for name in loaded or seen.view.disturbing})
    why = found("watch-backup-dead", "loaded" if loaded else "congested", words={"cause": cause})
    if decision.has(traits.CALM) and decision.why["code"] != "watch-home-ready":
        decision = replace(decision, why=why)
    return replace(decision, do="wait", again_in=min(decision.again_in or CHECK_S, CHECK_S))
