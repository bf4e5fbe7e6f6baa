"""The record of the layout that the last run reached, which ``corosync.finish`` saves on each node.

Highstate follows it (``cluster.pinned_layout``). A later release may add keys. A change that this release
would misread gets a new format number, and such a record counts as damaged here.

Users can rename a network, so a record has the addresses of the networks that its layout left.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout

FILE_NAME = "reached.json"
FORMAT = 1
FORM = {
    "format!": response_schemas.one_of(FORMAT),
    "cluster! layout! wanted! by! run!": response_schemas.text,
    "version!": response_schemas.COUNT,
    "time! since!": response_schemas.number,
    "why": response_schemas.text,
    "until offset": response_schemas.number,
    "left via": {response_schemas.text: [response_schemas.text]},
    "derived": response_schemas.flag,
}
#: the pillar's networks: ``{network: {node: address}}``.
Networks = Mapping[str, Mapping[str, str]]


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

    def list_left(self, networks: Networks) -> list[str]:
        """Return the present names of the networks that the layout left."""
        if self.left is None:
            return derived_layouts.parse_avoided(self.layout, networks)
        return _locate(self.left, networks)

    def can_describe(self, layout: Layout) -> bool:
        """Return whether the record agrees with a layout on what is avoided, and on the substitute."""
        if self.derived is None:
            return self.layout == layout.name or not (layout.avoids or self.list_left(layout.networks))
        avoided = self.list_left(layout.networks) if self.derived else []
        return avoided == list(layout.avoids) and layout.via in self._list_substitutes(layout.networks)

    def _list_substitutes(self, networks: Networks) -> list[str]:
        """Return the values of ``Layout.via`` that fit; after an edit, a layout may need no substitute."""
        return ["", *_locate(self.via or {}, networks)]

    def name_layout(self, base: Layout) -> str:
        """Return the name that the layout has in the present pillar; the recorded one if it has none.

        :param base: the pillar's layout.
        """
        if not self.derived:
            return self.layout
        avoided = self.list_left(base.networks)
        if not avoided:
            return base.name
        substitutes = self._list_substitutes(base.networks)
        layouts = derived_layouts.derive_layouts(base, avoided)
        return next((layout.name for layout in layouts if layout.via in substitutes), self.layout)

    def is_planned(self, now: float) -> bool:
        """Return whether this is a planned failover that has not expired."""
        return self.until is not None and now < self.until

    @classmethod
    def read(cls, stored: Any) -> LayoutRecord | None:
        """Parse a stored record; return None if it is missing or unreadable."""
        fields = response_schemas.checked(stored, FORM)[0] if stored else None
        return fields and cls(**{field.name: fields.get(field.name) for field in dataclasses.fields(cls)})

    def to_dict(self) -> dict[str, Any]:
        return dataclasses.asdict(self) | {"format": FORMAT}


def describe_networks(layout: Layout) -> dict[str, Any]:
    """Return the fields of a layout's record that identify its networks by address."""
    addresses = {name: sorted(rows.values()) for name, rows in layout.networks.items()}
    abandoned = set(layout.abandoned_addresses)
    return {
        "left": {name: rows for name, rows in addresses.items() if rows and abandoned.issuperset(rows)},
        "via": {layout.via: addresses[layout.via]} if layout.via else {},
        "derived": bool(layout.avoids),
    }


def _locate(recorded: Mapping[str, list[str]], networks: Networks) -> list[str]:
    """Return the present names of recorded networks: by address, or by name if one was renumbered."""
    names: set[str] = set()
    for name, addresses in recorded.items():
        same = [other for other, rows in networks.items() if not set(addresses).isdisjoint(rows.values())]
        names.update([name] if name in same else same or networks.keys() & {name})
    return sorted(names)
