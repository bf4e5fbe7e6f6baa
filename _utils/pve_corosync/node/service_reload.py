"""Reload one daemon of Proxmox VE, and wait until it is back.

``systemctl reload`` only sends SIGHUP. The daemon finishes its current work, re-executes itself under the
same pid, and loads its Perl modules for some seconds. Only then does it catch SIGHUP again (PVE/Daemon.pm). A
second SIGHUP before that kills the daemon, and systemd treats this as a clean exit. So the daemon is back
once its process has re-executed itself and catches SIGHUP.
"""

from __future__ import annotations

import io
import math
from typing import Literal

from pve_corosync.messages import format_message
from pve_corosync.node import files, packages, runs, subprocesses
from pve_corosync.node.wait import poll_until
from pve_corosync.tools import system
from pve_corosync.tools.salt_errors import OWED_ERROR

#: seconds for each wait in a daemon's reload: for it to finish its work and re-execute itself, and for it to
#: load its Perl modules. On a busy node, loading the modules took up to 15 s.
TIMEOUT_S = 60.0
#: timeout in seconds for starting a service. A start of pveproxy runs ``pvecm updatecerts``, which gives up
#: after 80 s.
START_TIMEOUT_S = 100.0
POLL_S = 0.1
#: the firewall service, which needs a reload because it caches the local network in its process
#: (PVE/Firewall.pm local_network). A reload re-executes the service and keeps the rules; a stop or restart
#: removes the rules (pve-firewall.service).
FIREWALL = "pve-firewall"
#: reloads the firewall, for which every failover waits. The unit's reload command does no more than this
#: (PVE/Daemon.pm), but loads all Perl modules first, which doubles the time.
SIGNAL_FIREWALL = ["systemctl", "kill", "--kill-whom=main", "--signal=HUP", f"{FIREWALL}.service"]

Outcome = Literal["reloaded", "restarted"]


class Postponed(files.Failed):
    """The daemon has received SIGHUP, but is still busy. It will reload when its current work ends."""


class Owed(files.Failed):
    """No reload was tried, because packages are being installed. Their scripts reload the same daemons."""


def reload_service(name: str, patience: float = TIMEOUT_S) -> Outcome:
    """Wait for any earlier reload of a service, then reload it.

    If the service is not active before or after the reload, start it: a reload may have killed it.

    :param patience: seconds for the daemon to end its current work.
    :raises files.Failed: apt or dpkg runs, systemd refused, or the daemon is not back in time.
    """
    try:
        # No other job on this node, such as a highstate, may reload the service meanwhile.
        with runs.locked(f"reload-{name}", wait=math.inf):
            if installers := packages.list_lock_holders():
                details = format_message("reload-owed", service=name, programs=installers)
                raise Owed(f"{OWED_ERROR}: {details}")
            unit = _wait_until_ready(name)
            if unit["active"]:
                _replace_image(name, unit["pid"], patience)
                if _wait_until_ready(name)["active"]:
                    return "reloaded" if unit["can_reload"] else "restarted"
            subprocesses.output(["systemctl", "start", system.full_name(name)], START_TIMEOUT_S)
            return "restarted"
    except OSError as exc:
        raise files.Failed(files.why(exc)) from exc


def list_workers(name: str) -> set[str]:
    """Return the pids of the children of a service's daemon."""
    pid = _read_unit(name)["pid"]
    return set(_read_process_file(pid, f"task/{pid}/children").split())


def _wait_until_ready(name: str) -> dict:
    """Wait until a service has stopped or can safely receive SIGHUP, and return its unit's state."""
    pid = 0

    def find_obstacle() -> str:
        nonlocal pid
        # While the daemon is loading its modules, poll only /proc: each query of systemd starts a process.
        if not _is_loading(pid):
            unit = _read_unit(name)
            pid = unit["pid"]
            if unit["state"] not in ("reloading", "activating") and not _is_loading(pid):
                return ""
        return "a reload or start is still under way"

    poll_until(find_obstacle, TIMEOUT_S, POLL_S)
    # Read the unit's state again, because the daemon may have exited since the last query of systemd.
    return _read_unit(name)


def _replace_image(name: str, pid: int, patience: float) -> None:
    """Make a daemon re-execute itself, and wait until it has done so or has exited."""
    command = ["systemctl", "reload-or-restart", system.full_name(name)]
    try:
        # An open /proc/PID/maps reads as empty once the process has re-executed itself (fs/proc/task_mmu.c).
        image = io.FileIO(files.path(f"/proc/{pid}/maps"))
    except (FileNotFoundError, ProcessLookupError):
        _run(command)
        return
    with image:
        # Send no second SIGHUP if one is pending. That one causes the reload too, and the second might arrive
        # while the daemon is loading, and kill it.
        if not _has_unhandled_signal(pid) and _is_current(image):
            _run(SIGNAL_FIREWALL if name == FIREWALL else command)
        text = "it has the signal, and reloads when its current work ends"
        try:
            poll_until(lambda: text if _is_current(image) else "", patience, POLL_S)
        except files.Failed as exc:
            raise Postponed(str(exc)) from exc


def _run(command: list[str]) -> None:
    result = subprocesses.run(command, TIMEOUT_S)
    if result.rc != 0:
        raise files.Failed(result.complaint)


def _is_current(image: io.FileIO) -> bool:
    try:
        image.seek(0)
        return bool(image.read(1))
    except ProcessLookupError:
        return False


def _is_loading(pid: int) -> bool:
    """Return whether a process exists and does not catch SIGHUP."""
    return system.is_catching_hangup(_read_process_file(pid, "status")) is False


def _has_unhandled_signal(pid: int) -> bool:
    """Return whether a daemon has received SIGHUP and has not reloaded yet. Only its journal shows that."""
    command = ["journalctl", f"_PID={pid}", "--boot", "--since=-10min", "--output=cat", "--no-pager"]
    return system.has_pending_reload(subprocesses.run(command).out)


def _read_process_file(pid: int, name: str) -> str:
    try:
        return files.read_text(files.path(f"/proc/{pid}/{name}"))
    except ProcessLookupError:
        return ""


def _read_unit(name: str) -> dict:
    return system.show(subprocesses.output(system.command([name]), 10.0))[name]
