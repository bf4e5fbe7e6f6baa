"""The record of the layout that the last run reached, which ``corosync.finish`` saves on each node.

Highstate follows this record (``layouts.pinned_layout``). A later release may add keys. A change that this
release would misread gets a new format number, and such a record counts as damaged here.

Users can rename or redefine networks and layouts in the pillar. So the record of a failover stores the
addresses of the networks that the failover left. For a derived layout it also stores the base, which is the
configuration that ran before. Master, watch, highstate and console all rebuild the layout from this data.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal, TypedDict

from pve_corosync import addresses as ip
from pve_corosync.cluster import response_schemas
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import to_conf

FILE_NAME = "reached.json"
FORMAT = 1
_ADDRESS = response_schemas.fits("an IP address", lambda value: isinstance(value, str) and ip.parse(value))
_TEXTS = {response_schemas.text: response_schemas.text}
_NETWORK_FORM = {"network!": response_schemas.text, "addresses!": {response_schemas.text: _ADDRESS}}
_LINK_FORM = _NETWORK_FORM | {
    "number!": response_schemas.LINK,
    "options!": _TEXTS,
    "optional!": response_schemas.flag,
}
FORM = {
    "format!": response_schemas.one_of(FORMAT),
    "cluster! layout! wanted! by! run!": response_schemas.text,
    "version!": response_schemas.COUNT,
    "time! since!": response_schemas.number,
    "why": response_schemas.text,
    "until offset": response_schemas.number,
    "left via": {response_schemas.text: [response_schemas.text]},
    "derived": response_schemas.flag,
    "base": {
        "layout!": response_schemas.text,
        "links!": [_LINK_FORM],
        "primary!": _NETWORK_FORM,
        "totem!": {response_schemas.text: response_schemas.maybe(response_schemas.text)},
        "abandoned!": [_ADDRESS],
        "leaves_lossy_links": response_schemas.flag,
    },
    "causes": _TEXTS,
    "announced finishing keeps_links halfway": response_schemas.flag,
    "relapses": response_schemas.COUNT,
    "console refused home": response_schemas.text,
    "lowest": [response_schemas.LINK],
}
#: the link options by which ``cluster.layouts.backup_link`` recognizes a backup link.
BACKUP_MARK = to_conf({"priority": 0})
#: the value in a layout record's ``causes`` for a working network that was left on request. Any other cause
#: is a value of ``reach.NetworkState``.
ASKED = "asked"
#: the values of a layout record's ``by`` if the watch or a highstate has moved the cluster.
WATCH, HIGHSTATE = "watch", "highstate"
#: the pillar's networks: ``{network: {node: address}}``.
Networks = Mapping[str, Mapping[str, str]]
ConsoleChoice = Literal["", "named", "chosen"]


class StoredNetwork(TypedDict):
    network: str  #: the network's name when the record was written
    addresses: dict[str, str]


class StoredLink(StoredNetwork):
    number: int
    options: dict[str, str]  #: the link's options, with the keys of corosync.conf
    optional: bool


class _StoredBase(TypedDict):
    layout: str  #: the pillar's layout from which the configuration before the failover came
    links: list[StoredLink]
    primary: StoredNetwork
    totem: dict[str, str | None]
    #: the addresses of the networks that an earlier failover had already left when this failover began
    abandoned: list[str]


class StoredBase(_StoredBase, total=False):
    """The configuration that ran before a failover; ``cluster.layouts.base_layout`` makes a layout of it."""

    #: ``leave_lossy_links`` was in effect before the failover; the key is stored only if it is true
    leaves_lossy_links: bool


@dataclass(frozen=True)
class LayoutRecord:
    """The layout record of one node; times are in seconds since the epoch."""

    cluster: str
    layout: str
    wanted: str  #: the pillar's ``layout``, or the one that a Salt state named, when this record was written
    version: int  #: ``totem.config_version``
    since: float  #: when the layout was reached
    by: str  #: who moved the cluster to this layout; ``run`` is the ID of that run
    run: str
    time: float  #: when this record was written
    why: str | None = None  #: the reason that the operator gave for the failover, if any
    until: float | None = None  #: when a planned failover expires; None if the operator gave no end
    #: the UTC offset, in seconds, of the time zone of ``until``, the planned failover's expiry
    offset: float | None = None
    #: ``{network: addresses}`` of the networks that the layout left. None before release 0.5.0.
    left: dict[str, list[str]] | None = None
    #: ``{network: addresses}`` of a derived layout's spare network; empty without one. None before release
    #: 0.5.0.
    via: dict[str, list[str]] | None = None
    derived: bool | None = None  #: the layout is a derived one. None before release 0.5.0.
    #: the configuration that ran before a derived layout. None for other layouts, and before release 0.6.0.
    base: StoredBase | None = None
    #: ``{avoided network: why it was left}`` of a derived layout: :data:`ASKED`, or a state such as "down".
    #: None for other layouts, and before release 0.6.0.
    causes: dict[str, str] | None = None
    #: "chosen" if a failover from a node's console has moved the node names, and otherwise "". None before
    #: release 0.6.0. That release writes "named" instead if the operator named the layout; the current code
    #: treats both values alike.
    console: ConsoleChoice | None = None
    #: the operator has announced work on a network, by giving the failover ``why`` or ``until`` while the
    #: pillar had ``failback: auto``. A failover that only leaves failed networks does not count.
    announced: bool | None = None
    #: the run has changed the links, and has not finished its later phases. True only with
    #: ``failback: auto``.
    finishing: bool | None = None
    #: the number of automatic failbacks in a row that did not last. On the pillar's layout, it is None unless
    #: an automatic failback led there.
    relapses: int | None = None
    #: the links to which the pillar gives priority 0, which otherwise marks a backup link. None before 0.8.0.
    lowest: list[int] | None = None
    #: the run did not change the links, and Corosync prefers another link than the layout does. The layout
    #: counts as active nevertheless.
    keeps_links: bool | None = None
    #: the run has stopped before its end, so this layout record alone does not prove that the layout is
    #: active.
    halfway: bool | None = None
    #: the network on which a failed login has refused a highstate's move of the names. No highstate tries
    #: that move again.
    refused: str | None = None
    #: :func:`digest_links` of the pillar's layout when the failover began. None on that layout itself, and
    #: before release 0.17.0.
    home: str | None = None

    def list_left(self, networks: Networks) -> list[str]:
        """Return the networks that the recorded failover moved away from, as the pillar names them now."""
        return self.list_avoided(networks) if self.left is None else _locate(self.left, networks)

    def list_avoided(self, networks: Networks, cause: str | None = None) -> list[str]:
        """Return the networks that the recorded derived layout avoids, as the pillar names them now.

        :param cause: Return only the networks that were left for this cause: :data:`ASKED` (on request), or a
            value of ``reach.NetworkState`` such as "down". The default is any cause.
        """
        if self.left is None:
            return [] if cause else derived_layouts.parse_name(self.layout, networks)[0]
        causes = self.causes or dict.fromkeys(self.left if self.derived else (), "")
        names = [name for name in self.left if name in causes and cause in (None, causes[name])]
        return _locate({name: self.left[name] for name in names}, networks)

    def list_announced(self, networks: Networks, now: float) -> list[str]:
        """Return the networks that the operator has vacated for maintenance, as the pillar names them now.

        These are the networks that a derived layout avoids although they worked (:data:`ASKED`). If there are
        none, they are all networks that a failover with an end time (``until``) has left. The list is empty
        once that time has passed.
        """
        asked = self.list_avoided(networks, ASKED)
        if not self.is_planned(now):
            return [] if self.until else asked
        return asked or self.list_left(networks)

    def find_substitute(self, networks: Networks) -> str:
        """Return the present name of the spare network that a derived layout uses; "" if it uses none."""
        if self.via is None:
            return derived_layouts.parse_name(self.layout, networks)[1]
        return next(iter(_locate(self.via, networks)), "")

    def can_describe(self, layout: Layout) -> bool:
        """Return whether a layout avoids the same networks as the failover that this record describes.

        If the layout uses a spare network, that must be the recorded failover's spare network too.
        """
        substitutes = ("", self.find_substitute(layout.networks))
        return self.list_avoided(layout.networks) == list(layout.avoids) and layout.via in substitutes

    def is_planned(self, now: float) -> bool:
        """Return whether this is a planned failover that has not expired."""
        return self.until is not None and now < self.until

    def is_held(self, now: float) -> bool:
        """Return whether the failover is for announced work, so that no automatic failback may end it yet."""
        return self.is_planned(now) if self.until else bool(self.announced)

    @classmethod
    def read(cls, stored: Any) -> LayoutRecord | None:
        """Parse a stored record; return None if it is missing or unreadable."""
        fields = response_schemas.checked(stored, FORM)[0] if stored else None
        return fields and cls(**{field.name: fields.get(field.name) for field in dataclasses.fields(cls)})

    def to_dict(self) -> dict[str, Any]:
        return dataclasses.asdict(self) | {"format": FORMAT}


def digest_links(layout: Layout) -> str:
    """Return a digest of a layout's links and primary network. A node that joins or leaves keeps it."""
    # Imported late, because the calls that a run waits for load this file, and need no pillar parser.
    from pve_corosync.pillar.digest import compute_digest

    links = {number: [link.network, link.options, link.optional] for number, link in layout.links.items()}
    return compute_digest([links, layout.primary])


def describe_networks(layout: Layout) -> dict[str, Any]:
    """Return the fields of a :class:`LayoutRecord` that describe a layout's networks and links.

    ``left`` has the addresses of the networks that the layout leaves, and ``via`` those of its spare network.
    ``derived`` says whether it is a derived layout, and ``base`` is the configuration from which it was
    derived. ``lowest`` has the numbers of its links with priority 0.
    """
    addresses = {name: sorted(rows.values()) for name, rows in layout.networks.items()}
    abandoned = set(layout.abandoned_addresses)
    return {
        "left": {name: rows for name, rows in addresses.items() if rows and abandoned.issuperset(rows)},
        "via": {layout.via: addresses[layout.via]} if layout.via else {},
        "derived": bool(layout.avoids),
        "base": layout.base and _describe_base(layout.base),
        "lowest": sorted(
            n for n, link in layout.links.items() if BACKUP_MARK.items() <= link.options.items()
        ),
    }


def _describe_base(base: Layout) -> StoredBase:
    stored: StoredBase = {
        "layout": base.name,
        "links": [
            {
                "number": number,
                "network": link.network,
                "addresses": link.addresses,
                "options": link.options,
                "optional": link.optional,
            }
            for number, link in base.links.items()
        ],
        "primary": {"network": base.primary, "addresses": base.primary_addresses},
        "totem": base.totem,
        "abandoned": base.abandoned_addresses,
    }
    # Store ``leaves_lossy_links`` only if it is true. Without the key, the record equals the record of an
    # earlier release, and so is not rewritten.
    if base.leaves_lossy_links:
        stored["leaves_lossy_links"] = True
    return stored


def _locate(recorded: Mapping[str, list[str]], networks: Networks) -> list[str]:
    """Return the names that recorded networks have in the present pillar.

    A network is found by its addresses, or by its recorded name if all its addresses have changed.
    """
    names: set[str] = set()
    for name, addresses in recorded.items():
        same = [other for other, rows in networks.items() if not set(addresses).isdisjoint(rows.values())]
        if same and name not in same:  # the pillar now has the recorded addresses under another name
            names.update(same)
        elif name in networks:
            names.add(name)
    return sorted(names)


def is_signed_on_node(by: str) -> bool:
    """Return whether a layout record was written by a run on a node, and not by a run on the master.

    :param by: The record's field ``by``. Unlike the field ``console``, it also exists in release 0.5.0.
    """
    return by.startswith("corosync.apply on ")
