"""Which ``knet_mtu`` (Corosync's packet size) a run may set now, and the findings about that size. Pure.

With a fixed size, knet does no path MTU discovery. It then loses every full packet on a path with a smaller
MTU, and never again uses a link whose last discovery has failed (kronosnet 1.31,
``libknet/threads_pmtud.c``).

A planned change to the pillar's layout is refused if the size is wrong. A *rescue*, which is a failover or
any run in an outage, is not refused: it continues with a size that works.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.findings import Finding, found
from pve_corosync.pillar.keys import KNET_MTU
from pve_corosync.pillar.layout import Layout, Link
from pve_corosync.texts import parse_integer

PATH = f"totem.{KNET_MTU}"
#: the first Corosync that reads ``totem.knet_mtu``; an older one ignores it (corosync 91348f86).
MTU_VERSION = (3, 1, 7)
#: the most bytes by which a packet exceeds the ``mtu`` in knet's statistics, with any cipher and IPv6.
MAX_OVERHEAD = 180
#: knet reports a smaller ``mtu`` than this until its path MTU discovery has ended, so such a value is
#: ignored.
DISCOVERED_MTU = 576


def is_lowering(old: str | None, new: str | None) -> bool:
    """Return whether a change of ``knet_mtu`` replaces a fixed size by a smaller one, or by discovery.

    A ``new`` of 0 means discovery. With a ``new`` of None, the result is False.
    """
    return new is not None and (parse_integer(new) or 0) < (parse_integer(old) or 0)


def is_raising(old: str | None, new: str | None) -> bool:
    """Return whether a change of ``knet_mtu`` may make packets too large for a link that runs."""
    return (parse_integer(new) or 0) > (parse_integer(old) or 0)


class PacketSize:
    """The running ``knet_mtu``, the one that a layout wants, and the one that a run may set now.

    A size of 0 means that no size is fixed, so that knet discovers the path MTU itself.
    """

    def __init__(self, cluster: Cluster, layout: Layout) -> None:
        self.cluster = cluster
        self.layout = layout
        self.running = parse_integer(cluster.view.totem.get(KNET_MTU)) or 0
        self.wanted = parse_integer((cluster.view.totem | layout.totem).get(KNET_MTU)) or 0
        self.is_failover = layout.home not in ("", layout.name)

    def choose(self) -> int:
        """Return the ``knet_mtu`` that a run to the layout sets now.

        It differs from the layout's value if raising it must be postponed, or if a failover or a run in an
        outage needs a link that may pass only smaller packets.
        """
        size = self.running if self._must_stay() else self.wanted
        if not size or not self.is_rescue():
            return size
        untested = quality.LOW_MTU if reach.view_networks(self.cluster).is_outage else size
        for link in self._list_needed():
            if self.is_added(link):
                size = min(size, self.measure_limit(link) or untested)
            elif self.is_failover:
                # Lower ``knet_mtu`` to a running link's measured limit, too. The previous layout may not have
                # relied on that link, so the link may never have passed packets of this size.
                size = min(size, self.measure_limit(link) or size)
        return size

    def fit_layout(self) -> Layout:
        """Return the layout with its ``knet_mtu`` replaced by the result of :meth:`choose`."""
        size = self.choose()
        if size == self.wanted:
            return self.layout
        value = str(size) if size else self.cluster.view.totem.get(KNET_MTU)
        return replace(self.layout, totem=self.layout.totem | {KNET_MTU: value})

    def is_excused(self) -> bool:
        """Return whether the running ``knet_mtu`` may differ from the layout's without failing a check.

        It may if a run must postpone raising it (:meth:`_must_stay`), as while the layout has a backup link.
        A nonzero value below the layout's is also accepted in a failover layout, or if it is the largest
        packet that passes a link on which the layout relies.
        """
        if 0 < self.running < self.wanted:
            is_largest = self.running in map(self.measure_limit, self._list_needed())
            if self.is_failover or is_largest:
                return True
        return self._must_stay()

    def is_rescue(self) -> bool:
        return self.is_failover or reach.view_networks(self.cluster).is_outage

    def is_spare(self, link: Link) -> bool:
        """Return whether the layout would also work without this link."""
        return link.kept or not self.layout.relies_on(link)

    def is_added(self, link: Link) -> bool:
        return not self.cluster.base or link.addresses not in self.cluster.base.links.values()

    def list_endangered_links(self) -> list[int]:
        """Return the links that knet might never use again if a reload set ``knet_mtu`` for the first time.

        These are the running links that the layout keeps, and that are down now. The setting ends path MTU
        discovery, and knet does not use a link whose last discovery has failed.
        """
        if self.running or self.cluster.strategy == "restart":
            return []
        return [
            number
            for number, link in sorted(self.layout.links.items())
            if any(
                node.running.get(number) == link.addresses and node.seen(peer, number) is False
                for node in self.cluster.members.values()
                for peer in node.links
            )
        ]

    def measure_limit(self, link: Link) -> int | None:
        """Return the largest packet that passes all tested paths of a link; None if none was tested."""
        limits: list[int] = []
        for pair in itertools.combinations(link.addresses.items(), 2):
            limits += self._measure_path(dict(pair)) or self._estimate_path(dict(pair))
        return min(limits, default=None)

    def _must_stay(self) -> bool:
        """Return whether a run must postpone raising ``knet_mtu``, or setting it for the first time.

        It must while the layout has a backup link, or while knet might lose a link that is down. A failover
        or a run in an outage also must if a link that it relies on may pass only smaller packets.
        """
        if self.wanted <= self.running:
            return False
        if any(link.is_backup for link in self.layout.links.values()) or self.list_endangered_links():
            return True
        if not self.is_rescue():
            return False
        for link in self._list_needed():
            limit = self.measure_limit(link)
            # Assume that an untested running link passes no packets above the running ``knet_mtu``, which may
            # have been lowered for that link. The value is then not raised.
            if limit is None and not self.is_added(link):
                limit = self.running
            if limit and limit < self.wanted:
                return True
        return False

    def _list_needed(self) -> list[Link]:
        return [link for link in self.layout.links.values() if not self.is_spare(link)]

    def _measure_path(self, ends: dict[str, str]) -> list[int]:
        """Return the limits on the packet size between two nodes, in bytes.

        They are the largest test size that each end's route allows, and the limit that test packets have
        found, if any.
        """
        bursts = quality.list_bursts(self.cluster, ends)
        sizes = [row["mtu"] for row in bursts if row.get("mtu")]
        if (measured := quality.rate_bursts(bursts)) and measured.limit:
            sizes.append(measured.limit)
        return sizes

    def _estimate_path(self, ends: dict[str, str]) -> Iterator[int]:
        """Yield the MTUs that knet has discovered on a path, if they are clearly below the wanted size.

        Nothing is yielded while a fixed size runs, because knet then does no discovery.
        """
        if self.running:
            return
        for node, peer, number in quality.list_link_ends(self.cluster, ends):
            payload = node.measured.get(peer.name, {}).get(number, {}).get("mtu") or 0
            if node.seen(peer.name, number) and DISCOVERED_MTU <= payload < self.wanted - MAX_OVERHEAD:
                yield payload + quality.KNET_OVERHEAD


def check_packet_size(cluster: Cluster) -> Iterator[Finding]:
    """Check that each Corosync supports ``knet_mtu``, and that each link passes packets of the wanted size.

    Also report each link that postpones the first setting of ``knet_mtu`` by being down, because knet might
    never use that link again.
    """
    size = PacketSize(cluster, cluster.layout)
    if not size.wanted:
        return
    is_new = size.wanted != size.running
    may_refuse = KNET_MTU in cluster.layout.totem and not size.is_rescue()
    versions = {name: str(node.corosync.get("version") or "") for name, node in cluster.members.items()}
    if old := [name for name, version in versions.items() if _is_too_old(version)]:
        words = {"least": ".".join(map(str, MTU_VERSION)), "which": [f"{n} ({versions[n]})" for n in old]}
        severity = None if may_refuse and is_new else "warning"
        yield found("mtu-unsupported", severity=severity, words=words, nodes=old)
    chosen = size.choose()
    for number, link in sorted(cluster.links.items()):
        largest = size.measure_limit(link)
        if largest and largest < size.wanted:
            is_refused = may_refuse and not size.is_spare(link) and (is_new or size.is_added(link))
            variant = "" if is_refused or chosen > largest else "avoided"
            data: dict[str, Any] = {"link": number, "network": link.network, "value": size.wanted}
            severity = None if is_refused else "warning"
            yield found("mtu-too-large", variant, severity=severity, largest=largest, **data)
    for number in size.list_endangered_links():
        yield found("mtu-postponed", link=number, network=cluster.links[number].network, value=size.wanted)


def _is_too_old(version: str) -> bool:
    match = re.match(r"(\d+)\.(\d+)\.(\d+)", version)
    return match is not None and tuple(map(int, match.groups())) < MTU_VERSION
