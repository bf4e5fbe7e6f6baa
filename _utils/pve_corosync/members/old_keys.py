"""Old SSH keys of a reinstalled or removed node, which its cluster still trusts."""

from __future__ import annotations

from pve_corosync.findings import Finding, found
from pve_corosync.members.procedure import Procedure, Stopped


def find_old_keys(run: Procedure, node: str, member: str, joined: bool) -> list[Finding]:
    """Return a warning for each SSH key of a node's earlier installation that the cluster still trusts.

    If the keys cannot be read, return one warning that says so.

    No key is removed automatically: keys are matched by name, and another machine may have the same name.

    :param member: A member that is asked for the keys which the cluster trusts.
    :param joined: Whether the node has joined again. If so, its current keys are not reported.
    """
    request = run.request
    findings = []
    addresses = [row[node] for row in request.layout.networks.values() if node in row]
    try:
        current = run.query_node(node, "pvecm.identity") if joined else {"keys": [], "host_keys": []}
        kwargs = {"names": [node, *addresses], "keys": current["keys"], "host_keys": current["host_keys"]}
        known = run.query_node(member, "pvecm.old_keys", kwargs)
    except Stopped as exc:
        return [found("rebuild-old-key", "unknown", node=node, words={"error": str(exc)})]
    for kind in ("authorized_keys", "known_hosts"):
        for row in known[kind]:
            data = {"node": node, "file": kind, "fingerprint": row["fingerprint"]}
            params = {"type": row["type"], "name": row["name"], "minion": request.minions[member]}
            findings.append(found("rebuild-old-key", kind, words=params, **data))
    return findings
