"""The facts of a node, built from what it was asked: here by child processes, or over ssh by a script.

A node that has no master asks its peers over PVE's own ssh. :data:`SCRIPT` is what runs on the peer: it holds
nothing that comes from data, changes nothing, and prints one line a command as soon as it has ended, so that
a command that hangs costs only what comes after it. :func:`parse` turns the lines into rows, and
:func:`build` makes the facts from the rows, whichever way they came.
"""

from __future__ import annotations

import base64
import binascii
import contextlib
import hashlib
import json
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from pve_corosync import conf
from pve_corosync.cluster import conf_copies, ha, ha_services, response_schemas
from pve_corosync.cluster.layouts import layout_record
from pve_corosync.texts import MAX_FILE, TOO_LARGE, split_lines
from pve_corosync.tools import bonds, boot, corosync, datacenter, hosts, pause_record, pve, system

#: a file that another process of that node renames is missing once, for a moment (pmxcfs, measured).
_TWICE = """sh -c 'cat "$0" || { sleep 0.1; cat "$0"; }' """
_READ = f"head -c {MAX_FILE + 1}"
#: what is read, in this order; ``/etc/pve`` comes last, since it can hang.
COMMANDS = (
    ("time", "date +%s.%N"),
    ("uptime", "cat " + " ".join(f'"$R{name}"' for name in boot.UPTIME_FILES)),
    ("host", "uname -n"),
    ("version", "corosync -v"),
    (
        "unit",
        f"systemctl show {' '.join(system.OF_A_MEMBER + system.PVE_SERVICES)}"
        " -p ActiveState,UnitFileState,Result,ExecMainStatus,LoadState,Job",
    ),
    (
        "cmap",
        # never all of "nodelist.": each reload deletes its key local_node_pos, and Corosync crashes if that
        # happens twice while a listing stands on the key (libqb, lib/trie.c)
        "corosync-cmapctl totem. nodelist.node. quorum. logging. system. runtime.config.totem."
        " runtime.votequorum. runtime.members. config.",
    ),
    ("stats", "corosync-cmapctl -m stats stats.knet. stats.srp.mcast_retx stats.schedmiss."),
    ("quorum", "corosync-quorumtool -siH"),
    ("addresses", "ip -d -j addr"),
    ("local", f'head -c {conf.MAX_FILE + 1} "$R/etc/corosync/corosync.conf"'),
    ("hosts", f'{_READ} "$R/etc/hosts"'),
    ("key", 'sha256sum "$R/etc/corosync/authkey"'),
    ("keymode", 'stat -c "%a %U:%G" "$R/etc/corosync/authkey"'),
    ("busy", f'{_READ} "$R/run/pve-corosync/run.json"'),
    ("undo", f'{_READ} "$R/var/lib/pve-corosync/undo.json"'),
    ("back", f'{_READ} "$R/run/pve-corosync/back.json"'),
    ("guard", f'{_READ} "$R/run/pve-corosync/guard.json"'),
    ("reached", f'{_READ} "$R/var/lib/pve-corosync/reached.json"'),
    ("stable", f'{_READ} "$R/var/lib/pve-corosync/stable.json"'),
    ("hostname", f'{_READ} "$R/etc/hostname"'),
    ("watchdog", 'test -d "$R/run/watchdog-mux.active"'),
    ("link", """sh -c 'exec stat --cached=never -c %f "$0" 2>&1' "$R/etc/pve/local\""""),
    ("cluster_file", _TWICE + '"$R/etc/pve/corosync.conf"'),
    ("members", 'cat "$R/etc/pve/.members"'),
    ("datacenter", 'cat "$R/etc/pve/datacenter.cfg"'),
    ("replaced", f'cat "$R/etc/pve/{datacenter.RECORD}"'),
    ("resources", _TWICE + '"$R/etc/pve/ha/resources.cfg"'),
    ("manager", _TWICE + '"$R/etc/pve/ha/manager_status"'),
)
#: rows of files in ``/etc/pve``: row -> path relative to it.
PVE_FILES = {
    "cluster_file": "corosync.conf",
    "members": ".members",
    "datacenter": "datacenter.cfg",
    "replaced": datacenter.RECORD,
    "resources": "ha/resources.cfg",
    "manager": "ha/manager_status",
}
#: only a node itself reads these files in /etc/pve.
CLUSTER_FW = "firewall/cluster.fw"
VMLIST = ".vmlist"
#: rows of what this project stores on a node, with the form of the keys that are facts.
RECORDS: dict[str, dict[str, Any]] = {
    "busy": {"txn! by!": response_schemas.text, "since! until! booted": response_schemas.number},
    "undo": response_schemas.FACTS["undo"],
    "back": {"txn! layout!": response_schemas.text, "due": response_schemas.number},
    "guard": response_schemas.GUARD,
    "reached": layout_record.FORM,
    "stable": response_schemas.PERIOD,
}
#: what runs out of time under timeout(1).
TIMED_OUT = (124, 137)
#: so many commands that hang use up the time for an answer (``node.peers.ASK_TIMEOUT``).
HANGS_IN_ONE_ANSWER = 3
#: ``RING_ROOT`` is for tests; a node has no such variable.
SCRIPT = (
    'export LC_ALL=C PATH="$PATH:/usr/sbin:/usr/bin:/sbin:/bin"\nR=${RING_ROOT-}\n'
    'told() { printf "%s %s %s\\n" "$1" "$2" "$(base64 -w0 <"$T")"; }\n'
    "T=$(mktemp) || exit 1\ntrap 'rm -f \"$T\"' EXIT\n"
    + "".join(
        f'timeout -k 1 3 {command} >"$T" 2>/dev/null </dev/null; told {name} $?\n'
        for name, command in COMMANDS
    )
)


class FactsError(ValueError):
    """A peer's answer is not what the script prints; the text says what it is."""


class Row(NamedTuple):
    """What one question brought: exit code (None: no answer in time), text, and what came instead of it."""

    code: int | None
    text: str = ""
    said: str = ""

    @property
    def late(self) -> bool:
        """Whether no answer came in time."""
        return self.code is None or self.code in TIMED_OUT

    @property
    def complaint(self) -> str:
        """Why there is no text, in words."""
        return "no answer in time" if self.late else self.said or f"exit code {self.code}, no text"


def parse(answer: str, minion: str = "") -> dict:
    """Return the facts of a node that was asked over ssh.

    :param answer: what :data:`SCRIPT` printed, perhaps broken off.
    :raises FactsError: not one line of it is there, or the connection failed before its end.
    """
    rows = {}
    for line in split_lines(answer):
        words = line.split(" ")
        if len(words) == 3 and words[0] in dict(COMMANDS) and words[1].isdigit():
            try:
                text = base64.b64decode(words[2], validate=True).decode("latin-1")
            except binascii.Error:
                continue  # the last line of an answer that was broken off
            rows[words[0]] = Row(int(words[1]), text)
            if len(text) > MAX_FILE:
                rows[words[0]] = Row(1, said=f"{words[0]}: {TOO_LARGE}")
    if not rows:
        raise FactsError(f"no facts in the answer: {answer.strip()[:200] or 'it is empty'}")
    if _has_broken_off(rows):  # files that were not sent would seem to be missing, or to hang
        raise FactsError("the answer broke off")
    return build(rows, minion)


def _has_broken_off(rows: dict[str, Row]) -> bool:
    """Return whether the end of an answer is missing, and no command that hangs explains it."""
    lost = [name for name, _command in COMMANDS if name not in rows]
    if not lost or lost[0] == "link":  # the first read of a blocked /etc/pve may outlast its timeout
        return False
    late = [name for name, row in rows.items() if row.late]
    if lost[0] in PVE_FILES and {"link", *PVE_FILES}.intersection(late):
        return False
    return len(late) < HANGS_IN_ONE_ANSWER


def build(rows: dict, minion: str = "") -> dict:
    """Return the facts of a node, the one shape of them: ``corosync.facts`` says what is in it.

    :param rows: ``{name of a question in COMMANDS: Row}``; one that is missing was not answered in time.
    """
    return _Builder(rows).facts(minion)


class _Builder:
    """The answers of one node, and what could not be read of them."""

    def __init__(self, rows: dict[str, Row]) -> None:
        self.rows = {name: rows.get(name, Row(None)) for name, _command in COMMANDS}
        self.problems: list[str] = []

    def facts(self, minion: str) -> dict[str, Any]:
        version = self.parsed("version", corosync.corosync_version, "corosync -v")
        cmap = self.parsed("cmap", corosync.cmap, "corosync-cmapctl")
        running = corosync.runtime(cmap) if cmap else None
        stats = self.parsed("stats", corosync.cmap, "corosync-cmapctl -m stats") if running else None
        quorum = self.parsed("quorum", corosync.quorum, "corosync-quorumtool") if running else None
        pmxcfs = self.pmxcfs()
        mounted = pmxcfs["mounted"]
        local = self.copy("local")
        shared = self.copy("cluster_file") if mounted else None
        addresses = self.parsed("addresses", corosync.ip_addresses, "ip -j addr")
        if running:
            running["text"] = None if _runs(cmap, local) else corosync.configuration(cmap)
        known = known_nodes(local, shared)
        node = own_name(running, known, addresses, self.text("host").strip().split(".")[0])
        properties = system.blocks(self.text("unit"))
        units = dict(zip(system.OF_A_MEMBER, properties))
        services = zip(system.PVE_SERVICES, properties[len(units) :])
        time = self.text("time").strip()
        now = float(time) if re.fullmatch(r"\d+\.?\d*", time) else None
        uptime = boot.parse_uptime(self.text("uptime"))
        back = self.parse_record("back")
        replaced = datacenter.map_replaced_subnets(self.text("datacenter"), self.text("replaced"))
        return {
            "node": node,
            "minion": minion,
            "time": now,
            "uptime": uptime,
            "corosync": {
                "version": version,
                "state": units["corosync"].get("ActiveState") or "unknown",
                "encrypts": corosync.encrypts(self.text("version")) if version else None,
            },
            "local": local,
            "cluster_file": shared,
            "runtime": running,
            "links": corosync.link_stats(stats, running) if stats and running else {},
            "pauses": pause_record.parse_stats(stats, now) if stats and now else [],
            "quorum": quorum,
            "pmxcfs": pmxcfs,
            "addresses": addresses,
            "cards": corosync.ip_cards(self.text("addresses")) if addresses else {},
            "bonds": bonds.parse_bonds(self.text("addresses")) if addresses else {},
            "portless": corosync.find_portless(self.text("addresses")) if addresses else [],
            "underlays": corosync.find_underlays(self.text("addresses")) if addresses else {},
            **(corosync.find_special_interfaces(self.text("addresses")) if addresses else {}),
            "no_carrier": corosync.find_no_carrier(self.text("addresses")) if addresses else [],
            "names": self.names(sorted({node, *known, *(running["nodes"] if running else ())})),
            "authkey": self.key(),
            "next_boot": self.next_boot(units),
            "stopped_services": [name for name, row in services if system.is_down(row)],
            "ha": self.ha(node, pmxcfs, now or 0.0),
            "datacenter": datacenter.settings(self.text("datacenter")) if mounted else None,
            "replaced": sorted(replaced),
            "replaced_for": replaced,
            "busy": self.read_lock(now, uptime) if now else None,
            "routes": [],  # asked of a node by itself only
            "database": None,  # a peer is not asked to read all of it; the rule says that it is not known
            "undo": self.parse_record("undo"),
            "back": back if back and back.get("due") else None,
            "guard": self.parse_record("guard"),
            "reached": self.parse_record("reached"),
            "stable": self.parse_record("stable"),
            "noout": [],  # asked of a node by itself only
            "damaged": [],  # asked of a node by itself only
            "problems": self.problems,
        }

    def text(self, name: str) -> str:
        return self.rows[name].text

    def parsed(self, name: str, parse_: Callable[[str], Any], tool: str) -> Any:
        """Return what a command printed, parsed; None, and a problem, if it is late, empty, broken off or not
        understood.
        """
        row = self.rows[name]
        whole = not row.code or name == "quorum"  # corosync-quorumtool ends with 2 without quorum
        try:
            if row.text.strip() and whole and not row.late:
                return parse_(row.text)
            self.problems.append(f"{tool}: {row.complaint}")
        except corosync.OutputError as exc:
            self.problems.append(str(exc))
        return None

    def parse_record(self, name: str) -> dict[str, Any] | None:
        """Return the facts in one of :data:`RECORDS`, None if it is missing or damaged."""
        try:
            record = response_schemas.shaped(RECORDS[name], json.loads(self.text(name)))
        except (ValueError, RecursionError):
            return None
        keys = " ".join(RECORDS[name]).replace("!", "").split()
        return {key: record[key] for key in keys if key in record}

    def read_lock(self, now: float, uptime: float | None) -> dict[str, Any] | None:
        """Return the run that holds the node, None if its lock has expired."""
        lock = boot.follow_clock(self.parse_record("busy"), None if uptime is None else now - uptime)
        return {key: lock[key] for key in ("txn", "by", "since")} if lock and lock["until"] > now else None

    def pmxcfs(self) -> dict[str, Any]:
        """Return ``{"state", "mounted", "writable", "said", "members"}``; one that hangs is not "not
        mounted"."""
        link = self.rows["link"]
        seen = pve.local_link("" if link.late else link.said or link.text if link.code else link.text)
        hangs = link.late or seen["mounted"] and any(self.rows[name].late for name in PVE_FILES)
        mounted = seen["mounted"] and not hangs
        members = None
        if hangs:
            said = link.said or "no answer in time"
            self.problems.append(f"/etc/pve hangs: {said}: journalctl -u pve-cluster")
        elif not mounted:
            self.problems.append(pve.why_not(seen))
        else:
            said_of = {path: self.rows[name].said for name, path in PVE_FILES.items()}
            self.problems += [f"/etc/pve/{path}: {said}" for path, said in said_of.items() if said]
            if not self.rows["members"].code:
                members = self.parsed("members", pve.pmxcfs_members, "/etc/pve/.members")
        return {
            "state": "hung" if hangs else "mounted" if mounted else "not mounted",
            "mounted": mounted,
            "writable": mounted and seen["writable"],
            "said": seen["said"],
            "members": members,
        }

    def copy(self, name: str) -> dict[str, Any] | None:
        """Return what :func:`described` does of a copy of the configuration."""
        row = self.rows[name]
        if row.code == 0:
            return described(row.text, conf_copies.FILES[name], self.problems)
        if name == "local":
            self.problems.append(row.said or "/etc/corosync/corosync.conf does not exist or cannot be read")
        return None

    def names(self, nodes: list[str]) -> dict[str, list[str]] | None:
        """Return what the hosts file says about the nodes, in its order; nothing is asked of a resolver."""
        row = self.rows["hosts"]
        if row.code != 0:
            self.problems.append(row.said or "/etc/hosts cannot be read")
            return None
        return hosts.names(row.text.encode("latin-1"), nodes)

    def key(self) -> dict[str, str] | None:
        """Return digest, mode and owner of the cluster's key; the key itself stays on its node."""
        row = self.rows["key"]
        digest = self.text("key").split()
        words = self.text("keymode").split()
        if row.code == 0 and digest and len(words) == 2:
            return {"sha256": digest[0].lstrip("\\"), "mode": words[0].zfill(4), "owner": words[1]}
        if row.said:
            self.problems += [row.said]
        return None

    def next_boot(self, units: dict[str, dict[str, str]]) -> dict[str, Any]:
        """Return what the next boot makes of the node: ``{"units": {unit: UnitFileState}, "name", "file"}``.
        Only the node itself asks ifupdown2, and adds what becomes of its addresses."""
        names = [line.strip() for line in split_lines(self.text("hostname")) if not line.startswith("#")]
        return {
            "units": {unit: row["UnitFileState"] for unit, row in units.items() if "UnitFileState" in row},
            "name": "".join(names[:1]).partition(".")[0] or None,
            "file": "/etc/network/interfaces",
        }

    def ha(self, node: str, pmxcfs: dict[str, Any], now: float) -> dict[str, Any]:
        """Return whether HA is armed here, and whether it has something to do in the cluster.

        Where a manager has been at work, ``written`` is the time of its status, ``maintenance`` has the nodes
        in that mode, and ``failed`` the services in the state ``error``, if there are any. ``late_manager``
        is the manager's node, if its status is overdue by this node's clock.
        """
        mounted = pmxcfs["mounted"]
        resources = sorted(ha.resources(self.text("resources"))) if mounted else None
        own: dict[str, Any] = {
            "armed": self.rows["watchdog"].code == 0,
            "configured": bool(resources) if mounted else None,
            "resources": resources,
            "disarm": None,
        }
        if not mounted or not self.text("manager").strip():
            return own
        texts = {ha_services.MANAGER: self.text("manager"), ha_services.RESOURCES: self.text("resources")}
        try:
            own["disarm"] = json.loads(self.text("manager")).get("disarm")
            services = ha_services.Services.read(texts, now)
        except (ValueError, AttributeError, RecursionError):
            self.problems.append("/etc/pve/ha/manager_status is not JSON of the HA manager")
            return own
        if resources and pmxcfs["writable"] and services.needs_watchdog(node):
            own["armed"] = True
        if failed := [row.name for row in services.rows if row.state == "error"]:
            own["failed"] = failed
        is_due = resources and services.rows and not services.disarmed
        if is_due and now - (services.written or now) > ha.MANAGER_GRACE:
            own["late_manager"] = services.master
        return own | {"written": services.written, "maintenance": sorted(services.in_maintenance)}


def _runs(cmap: dict[str, Any], local: dict[str, Any] | None) -> bool:
    """Tell whether a daemon runs the local file, as far as its version and the keys of its start tell."""
    if local is None or local["version"] != cmap.get("totem.config_version"):
        return False
    totem = conf_copies.read(local["text"])[0].totem
    return all(totem.get(key) == cmap.get(f"totem.{key}") for key in corosync.AT_START)


def described(text: str | None, what: str, problems: list) -> dict | None:
    """Return ``{"version", "sha256", "text"}`` of a configuration; the version is None if corosync could not
    read it. The digest is that of the file, the text has no key in it (:mod:`.conf.secret`).

    :param text: one character per byte; None if there is none.
    """
    if text is None:
        return None
    version = conf_copies.read(text)[0].version or None
    if version is None:
        problems.append(f"{what}: no totem.config_version can be read")
    digest = hashlib.sha256(text.encode("latin-1")).hexdigest()
    return {"version": version, "sha256": digest, "text": conf.hide(text)}


def known_nodes(*described: dict[str, Any] | None) -> dict[str, list[str]]:
    """Return ``{name: [addresses]}`` of the nodes in copies of the configuration that parse."""
    known: dict[str, list] = {}
    for copy in filter(None, described):
        with contextlib.suppress(conf.ConfError):
            for name, node in conf.parse(copy["text"]).nodes().items():
                known.setdefault(name, []).extend(node["addresses"].values())
    return known


def own_name(running: dict | None, known: dict, addresses: dict | None, host: str) -> str:
    """Return a node's name in corosync: of the running daemon, else the one in a configuration that fits.

    :param known: what :func:`known_nodes` returns.
    :param addresses: ``{card: [address/prefix]}``.
    :param host: its host name, without a domain.
    """
    if running:
        for name, node in running["nodes"].items():
            if node["nodeid"] == running["nodeid"]:
                return name
    if host in known:
        return host
    own = {row.split("/")[0] for rows in (addresses or {}).values() for row in rows}
    return next((name for name, rows in known.items() if own.intersection(rows)), host)
