"""The cause of a decision of the watch, as part of a sentence. Pure."""

from __future__ import annotations

import math

from pve_corosync.messages import format_message
from pve_corosync.watch.snapshot import ClusterSnapshot, WatchedLink


def describe_cause(seen: ClusterSnapshot, links: list[WatchedLink]) -> str:
    """Name the networks that are down; the nodes only if a network still connects some of them."""
    if not links:
        return format_message("cause/no-link")
    pairs: dict[str, set[str]] = {}
    for link in links:
        pairs.setdefault(link.network or f"link {link.number}", set()).add("-".join(link.pair))
    everywhere = [name for name in pairs if len(pairs[name]) == math.comb(len(seen.nodes), 2)]
    parts = [format_message("cause", networks=everywhere)] if everywhere else []
    for name in pairs:
        if name not in everywhere:
            parts.append(format_message("cause/pairs", network=name, pairs=sorted(pairs[name])))
    return "; ".join(parts)


def describe_quorum_loss(seen: ClusterSnapshot, links: list[WatchedLink]) -> str:
    """Add who has no quorum. Nodes without any link report their quorum for some seconds more."""
    cause = describe_cause(seen, links)
    lost = [name for name, row in sorted(seen.answered.items()) if not row.quorate]
    if 0 < len(lost) < len(seen.nodes):
        return format_message("cause/quorum-of", cause=cause, nodes=lost)
    if lost or not any(all(link.connected) for link in seen.links):
        return format_message("cause/quorum", cause=cause)
    return cause
