"""Keeping a node's minion reachable when its join turns on the cluster's firewall there.

The rules that admit the master must already be in ``/etc/pve`` when the node receives it. Otherwise no Salt
job reaches the node for five minutes, so the rules cannot be added later (measured with pve-firewall 6.0.4).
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
    """Admit the Salt masters in the joining node's host.fw before the ``with`` block joins the node.

    ``member`` writes the file, and only if the cluster's firewall is on. The rules are removed again if the
    block raises :class:`Stopped` and the node is not in the nodelist.
    """
    state = run.ask([member], "pve_firewall.state", {}, WAIT)[0].get(member, {})
    is_on = (state.get("cluster_fw") or {}).get("enabled")
    if is_on:
        try:
            call = run.query_node(node, "pve_firewall.list_masters") | {"node": node}
            text = format_message("admit/masters", node=node)
            run.run_on_node(member, text, "pve_firewall.admit_masters", call)
        except Stopped as error:
            # Only warn if the masters could not be admitted: host.fw may already have rules that admit them.
            run.add_findings(found("rebuild-firewall", node=node, words={"error": error}))
    try:
        yield
    except Stopped:
        if is_on and not is_listed(run.observe_cluster(), node):
            run.ask([member], "pve_firewall.admit_masters", {"node": node, "masters": [], "ports": []}, WAIT)
        raise
