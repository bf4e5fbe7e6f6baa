"""Gives the master's code to nodes that have missed an upgrade: quorum first, then the sync, then the rest.

Only the calls of a link change must work with the previous release. A failover that can wait therefore syncs
before its link change, and one in an outage syncs after it. The watch also syncs at rest and for a rejoin.
"""

from __future__ import annotations

from collections.abc import Sequence

from pve_corosync import commands
from pve_corosync.cluster.sync_state import list_outdated
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import MasterBackend, Observation, ask_nodes
from pve_corosync.run.pillar_refresh import can_wait

#: seconds to wait for a sync. One that takes longer goes on, and the next command finds it done.
SYNC_S = 60.0
#: seconds to wait until a minion has loaded the new modules. Salt itself gives up after 30 s.
LOAD_S = 35.0


def must_sync_first(request: Request, backend: MasterBackend, observation: Observation) -> bool:
    """Return whether outdated nodes refuse the link change, and no failed network makes it urgent."""
    observed, findings = observation
    is_refused = bool(list_outdated(errors(findings)))
    return is_refused and can_wait(request.with_effective_layout(observed), backend, observed)


def sync_nodes(backend: MasterBackend, nodes: Sequence[str]) -> bool:
    """Sync those of the nodes to which the master serves its own release; return whether there are any.

    Only new facts show whether a node has the code afterwards.
    """
    served = backend.list_served(nodes)
    if not served:
        return False
    backend.warn(format_message("syncing-code", nodes=served))
    # Salt's own refresh would also replace the minion's pillar, even by one that is broken.
    if synced := [*ask_nodes(backend, served, commands.SYNC, {"refresh": False}, SYNC_S)[0]]:
        backend.call_nodes(synced, "saltutil.refresh_modules", {"async": False}, LOAD_S)
    return True
