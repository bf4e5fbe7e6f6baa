"""The installation of this project: its folders on the master, and its version on each node."""

from __future__ import annotations

import importlib.util
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pve_corosync import __version__
from pve_corosync.adapters import lookup
from pve_corosync.adapters.master import Master
from pve_corosync.api.settings import parse_settings
from pve_corosync.report import Report
from pve_corosync.tools import salt_errors


def get_served_folder(opts: Mapping[str, Any]) -> Path:
    """Return where setup copies the states and the manual to. No upgrade of Salt changes this path."""
    return Path(opts.get("root_dir") or "/", "opt/pve-corosync/current")


def describe(opts: Mapping[str, Any]) -> Report:
    """Return this project's version and the paths of its files on this master; None for a missing folder."""
    manual = _find_served_manual(opts) or _find_package_folder("docs")
    return {
        "version": __version__,
        "code": str(Path(__file__).parents[1]),
        "states": _find_package_folder("sls"),
        "manual": manual,
        "alerts": manual and str(Path(manual, "alerts.yml")),
        "example": manual and str(Path(manual, "pillar.example")),
        "reactors": manual and str(Path(manual, "pve-corosync.conf")),
    }


def query_node_versions(master: Master) -> dict[str, dict[str, str | None]]:
    """Return ``{minion: {"cluster", "version", "problem"}}`` for the nodes of all clusters.

    Without a version, ``problem`` is ``unreachable``, ``old`` (or not synced) or ``error``.

    :raises RunError: the master has no cluster.
    """
    settings = parse_settings(master.opts.get("pve_corosync"))
    clusters = lookup.fleet(master, settings["minions"])
    events = master.publish(sorted(clusters), "corosync.project_version", {}, settings["gather_timeout"])
    return {
        minion: {"cluster": cluster} | _read_version(events.get(minion))
        for minion, cluster in clusters.items()
    }


def _read_version(event: dict[str, Any] | None) -> dict[str, str | None]:
    if event is None or event.get("gone"):
        return {"version": None, "problem": "unreachable"}
    answer = event.get("return")
    if isinstance(answer, dict) and isinstance(answer.get("version"), str):
        return {"version": answer["version"], "problem": None}
    is_old = salt_errors.classify_error(str(answer)) == "unavailable"
    return {"version": None, "problem": "old" if is_old else "error"}


def _find_served_manual(opts: Mapping[str, Any]) -> str | None:
    """Return the folder of the manual that belongs to the states in ``file_roots``, or None.

    The master serves the states either from a checkout or from the copy that setup has made.
    """
    for root in (opts.get("file_roots") or {}).get("base") or ():
        if Path(root).parent == get_served_folder(opts):
            return str(get_served_folder(opts) / "docs")
        checkout = Path(root).resolve().parent
        if (checkout / "_runners/corosync.py").is_file() and (checkout / "docs").is_dir():
            return str(checkout / "docs")
    return None


def _find_package_folder(name: str) -> str | None:
    """Return a folder of the installed package, None if the package is not installed."""
    try:
        spec = importlib.util.find_spec(f"saltext.pve_corosync.{name}")
    except ModuleNotFoundError:
        return None
    return next(iter(spec.submodule_search_locations or ()), None) if spec else None
