"""The Proxmox VE services on this node that need a reload for a new address or certificate, and its tasks."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.messages import format_message
from pve_corosync.node import (
    certificate,
    cluster_file,
    files,
    firewall_access,
    pveproxy,
    service_reload,
    stored_records,
    subprocesses,
)
from pve_corosync.node.processes import ProcessTable
from pve_corosync.node.service_reload import FIREWALL
from pve_corosync.tools import corosync, system

#: the file that records the last reload of pve-firewall: the start times of pve-firewall and pve-cluster, and
#: the node's address.
STAMP = f"{files.STATE_DIR}/services-looked.json"
#: the other services of the guide's restart. They need no reload to learn new addresses, because they read
#: ``.members`` on each request. Only pveproxy needs one, for a new certificate.
DAEMONS = ("pvestatd", "pvedaemon", "pveproxy")
#: a marker file that exists while the services need a reload, because a node name has moved or a certificate
#: is new.
DUE = f"{files.STATE_DIR}/services-due"
#: seconds to wait for pvestatd to reload. It handles a signal only between its status updates, which run
#: every 10 s and take longer if a storage hangs.
PVESTATD_PATIENCE_S = 10.0


def read_units(names: Iterable[str]) -> dict[str, dict]:
    """Return the state of systemd units. See ``pve_node.units`` for the result."""
    return system.show(subprocesses.output(system.command(names), 10.0))


def list_tasks() -> list[str]:
    """Return the UPIDs of the PVE tasks that run on this node now."""
    titles = (argv[0] for argv in ProcessTable().read_commands(system.TASK_PREFIX).values())
    return sorted(filter(None, set(map(system.task, titles))))


def reload(pillar: Any = None, everything: bool = False) -> dict:
    """Reload pve-firewall, and pveproxy if it needs that. See ``pve_node.reload_services`` for details."""
    names = [FIREWALL]
    if everything:
        names += DAEMONS
    elif pveproxy.needs_reload():
        names.append("pveproxy")
    units_before = read_units(("pve-cluster", *names))
    unwritable_reason = cluster_file.find_write_obstacle()
    address = read_own_address()
    report = _reload_services({name: units_before[name] for name in names}, unwritable_reason)
    if not unwritable_reason and (report[FIREWALL]["done"] == "left alone" or not report[FIREWALL]["why"]):
        firewall_access.release_expired_entries(pillar)
    units_after = read_units(names)
    for name, entry in report.items():
        unit = units_after[name]
        entry["active"] = unit["active"]
        entry["pid_kept"] = bool(unit["pid"]) and unit["pid"] == units_before[name]["pid"]
    touched = {name: entry for name, entry in report.items() if entry["done"] != "left alone"}
    failed = [name for name, entry in touched.items() if entry["why"] or not entry["active"]]
    if FIREWALL in touched and FIREWALL not in failed:
        # systemd counts the start time from boot, so store the boot id with it
        stamp = {
            "boot": files.boot_id(),
            "pve_cluster": units_before["pve-cluster"]["since"],
            "pve_firewall": units_after[FIREWALL]["since"],
            "address": address,
        }
        files.write_json(files.path(STAMP), stamp)
    if not failed and not unwritable_reason:
        files.remove(files.path(DUE))
    return {"services": report, "failed": failed}


def mark_due() -> None:
    """Record that the services need a reload, so that the next run does it if this run is interrupted."""
    files.install(files.path(DUE), b"the services need a reload\n", folder_mode=0o700)


def is_marked_due() -> bool:
    """Return whether Proxmox VE's services, such as pveproxy, still await a reload.

    :func:`mark_due` sets a marker file when a node name has moved or a certificate is new. A successful
    reload removes it.
    """
    return files.read(files.path(DUE)) is not None


def find_leftover(pillar: Any = None) -> str:
    """Return why the services need a reload even though no address has changed, or "" if they need none.

    An earlier run may have left work undone: pveproxy serves an outdated certificate, a reload is still
    marked as due, or cluster.fw has failover entries that are no longer needed.
    """
    if mismatch := pveproxy.describe_mismatch(pveproxy.read_served()):
        return mismatch
    if is_marked_due():
        return format_message("services-due/marked")
    return format_message("services-due/access") if firewall_access.list_expired_nodes(pillar) else ""


def read_reload_stamp() -> dict:
    """Return what this project noted when it last reloaded pve-firewall; empty if it has not since the boot.

    The keys are ``boot`` (the boot id), ``pve_cluster`` and ``pve_firewall`` (the start times of these
    services), and ``address`` (this node's address at that time).
    """
    schema = {"boot": response_schemas.text, "pve_cluster": response_schemas.number}
    stamp = stored_records.read(files.path(STAMP), schema) or {}
    return stamp if stamp.get("boot") == files.boot_id() else {}


def read_own_address() -> str:
    """Return this node's address in ``/etc/pve/.members``, or "" if pmxcfs reports none."""
    try:
        rows = cluster_file.read_members()["nodelist"]
    except (files.Failed, corosync.OutputError):
        return ""
    return rows.get(files.host(), {}).get("ip") or ""


def _reload_services(units: dict[str, dict], unwritable_reason: str) -> dict[str, dict]:
    """Reload or restart the services for which that is safe, all at once.

    Return ``{name: {"done", "why"}}``. ``why`` is empty on success.
    """
    reasons = {name: _find_reload_obstacle(name, unit, unwritable_reason) for name, unit in units.items()}
    report = {name: {"done": "left alone", "why": reason} for name, reason in reasons.items()}
    safe = [name for name in units if not reasons[name]]
    return report | subprocesses.map_in_threads(_reload_service, safe)


def _reload_service(name: str) -> dict:
    """Reload one service, and return ``{"done": the action, "why": the error or ""}``.

    ``done`` is ``reloaded`` (also for a failed attempt), ``restarted``, or ``left alone`` for a busy
    pvestatd.
    """
    patience = PVESTATD_PATIENCE_S if name == "pvestatd" else service_reload.TIMEOUT_S
    try:
        done = (
            pveproxy.reload_proxy() if name == "pveproxy" else service_reload.reload_service(name, patience)
        )
    except service_reload.Owed:
        raise
    except files.Failed as exc:
        # nothing depends on the reload of pvestatd, so a storage that hangs must not fail a failover
        is_harmless = name == "pvestatd" and isinstance(exc, service_reload.Postponed)
        return {"done": "left alone" if is_harmless else "reloaded", "why": str(exc)}
    return {"done": done, "why": ""}


def _find_reload_obstacle(name: str, unit: dict, unwritable_reason: str) -> str:
    """Return why a service must be left alone, or ""."""
    if not unit["loaded"]:
        return "not installed"
    if not unit["active"]:
        return f"does not run ({unit['state']})"
    if name in DAEMONS and unwritable_reason:
        return f"{unwritable_reason}; a start of pveproxy would block up to 80 s"
    if name in DAEMONS and not unit["can_reload"]:
        return "cannot reload, and a restart would kill the tasks that run in it"
    if name == "pveproxy" and certificate.is_damaged():
        return f"/etc/pve/{certificate.get_name()} is empty or damaged, and the service still has the old one"
    return ""
