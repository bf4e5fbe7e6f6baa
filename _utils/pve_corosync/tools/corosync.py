"""What the tools of corosync 3.1.1 to 3.1.10 print, as plain data; and ``ip -j addr``.

Sources: ``tools/corosync-cfgtool.c``, ``corosync-cmapctl.c``, ``corosync-quorumtool.c`` and ``exec/main.c``.
"""

from __future__ import annotations

import contextlib
import functools
import ipaddress
import json
import re
from collections.abc import Iterable, Iterator
from typing import Any


class OutputError(ValueError):
    """A tool printed something that is not understood; the text names the tool and the line."""

    def __init__(self, tool: str, line: str, why: str = "does not fit") -> None:
        super().__init__(f"{tool}: {why}: {line.strip()!r}")


@contextlib.contextmanager
def reading_json(tool: str, text: str) -> Iterator[None]:
    """Turn the errors that JSON of an unexpected shape causes into an :class:`OutputError`."""
    try:
        yield
    except (ValueError, LookupError, TypeError, AttributeError) as err:
        raise OutputError(tool, text[:80], f"not understood ({err})") from None


def matched(tool: str, pattern: re.Pattern[str], rows: Iterable[str]) -> Iterator[re.Match[str]]:
    """Yield the match of each row of what a tool printed.

    :raises OutputError: a row that does not fit.
    """
    for row in rows:
        if not (match := pattern.match(row)):
            raise OutputError(tool, row)
        yield match


def _lines(text: str) -> list[str]:
    """The lines that say something; 3.1.10 warns of SCTP in between."""
    return [line.rstrip("\r") for line in text.split("\n") if line.strip() and not line.startswith("**")]


def reload_result(stdout: str, stderr: str, rc: int | None) -> dict:
    """Judge ``corosync-cfgtool -R``: accepted only if rc is 0, ``Done`` was printed and stderr is empty.

    The exit code alone says nothing from 3.1.9 on, nor does acceptance show that the runtime has changed:
    read ``totem.config_version`` back.

    :returns: ``{"ok", "later", "refused", "running": bool, "error": text}``. ``later``: it was put off, as
        everything is while the membership changes; beside a quorum device that lasts until its vote is there
        (exec/ipc_glue.c, cs_ipcs_msg_process). ``refused``: the daemon does not take the configuration.
    """
    lines = [line.strip() for line in f"{stdout}\n{stderr}".split("\n") if line.strip()]
    usual = ("Reloading corosync.conf...", "Done")
    errors = [line for line in lines if line not in usual and not line.startswith("**SCTP")]
    ok = rc == 0 and "Done" in lines and not errors
    missing = "" if "Done" in lines else " and did not print Done"
    error = "; ".join(errors) or f"corosync-cfgtool -R ended with exit code {rc}{missing}"
    later = not ok and "CS_ERR_TRY_AGAIN" in error
    return {
        "ok": ok,
        "later": later,
        "refused": not later and "Could not reload configuration" in error,
        "running": later or "Could not initialize" not in error,
        "error": "" if ok else error,
    }


_CMAP = re.compile(r"(\S+) \((u8|u16|u32|u64|i8|i16|i32|i64|flt|dbl|str|bin)\)(?: = ?(.*))?\Z")


def cmap(text: str) -> dict:
    """Return a listing of ``corosync-cmapctl`` (either map) as ``{key: int | float | str | None}``.

    Binary values, which are not printed, are None.

    :raises OutputError: a line that is not ``key (type) = value``.
    """
    values = {}
    for match in matched("corosync-cmapctl", _CMAP, _lines(text)):
        key, kind, value = match.groups()
        try:
            if kind == "bin":
                values[key] = value
            elif kind == "str":
                values[key] = value or ""
            else:
                values[key] = (float if kind in ("flt", "dbl") else int)(value or "")
        except ValueError:
            raise OutputError("corosync-cmapctl", match[0], f"no value of type {kind}") from None
    return values


def _groups(values: dict[str, Any], pattern: str) -> dict[int, dict[str, Any]]:
    """Collect keys that match ``prefix.<number>.<rest>`` as {number: {rest: value}}."""
    groups: dict[int, dict[str, Any]] = {}
    for key, value in values.items():
        match = re.match(pattern, key)
        if match:
            groups.setdefault(int(match[1]), {})[match[2]] = value
    return groups


def _ring_addresses(keys: dict[str, Any]) -> dict[int, str]:
    return {int(key[4:-5]): keys[key] for key in sorted(keys) if re.match(r"ring\d+_addr\Z", key)}


def runtime(values: dict) -> dict:
    """Return what the running daemon has, from :func:`cmap` of the main map.

    :returns: ``{"version", "cluster_name", "reload_status", "nodeid", "token", "consensus",
        "nodes": {name: {"nodeid", "addresses": {link: address}}}, "interfaces": {link: {key: text}},
        "members": {nodeid: [address]}, "joined": {nodeid: {"status": "joined" or "left", "version"}}}``, the
        addresses in order of the links with which a node joined, and its version at the last change of
        membership (exec/cmap.c); the numbers in milliseconds; None where the daemon has no such key
        (``reload_status`` before the first reload; ``1`` is success). ``nodeid`` is the local node's.
    """
    nodes = {}
    for place, keys in sorted(_groups(values, r"nodelist\.node\.(\d+)\.(.+)\Z").items()):
        name = keys.get("name") or keys.get("ring0_addr") or f"#{place}"
        nodes[str(name)] = {"nodeid": keys.get("nodeid"), "addresses": _ring_addresses(keys)}
    interfaces = _groups(values, r"totem\.interface\.(\d+)\.(.+)\Z")
    for link, keys in _groups(values, r"runtime\.config\.totem\.interface\.(\d+)\.(.+)\Z").items():
        interfaces.setdefault(link, {}).update(keys)
    joined = _groups(values, r"runtime\.members\.(\d+)\.(.+)\Z")
    version = values.get("totem.config_version")
    return {
        "version": version if isinstance(version, int) else 0,
        "cluster_name": values.get("totem.cluster_name"),
        "reload_status": values.get("config.reload_status"),
        "nodeid": values.get("runtime.votequorum.this_node_id"),
        "token": values.get("runtime.config.totem.token"),
        "consensus": values.get("runtime.config.totem.consensus"),
        "members": {
            nodeid: re.findall(r"ip\(([^()\s]+)\)", str(keys["ip"] or ""))
            for nodeid, keys in sorted(joined.items())
            if "ip" in keys
        },
        "nodes": nodes,
        "joined": {
            nodeid: {"status": keys.get("status"), "version": keys.get("config_version")}
            for nodeid, keys in sorted(joined.items())
        },
        "interfaces": {
            link: {key: str(value) for key, value in sorted(keys.items())}
            for link, keys in sorted(interfaces.items())
        },
    }


#: keys of totem that a daemon takes at its start: it accepts a reload that changes them, and keeps its own
#: (exec/cfg.c remove_ro_entries).
AT_START = ("cluster_name", "transport")
#: ``config.reload_status`` of a daemon that runs its file: no reload yet, or a successful one.
RELOADED = (None, 1)
#: sections of corosync.conf whose keys are in cmap as they were read, but for sections in ``logging``.
SECTIONS = ("logging", "nodelist", "quorum", "system", "totem")


def configuration(values: dict) -> str | None:
    """Return what the daemon runs as a file in PVE's form, from :func:`cmap` of the main map.

    None if cmap does not have all of it. A reload that is refused after parsing has deleted the keys that the
    new file lacked, such as secauth; only that sets an error in ``config.reload_status`` (exec/cfg.c).
    ``totem.key`` is the cluster's key itself, which stays on its node.
    """
    nodes = _groups(values, r"nodelist\.node\.(\d+)\.(.+)\Z")
    if not nodes or values.get("config.reload_status") not in RELOADED or "totem.key" in values:
        return None
    blocks = _groups(values, r"totem\.interface\.(\d+)\.(.+)\Z")
    links = {link for keys in nodes.values() for link in _ring_addresses(keys)}
    tree: dict[str, Any] = {}
    for path, value in values.items():
        *sections, key = path.split(".")
        if sections[:1] == ["logging"] and len(sections) > 1 or (sections or [""])[0] not in SECTIONS:
            continue
        if sections[0] != "nodelist" and sections[:2] != ["totem", "interface"]:
            place = tree
            for name in sections:
                place = place.setdefault(name, {})
            place[key] = value
    tree["nodelist"] = {"node": [nodes[place] for place in sorted(nodes)]}
    # the daemon adds bindnetaddr itself
    own = {link: {k: v for k, v in blocks.get(link, {}).items() if k != "bindnetaddr"} for link in links}
    tree.setdefault("totem", {})["interface"] = [own[link] | {"linknumber": link} for link in sorted(links)]
    return "\n".join(_written(tree)) + "\n"


def _written(section: dict[str, Any], indent: str = "") -> list[str]:
    """Return the lines of a section as PVE writes them: keys sorted, a blank line after a top section."""
    lines = []
    for key, value in sorted(section.items()):
        for item in value if isinstance(value, list) else [value]:
            if isinstance(item, dict):
                lines += [f"{indent}{key} {{", *_written(item, f"{indent}  "), f"{indent}}}"]
                if not indent:
                    lines += [""]
            else:
                lines.append(f"{indent}{key}: {item}")
    return lines


def link_stats(stats: dict, running: dict) -> dict:
    """Return the state of every link to every other node, from :func:`cmap` of the stats map.

    :param running: what :func:`runtime` returned, for the names; a node it does not know is ``#<nodeid>``.
    :returns: ``{node: {link: {"connected": bool, "enabled": bool, "mtu": bytes, "latency_us": average,
        "down_count": int, "pings": sent, "pongs": answered, "data_packets": sent}}}``; None for a key that is
        not there (latency before the first sample).
    """
    names = {entry["nodeid"]: name for name, entry in running["nodes"].items()}
    by_node: dict[str, dict] = {}
    for key, value in stats.items():
        match = re.match(r"stats\.knet\.node(\d+)\.link(\d+)\.(\w+)\Z", key)
        if match and int(match[1]) != running["nodeid"]:
            name = names.get(int(match[1]), f"#{match[1]}")
            by_node.setdefault(name, {}).setdefault(int(match[2]), {})[match[3]] = value
    return {
        name: {
            link: {
                "connected": bool(keys.get("connected")),
                "enabled": bool(keys.get("enabled")),
                "mtu": keys.get("mtu"),
                "latency_us": keys.get("latency_ave"),
                "down_count": keys.get("down_count"),
                "pings": keys.get("tx_ping_packets"),
                "pongs": keys.get("rx_pong_packets"),
                "data_packets": keys.get("tx_data_packets"),
            }
            for link, keys in sorted(links.items())
        }
        for name, links in sorted(by_node.items())
    }


_MEMBER = re.compile(
    r"\s*(0x[0-9a-fA-F]+|\d+)\s+(\d+)\s+(?:((?:A|NA),(?:V|NV),(?:MW|NMW)|NR)(?:\s+|\Z))?"
    r"(.*?)(?: \((local|votes \d+)\))?\s*\Z"
)
_FIELD = re.compile(r"([A-Z][\w /]*?):\s*(.*?)\s*\Z")


def _members(lines: list[str], tool: str) -> list[dict[str, Any]]:
    """Return the rows of a membership table as ``[{"nodeid", "votes", "name", "local", "qdevice"}]``."""
    head = ("Membership information", "------")
    rows = (line for line in lines if line.split()[:1] != ["Nodeid"] and not line.startswith(head))
    return [
        {
            "nodeid": int(match[1], 0 if match[1].startswith("0x") else 10),
            "votes": int(match[2]),
            "name": match[4],
            "local": match[5] == "local",
            "qdevice": match[3],
        }
        for match in matched(tool, _MEMBER, rows)
    ]


def members(text: str) -> dict:
    """Return what ``corosync-quorumtool -l`` (also ``pvecm nodes``) prints: the nodes of this partition.

    :returns: ``{nodeid: {"name", "votes", "local": bool, "qdevice": "A,V,NMW" | "NR" | None}}``; the row of
        the quorum device itself, nodeid 0, is left out.
    :raises OutputError: a line that does not fit, or no table.
    """
    lines = _lines(text)
    if not any(line.startswith("Membership information") for line in lines):
        raise OutputError("corosync-quorumtool -l", text, "no membership table")
    return {row.pop("nodeid"): row for row in _members(lines, "corosync-quorumtool -l") if row["nodeid"]}


def quorum(text: str) -> dict:
    """Return what ``corosync-quorumtool -s`` prints, with any of ``-i``, ``-H``, ``-p`` too.

    :returns: ``{"quorate": bool, "ring_id": "1.1e", "expected", "highest_expected", "total", "quorum",
        "flags": [...], "members": [nodeid], "nodeid", "votes": {nodeid: votes}, "qdevice_votes"}``; None
        for the numbers if votequorum is not in use, and for ``qdevice_votes`` without a quorum device.
    :raises OutputError: a line that does not fit, or no quorum information.
    """
    tool = "corosync-quorumtool -s"
    lines = _lines(text)
    table = next(
        (at for at, line in enumerate(lines) if line.startswith("Membership information")), len(lines)
    )
    fields = {}
    for line in lines[:table]:
        match = _FIELD.match(line)
        if match:
            fields[match[1]] = match[2]
        elif not line.endswith(" information") and not line.startswith("----"):
            raise OutputError(tool, line)
    if fields.get("Quorate") not in ("Yes", "No"):
        raise OutputError(tool, text, "no line 'Quorate:'")
    rows = _members(lines[table:], tool)

    def number(name: str) -> int | None:
        value = fields.get(name, "").split(" ")[0]
        if not re.fullmatch(r"(0x[0-9a-fA-F]+|[0-9]*)", value):
            raise OutputError(tool, f"{name}: {fields[name]}")
        return int(value, 16 if value.startswith("0x") else 10) if value else None

    return {
        "quorate": fields["Quorate"] == "Yes",
        "ring_id": fields.get("Ring ID"),
        "expected": number("Expected votes"),
        "highest_expected": number("Highest expected"),
        "total": number("Total votes"),
        "quorum": number("Quorum"),
        "flags": fields.get("Flags", "").split(),
        "members": sorted(row["nodeid"] for row in rows if row["nodeid"]),
        "nodeid": number("Node ID") or 0,
        "votes": {row["nodeid"]: row["votes"] for row in rows if row["nodeid"]},
        "qdevice_votes": next((row["votes"] for row in rows if not row["nodeid"]), None),
    }


def corosync_version(text: str) -> str:
    """Return the version that ``corosync -v`` prints, such as ``3.1.7``.

    :raises OutputError: no version in it.
    """
    match = re.search(r"version '([^']+)'", text)
    if not match:
        raise OutputError("corosync -v", text, "no version")
    return match[1]


def encrypts(text: str) -> bool:
    """Tell whether ``corosync -v`` names a build that demands encryption, the default after 3.1.10."""
    return "enforce_encryption" in text


_LOG = re.compile(r"\w{3}\s+\d+ [\d:.]+ (\w+)\s+\[(\w+)\s*\] (.*)\Z")
#: log lines that report an error; an "exiting" line only follows the one with the reason.
_ERROR_LINE = re.compile(
    r"unable|not changed|cannot|can't|not valid|error|exiting|refus|different", re.IGNORECASE
)
_SUBSYSTEM_TAG = re.compile(r"\[\w+ *\] *")


def list_log_errors(lines: Iterable[str]) -> list[str]:
    """Return the last ten distinct errors among the lines of Corosync's log."""
    return list(dict.fromkeys(line.strip() for line in lines if _ERROR_LINE.search(line)))[-10:]


def find_exit_reason(errors: Iterable[str]) -> str:
    """Return the logged error that made Corosync exit, without its subsystem; "" if there is none."""
    reasons = [line for line in errors if "exiting" not in line.lower()]
    return _SUBSYSTEM_TAG.sub("", reasons[-1], count=1) if reasons else ""


#: ``key: (the value for a check, the values that Corosync allows)`` of ``logging`` (exec/logconfig.c).
_CHECK_LOGGING = {
    b"to_stderr": (b"yes", b"yes no on off"),
    b"to_syslog": (b"no", b"yes no on off"),
    b"logfile_priority": (b"warning", b"emerg alert crit err warning notice info debug"),
    b"blackbox": (b"off", b"on off"),
}


def prepare_check(data: bytes) -> bytes:
    """Return a configuration with which ``corosync -t`` reports on standard error, and leaves no trace.

    Otherwise it logs that Corosync is exiting, and if it is killed, its black box stays in ``/dev/shm``.
    The last value of a key counts, so a section is appended, and the lines keep their numbers.
    """
    settings = []
    for key, (value, allowed) in _CHECK_LOGGING.items():
        own = re.findall(rb"^[ \t]*%b[ \t]*:(.*)" % key, data, re.MULTILINE)
        if all(text.strip(b" \t") in allowed.split() for text in own):  # the check must see a wrong one
            settings.append(b"  %b: %b\n" % (key, value))
    code = re.sub(rb"^[ \t]*#.*", b"", data, flags=re.MULTILINE)
    if code.count(b"{") > code.count(b"}"):  # the parser refuses that, before anything is logged
        return data
    return data + b"\nlogging {\n" + b"".join(settings) + b"}\n"


def check_result(rc: int | None, stdout: str, stderr: str) -> dict:
    """Judge ``corosync -t -c FILE``: ``{"ok": bool, "errors": [text], "warnings": [text]}``.

    It also refuses a file in which no node's ring0_addr is an address of this machine. A start would fail so
    (3.1.7); a reload of a running daemon does not look, so a step without link 0 may pass.
    """
    errors = []
    warnings = []
    for line in [*_lines(stderr), *_lines(stdout)]:
        log = _LOG.match(line)
        text = log[3] if log else line.strip()
        if log and (log[1] in ("notice", "info", "debug") or " Engine exiting " in text):
            continue
        if log and log[1] == "warning":
            warnings.append(text)
            continue
        errors.append(text)
    if rc == 0:
        return {"ok": True, "errors": [], "warnings": warnings + errors}
    if rc in (134, -6):
        errors.append("corosync aborted; before 3.1.10 it does so on a config_version that is no number")
    errors = errors or [f"corosync -t ended with exit code {rc}"]
    return {"ok": False, "errors": errors, "warnings": warnings}


@functools.lru_cache(maxsize=1)  # one gather asks ten times
def ip_rows(text: str) -> tuple[dict, ...]:
    """Return the rows that ``ip -j`` prints; it leaves empty ones where it filters.

    A node can have thousands of its guests' interfaces. They are left out, unless it has an address on one.
    """
    return tuple(row for row in json.loads(text.strip() or "[]") if row and not _is_only_for_guest(row))


def _is_only_for_guest(row: dict) -> bool:
    has_address = any(entry.get("scope") != "link" for entry in row.get("addr_info", ()))
    return bool(GUESTS.match(row.get("ifname", ""))) and not has_address


def ip_addresses(text: str) -> dict:
    """Return what ``ip -j addr`` prints as ``{interface: ["10.66.0.1/24"]}``, in canonical form, IPv6 too.

    :raises OutputError: not the JSON that iproute2 prints.
    """
    with reading_json("ip -j addr", text):
        return {
            row["ifname"]: [
                str(ipaddress.ip_interface(f"{entry['local']}/{entry['prefixlen']}"))
                for entry in row.get("addr_info", [])
                if entry.get("local")
            ]
            for row in ip_rows(text)
        }


def ip_cards(text: str, uplinks: dict[str, list[str]] | None = None) -> dict:
    """Return on which cards each interface ends: ``{"vmbr0.66": ["eno1"]}``, from ``ip -d -j addr``.

    A port of a bridge or a bond names that as ``master``; a VLAN names what it is on as ``link``, as a veth
    and its peer name each other, which leads nowhere. What is on nothing is a card, but for a guest's tap or
    veth, and a dummy as a port. With Open vSwitch every port of every bridge has ``ovs-system`` as master,
    whatever its bridge: the internal ports end on the card that is there, and on themselves where there are
    several. Measured for a bridge, a veth pair, a tap and a VLAN (iproute2 6.1); Open vSwitch from its kernel
    module's source.

    :param uplinks: ``{internal port: interfaces}``, if Open vSwitch itself has been asked.
    :raises OutputError: not the JSON that iproute2 prints.
    """
    with reading_json("ip -j addr", text):
        rows = ip_rows(text)
        below = {row["ifname"]: {row["link"]} if row.get("link") else set() for row in rows}
        guests = {row["ifname"] for row in rows if GUESTS.match(row["ifname"])}
        switched = [row["ifname"] for row in rows if row.get("master") == OVS and row["ifname"] not in guests]
        for row in rows:
            if row["ifname"] != OVS and _get_kind(row) == "openvswitch":
                guess = switched if len(switched) == 1 else []
                below[row["ifname"]] |= set((uplinks or {}).get(row["ifname"], guess))
            elif row.get("master") in below and row["ifname"] not in guests and _get_kind(row) != "dummy":
                below[row["master"]].add(row["ifname"])
    return {name: sorted(_cards(name, below) - guests) or [name] for name in below}


def find_portless(text: str) -> list[str]:
    """Return the bridges whose only ports are guests, and the VLANs on them, from ``ip -d -j addr``.

    :raises OutputError: not the JSON that iproute2 prints.
    """
    cards = ip_cards(text)
    rows = ip_rows(text)
    bridges = {row["ifname"] for row in rows if _get_kind(row) == "bridge"}
    lower = {row["ifname"]: row.get("link") for row in rows}
    empty = {name for name in bridges if set(cards[name]) <= bridges}
    return sorted(name for name in cards if name in empty or lower[name] in empty)


def find_special_interfaces(text: str) -> dict[str, list[str]]:
    """Return the facts ``dummies`` and ``in_vrf`` from ``ip -d -j addr``, each only if it has interfaces.

    A program that does not bind to a VRF gets no packets from it (Linux, Documentation/networking/vrf.rst).

    :raises OutputError: not the JSON that iproute2 prints.
    """
    rows = ip_rows(text)
    vrfs = {row["ifname"] for row in rows if _get_kind(row) == "vrf"}
    facts = {
        "dummies": [row["ifname"] for row in rows if _get_kind(row) == "dummy"],
        "in_vrf": [row["ifname"] for row in rows if vrfs & {row["ifname"], row.get("master")}],
    }
    return {key: sorted(names) for key, names in facts.items() if names}


def _get_kind(row: dict) -> str | None:
    return (row.get("linkinfo") or {}).get("info_kind")


def find_underlays(text: str) -> dict[str, str]:
    """Return the interface that each other one depends on, from ``ip -d -j addr``; "" if a route decides.

    A tunnel depends on the interface of its local address. A bridge or a bond depends on its only port, or on
    what all its ports depend on.

    :raises OutputError: not the JSON that iproute2 prints.
    """
    rows = {row["ifname"]: row for row in ip_rows(text) if not GUESTS.match(row["ifname"])}
    owners = {at.get("local"): name for name, row in rows.items() for at in row.get("addr_info", ())}
    underlays = {}
    ports: dict[str, list[str]] = {}
    patched: dict[str, list[str]] = {}  # bridges that a veth pair joins, as in Proxmox's SDN
    for name, row in rows.items():
        info = row.get("linkinfo") or {}
        data = info.get("info_data") or {}
        if info.get("info_kind") in STACKED_KINDS:
            source = owners.get(data.get("local") or data.get("local6") or "", "")
            underlays[name] = row.get("link") or data.get("link") or source
        if row.get("master") in (None, OVS):
            continue
        if info.get("info_kind") == "veth" and (other := rows.get(row.get("link"), {}).get("master")):
            patched.setdefault(row["master"], []).append(other)
        else:
            ports.setdefault(row["master"], []).append(name)
    for name, members in (patched | ports).items():
        if len(below := {underlays.get(port, port) for port in members}) == 1:
            underlays[name] = below.pop()
    return underlays


def find_no_carrier(text: str) -> list[str]:
    """Return the interfaces without a carrier, or whose cards have none, from ``ip -d -j addr``.

    ``LOWER_UP`` is the driver's carrier (netdevice(7)). A bridge keeps its own while a guest is on it.

    :raises OutputError: not the JSON that iproute2 prints.
    """
    cards = ip_cards(text)
    unplugged = {row["ifname"] for row in ip_rows(text) if "LOWER_UP" not in row.get("flags", ["LOWER_UP"])}
    return sorted(name for name in cards if name in unplugged or set(cards[name]) <= unplugged)


#: the datapath of Open vSwitch, which is the master of all its ports (kernel net/openvswitch/vport-netdev.c).
OVS = "ovs-system"
#: the types of ip-link(8) whose packets leave over another interface. Tailscale and OpenVPN are ``tun``.
STACKED_KINDS = (
    "vlan macvlan ipvlan wireguard tun vxlan geneve gre gretap ip6gre ip6tnl ipip sit vti xfrm".split()
)
#: interfaces of guests: PVE names them so (PVE/Network.pm, PVE/QemuServer.pm, PVE/LXC.pm).
GUESTS = re.compile(r"(tap|veth|fwpr|fwln|fwbr)[0-9]+[iop][0-9]+\Z")


def _cards(name: str, below: dict[str, set[str]], above: tuple[str, ...] = ()) -> set[str]:
    """Return what an interface ends on; two that name each other lead nowhere."""
    if not below.get(name):
        return {name}
    path = (*above, name)
    return {card for lower in below[name] - set(path) for card in _cards(lower, below, path)}
