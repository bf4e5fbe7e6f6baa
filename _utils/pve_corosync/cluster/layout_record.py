"""The layout that the last run reached, as each node notes it on its disk: ``corosync.finish`` leaves it.

Highstate goes by it (``diagnosis.pinned_layout``). A later release may add keys to the format; what this one
could not understand right gets a new number, and counts as no note here.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from typing import Any

from pve_corosync.cluster import answers

FORMAT = 1
FORM = {
    "format!": answers.one_of(FORMAT),
    "cluster! layout! wanted! by! run!": answers.text,
    "version!": answers.COUNT,
    "time! since!": answers.number,
    "why": answers.text,
    "until offset": answers.number,
}


@dataclass(frozen=True)
class LayoutRecord:
    """What a node has noted; times are in seconds of the epoch."""

    cluster: str
    layout: str
    wanted: str  #: the pillar's layout at that time
    version: int  #: ``totem.config_version``
    since: float  #: when the layout was reached
    by: str  #: who moved the cluster there, and with which run
    run: str
    time: float  #: when this was noted
    why: str | None = None  #: the reason of a planned move, and when it ends
    until: float | None = None
    offset: float | None = None  #: of its time zone from UTC, in seconds

    def planned(self, now: float) -> bool:
        """Whether the cluster is to stay there, as its time is not over."""
        return self.until is not None and now < self.until

    @classmethod
    def read(cls, noted: Any) -> LayoutRecord | None:
        """Return a note, None if there is none that can be read."""
        known = answers.checked(noted, FORM)[0] if noted else None
        return known and cls(**{field.name: known.get(field.name) for field in dataclasses.fields(cls)})

    def to_dict(self) -> dict[str, Any]:
        return dataclasses.asdict(self) | {"format": FORMAT}
