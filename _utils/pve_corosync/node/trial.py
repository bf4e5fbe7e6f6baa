"""Test writes to ``/etc/pve``, which prove that the links that have taken over the traffic work.

While such a link is down, knet sends on the next link, and the writes succeed at once. A link that loses a
fifth of its packets is down most of the time. So the writes count only if the link was connected throughout,
and if Corosync has really sent them on it: knet may leave a connected link unused.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import Any

from pve_corosync.addresses import canonical
from pve_corosync.cluster.networks import blame, traffic
from pve_corosync.cluster.networks.samples import collect_evidence
from pve_corosync.cluster.node import Node
from pve_corosync.node import etc_pve_client, sampler
from pve_corosync.node.wait import CHECK_TIMEOUT

#: timeout in seconds for all test writes together; after it, the test has failed. A lossy link runs into it,
#: because each lost Corosync token costs almost a second. A healthy link loses none.
TRIAL_S = 10.0
#: the number of writes to ``/etc/pve`` with which a link is tested at first. ``GROWTH`` raises it for a
#: repeat.
WRITES = 6
#: if a link goes down during the test, the test is repeated with this many times more writes. A brief fault
#: is thus forgiven, but a bad link is unlikely to pass by luck.
GROWTH = 4
PAUSE_S = 0.2

#: ``{link number: the peers to which that link must stay connected during the test writes}``
Paths = Mapping[int, Iterable[str]]


def run_trial(name: str, trial: Mapping[str, Any], paths: Paths) -> tuple[str, bool]:
    """Make the test writes, and return ``(error or "", whether the network is to blame)``.

    The network is to blame if Corosync has bypassed the tested links, or if the writes have failed and the
    link statistics and pings point to the network.

    :param name: This node's name.
    :param trial: The step's ``trial``: the links to test, and each node's addresses and ports on them
        (``sockets``). These addresses are pinged if the writes fail.
    :param paths: The peers to which each link must stay connected during the writes.
    """
    with sampler.sampling() as samples:
        error, bypassed = _write_over_links(paths)
    if bypassed:
        return describe_unused_link(bypassed), True
    if not error:
        return "", False
    addresses = {node: canonical(sockets[0][0]) for node, sockets in trial["sockets"].items()}
    last = sampler.add_bursts(sampler.take_sample(CHECK_TIMEOUT), name, addresses)
    evidence = collect_evidence([*samples, last], addresses, hangs=True)
    return error, blame.find_culprit(evidence) is blame.Culprit.NETWORK


def measure_detours() -> dict[str, list[int]]:
    """Return ``{peer: links}`` on which Corosync sends instead of the preferred link.

    One write is made to cause traffic, because an idle node sends to only one peer.
    """
    before = sampler.take_sample().node
    etc_pve_client.why_no_write(sampler.TIMEOUT_S)
    return traffic.find_detours(before, sampler.take_sample().node)


def describe_unused_link(peers: Iterable[str]) -> str:
    return (
        f"Corosync sends nothing to {', '.join(peers)} on its preferred link, although that is connected."
        " Wait 30 s for knet to measure its MTU; if that does not help, restart Corosync on this node"
    )


def _write_over_links(paths: Paths) -> tuple[str, list[str]]:
    """Test the links in ``paths`` with writes to ``/etc/pve``.

    Return why the test failed or "", and the peers to which Corosync sent the writes on none of these links.
    """
    end = time.monotonic() + TRIAL_S
    count = WRITES
    bypassed: list[str] = []
    while time.monotonic() < end:
        before = sampler.take_sample(CHECK_TIMEOUT).node
        failures = _count_failures(before, paths)
        if failures is None:
            time.sleep(PAUSE_S)
            continue
        if error := _write_samples(count, end):
            return error, bypassed
        after = sampler.take_sample(CHECK_TIMEOUT).node
        if _count_failures(after, paths) != failures:
            count *= GROWTH
            continue
        detours = traffic.find_detours(before, after)
        awaited = set[str]().union(*paths.values())
        bypassed = [peer for peer in detours if peer in awaited and paths.keys().isdisjoint(detours[peer])]
        if not bypassed:
            return "", []
        time.sleep(PAUSE_S)
    return f"the link did not stay connected for the test writes to /etc/pve within {TRIAL_S:g} s", bypassed


def _count_failures(node: Node, paths: Paths) -> int | None:
    """Return how often these links to these peers have gone down so far; None if any of them is down now."""
    rows = [node.measured.get(peer, {}).get(number, {}) for number, peers in paths.items() for peer in peers]
    if not all(row.get("connected") for row in rows):
        return None
    return sum(row["down_count"] or 0 for row in rows)


def _write_samples(count: int, end: float) -> str:
    """Make ``count`` test writes, with retries until ``end`` (monotonic clock). Return the error or ""."""
    while True:
        try:
            etc_pve_client.write_samples(count, max(1.0, end - time.monotonic()))
        except etc_pve_client.NoAnswer as exc:
            if time.monotonic() >= end:
                reason = "" if exc.late else f" ({exc})"
                return f"the test writes to /etc/pve did not get through within {TRIAL_S:g} s{reason}"
            # Retry after a pause: pmxcfs refuses writes while it is rejoining its Corosync process group.
            time.sleep(PAUSE_S)
        else:
            return ""
