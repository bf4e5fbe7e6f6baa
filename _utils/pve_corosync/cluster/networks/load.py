"""The unstable networks that may only be full. While writes work, they are worth no failover. Pure.

*Congested*: Corosync sends on it, and loses single pings. With the default timers, each takes the link down
for two seconds, so at 1 % loss it counts as one that keeps failing (``flapping.py``).
*Loaded*: Corosync sends elsewhere, and transfers run. A failover would take them to its good link.
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.networks.flapping import are_single
from pve_corosync.cluster.networks.quality import SLIGHT_LOSS
from pve_corosync.cluster.networks.reach import NetworkView

#: TCP backs off long before it loses this share. A transfer then crawls for hours, and need not hang.
HEAVY_LOSS = 0.3


def list_full(view: NetworkView) -> list[str]:
    """Return the congested networks that have no worse fault between other nodes, or the loaded ones."""
    if not is_congested(view):
        return list_loaded(view)
    return [name for name in view.disturbing if _is_loss_below(view, name, SLIGHT_LOSS)]


def is_only_full(view: NetworkView) -> bool:
    """Return whether a network is full, and no other fault calls for a failover."""
    full = list_full(view)
    stranded = {name for name, usage in view.usage.items() if usage.has_movable_users and name in view.failed}
    return bool(full) and stranded.issubset(full)


def is_congested(view: NetworkView) -> bool:
    return _do_writes_pass(view) and _loses_single_pings(view)


def can_failback_wait(view: NetworkView) -> bool:
    """Return whether a view is that of a failback, and only single lost pings speak for haste."""
    layout = view.cluster.layout
    return layout.name == layout.home and _loses_single_pings(view) and {*view.failed} <= {*view.disturbing}


def list_loaded(view: NetworkView) -> list[str]:
    """Return the networks that only lose packets, beside transfers that still move."""
    nodes = view.cluster.members.values()
    if view.is_outage or not _do_writes_pass(view) or any(n.stalls or n.stalls_unknown for n in nodes):
        return []
    kinds = {"replication" if row["job"] else row["kind"] for node in nodes for row in node.transfers}
    loaded = []
    for name in view.harmful:
        # nothing shows which network a backup takes
        has_transfer = not kinds.isdisjoint(["backup", *view.usage[name].bulk_users])
        if has_transfer and _is_loss_below(view, name, HEAVY_LOSS):
            loaded.append(name)
    return loaded


def _is_loss_below(view: NetworkView, network: str, share: float) -> bool:
    """Return whether loss is a network's only fault. It takes links down, but test packets still pass."""
    rows = (view.measure(network, pair) for pair in (*view.unstable[network], *view.cut.get(network, ())))
    return all(row and row.loss < share and replace(row, loss=0).is_slight for row in rows)


def _do_writes_pass(view: NetworkView) -> bool:
    """A console times only its own write, which needs the token to pass every member."""
    nodes = view.cluster.members.values()
    is_timed = any(node.write_hangs is False for node in nodes)
    return is_timed and all(node.writable and not node.write_error for node in nodes)


def _loses_single_pings(view: NetworkView) -> bool:
    nodes = view.cluster.members.values()
    if not view.disturbing or not all(node.writable for node in nodes):
        return False
    apart = [pair for pair, links in view.topology.connected.items() if not links]
    loses_test_packets = False
    for network, pairs in view.disturbing.items():
        for pair in {*pairs, *apart}:
            quality = view.measure(network, pair)
            if not quality or not quality.may_be_congested:
                return False
            loses_test_packets |= quality.loss > 0
    counts = [row for node in nodes for links in node.flap_pings.values() for row in links.values()]
    return are_single(counts) or (bool(counts) and loses_test_packets)
