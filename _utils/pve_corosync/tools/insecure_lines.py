"""The lines of ``datacenter.cfg`` by which guests travel unencrypted to the addresses of the node names.

The administrator chose ``insecure`` for the network that the names were on. So a failover makes such a line
secure before the names leave, and the line is restored once they are all back. Its row in the record of
:mod:`.datacenter` has no subnet, and ``addresses`` are those that the names had.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from pve_corosync.commands import FAILOVER
from pve_corosync.tools import datacenter

#: ``{key: the value that encrypts}``
SECURE = {"migration": datacenter.REPLACED, "replication": datacenter.REPLACED, datacenter.OLD_KEY: " 0"}
#: the parsed values that do not, and have no network; the second is that of the old key.
INSECURE = ({"type": "insecure"}, {"type": "1"})


@dataclass(frozen=True)
class NamePlaces:
    """Where the node names are, and where a layout has them."""

    published: Mapping[str, str]  #: ``{node: address}`` in ``/etc/pve/.members``
    wanted: Mapping[str, str]
    layout: str
    home: str  #: the pillar's layout
    left: Collection[str]  #: the addresses on the networks that the layout leaves
    listed: Collection[str] = ()  #: all addresses of the pillar

    @property
    def moving(self) -> dict[str, str]:
        """The part of :attr:`published` that the layout replaces."""
        return {node: at for node, at in self.published.items() if self.wanted.get(node, at) != at}

    @property
    def is_failover(self) -> bool:
        """Whether a failover has yet to move a name. The layout ``degraded`` is one even as the pillar's."""
        return any(address in self.left or self.layout == FAILOVER for address in self.moving.values())

    def have_returned(self, row: dict) -> bool:
        """Return whether every name is back on the network that a row of the record has."""
        return _has_address(row, self.wanted.values()) and not self.moving

    def stay_away(self, row: dict) -> bool:
        """Return whether the pillar keeps the names off a row's network for good."""
        if self.layout != self.home or _has_address(row, self.wanted.values()):
            return False
        is_edited = row["layout"] == self.layout != FAILOVER
        return is_edited or not _has_address(row, self.listed)


def _has_address(row: dict, addresses: Collection[str]) -> bool:
    return any(address in addresses for address in (row.get("addresses") or {}).values())


def follow_names(
    text: str, secured: dict[str, dict], names: NamePlaces
) -> tuple[str, dict[str, dict], list[str]]:
    """Return the new file, the rows that its record keeps, and the keys that stay secure for good.

    A value that somebody has changed since the failover stays.

    :param secured: the rows of the record that have no subnet.
    """
    is_exposed = bool(datacenter.insecure(datacenter.settings(text)))
    rows = {}
    given_up = []
    for key, secure in SECURE.items():
        lines = [*re.finditer(rf"(?m)^[ \t]*{key}:(.*)$", text)]
        if not lines:
            continue
        start, end = lines[-1].span(1)
        value = text[start:end]
        present = datacenter.parse_value(value)
        row = secured.get(key)
        if row and present not in map(datacenter.parse_value, (secure, row["value"])):
            row = None
        is_insecure = is_exposed and present in INSECURE
        if not row and is_insecure and names.is_failover:
            row = {"value": value, "layout": names.home, "addresses": names.moving}
        if not row:
            continue
        if names.have_returned(row):
            value = row["value"]
        elif names.stay_away(row):
            given_up += [key] if present == datacenter.parse_value(secure) else []
        else:
            value = secure
            rows[key] = row
        text = text[:start] + value + text[end:]
    return text, rows, given_up
