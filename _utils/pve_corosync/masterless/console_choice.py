"""Choosing the layout, and whether node names move, if a command on a node's console does not say. Pure.

Each node sees the networks differently, so two consoles may prefer different spare networks. The first
console decides, and the others join its failover.
"""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.layouts.layout_record import LayoutRecord, is_signed_on_node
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
    """Choose the failover's layout for ``corosync.failover`` on a node.

    A failover that this node or a peer has begun takes precedence. Otherwise
    ``run.layout_choice.choose_layout`` decides.
    """
    if begun := find_begun_failover(request, observed):
        return LayoutChoice(begun.layout.name)
    if layout := _find_peers_failover(request, observed):
        return LayoutChoice(layout, format_message("choice/joined", layout=layout))
    return choose_layout(request, observed, usual=locate(observed, request.config.layouts).enforced)


def join_other_console(
    request: NodeRequest, observed: Cluster, known: LayoutRecord | None
) -> LayoutChoice | None:
    """Return the layout of a failover that another run has completed since this run chose its own.

    The result is None if there is no such failover, or if its layout still relies on a network that is down.

    :param known: The newest layout record at the time of this run's choice.
    """
    pin = pinned_layout.find_pin(request.config, observed)
    if not pin or pin.layout == request.layout.name or (known and known.run == pin.run):
        return None
    if not failover_choice.is_sufficient(diagnose_request(request, observed), pin.layout):
        return None
    return LayoutChoice(pin.layout, format_message("choice/joined", layout=pin.layout))


def is_return(request: NodeRequest, observed: Cluster) -> bool:
    """Return whether a request is the failback of a failover in which a console moved the node names.

    The nodes' layout records show such a failover. The newest record is not enough, because another node may
    have begun the failback and replaced its record. So the failover is also sought in the records of this
    node and of the nodes whose names have not moved back.
    """
    nodes = request.node_name, *phases.movers(request.view(observed))
    newest = observed.find_newest_note(request.config.cluster_name)
    records = newest, *(observed.answered[name].reached for name in nodes)
    target = request.layout.name
    failovers = {record.layout for record in records if record and _has_moved_names(record)} - {target}
    # Leaving the failover's layout is a failback if the pillar's key ``layout`` names the target. It also
    # counts as one if that key names the failover's layout. If it names a third layout, it does not.
    return bool(failovers) and request.config.default_layout in {target, *failovers}


def _has_moved_names(record: LayoutRecord) -> bool:
    # A layout record's key ``console`` says that a failover from a console has moved the node names. Release
    # 0.5.0 wrote no such key, so assume that move if its record shows a failover run on a node.
    if record.console is None and record.derived is not None:
        return record.layout != record.wanted and is_signed_on_node(record.by)
    return bool(record.console)


def _find_peers_failover(request: NodeRequest, observed: Cluster) -> str:
    """Return the layout to which another node has begun to fail over; "" if none has.

    Such a node has added a link to its local corosync.conf, and may have regained quorum by it. The result is
    the first failover candidate that has a link on the same network and is sufficient for the outage. A node
    that can write to ``/etc/pve`` joins none.
    """
    can_write = request.node_name in observed.with_quorum and not quality.list_disturbing_paths(observed)
    peers = [node for name, node in observed.answered.items() if name != request.node_name]
    added = {network for node in peers for network in list_added_networks(request, node)}
    if not added or can_write:
        return ""
    diagnosis = diagnose_request(request, observed)
    added = {network for network in added if not diagnosis.networks.is_cut_off(network, request.node_name)}
    for layout in failover_choice.list_candidates(diagnosis, commands.FAILOVER):
        has_link = any(link.network in added for link in layout.links.values())
        if has_link and failover_choice.is_sufficient(diagnosis, layout.name):
            return layout.name
    return ""
