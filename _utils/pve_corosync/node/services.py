"""The services of Proxmox VE on this node that hold on to addresses, and the tasks that run in them."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable

from pve_corosync.cluster import answers
from pve_corosync.node import certificate, children, cluster_file, files, stored
from pve_corosync.tools import system

#: memoises the local network in its process (PVE/Firewall.pm local_network). Its reload executes it again and
#: keeps the rules; its stop, so a restart too, takes them away (pve-firewall.service).
FIREWALL = "pve-firewall"
#: which start of pve-cluster pve-firewall has looked at since.
STAMP = f"{files.STATE_DIR}/services-looked.json"
#: look .members up at each request by themselves; reloaded so that their open connections go too.
RELOADED = ("pvestatd", "pvedaemon", "pveproxy")


def units(names: Iterable[str]) -> dict[str, dict]:
    """Return what systemd tells about units; ``pve_node.units`` says what this returns."""
    return system.show(children.output(system.command(names), 10.0))


def tasks() -> list[str]:
    """Return the UPIDs of the PVE tasks that run on this node now."""
    upids: set[str | None] = set()
    for pid in filter(str.isdigit, os.listdir(files.path("/proc"))):
        with contextlib.suppress(OSError):  # it ended between the listing and now
            upids.add(system.task(files.read(files.path(f"/proc/{pid}/cmdline")) or b""))
    return sorted(filter(None, upids))


def reload() -> dict:
    """Reload them where that is right; ``pve_node.reload_services`` says what this does and returns."""
    names = (FIREWALL, *RELOADED)
    was = units(("pve-cluster", *names))
    why_not = cluster_file.why_not()
    before = tasks()
    report = {name: _refresh(name, was[name], why_not) for name in names}
    now = units(names)
    for name, entry in report.items():
        entry["active"] = now[name]["active"]
        entry["pid_kept"] = bool(now[name]["pid"]) and now[name]["pid"] == was[name]["pid"]
    touched = {name: entry for name, entry in report.items() if entry["done"] != "left alone"}
    failed = [name for name, entry in touched.items() if entry["why"] or not entry["active"]]
    if FIREWALL in touched and FIREWALL not in failed:
        # the start of pve-cluster that it has looked at; systemd counts it from boot
        files.write_json(
            files.path(STAMP), {"boot": files.boot_id(), "pve_cluster": was["pve-cluster"]["since"]}
        )
    after = tasks()
    return {
        "services": report,
        "tasks": {"before": before, "after": after, "gone": sorted(set(before) - set(after))},
        "failed": failed,
    }


def looked() -> int | None:
    """Return which start of pve-cluster pve-firewall has looked at, None if that is not known."""
    noted = stored.read(files.path(STAMP), {"boot": answers.text, "pve_cluster": answers.number}) or {}
    return noted.get("pve_cluster") if noted.get("boot") == files.boot_id() else None


def _refresh(name: str, unit: dict, why_not: str) -> dict:
    """Restart or reload one service if that is right for it now: ``{"done", "why"}``, ``why`` empty if it was
    done."""
    why = ""
    if not unit["loaded"]:
        why = "not installed"
    elif not unit["active"]:
        why = f"does not run ({unit['state']})"
    elif name in RELOADED and why_not:
        why = f"{why_not}; a start of pveproxy would block up to 80 s"
    elif name in RELOADED and not unit["can_reload"]:
        why = "cannot reload, and a restart would kill the tasks that run in it"
    elif name == "pveproxy" and certificate.is_damaged():
        why = f"/etc/pve/{certificate.get_name()} is empty or damaged, and the service still has the old one"
    if why:
        return {"done": "left alone", "why": why}
    result = children.run(["systemctl", "reload-or-restart", system.full_name(name)], timeout=60.0)
    return {
        "done": "reloaded" if unit["can_reload"] else "restarted",
        "why": "" if result.rc == 0 else result.complaint,
    }
