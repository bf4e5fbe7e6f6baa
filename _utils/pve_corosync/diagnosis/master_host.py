"""Whether the Salt master runs inside the cluster that it is to rescue. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

from pve_corosync.findings import Finding, found

#: ``(function, arguments) -> {node: what it returned}``; nodes without a valid answer may be left out.
Query = Callable[[str, dict[str, Any]], Mapping[str, Any]]


def locate_master(boot: str, machine_ids: Collection[str], query: Query) -> dict[str, str]:
    """Return ``{"node"}`` if the master is a node, ``{"node", "guest"}`` if it is a guest, and else ``{}``.

    :param boot: the boot ID of the master's machine. :param machine_ids: its SMBIOS UUID and MAC addresses.
    """
    for node, answer in query("corosync.ready_facts", {"brief": True}).items():
        if boot and isinstance(answer, dict) and answer.get("boot") == boot:
            return {"node": node}
    for node, guests in query("pve_guests.list", {}).items():
        for vmid, guest in guests.items() if isinstance(guests, dict) else ():
            if isinstance(guest, dict) and guest.get("runs") and {*machine_ids} & {*(guest.get("ids") or ())}:
                return {"node": node, "guest": vmid}
    return {}


def check_master_host(place: Mapping[str, str]) -> list[Finding]:
    """Return the warning for a result of :func:`locate_master`. A guest may have migrated since."""
    if "guest" in place:
        return [found("master-inside", "guest", guest=place["guest"])]
    return [found("master-inside", node=place["node"])] if place else []
