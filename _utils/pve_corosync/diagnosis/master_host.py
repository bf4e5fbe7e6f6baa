"""The check whether the Salt master runs on a node or in a guest of the cluster that it manages. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

from pve_corosync.findings import Finding, found

#: calls a Salt function on the nodes: ``(function, arguments) -> {node: result}``. A node without a valid
#: answer may be missing from the results.
Query = Callable[[str, dict[str, Any]], Mapping[str, Any]]


def locate_master(boot: str, machine_ids: Collection[str], query: Query) -> dict[str, str]:
    """Return ``{"node"}`` if the master is a node, ``{"node", "guest"}`` if it is a guest, and else ``{}``.

    :param boot: The boot ID of the master's machine.
    :param machine_ids: The SMBIOS UUID and the MAC addresses of the master's machine.
    """
    for node, answer in query("corosync.ready_facts", {"brief": True}).items():
        if boot and isinstance(answer, dict) and answer.get("boot") == boot:
            return {"node": node}
    for node, guests in query("pve_guests.list", {}).items():
        if not isinstance(guests, dict):
            continue
        for vmid, guest in guests.items():
            if isinstance(guest, dict) and guest.get("runs") and {*machine_ids} & {*(guest.get("ids") or ())}:
                return {"node": node, "guest": vmid}
    return {}


def check_master_host(place: Mapping[str, str]) -> list[Finding]:
    """Return a warning if the master runs inside the cluster.

    The warning for a guest names no node, because the guest may have migrated since it was located.

    :param place: A result of :func:`locate_master`.
    """
    if "guest" in place:
        return [found("master-inside", "guest", guest=place["guest"])]
    return [found("master-inside", node=place["node"])] if place else []
