"""Encrypting migration and replication while a failover has moved the node names to another network.

A line of ``datacenter.cfg`` that has ``insecure`` and no network sends guests' data unencrypted to the
addresses of the node names. The administrator chose that for the network that the names were on. So a
failover makes such a line secure before it moves the names, and the line is restored once all names are back.
Any other move to public addresses counts as a failover here, whatever its layout is called.

The original line is kept as a row in the JSON file in ``/etc/pve`` that records which values of
datacenter.cfg a failover has replaced (``datacenter.RECORD``). Such a row has no subnet, and its
``addresses`` are the addresses that the names had before the failover.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from pve_corosync import addresses as ip
from pve_corosync.commands import FAILOVER
from pve_corosync.pillar.derived_layouts import PREFIX
from pve_corosync.tools import datacenter

#: ``{key of datacenter.cfg: the value that turns encryption on}``
SECURE = {"migration": datacenter.REPLACED, "replication": datacenter.REPLACED, datacenter.OLD_KEY: " 0"}
#: the parsed values of a datacenter.cfg line that turn encryption off and name no network. The types
#: after the first are the values of the old key ``migration_unsecure``.
INSECURE = [{"type": word} for word in ("insecure", *datacenter.TRUE)]


@dataclass(frozen=True)
class NamePlaces:
    """The addresses that the node names have now, and the addresses that a layout gives them."""

    published: Mapping[str, str]  #: ``{node: address}`` in ``/etc/pve/.members``
    wanted: Mapping[str, str]
    layout: str
    home: str  #: the name of the pillar's layout, the one for normal operation
    left: Collection[str]  #: the addresses on the networks that the layout leaves
    listed: Collection[str] = ()  #: all addresses of the pillar
    #: the addresses on the networks that the pillar's layout leaves, and that another of its layouts needs
    reserved: Collection[str] = ()

    @property
    def moving(self) -> dict[str, str]:
        """``{node: current address}`` of the nodes whose name the layout moves to another address."""
        return {node: at for node, at in self.published.items() if self.wanted.get(node, at) != at}

    @property
    def is_failover(self) -> bool:
        """Whether the change still has to move a node name to a place where guests need encryption."""
        return any(
            self._needs_encryption(address, self.wanted[node]) for node, address in self.moving.items()
        )

    def _needs_encryption(self, old: str, new: str) -> bool:
        """Return whether the move of one name counts as a failover.

        A move to a public address does, even from another one, because an internal network may have public
        addresses too. So does any move to the layout ``degraded``. A move off ``degraded`` to a private
        address does not: it is a failback, although the pillar still names ``degraded``. Any other move
        counts if the layout leaves the name's network (``left``).
        """
        if self.layout == FAILOVER or not ip.is_private_ip(new):
            return True
        # A derived layout starts from what runs, and the cluster may not have reached ``degraded`` yet.
        may_leave_another = self.layout.startswith(PREFIX) and ip.is_private_ip(old)
        is_failback = self.home == FAILOVER and not may_leave_another
        return old in self.left and not is_failback

    def leads_back(self, row: dict) -> bool:
        """Return whether the layout restores a recorded line, once the names have moved.

        It must give the names the addresses that they had before the failover. On public addresses, only a
        failback turns encryption off: a move to the pillar's layout, or off a pillar that says ``degraded``.
        ``degraded`` itself and the derived layouts are for emergencies, so no move to them is a failback.
        """
        is_emergency = self.layout == FAILOVER or self.layout.startswith(PREFIX)
        is_failback = self.home in (self.layout, FAILOVER) and not is_emergency
        if not is_failback and not all(map(ip.is_private_ip, self.wanted.values())):
            return False
        return _has_address(row, self.wanted.values())

    def have_returned(self, row: dict) -> bool:
        """Return whether all node names are back on the network that they had before the failover.

        The result is False while ``.members`` lacks a node's address, because that name may still be away.
        This happens to an offline node after a restart of pve-cluster.

        :param row: The saved original of a datacenter.cfg line, with the names' ``addresses`` before the
            failover.
        """
        are_all_known = self.wanted.keys() <= self.published.keys()
        return self.leads_back(row) and are_all_known and not self.moving

    def stay_away(self, row: dict) -> bool:
        """Return whether the pillar has permanently moved the names off the network that the failover left.

        If so, :func:`follow_names` forgets the line's original ``insecure`` value instead of restoring it.

        :param row: The saved original of a datacenter.cfg line, with the names' ``addresses`` before the
            failover.
        """
        if self.layout != self.home or _has_address(row, self.wanted.values()):
            return False
        is_edited = row["layout"] == self.layout != FAILOVER and not _has_address(row, self.reserved)
        # Release 0.15.0 took a failback off ``degraded`` for a failover, and recorded the public addresses.
        was_private = all(map(ip.is_private_ip, (row.get("addresses") or {}).values()))
        is_reversed = row["layout"] == FAILOVER != self.layout and not was_private
        return is_edited or is_reversed or not _has_address(row, self.listed)


def _has_address(row: dict, addresses: Collection[str]) -> bool:
    return any(address in addresses for address in (row.get("addresses") or {}).values())


def follow_names(
    text: str, secured: dict[str, dict], names: NamePlaces
) -> tuple[str, dict[str, dict], list[str]]:
    """Make the insecure lines of datacenter.cfg secure for a failover, or restore them after the failback.

    A value that somebody has changed since the failover is left as it is.

    :param secured: ``{key: row}`` of the lines that were made secure, from ``datacenter.RECORD``. A row has
        the line's original ``value``, the pillar's ``layout`` and the names' former ``addresses``.
    :returns: The new text of the file, the rows to keep in the record, and the keys whose lines stay secure
        because the pillar has moved the names to another network for good.
    """
    is_exposed = bool(datacenter.insecure(datacenter.settings(text)))
    rows = {}
    given_up = []
    for key, secure in SECURE.items():
        if not (line := datacenter.find_line(text, key)):
            continue
        value = line[1]
        present = datacenter.parse_value(value)
        row = secured.get(key)
        if row and present not in map(datacenter.parse_value, (secure, row["value"])):
            row = None
        is_insecure = is_exposed and datacenter.parse_value(value.lower()) in INSECURE
        if not row and is_insecure and names.is_failover:
            row = {"value": value, "layout": names.home, "addresses": names.moving}
        if not row:
            continue
        if names.have_returned(row):
            value = row["value"]
        elif names.stay_away(row):
            value = secure if names.is_failover else value
            if datacenter.parse_value(value) == datacenter.parse_value(secure):
                given_up.append(key)
        else:
            value = secure
            rows[key] = row
        text = text[: line.start(1)] + value + text[line.end(1) :]
    return text, rows, given_up
