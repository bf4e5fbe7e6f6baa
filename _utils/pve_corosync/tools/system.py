"""What the system tells: over which interface the kernel sends (``ip -j route get``), who has received it,
and what units do (``systemctl show``).
"""

from __future__ import annotations

import functools
import ipaddress
import re
import sys
from collections.abc import Iterable

from pve_corosync.addresses import canonical, family
from pve_corosync.texts import parse_integer, split_lines
from pve_corosync.tools.corosync import ip_rows

#: the state of a connection in ``/proc/net/tcp`` (include/net/tcp_states.h).
ESTABLISHED = "01"
LISTEN = "0A"
#: links are dead by the dozen only in large clusters; a few routes show what is wrong.
MOST = 16

#: properties that the execution modules ask for.
PROPERTIES = (
    "Id,LoadState,ActiveState,SubState,MainPID,CanReload,Result,ActiveEnterTimestampMonotonic,UnitFileState"
    ",Job"
)

#: without them a node that was rebooted is in no cluster; corosync comes first.
OF_A_MEMBER = ("corosync", "pve-cluster", "networking")
#: the other daemons that every node needs, in the order of their start. HA has a check of its own.
PVE_SERVICES = ("pve-firewall", "pvestatd", "pvedaemon", "pveproxy", "pvescheduler")

#: PVE names the process of a running task ``task UPID:<node>:<pid>:…`` (PVE/RESTEnvironment.pm fork_worker).
TASK_PREFIX = "task UPID:"
#: what a daemon of PVE logs when it gets SIGHUP, and just before it executes itself anew (PVE/Daemon.pm).
SIGNALLED = "received signal HUP"
EXECUTING = "server shutdown (restart)"


def dead_links(running: dict, links: dict) -> list[dict]:
    """Return the ends of a node's dead links: ``[{"peer", "link", "from": own address, "to": its end}]``."""
    own = next((row for row in running["nodes"].values() if row["nodeid"] == running["nodeid"]), None)
    if not own:
        return []
    ends: list[dict] = []
    for peer, rows in sorted(links.items()):
        there = running["nodes"].get(peer, {"addresses": {}})["addresses"]
        ends += [
            {"peer": peer, "link": link, "from": own["addresses"][link], "to": there[link]}
            for link, row in sorted(rows.items())
            if not row["connected"] and link in own["addresses"] and link in there
        ]
    return ends[:MOST]


def route_command(link: dict) -> list[str]:
    """Return the command that tells over which interface a link leaves this node."""
    return ["ip", "-j", "route", "get", link["to"], "from", link["from"]]


def route_device(text: str) -> str | None:
    """Return the interface of a route, None where the kernel has none or the output is not understood."""
    try:
        device = ip_rows(text)[0].get("dev")
    except (ValueError, KeyError, IndexError, TypeError, AttributeError):
        return None
    return device if isinstance(device, str) else None


def default_interface(text: str) -> str:
    """Return the interface of the default route that counts, "" without one, from ``/proc/net/route``."""
    rows = [line.split() for line in split_lines(text)[1:]]
    default = [(int(row[6]), row[0]) for row in rows if row[1] == row[7] == "00000000"]
    return min(default, default=(0, ""))[1]


def find_interface(text: str, address: str) -> str:
    """Return the interface of the route to an IPv4 address, "" without one, from ``/proc/net/route``."""
    if family(address) != "ipv4":
        return ""
    wanted = int.from_bytes(ipaddress.ip_address(address).packed, sys.byteorder)
    return next((name for network, mask, name in _parse_routes(text) if wanted & mask == network), "")


@functools.lru_cache(maxsize=1)  # each storage server asks
def _parse_routes(text: str) -> list[tuple[int, int, str]]:
    """Return ``(network, mask, interface)`` of the routes, in the order in which the kernel prefers them."""
    rows = [line.split() for line in split_lines(text)[1:]]
    rows.sort(key=lambda row: (-int(row[7], 16).bit_count(), int(row[6])))
    return [(int(row[1], 16), int(row[7], 16), row[0]) for row in rows]


def acknowledging(text: str, port: int) -> set[str]:
    """Return the peers of a port that have acknowledged all that was sent to them: their machines are up and
    reachable, however busy. The text is ``/proc/net/tcp`` or ``tcp6``."""
    peers = set()
    for line in split_lines(text)[1:]:
        _number, local, remote, state, queues, _timer, retries = line.split()[:7]
        if int(local.rpartition(":")[2], 16) != port or state != ESTABLISHED:
            continue
        if int(queues.partition(":")[0], 16) or int(retries, 16):
            continue
        peers.add(_parse_socket_address(remote))
    return peers


def find_listener(text: str, port: int) -> str | None:
    """Return an address at which this machine listens on a port, from ``/proc/net/tcp`` or ``tcp6``."""
    for line in split_lines(text)[1:]:
        _number, local, _remote, state = line.split()[:4]
        if int(local.rpartition(":")[2], 16) == port and state == LISTEN:
            address = _parse_socket_address(local)
            # pveproxy's socket for all addresses takes IPv4 too, also where IPv6 is disabled
            return "127.0.0.1" if address in ("0.0.0.0", "::") else address
    return None


def _parse_socket_address(field: str) -> str:
    words = bytes.fromhex(field.partition(":")[0])  # each of four bytes, in the order of the processor
    address = b"".join(words[at : at + 4][::-1] for at in range(0, len(words), 4))
    return canonical(str(ipaddress.ip_address(address)))


def elsewhere(routes: list[dict], interfaces: dict) -> list[dict]:
    """Return the links whose route leaves over another interface than the one with the own address.

    One without a reported interface is left out; a host address (/32, /128), as routed fabrics have it, is on
    no card.

    :param routes: rows of :func:`dead_links` with ``dev`` besides. :param interfaces: ``{address: (interface,
        address/prefix)}`` of the node.
    """
    misrouted = []
    for route in routes:
        card, row = interfaces.get(canonical(route["from"])) or ("", "/32")
        if route.get("dev") and route["dev"] != card and not row.endswith(("/32", "/128")):
            misrouted.append(route | {"card": card})
    return misrouted


def command(units: Iterable[str]) -> list[str]:
    """Return the command that asks for the units: ``["systemctl", "show", …]``."""
    return ["systemctl", "show", "-p", PROPERTIES, "--", *[full_name(unit) for unit in units]]


def full_name(unit: str) -> str:
    return unit if "." in unit else f"{unit}.service"


def blocks(text: str) -> list[dict[str, str]]:
    """Return the properties of each unit that ``systemctl show`` prints, in the order of the units."""
    parts = text.replace("\r", "").strip().split("\n\n")
    return [dict(line.split("=", 1) for line in split_lines(part) if "=" in line) for part in parts]


def show(text: str) -> dict[str, dict]:
    """Parse ``systemctl show`` into ``{unit without .service: {"loaded", "active", "state", "sub", "pid",
    …}}``.

    :param text: the output for one or more units; blocks of ``Key=value`` lines with a blank line between.

    ``loaded`` is whether the unit exists here; ``state`` is ActiveState; ``active`` is whether it runs now
    (``active``, ``reloading``, ``activating`` after its start is not over).
    """
    units = {}
    for values in blocks(text):
        if not values.get("Id"):
            continue
        name = values["Id"].removesuffix(".service")
        state = values.get("ActiveState", "")
        units[name] = {
            "loaded": values.get("LoadState") not in ("not-found", "masked", None),
            "active": state in ("active", "reloading"),
            "is_starting": state == "activating"
            or (state in ("inactive", "failed") and bool(values.get("Job"))),
            "is_disabled": values.get("UnitFileState") in ("disabled", "masked"),
            "state": state,
            "sub": values.get("SubState", ""),
            "pid": parse_integer(values.get("MainPID")) or 0,
            "can_reload": values.get("CanReload") == "yes",
            "result": values.get("Result", ""),
            "since": parse_integer(values.get("ActiveEnterTimestampMonotonic")) or 0,
        }
    return units


def is_down(properties: dict[str, str]) -> bool:
    """Return whether a unit is enabled, does not run, and is not about to start, as it is during a boot."""
    is_enabled = properties.get("LoadState") == "loaded" and properties.get("UnitFileState") == "enabled"
    return (
        is_enabled and properties.get("ActiveState") in ("inactive", "failed") and not properties.get("Job")
    )


def task(title: str) -> str | None:
    """Return the UPID of a running PVE task from the process's title, None for any other process."""
    return title.split()[1] if title.startswith(TASK_PREFIX) else None


def is_catching_hangup(status: str) -> bool | None:
    """Return whether a process catches SIGHUP, signal 1, from ``/proc/PID/status``; None if empty."""
    masks = [line.split()[1] for line in split_lines(status) if line.startswith("SigCgt:")]
    return bool(int(masks[0], 16) & 1) if masks else None


def has_pending_reload(log: str) -> bool:
    """Return whether a daemon of PVE has got SIGHUP and has not acted on it yet, from its log."""
    return [line for line in split_lines(log) if line in (SIGNALLED, EXECUTING)][-1:] == [SIGNALLED]


def count_traffic(text: str) -> dict[str, int]:
    """Return ``{interface: bytes received and sent}`` from ``/proc/net/dev``."""
    rows = re.findall(r"(?m)^ *(\S+): *(\d+)(?: +\d+){7} +(\d+)", text)
    return {name: int(received) + int(sent) for name, received, sent in rows}


def parse_pressure(text: str) -> float | None:
    """Return the percentage of the last 10 s in which some task waited, from a file in ``/proc/pressure``."""
    match = re.match(r"some avg10=(\d+\.\d+)", text)
    return float(match[1]) if match else None


def find_port_owner(text: str, address: str, port: int) -> str:
    """Return the program that has bound a port on an address, from ``ss -Hunap``; "" if it names none."""
    places = [f"{host}:{port}" for host in (address, f"[{address}]", "*", "0.0.0.0")]
    for line in split_lines(text):
        if any(place in line for place in places) and '(("' in line:
            return line.split('(("', 1)[1].split('"', 1)[0]
    return ""
