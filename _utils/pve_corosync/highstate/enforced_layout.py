"""The layout that highstate enforces: the failover's layout while a failover lasts, else the pillar's.

The nodes keep a *record* of the layout that the last run reached. The record of a failover *pins* its layout
until the failback.
"""

from __future__ import annotations

import time
from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import layout_record, pinned_layout
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.diagnosis.pillar_edit import find_failover_edit
from pve_corosync.findings import Finding, found
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.run.request_commands import format_master_command

#: seconds to pause before each attempt to read the other members' layout records. A member refuses ssh while
#: an upgrade restarts its pve-cluster, since root's keys are in /etc/pve. The pauses grow, so that there
#: are few refused logins.
ASK_AFTER_S = (0, 3, 6, 12)


def select_enforced_layout(
    request: NodeRequest, observed: Cluster, home: bool = False, takes_edits: bool = False
) -> tuple[NodeRequest, dict | None]:
    """Return the request for the layout to enforce: that of a lasting failover, or the configured layout.

    :param home: Fail back, instead of keeping the failover's layout. A layout that the state names overrides
        a failover in the same way. A planned failover is still kept until it expires, because every highstate
        repeats these arguments without a new decision by the operator.
    :param takes_edits: Apply later edits of the pillar to the derived layout of a failover, provided that all
        nodes have quorum.
    :returns: The request, and the failover's layout record with the failback command (None for the configured
        layout). If the pillar was edited, the record's ``edit`` is why the edit must wait, or "" if the
        request includes the edit.
    """
    config = rebase_config(request.config, observed, anew=True)
    request = replace(request, config=config)
    pinned = pinned_layout.find_pin(config, observed)
    if pinned and (home or request.named_layout) and not pinned.is_planned(time.time()):
        pinned = None
    if not pinned:
        return replace(request, layout=config.get_layout(request.named_layout)), None
    failback = format_master_command(replace(request, layout=config.get_layout()))
    record = pinned.to_dict() | {"command": failback}
    node = request.get_local_node(observed)
    is_whole = node.quorate and len(node.members) >= len(node.nodelist.keys() - {*request.skip})
    if takes_edits and is_whole and (edit := find_failover_edit(config, observed)):
        record["edit"] = "" if edit.layout else edit.describe()
        if edit.layout:
            return replace(request, config=edit.config, layout=edit.config.get_layout(edit.layout)), record
    return replace(request, layout=config.get_layout(pinned.layout)), record


def check_record(request: NodeRequest, observed: Cluster, home: bool = False) -> list[Finding]:
    """Return an error if the layout to enforce depends on a layout record that cannot be read.

    Taking the pillar's layout instead could undo a failover.
    """
    if home or request.named_layout:
        return []
    config = request.config
    node = request.get_local_node(observed)
    words = {"failback": format_master_command(replace(request, layout=config.get_layout()))}
    if layout := pinned_layout.find_unknown_layout(config, observed):
        return [found("record-unreadable", "layout", node=node.name, words=words | {"layout": layout})]
    if locate(observed, config.layouts).record:
        return []
    return [
        found("record-unreadable", node=node.name, words={"path": file["path"]})
        for file in node.damaged
        if file["in_place"] and file["path"].endswith(layout_record.FILE_NAME)
    ]


def check_members_answered(request: NodeRequest, observed: Cluster) -> list[Finding]:
    """Return an error if a member of this node's partition has not answered.

    That member may have the newest layout record. A failover ends with quorum, so at least one member of any
    quorum has the failover's record.
    """
    members = request.get_local_node(observed).members
    unread = [
        name
        for name in request.peers
        if name not in observed.answered and request.layout.nodes[name].nodeid in members
    ]
    if not unread:
        return []
    return [found("record-unreadable", "peers", node=request.node_name, words={"nodes": unread})]
