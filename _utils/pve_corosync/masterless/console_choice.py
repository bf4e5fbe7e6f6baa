"""What a console makes of a command that leaves the layout, or the names, open. Pure.

Each console sees the networks from its own node, so two may prefer different substitutes. The first one
decides, and the others join its failover.
"""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.cluster import compat
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks import quality
from pve_corosync.diagnosis import failover_choice
from pve_corosync.diagnosis.diagnosis import diagnose_request
from pve_corosync.masterless.local_step import find_begun_failover, list_added_networks
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.run.layout_choice import LayoutChoice, choose_layout


def choose_on_console(request: NodeRequest, observed: Cluster) -> LayoutChoice:
    """Return the layout of ``corosync.apply degraded=True``; see ``run.layout_choice.choose_layout``."""
    if begun := find_begun_failover(request, observed):
        return LayoutChoice(begun.layout.name)
    if layout := _find_peers_failover(request, observed):
        return LayoutChoice(layout, format_message("choice/joined", layout=layout))
    return choose_layout(request, observed, usual=locate(observed, request.config.layouts).enforced)


def join_other_console(
    request: NodeRequest, observed: Cluster, known: LayoutRecord | None
) -> LayoutChoice | None:
    """Return the failover that another run has completed since this one chose its layout, if that one works.

    :param known: the newest record at the time of the choice.
    """
    pin = pinned_layout.find_pin(request.config, observed)
    if not pin or pin.layout == request.layout.name or (known and known.run == pin.run):
        return None
    if not failover_choice.is_sufficient(diagnose_request(request, observed), pin.layout):
        return None
    return LayoutChoice(pin.layout, format_message("choice/joined", layout=pin.layout))


def is_return(request: NodeRequest, observed: Cluster) -> bool:
    """Return whether a request ends a failover in which a console has moved the names.

    Another node may have begun the return, so the records of this node and of those that lag count too.
    """
    nodes = request.node_name, *phases.movers(request.view(observed))
    newest = observed.find_newest_note(request.config.cluster_name)
    records = newest, *(observed.answered[name].reached for name in nodes)
    target = request.layout.name
    failovers = {record.layout for record in records if record and _has_moved_names(record)} - {target}
    # the pillar names the target, or was set to the failover's layout
    return bool(failovers) and request.config.default_layout in {target, *failovers}


def _has_moved_names(record: LayoutRecord) -> bool:
    if record.console is None and record.derived is not None:  # of 0.5.0
        return record.layout != record.wanted and compat.is_signed_on_node(record.by)
    return bool(record.console)


def _find_peers_failover(request: NodeRequest, observed: Cluster) -> str:
    """Return the best layout with a link that another node has added in its local step; "" if none has."""
    can_write = set() if quality.list_disturbing_paths(observed) else set(observed.with_quorum)
    peers = [node for name, node in observed.answered.items() if name not in {request.node_name, *can_write}]
    added = {network for node in peers for network in list_added_networks(request, node)}
    if not added or request.node_name in can_write:
        return ""
    diagnosis = diagnose_request(request, observed)
    added = {network for network in added if not diagnosis.networks.is_cut_off(network, request.node_name)}
    for layout in failover_choice.list_candidates(diagnosis, commands.FAILOVER):
        has_link = any(link.network in added for link in layout.links.values())
        if has_link and failover_choice.is_sufficient(diagnosis, layout.name):
            return layout.name
    return ""
