"""What is wrong with a watched cluster, and that cause as part of a sentence. Pure."""

from __future__ import annotations

import math

from pve_corosync.diagnosis.network_users import list_users
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.watch.snapshot import ClusterSnapshot, WatchedLink


def classify_trouble(
    seen: ClusterSnapshot, layout: Layout | None, may_choose: bool
) -> tuple[str | None, list[WatchedLink]]:
    """Return the kind of trouble, and the links that are down or unstable.

    ``quorum``: a pair has no link left, or writes stall; ``primary``: the primary network of the active
    layout is down between a pair, or, if the watch may choose, that of migration or replication;
    ``backup``: another link is, or another network in use.

    :param layout: the active one.
    """
    down = [link for link in seen.links if not any(link.connected) and link.network not in seen.unstable]
    down = [link for link in down if (link.network, link.pair) not in seen.excused]
    if seen.cut_pairs or seen.stalling:
        cut = [link for link in down if link.pair in seen.cut_pairs]
        return "quorum", cut + seen.list_unstable_paths(seen.stalling)
    if layout:
        unstable = seen.list_unstable_paths({*seen.networks.values()} - seen.tolerated)
        if of_primary := [link for link in down + unstable if link.network == layout.primary]:
            return "primary", of_primary
        used = {name for name, usage in seen.usage.items() if list_users(usage)}
        needed = {name for number, name in seen.networks.items() if int(number) not in layout.optional}
        down = [link for link in down if int(link.number) not in layout.optional or link.network in used]
        down += [*seen.failed_pings, *seen.list_unstable_paths(needed | used)]
        busy = {usage.network for usage in seen.get_usage(down) if usage.has_movable_users} - seen.tolerated
        if may_choose and busy:
            return "primary", [link for link in down if link.network in busy]
    return ("backup" if down else None), down


def describe_cause(seen: ClusterSnapshot, links: list[WatchedLink]) -> str:
    """Name the networks that are down or unstable; the nodes only if a network still connects others."""
    if not links:
        return format_message("cause/no-link")
    pairs: dict[str, set[str]] = {}
    for link in [link for link in links if link.network not in seen.unstable]:
        pairs.setdefault(link.network or f"link {link.number}", set()).add("-".join(link.pair))
    everywhere = [name for name in pairs if len(pairs[name]) == math.comb(len(seen.nodes), 2)]
    parts = [format_message("cause", networks=everywhere)] if everywhere else []
    for name in pairs:
        if name not in everywhere:
            parts.append(format_message("cause/pairs", network=name, pairs=sorted(pairs[name])))
    networks = {link.network for link in links}
    return "; ".join([*parts, *(row.text for name, row in seen.unstable.items() if name in networks)])


def describe_quorum_loss(seen: ClusterSnapshot, links: list[WatchedLink]) -> str:
    """Add who has no quorum. Nodes without any link report their quorum for some seconds more."""
    cause = describe_cause(seen, links)
    if seen.stalling:
        return format_message("cause/stalls" if seen.slow_writes else "cause/may-stall", cause=cause)
    lost = [name for name, row in sorted(seen.answered.items()) if not row.quorate]
    if 0 < len(lost) < len(seen.nodes):
        return format_message("cause/quorum-of", cause=cause, nodes=lost)
    if lost or not any(all(link.connected) for link in seen.links):
        return format_message("cause/quorum", cause=cause)
    return cause
