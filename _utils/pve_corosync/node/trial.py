"""The test writes over links that have taken over the traffic.

While such a link is down, knet sends on the next one, and the writes get through at once. A link that loses a
fifth of its packets is down most of the time. So writes count only if the link was connected throughout,
and has carried them: knet may leave a connected link unused.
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

#: the seconds for all writes. Each lost token costs almost a second, and a sound link loses none.
TRIAL_S = 10.0
#: the number of the writes.
WRITES = 6
#: by this factor the writes grow if a link has failed during them: a blip is forgiven, and luck is no proof.
GROWTH = 4
PAUSE_S = 0.2

#: ``{link: peers}``
Paths = Mapping[int, Iterable[str]]


def run_trial(name: str, trial: Mapping[str, Any], paths: Paths) -> tuple[str, bool]:
    """Make the test writes; return why they failed or "", and whether the network is to blame.

    :param name: this node. :param trial: that of the step.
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
    """Make one write, and return ``traffic.find_detours`` of it. An idle node sends to one peer only."""
    before = sampler.take_sample().node
    etc_pve_client.why_no_write(sampler.TIMEOUT_S)
    return traffic.find_detours(before, sampler.take_sample().node)


def describe_unused_link(peers: Iterable[str]) -> str:
    return (
        f"Corosync sends nothing to {', '.join(peers)} on its preferred link, although that is connected."
        " Wait 30 s for knet to measure its MTU; if that does not help, restart Corosync on this node"
    )


def _write_over_links(paths: Paths) -> tuple[str, list[str]]:
    """Make the test writes; return why they failed or "", and the peers that got them over another link."""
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
    """Return how often the paths have gone down so far; None unless all are connected now."""
    rows = [node.measured.get(peer, {}).get(number, {}) for number, peers in paths.items() for peer in peers]
    if not all(row.get("connected") for row in rows):
        return None
    return sum(row["down_count"] or 0 for row in rows)


def _write_samples(count: int, end: float) -> str:
    """Write until a time on the monotonic clock; return why the writes did not get through, or ""."""
    while True:
        try:
            etc_pve_client.write_samples(count, max(1.0, end - time.monotonic()))
        except etc_pve_client.NoAnswer as exc:
            if time.monotonic() >= end:
                reason = "" if exc.late else f" ({exc})"
                return f"the test writes to /etc/pve did not get through within {TRIAL_S:g} s{reason}"
            time.sleep(PAUSE_S)  # pmxcfs may be joining its group again
        else:
            return ""
