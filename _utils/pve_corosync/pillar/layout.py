"""A layout of the pillar, with the addresses of all nodes; ``schema.resolve`` makes one."""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, field
from typing import Any, Literal


@dataclass(frozen=True)
class Member:
    nodeid: int
    minion: str
    unknown: bool = False  #: the nodelist has it, and the pillar lacks it


@dataclass(frozen=True)
class Link:
    network: str
    addresses: dict[str, str]  #: ``{node: IP}``
    options: dict[str, str] = field(default_factory=dict)  #: keys of corosync.conf
    optional: bool = False  #: it may be down


@dataclass(frozen=True)
class Layout:
    """The links that a cluster is to have, and the network of its names."""

    name: str = ""
    cluster_name: str = ""
    nodes: dict[str, Member] = field(default_factory=dict)
    links: dict[int, Link] = field(default_factory=dict)
    networks: dict[str, dict[str, str]] = field(default_factory=dict)  #: ``{network: {node: IP}}``
    primary: str = ""  #: the network to which the names of the nodes lead
    #: ``{key: text}``; one that some layout sets and this one does not is None: it goes.
    totem: dict[str, str | None] = field(default_factory=dict)
    #: of the pillar: None leaves the quorum device as it is, False has none.
    device: dict[str, Any] | Literal[False] | None = None
    #: ``{path: text or None}`` besides, while a quorum device is set up or taken out.
    settings: dict[str, str | None] = field(default_factory=dict)
    #: the nodes' addresses on the networks that the pillar's layout relies on, and this one leaves
    left: list[str] = field(default_factory=list)
    keeps_certificates: bool = False  #: the pillar says ``certificates: keep``
    #: of a derived layout: the networks that it avoids, and the one that steps in if one has to
    avoids: tuple[str, ...] = ()
    via: str = ""

    @property
    def primary_addresses(self) -> dict[str, str]:
        """``{node: IP}`` that the names are to have."""
        return self.networks.get(self.primary, {})

    @property
    def optional(self) -> set[int]:
        return {number for number, link in self.links.items() if link.optional}

    @property
    def fingerprint(self) -> str:
        """A digest of what a test of this layout is about: its links, and the addresses of the names."""
        links = {number: [link.addresses, link.options] for number, link in self.links.items()}
        text = json.dumps([links, self.primary_addresses], sort_keys=True)
        return hashlib.sha256(text.encode()).hexdigest()[:16]

    def minion(self, node: str) -> str:
        """Return the id of a node's minion; of an unknown node that is its name."""
        return self.nodes[node].minion if node in self.nodes else node
