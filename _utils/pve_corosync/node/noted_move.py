"""The note on a move of the names, from which its lost entries in cluster.fw are restored."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping

from pve_corosync.cluster import response_schemas
from pve_corosync.node import files, stored_records
from pve_corosync.tools import firewall_access

#: has the names' addresses before and after the move, and the subnet that this node's name has left.
FILE = f"{files.STATE_DIR}/moved-names.json"
_SCHEMA = {
    "origin! target!": {response_schemas.text: response_schemas.text},
    "subnet!": response_schemas.maybe(response_schemas.text),
}


def save(move: firewall_access.NameMove | None, is_first: bool) -> None:
    """Note the move that needs the entries. A second failover keeps the origin of the first one."""
    path = files.path(FILE)
    with contextlib.suppress(OSError):  # a full disk must not stop a failover
        if is_first:
            files.remove(path)
        if move and is_first:
            files.write_json(path, {"origin": move.current, "subnet": move.subnet, "target": move.wanted})
        elif move and (note := stored_records.read(path, _SCHEMA)):
            files.write_json(path, note | {"target": move.wanted})


def recall(published: Mapping[str, str | None]) -> firewall_access.NameMove | None:
    """Return the noted move of the names that are at its target now; None unless this node's name is."""
    note = stored_records.try_read(files.path(FILE), _SCHEMA)  # a failing disk must not stop a failover
    if not note:
        return None
    origin, node = note["origin"], files.host()
    moving = {name: at for name, at in note["target"].items() if origin.get(name, at) != at}
    away = {name: at for name, at in moving.items() if published.get(name) == at}
    return firewall_access.NameMove(node, origin, away, note["subnet"]) if node in away else None


def restore(data: bytes, published: Mapping[str, str | None]) -> bytes:
    """Return cluster.fw as it would be if no other program had deleted this node's entries."""
    move = recall(published)
    return firewall_access.restore(data, move) if move else data


def lacks_entries(data: bytes, published: Mapping[str, str | None]) -> bool:
    """Return whether the firewall filters without the entries that this node's moved name needs.

    :param data: The content of cluster.fw.
    :param published: ``{node: address}`` from ``.members``.
    """
    return firewall_access.is_filtering(data) and restore(data, published) != data
