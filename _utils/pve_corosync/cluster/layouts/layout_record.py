"""The record of the layout that the last run reached, which ``corosync.finish`` saves on each node.

Highstate follows it (``layouts.pinned_layout``). A later release may add keys. A change that this release
would misread gets a new format number, and such a record counts as damaged here.

Users can edit what a name means. So the record of a failover has, by address, the networks that it left and,
for a derived layout, its base. Master, watch, highstate and console all rebuild the layout from these.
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
    "console": response_schemas.text,
    "lowest": [response_schemas.LINK],
}
#: the options by which ``cluster.layouts.backup_link`` recognizes such a link.
BACKUP_MARK = to_conf({"priority": 0})
#: the cause of leaving a network that worked. Any other cause is a value of ``reach.NetworkState``.
ASKED = "asked"
#: the values of ``by`` for runs that nobody has typed.
WATCH, HIGHSTATE = "watch", "highstate"
#: the pillar's networks: ``{network: {node: address}}``.
Networks = Mapping[str, Mapping[str, str]]
ConsoleChoice = Literal["", "named", "chosen"]


class StoredNetwork(TypedDict):
    network: str  #: its name at that time
    addresses: dict[str, str]


class StoredLink(StoredNetwork):
    number: int
    options: dict[str, str]  #: keys of corosync.conf
    optional: bool


class _StoredBase(TypedDict):
    layout: str  #: the layout of the pillar that it came from
    links: list[StoredLink]
    primary: StoredNetwork
    totem: dict[str, str | None]
    abandoned: list[str]  #: the addresses that it had left, if it was a failover itself


class StoredBase(_StoredBase, total=False):
    """The configuration that ran before a failover; ``cluster.layouts.base_layout`` makes a layout of it."""

    leaves_lossy_links: bool  #: a record has it only if it is true


@dataclass(frozen=True)
class LayoutRecord:
    """The layout record of one node; times are in seconds since the epoch."""

    cluster: str
    layout: str
    wanted: str  #: the pillar's layout at that time
    version: int  #: ``totem.config_version``
    since: float  #: when the layout was reached
    by: str  #: who moved the cluster there, and with which run
    run: str
    time: float  #: when this record was written
    why: str | None = None  #: the reason for a planned failover, and when it ends
    until: float | None = None
    offset: float | None = None  #: the UTC offset of that time's zone, in seconds
    #: ``{network: addresses}`` of the networks that the layout left, and of a derived layout's substitute.
    #: These three fields are None in the record of a release before 0.5.0.
    left: dict[str, list[str]] | None = None
    via: dict[str, list[str]] | None = None
    derived: bool | None = None
    #: for a derived layout: its base, and ``{avoided network: cause}``. None in a record before 0.6.0.
    base: StoredBase | None = None
    causes: dict[str, str] | None = None
    #: "" unless a console has moved the names. Only 0.6.0 writes "named", and may then fail back unasked.
    console: ConsoleChoice | None = None
    #: the failover was given a reason while the pillar had ``failback: auto``.
    announced: bool | None = None
    #: the run is still at the phases after the links. Set only with ``failback: auto``.
    finishing: bool | None = None
    #: the automatic failbacks in a row that did not last. On the pillar's layout, None unless one led there.
    relapses: int | None = None
    #: the links to which the pillar gives the priority that marks a backup link. None before 0.8.0.
    lowest: list[int] | None = None
    #: the run has left the daemons' preferred link as it was, so that link is no evidence against the layout.
    keeps_links: bool | None = None
    #: the run has stopped before its end, so the layout runs only if the daemons prefer its link.
    halfway: bool | None = None

    def list_left(self, networks: Networks) -> list[str]:
        """Return the present names of the networks that the layout left."""
        return self.list_avoided(networks) if self.left is None else _locate(self.left, networks)

    def list_avoided(self, networks: Networks, cause: str | None = None) -> list[str]:
        """Return the present names of the networks that a derived layout avoids, for one cause or any."""
        if self.left is None:
            return [] if cause else derived_layouts.parse_name(self.layout, networks)[0]
        causes = self.causes or dict.fromkeys(self.left if self.derived else (), "")
        names = [name for name in self.left if name in causes and cause in (None, causes[name])]
        return _locate({name: self.left[name] for name in names}, networks)

    def list_announced(self, networks: Networks, now: float) -> list[str]:
        """Return the present names of the networks that the operator has left for work on them."""
        asked = self.list_avoided(networks, ASKED)
        if not self.is_planned(now):
            return [] if self.until else asked
        return asked or self.list_left(networks)

    def find_substitute(self, networks: Networks) -> str:
        """Return the present name of a derived layout's substitute, "" if it has none."""
        if self.via is None:
            return derived_layouts.parse_name(self.layout, networks)[1]
        return next(iter(_locate(self.via, networks)), "")

    def can_describe(self, layout: Layout) -> bool:
        """Return whether the record agrees with a layout on what is avoided, and on the substitute."""
        substitutes = ("", self.find_substitute(layout.networks))
        return self.list_avoided(layout.networks) == list(layout.avoids) and layout.via in substitutes

    def is_planned(self, now: float) -> bool:
        """Return whether this is a planned failover that has not expired."""
        return self.until is not None and now < self.until

    def is_held(self, now: float) -> bool:
        """Return whether this is announced work, which no automatic failback may end yet."""
        return self.is_planned(now) if self.until else bool(self.announced)

    @classmethod
    def read(cls, stored: Any) -> LayoutRecord | None:
        """Parse a stored record; return None if it is missing or unreadable."""
        fields = response_schemas.checked(stored, FORM)[0] if stored else None
        return fields and cls(**{field.name: fields.get(field.name) for field in dataclasses.fields(cls)})

    def to_dict(self) -> dict[str, Any]:
        return dataclasses.asdict(self) | {"format": FORMAT}


def describe_networks(layout: Layout) -> dict[str, Any]:
    """Return the fields of a layout's record that identify its networks by address, and its links."""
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
    if base.leaves_lossy_links:  # otherwise it equals the record of an earlier release, which then stays
        stored["leaves_lossy_links"] = True
    return stored


def _locate(recorded: Mapping[str, list[str]], networks: Networks) -> list[str]:
    """Return the present names of recorded networks: by address, or by name if one was renumbered."""
    names: set[str] = set()
    for name, addresses in recorded.items():
        same = [other for other, rows in networks.items() if not set(addresses).isdisjoint(rows.values())]
        names.update([name] if name in same else same or networks.keys() & {name})
    return sorted(names)
