"""A resolved layout, with the addresses of all nodes."""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, field
from typing import Literal

from pve_corosync.pillar.link_options import rank_links


@dataclass(frozen=True)
class Member:
    nodeid: int
    minion: str
    unknown: bool = False  #: the node is in corosync.conf's nodelist, but not in the pillar


@dataclass(frozen=True)
class Link:
    network: str
    addresses: dict[str, str]  #: ``{node: IP}``
    #: the link's options, with the keys of corosync.conf
    options: dict[str, str] = field(default_factory=dict)
    optional: bool = False  #: the link may be down without a warning
    #: the link stays as it runs now, whatever the pillar says. An example is a link that is down, and that a
    #: skipped node may need.
    kept: bool = field(default=False, compare=False)
    #: the link is temporary, and is removed at the end of a change; see ``cluster.layouts.backup_link``.
    is_backup: bool = field(default=False, compare=False)


def rank_layout_links(links: dict[int, Link]) -> list[int]:
    """Return the numbers of the links, in the order in which Corosync prefers them."""
    return rank_links({number: link.options for number, link in links.items()})


@dataclass(frozen=True)
class QuorumDevice:
    """The pillar's ``device``."""

    host: str  #: the arbiter's IP address
    minion: str | None  #: the arbiter's minion id; None if the pillar names none
    prefer: str | None  #: the node that keeps quorum in an even split; None for the lowest node ID


@dataclass(frozen=True)
class WrongAddress:
    """A node's address on a network that differs between the pillar (``value``) and the node (``actual``)."""

    node: str
    network: str
    value: str
    actual: str


@dataclass(frozen=True)
class Layout:
    """The desired links of a cluster, and its primary network."""

    name: str = ""
    cluster_name: str = ""
    nodes: dict[str, Member] = field(default_factory=dict)
    links: dict[int, Link] = field(default_factory=dict)
    networks: dict[str, dict[str, str]] = field(default_factory=dict)  #: ``{network: {node: IP}}``
    primary: str = ""  #: the network that the node names resolve to
    #: settings of corosync.conf's ``totem`` section. None removes a key that only other layouts set.
    totem: dict[str, str | None] = field(default_factory=dict)
    #: the pillar's quorum device: None leaves it unchanged, False means no device.
    device: QuorumDevice | Literal[False] | None = None
    #: extra settings of corosync.conf, ``{path: text or None}``, while a quorum device is added or removed.
    settings: dict[str, str | None] = field(default_factory=dict)
    #: the nodes' addresses on the networks that the pillar's layout relies on, and this layout abandons
    abandoned_addresses: list[str] = field(default_factory=list)
    keeps_certificates: bool = True  #: false with ``certificates: renew`` in the pillar
    #: the networks that a derived layout avoids; empty for any other layout
    avoids: tuple[str, ...] = ()
    #: the spare network that replaces the avoided networks in a derived layout; "" if none is needed, or if
    #: the layout is not derived
    via: str = ""
    #: the layout from which a derived layout was made; None for any other layout
    base: Layout | None = field(default=None, compare=False, repr=False)
    #: the name of the pillar's layout; comparing it with ``name`` shows whether this layout is a failover
    home: str = field(default="", compare=False)
    #: the nodes' addresses on the networks to which a failback may return migration and replication
    home_addresses: list[str] = field(default_factory=list, compare=False, repr=False)
    #: the pillar has ``leave_lossy_links``, so links with a fallback get the strict ping settings; see
    #: ``pillar.lossy_links``.
    leaves_lossy_links: bool = False
    #: the pillar's wrong addresses, which this layout replaces with the nodes' actual addresses; see
    #: ``cluster.layouts.corrected_layouts``.
    wrong_addresses: tuple[WrongAddress, ...] = field(default=(), compare=False)
    #: the pillar's nodes that this layout omits because they are not members of the cluster; see
    #: ``cluster.layouts.effective_layout``.
    unjoined: tuple[str, ...] = field(default=(), compare=False)

    @property
    def primary_addresses(self) -> dict[str, str]:
        """The addresses that the node names should resolve to: ``{node: IP}``."""
        return self.networks.get(self.primary, {})

    @property
    def used_networks(self) -> set[str]:
        """The networks of the links, plus the primary network."""
        return {self.primary, *(link.network for link in self.links.values())}

    @property
    def ranked(self) -> list[int]:
        """The numbers of the links, in the order in which Corosync prefers them."""
        return rank_layout_links(self.links)

    @property
    def preferred(self) -> Link:
        """The link that Corosync uses while all links work."""
        return self.links[self.ranked[0]]

    @property
    def optional(self) -> set[int]:
        return {number for number, link in self.links.items() if link.optional}

    @property
    def fingerprint(self) -> str:
        """A digest of the settings that a rehearsal covers: the links and the primary addresses."""
        links = {number: [link.addresses, link.options] for number, link in self.links.items()}
        text = json.dumps([links, self.primary_addresses], sort_keys=True)
        return hashlib.sha256(text.encode()).hexdigest()[:16]

    def abandons(self, link: Link) -> bool:
        """Return whether a link is on a network that this layout leaves."""
        return not set(self.abandoned_addresses).isdisjoint(link.addresses.values())

    def relies_on(self, link: Link) -> bool:
        """Return whether a link is expected to be up: it is neither optional nor on an abandoned network."""
        return not link.optional and not self.abandons(link)

    def minion(self, node: str) -> str:
        """Return a node's minion id; for an unknown node, its name."""
        return self.nodes[node].minion if node in self.nodes else node
