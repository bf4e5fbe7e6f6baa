"""Keeping a node's minion reachable when its join turns on the cluster's firewall there.

The rules for the master must arrive with ``/etc/pve`` itself: afterwards no job gets through for five minutes
(measured with pve-firewall 6.0.4).
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from pve_corosync.findings import found
from pve_corosync.members.nodelist_entry import is_listed
from pve_corosync.members.procedure import WAIT, Procedure, Stopped
from pve_corosync.messages import format_message


@contextlib.contextmanager
def admit_masters(run: Procedure, node: str, member: str) -> Iterator[None]:
    """Have the member write the node's host.fw, and undo that if the block fails without adding the node."""
    state = run.ask([member], "pve_firewall.state", {}, WAIT)[0].get(member, {})
    is_on = (state.get("cluster_fw") or {}).get("enabled")
    if is_on:
        try:
            call = run.query_node(node, "pve_firewall.list_masters") | {"node": node}
            text = format_message("admit/masters", node=node)
            run.run_on_node(member, text, "pve_firewall.admit_masters", call)
        except Stopped as error:  # earlier releases lack both functions, and the file may have the rules
            run.add_findings(found("rebuild-firewall", node=node, words={"error": error}))
    try:
        yield
    except Stopped:
        if is_on and not is_listed(run.observe_cluster(), node):
            run.ask([member], "pve_firewall.admit_masters", {"node": node, "masters": [], "ports": []}, WAIT)
        raise
