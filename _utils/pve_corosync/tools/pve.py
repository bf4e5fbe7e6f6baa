"""What the tools of Proxmox VE 8 and 9 print, as plain data.

Sources: PVE/CLI/pvecm.pm, pvesr.pm, ha_manager.pm, PVE/API2/HA/Status.pm, pmxcfs status.c; recorded outputs.
"""

from __future__ import annotations

import json
import re
import stat
from typing import Annotated, Any

from pve_corosync import addresses as ip
from pve_corosync.api.arguments import ArgumentType, parse_name
from pve_corosync.tools import corosync as corosync_output
from pve_corosync.tools.corosync import OutputError, matched, reading_json


def _node_name(value: Any) -> str:
    if not re.fullmatch(r"[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?", name := parse_name(value)):
        raise ValueError(value)
    return name


def read_address(value: Any) -> str:
    """Return an IP address in its usual form; raise ValueError if no other node reaches it."""
    if ip.parse(value) is None or ip.unusable(value):
        raise ValueError(value)
    return ip.canonical(value)


#: arguments that go into command lines and paths.
NodeName = Annotated[str, ArgumentType(_node_name, "a node's name")]
Address = Annotated[str, ArgumentType(read_address, "an IP address that other nodes reach")]

_STATES = (
    ("not-in-cluster", re.compile(r"Corosync config '.*' does not exist")),
    (
        "corosync-stopped",
        re.compile(r"Cannot initialize (CMAP|QUORUM|VOTEQUORUM|CFG) service|CS_ERR_LIBRARY"),
    ),
    ("pmxcfs-stopped", re.compile(r"ipcc_send_rec|Unable to load access control list|not mounted")),
    ("no-quorum", re.compile(r"no quorum|not ready - no quorum", re.IGNORECASE)),
)


def pve_state(stderr: str) -> str:
    """Return why a PVE tool failed, read from its stderr, as its exit codes do not tell.

    :returns: ``not-in-cluster``, ``corosync-stopped``, ``pmxcfs-stopped``, ``no-quorum`` or ``""``.
    """
    return next((state for state, pattern in _STATES if pattern.search(stderr)), "")


def _failed(tool: str, stderr: str, rc: int) -> OutputError:
    lines = [line for line in stderr.split("\n") if line.strip()]
    return OutputError(tool, lines[-1] if lines else "(nothing on stderr)", f"failed with exit code {rc}")


def _why(tool: str, stderr: str, rc: int) -> str:
    if state := pve_state(stderr):
        return state
    raise _failed(tool, stderr, rc)


def pvecm_status(stdout: str, stderr: str = "", rc: int = 0) -> dict:
    """Return what ``pvecm status`` tells; exit code 2 alone may be "no quorum" or "not in a cluster".

    :returns: ``{"state": "quorate" | "no-quorum" | "not-in-cluster" | "corosync-stopped" | "pmxcfs-stopped",
        "cluster": {"name", "version", "transport", "secauth"} | None, "quorum": as :func:`quorum` |
        None}``; the cluster part is from the cluster file, the rest from the running daemon.
    :raises OutputError: a line that does not fit, or another failure.
    """
    cluster = None
    rest = stdout
    if stdout.lstrip().startswith("Cluster information"):
        head, mark, tail = stdout.partition("Quorum information")
        rest = mark + tail
        keys = dict(re.findall(r"^([\w ]+):[ \t]*(\S*)[ \t]*$", head, re.MULTILINE))
        version = keys.get("Config Version", "")
        if not re.fullmatch(r"[0-9]+", version):
            raise OutputError("pvecm status", head, "no line 'Config Version:'")
        cluster = {
            "name": keys.get("Name"),
            "version": int(version),
            "transport": keys.get("Transport"),
            "secauth": keys.get("Secure auth"),
        }
    if rest.strip():
        quorum = corosync_output.quorum(rest)
        state = "quorate" if quorum["quorate"] else "no-quorum"
        return {"state": state, "cluster": cluster, "quorum": quorum}
    return {"state": _why("pvecm status", stderr, rc), "cluster": cluster, "quorum": None}


def pvecm_nodes(stdout: str, stderr: str = "", rc: int = 0) -> dict:
    """Return what ``pvecm nodes`` tells: the nodes of this partition only, and rc 0 without quorum too.

    :returns: ``{"state": "ok" | as :func:`pve_state`, "nodes": {nodeid: {"name", "votes", "local",
        "qdevice"}}}``.
    :raises OutputError: a line that does not fit, or another failure.
    """
    if stdout.strip():
        return {"state": "ok", "nodes": corosync_output.members(stdout)}
    return {"state": _why("pvecm nodes", stderr, rc), "nodes": {}}


#: strerror of ENOENT in the C locale, which children run in.
NO_SUCH_FILE = "No such file or directory"


def local_link(text: str) -> dict:
    """Return what ``stat -c %f`` prints of the link ``/etc/pve/local``: ``{"mounted", "writable", "said"}``.

    It is a symbolic link where pmxcfs is mounted, and its owner may write where this partition may (pmxcfs
    cfs-plug-link.c, PVE/Cluster.pm check_cfs_quorum). ``said`` is an error other than that there is no such
    file: a pmxcfs that died leaves its mount behind.

    :param text: the mode in hexadecimal digits, or what stat said; "" if there is no such file.
    """
    text = text.strip()
    try:
        mode = int(text or "0", 16)
        said = ""
    except ValueError:
        mode = 0
        said = "" if NO_SUCH_FILE in text else text
    link = stat.S_ISLNK(mode)
    return {"mounted": link, "writable": link and bool(mode & stat.S_IWUSR), "said": said}


def hangs(state: dict) -> bool:
    """Tell whether ``/etc/pve`` gives no answer.

    :param state: what ``pmxcfs.state`` tells, or ``pmxcfs`` of the facts.
    """
    return bool(state.get("hung")) or state.get("state") == "hung"


def why_not(state: dict) -> str:
    """Return why ``/etc/pve`` cannot be written, "" if nothing is known that says so."""
    if hangs(state):
        return hung()
    if state.get("said"):
        return f"/etc/pve gives no answer ({state['said']}): systemctl status pve-cluster"
    if not state.get("mounted"):
        return "/etc/pve is not mounted: systemctl status pve-cluster"
    return "" if state.get("writable") else "/etc/pve is read-only: this partition is not quorate"


def hung(timeout: float | None = None) -> str:
    """Return the words for a pmxcfs that gives no answer."""
    after = "" if timeout is None else f" within {timeout:g} s"
    return (
        f"/etc/pve did not answer{after}: pmxcfs hangs, see journalctl -u pve-cluster (a resync may be slow)"
    )


def pmxcfs_members(text: str) -> dict:
    """Return the content of ``/etc/pve/.members``.

    :returns: ``{"nodename", "version", "cluster": {"name", "version", "nodes", "quorate": bool} | None,
        "nodelist": {name: {"id", "online": bool, "ip": address | None}}}``; no cluster and no nodes on a
        node that is alone, or whose pmxcfs has not reached corosync since its start.
    :raises OutputError: not the JSON that pmxcfs writes.
    """
    with reading_json("/etc/pve/.members", text):
        data = json.loads(text)
        cluster = data.get("cluster")
        return {
            "nodename": data["nodename"],
            "version": int(data["version"]),
            "cluster": cluster
            and {
                "name": cluster["name"],
                "version": int(cluster["version"]),
                "nodes": int(cluster["nodes"]),
                "quorate": bool(cluster["quorate"]),
            },
            "nodelist": {
                name: {"id": int(entry["id"]), "online": bool(entry["online"]), "ip": entry.get("ip")}
                for name, entry in sorted(data.get("nodelist", {}).items())
            },
        }


_JOB = r"([1-9][0-9]{2,8}-\d{1,9})"
_SR_LIST = re.compile(_JOB + r"\s+(\S+)\s+(\S.*?)\s+(\S+)\s+(yes|no)\s*\Z")
_SR_TIME = r"(\d{4}-\d\d-\d\d_\d\d:\d\d:\d\d|-|pending)"
_SR_STATUS = re.compile(
    rf"{_JOB}\s+(Yes|No)\s+(\S+)\s+{_SR_TIME}\s+{_SR_TIME}\s+([\d.]+(?:e-?\d+)?|-)\s+(\d+)(?: (.*))?\Z",
    re.DOTALL,
)


def _job_rows(tool: str, text: str) -> list[str]:
    """Cut a table into its rows; a row that does not start with a job belongs to the one before it."""
    rows: list[str] = []
    for line in text.split("\n"):
        if re.match(_JOB + r"\s", line):
            rows.append(line)
        elif rows:
            rows[-1] += f"\n{line}"
        elif line.strip() and not line.startswith("JobID "):
            raise OutputError(tool, line)
    return [row.rstrip() for row in rows]


def pvesr_list(text: str) -> dict:
    """Return what ``pvesr list`` prints: the replication jobs of the whole cluster.

    :returns: ``{job: {"target": node, "schedule": text, "rate": text | None, "enabled": bool}}``.
    :raises OutputError: a line that does not fit.
    """
    return {
        match[1]: {
            "target": match[2].removeprefix("local/"),
            "schedule": match[3],
            "rate": None if match[4] == "-" else match[4],
            "enabled": match[5] == "yes",
        }
        for match in matched("pvesr list", _SR_LIST, _job_rows("pvesr list", text))
    }


def has_joined(lines: list[str], node: str) -> bool:
    """Return whether the lines that ``pvecm add`` printed end with its report of success."""
    return lines[-1:] == [f"successfully added node '{node}' to cluster."]


def lock_was_held(stderr: str) -> bool:
    """Tell whether a tool of PVE gave up as another node held a lock of the cluster (PVE/Cluster.pm)."""
    return "got lock request timeout" in stderr


def guest_moved(error: str) -> bool:
    """Tell whether a replication job did not run as its guest is elsewhere (PVE/API2/Replication.pm)."""
    return "is not on local node" in error


def pvesr_status(stdout: str, stderr: str = "", rc: int = 0) -> dict:
    """Return what ``pvesr status`` prints: the jobs of guests on this node.

    :returns: ``{job: {"enabled": bool, "target": node, "last_sync": text | None, "next_sync": text | None,
        "duration_s": float | None, "fail_count": int, "state": "OK" | "SYNCING" | the error, over several
        lines where it has them}}``; times are the node's local ``YYYY-MM-DD_HH:MM:SS``, ``next_sync`` may
        be ``pending``.
    :raises OutputError: a line that does not fit; the call failed (without quorum it does, after 10 s).
    """
    if rc:
        raise _failed("pvesr status", stderr, rc)
    return {
        match[1]: {
            "enabled": match[2] == "Yes",
            "target": match[3].removeprefix("local/"),
            "last_sync": None if match[4] == "-" else match[4],
            "next_sync": None if match[5] == "-" else match[5],
            "duration_s": None if match[6] == "-" else float(match[6]),
            "fail_count": int(match[7]),
            "state": (match[8] or "").strip(),
        }
        for match in matched("pvesr status", _SR_STATUS, _job_rows("pvesr status", stdout))
    }


_HA_NODE = re.compile(
    r"(master|lrm) (\S+) \((.*?)(?:, (watchdog \w+))?"
    r"(?:, (\w{3} \w{3} +\d+ [\d:]+ \d{4}))?\)(.*)\Z"
)
_HA_FENCING = re.compile(r"fencing (\w+)(?:, resource mode: (\w+))? ?(?:\((.*)\))?\Z")
_HA_SERVICE = re.compile(r"service (\S+) \((\S+), (.*)\)\Z")
_STALE = ("old timestamp", "unable to read", "detected time drift")


def ha_status(stdout: str) -> dict:
    """Return what ``ha-manager status`` prints, before and after pve-ha-manager 5.1.3.

    :returns: ``{"quorate": bool, "master": {"node", "status", "time"} | None, "fencing": "armed" |
        "standby" | "disarming" | "disarmed" | None (older), "resource_mode": "freeze" | "ignore" | None,
        "lrms": {node: {"status", "watchdog": "active" | "standby" | "released" | None (older), "time"}},
        "services": {sid: {"node", "state"}}, "configured": bool, "armed": bool, "certain": bool}``.
        ``armed``: some node may hold a watchdog. It is True as well where the text cannot exclude it (a
        stale or unreadable LRM status); ``certain`` is False then. What settles it on a node is
        /run/watchdog-mux.active.
    :raises OutputError: a line that does not fit.
    """
    status: dict[str, Any] = {
        "quorate": None,
        "master": None,
        "fencing": None,
        "resource_mode": None,
        "lrms": {},
        "services": {},
    }
    for line in map(str.rstrip, stdout.split("\n")):
        if line == "full cluster state:":
            break
        if line:
            _ha_line(status, line)
    if status["quorate"] is None:
        raise OutputError("ha-manager status", stdout, "no line 'quorum'")
    status["configured"] = bool(status["services"]) or status["master"] is not None
    status["armed"], status["certain"] = _ha_armed(status)
    return status


def _ha_line(status: dict[str, Any], line: str) -> None:
    if line.startswith("quorum "):
        status["quorate"] = line == "quorum OK"
    elif match := _HA_NODE.match(line):
        entry = {"status": match[3], "time": match[5]}
        if match[1] == "master":
            status["master"] = {"node": match[2], **entry}
        else:
            status["lrms"][match[2]] = {**entry, "watchdog": match[4] and match[4].removeprefix("watchdog ")}
    elif match := _HA_FENCING.match(line):
        status["fencing"] = match[1]
        status["resource_mode"] = match[2]
    elif match := _HA_SERVICE.match(line):
        status["services"][match[1]] = {"node": match[2], "state": match[3]}
    else:
        raise OutputError("ha-manager status", line)


def ha_holders(status: dict[str, Any]) -> list[str]:
    """Return the nodes whose LRM holds a watchdog, by what :func:`ha_status` returned.

    The program says "watchdog active" for each LRM in maintenance mode, which has closed it when its last
    service had left, or was frozen (Status.pm, LRM.pm).
    """
    rows = status["services"].values()
    busy = {row["node"] for row in rows if row["state"] not in ("freeze", "stopped", "disabled", "error")}
    holders = []
    for name, lrm in status["lrms"].items():
        kept_free = lrm["status"] == "maintenance mode" and name not in busy
        active = lrm["status"] in ("active", "lost_agent_lock", "maintenance mode", "restart mode")
        if not kept_free and (lrm["watchdog"] == "active" if lrm["watchdog"] else active):
            holders.append(name)
    return holders


def is_lrm_paused(status: str, has_frozen_services: bool) -> bool:
    """Return whether an LRM with this status in :func:`ha_status` has yet to resume after HA was armed."""
    is_running = status in ("active", "idle", "wait_for_agent_lock")
    return status == "disarm mode" or (has_frozen_services and is_running)


def _ha_armed(status: dict[str, Any]) -> tuple[bool, bool]:
    """Tell (armed, certain); an LRM holds a watchdog while active or in maintenance, the CRM as master."""
    fencing = status["fencing"]
    lrms = status["lrms"].values()
    master = status["master"] or {"status": ""}
    crm = fencing in ("armed", "disarming") or (fencing is None and master["status"] == "active")
    if crm or ha_holders(status):
        return True, True
    if any(lrm["status"].startswith(_STALE) for lrm in lrms) or master["status"].startswith(_STALE):
        return True, False
    return False, True
