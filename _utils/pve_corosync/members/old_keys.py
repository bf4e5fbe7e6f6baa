"""Old SSH keys of a reinstalled or removed node, which its cluster still trusts."""

from __future__ import annotations

from pve_corosync.findings import Finding, found
from pve_corosync.members.procedure import WAIT, Procedure, Stopped
from pve_corosync.messages import format_message


def revoke_old_keys(run: Procedure, node: str, member: str, joined: bool) -> list[Finding]:
    """Revoke root's keys of a node's earlier installation, whose disk may go to a stranger.

    Return a warning for each old key, whether it was revoked or is still trusted. If the keys cannot be read,
    return one warning that says so. A host key grants no access, so it is only reported.

    :param member: A member that reads and changes the cluster's files of keys.
    :param joined: Whether the node has joined again. If so, its current keys are not old.
    """
    addresses = [row[node] for row in run.request.layout.networks.values() if node in row]
    try:
        current = run.query_node(node, "pvecm.identity") if joined else {"keys": [], "host_keys": []}
        kwargs = {"names": [node, *addresses], "keys": current["keys"], "host_keys": current["host_keys"]}
        known = run.query_node(member, "pvecm.old_keys", kwargs)
    except Stopped as exc:
        return [found("rebuild-old-key", "unknown", node=node, words={"error": str(exc)})]
    in_use = _read_root_keys(run, member) if known["authorized_keys"] else {}
    findings = [_revoke(run, node, member, row, in_use) for row in known["authorized_keys"]]
    for row in known["known_hosts"]:
        data = {"node": node, "file": "known_hosts", "fingerprint": row["fingerprint"]}
        words = row | {"minion": run.request.minions[member]}
        findings.append(found("rebuild-old-key", "known_hosts", words=words, **data))
    return findings


def _read_root_keys(run: Procedure, member: str) -> dict[str, list[str]]:
    """Return the fingerprints of root's keys on each member; none if that member has not reported any."""
    cluster = run.observe_cluster()
    members = sorted({member, *cluster.nodelist})
    answers = run.ask([name for name in members if name in cluster.answered], "pvecm.own_keys", {}, WAIT)[0]
    return {name: answers.get(name) or [] for name in members}


def _revoke(run: Procedure, node: str, member: str, row: dict, in_use: dict[str, list[str]]) -> Finding:
    """Revoke one key unless a member may use it, and return the warning that says what became of it.

    The key's comment proves no owner: a member that was cloned or renamed has a key with another name.
    """
    data = {"node": node, "file": "authorized_keys", "fingerprint": row["fingerprint"]}
    words = row | {"minion": run.request.minions[member], "member": member}
    if owners := [name for name, keys in in_use.items() if row["fingerprint"] in keys]:
        return found("rebuild-old-key", "shared", words=words | {"owners": owners}, **data)
    if silent := [name for name, keys in in_use.items() if not keys]:
        why = format_message("old-key/silent", nodes=silent)
    else:
        text = format_message("old-key/revoke", node=node)
        errors = run.do(text, [member], "pvecm.drop_key", {"fingerprint": row["fingerprint"]}, WAIT)[1]
        why = errors.get(member, "")
    if why:
        return found("rebuild-old-key", "authorized_keys", words=words | {"why": why}, **data)
    return found("old-key-revoked", words=words, **data)
