"""What a console makes of a command that leaves the layout, or the names, open. Pure.

Each console sees the networks from its own node, so two may prefer different substitutes. The first one
decides, and the others join its failover.
"""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.cluster import compat, pinned_layout, quality
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layout_record import LayoutRecord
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
    if _ends_named_failover(request, observed):
        layout = request.config.default_layout
        return LayoutChoice(layout, format_message("choice/return", layout=layout))
    return choose_layout(request, observed, usual=pinned_layout.get_enforced_layout(request.config, observed))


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
    """Return whether a request goes to the pillar's layout after a console's failover has moved the names.

    This node's own record counts too: over salt-ssh, each node takes back its own part.
    """
    records = observed.find_newest_note(request.config.cluster_name), request.get_local_node(observed).reached
    return request.layout.name == request.config.default_layout and any(
        record and record.layout != record.wanted and _has_moved_names(record) for record in records
    )


def _has_moved_names(record: LayoutRecord) -> bool:
    is_of_0_5_0 = record.console is None and record.derived is not None
    return compat.is_signed_on_node(record.by) if is_of_0_5_0 else bool(record.console)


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


def _ends_named_failover(request: NodeRequest, observed: Cluster) -> bool:
    """Return whether the command is the counterpart of ``corosync.apply LAYOUT degraded=True``.

    It is once that failover is complete and its networks are repaired. If any console has failed over with
    this very command, it is a repeat instead, which changes nothing.
    """
    pin = pinned_layout.find_pin(request.config, observed)
    if not pin or pin.until:
        return False
    records = [node.reached for node in observed.answered.values() if node.reached]
    if {record.console for record in records if record.version == pin.version} - {None, ""} != {"named"}:
        return False
    diagnosis = diagnose_request(request, observed)
    is_complete = pin.layout in diagnosis.active_layouts and not phases.movers(diagnosis.topology.cluster)
    is_repaired = all(map(diagnosis.networks.is_up, diagnosis.networks.left))
    is_whole = not (diagnosis.unreachable or diagnosis.is_split() or diagnosis.failed_networks)
    return is_complete and is_repaired and is_whole and not request.config.layouts.is_edited
