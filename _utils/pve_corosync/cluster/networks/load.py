"""The unstable networks that may only be full of traffic. They justify no failover while writes work. Pure.

A network is *congested* if Corosync sends on it, and loses single pings. With the default ping settings, each
lost ping takes the link down for two seconds. So at 1 % loss the link already counts as flapping
(``flapping.py``).

A network is *loaded* if it loses packets while transfers run on it, and Corosync sends on another network. A
failover would move the transfers onto Corosync's good link.
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.networks.flapping import are_single
from pve_corosync.cluster.networks.quality import SLIGHT_LOSS
from pve_corosync.cluster.networks.reach import NetworkView

#: from this share of lost packets on, a running transfer no longer excuses an unstable network, because TCP
#: slows down long before. At this loss, a transfer can crawl for hours without ever counting as hanging.
HEAVY_LOSS = 0.3


def list_full(view: NetworkView) -> list[str]:
    """Return the unstable networks whose faults heavy traffic can explain.

    If Corosync's network is congested (it loses single pings, but writes work), these are the networks on
    which Corosync sends that have no worse fault than a flapping link, or a loss below ``SLIGHT_LOSS``.
    Otherwise they are the networks with moderate loss on which transfers run (:func:`list_loaded`).
    """
    if not is_congested(view):
        return list_loaded(view)
    return [name for name in view.disturbing if _is_loss_below(view, name, SLIGHT_LOSS)]


def is_only_full(view: NetworkView) -> bool:
    """Return whether heavy traffic explains some network's faults, and no other fault calls for a failover.

    That is so if :func:`list_full` is not empty, and has every failed network that carries node names,
    migration or replication.
    """
    full = list_full(view)
    stranded = {name for name, usage in view.usage.items() if usage.has_movable_users and name in view.failed}
    return bool(full) and stranded.issubset(full)


def is_congested(view: NetworkView) -> bool:
    return _do_writes_pass(view) and _loses_single_pings(view)


def can_failback_wait(view: NetworkView) -> bool:
    """Return whether the change is a failback, and Corosync's current network only loses single pings.

    Such loss counts as an outage, which would make the run urgent. But the nodes can still write, so unless
    another network has failed too, the failback is treated as a planned change.
    """
    layout = view.cluster.layout
    return layout.name == layout.home and _loses_single_pings(view) and {*view.failed} <= {*view.disturbing}


def list_loaded(view: NetworkView) -> list[str]:
    """Return the networks whose only fault is moderate packet loss, while transfers make progress on them.

    The list is empty in an outage, if writes are not known to work, or if any transfer may hang.
    """
    nodes = view.cluster.members.values()
    if view.is_outage or not _do_writes_pass(view) or any(n.stalls or n.stalls_unknown for n in nodes):
        return []
    kinds = {"replication" if row["job"] else row["kind"] for node in nodes for row in node.transfers}
    loaded = []
    for name in view.harmful:
        # A running backup counts as a transfer on every network, because its actual network is not known.
        has_transfer = not kinds.isdisjoint(["backup", *view.usage[name].bulk_users])
        if has_transfer and _is_loss_below(view, name, HEAVY_LOSS):
            loaded.append(name)
    return loaded


def _is_loss_below(view: NetworkView, network: str, share: float) -> bool:
    """Return whether a network's only fault is packet loss of less than ``share``.

    Pairs whose link is down qualify too if test packets still pass, because loss can take a link down.
    """
    rows = (view.measure(network, pair) for pair in (*view.unstable[network], *view.cut.get(network, ())))
    return all(row and row.loss < share and replace(row, loss=0).is_slight for row in rows)


def _do_writes_pass(view: NetworkView) -> bool:
    """Return whether a test write has succeeded on some member, and all members can write.

    One test write is enough, because it needs Corosync's token to pass every member. A run from a console can
    test only its own node's write.
    """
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
