"""The record of the layout that the last run reached, which ``corosync.finish`` saves on each node.

Highstate follows it (``cluster.pinned_layout``). A later release may add keys. A change that this release
would misread gets a new format number, and such a record is ignored here.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import Any

from pve_corosync.cluster import response_schemas

FORMAT = 1
FORM = {
    "format!": response_schemas.one_of(FORMAT),
    "cluster! layout! wanted! by! run!": response_schemas.text,
    "version!": response_schemas.COUNT,
    "time! since!": response_schemas.number,
    "why": response_schemas.text,
    "until offset": response_schemas.number,
}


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
