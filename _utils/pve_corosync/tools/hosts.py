"""/etc/hosts: which address the names of the nodes have, and moving them to another one.

pmxcfs takes the first address of the node's own short name that is not 127.* or ::1, at its start, and
exits if there is none; that address is where replication and migration go (source: pmxcfs.c, observed on
real nodes).
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable

from pve_corosync import addresses as ip

_NAME = re.compile(r"[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?\Z")
_BLANK = " \t\r\v\f"
#: what turns a line into a comment while a name is away from its address.
_DISABLED = "# pve-corosync: disabled until {name} is {address} again: "


class HostsError(ValueError):
    """Names or addresses that cannot be put into /etc/hosts; the text has all of them."""


class _Line:
    """One line in pieces: lead, address, (gap, name) pairs, tail with the comment, line end."""

    def __init__(self, raw: str) -> None:
        body, hash_sign, comment = raw.rstrip("\r\n").partition("#")
        self.eol = raw[len(raw.rstrip("\r\n")) :]
        words: list[tuple[str, str]] = re.findall(rf"([{_BLANK}]*)([^{_BLANK}]+)", body)
        self.lead, self.address = words[0] if words else ("", "")
        self.names = words[1:]
        used = sum(len(gap) + len(word) for gap, word in words)
        self.tail = body[used:] + hash_sign + comment
        self.parsed = ip.parse(self.address.split("%")[0])

    def __str__(self) -> str:
        names = "".join(gap + name for gap, name in self.names)
        return self.lead + self.address + names + self.tail + self.eol

    def keys(self) -> list[str]:
        """The names in lower case: the resolver does not look at case."""
        if not self.parsed:
            return []
        return [name.lower() for _, name in self.names]

    def loopback(self) -> bool:
        """Whether pmxcfs would skip the address."""
        return self.parsed is not None and self.parsed.is_loopback

    def version(self) -> int | None:
        """The IP version of the address."""
        return None if self.parsed is None else self.parsed.version

    def drop(self, keys: set[str]) -> list[str]:
        """Remove names; returns those that were there, as they are written."""
        gone = [name for _, name in self.names if name.lower() in keys]
        first = self.names[0][0] if self.names else ""
        self.names = [(gap, name) for gap, name in self.names if name.lower() not in keys]
        if self.names:
            self.names[0] = (first, self.names[0][1])
        return gone


def _lines(data: bytes | str) -> list[_Line]:
    text = data if isinstance(data, str) else data.decode("latin-1")
    return [_Line(raw) for raw in re.findall(r"[^\n]*\n|[^\n]+\Z", text)]


def names(data: bytes | str, wanted: Iterable[str]) -> dict[str, list[str]]:
    """Return the addresses of names, ``{name: [canonical address in file order]}``; no address, empty list.

    :param data: bytes, or str with one character per byte. Lines whose first word is no address are left out,
        as the resolver ignores them.
    :param wanted: names; only the very name counts, as for the resolver (``pve1`` is not
        ``pve1.example.com``).
    """
    rows = [(line.keys(), ip.canonical(line.address)) for line in _lines(data)]
    return {
        name: list(dict.fromkeys(address for names, address in rows if name.lower() in names))
        for name in wanted
    }


def is_dual_stack(data: bytes | str, name: str) -> bool:
    """Return whether a name has both an IPv4 and an IPv6 address, apart from loopback."""
    holding = [line for line in _lines(data) if name.lower() in line.keys() and not line.loopback()]
    return len({line.version() for line in holding}) > 1


def checked(addresses: dict) -> dict[str, str]:
    """Return ``{node: address}`` with the addresses in their usual form.

    :raises HostsError: a name that is no host name, an address that pmxcfs would not take; all at once.
    """
    if not addresses:
        raise HostsError("a mapping {node name: IP address} with at least one entry is needed")
    bad = [f"'{name}' is not a short host name" for name in addresses if not _NAME.match(str(name))]
    for name, address in addresses.items():
        reason = "no IP address" if ip.parse(address) is None else ip.unusable(address)
        if reason:
            bad.append(f"{name}: '{address}' cannot be the node's address ({reason})")
    if bad:
        raise HostsError("; ".join(bad))
    return {str(name): ip.canonical(address) for name, address in addresses.items()}


def move(data: bytes | str, addresses: dict[str, str], version: int | None = None) -> bytes:
    """Return a hosts file in which each name leads to the given address.

    Only lines that hold the names change: a name leaves every other address (loopback too), and its full
    forms (``pve1.example.com``) go with it from the lines where both stand and from loopback lines. Other
    names stay where they are. Comments, order and line ends stay. Moving to where the names are changes
    nothing.

    A name may have an IPv4 and an IPv6 address. While it is moved, the second one is disabled by a comment,
    because the resolver could prefer it. It is enabled again when the name returns.

    :param version: 4 or 6, the address that the resolver prefers now for such a name; default that of the
        given address.
    :raises HostsError: see :func:`checked`.
    """
    lines = _lines(data)
    open_end = bool(lines) and not lines[-1].eol
    eol = lines[0].eol if lines and lines[0].eol else "\n"
    for name, address in checked(addresses).items():
        spared = _switch_second_address(lines, name.lower(), address, version)
        lines = _move(lines, name, address, spared)
    for line in lines:
        line.eol = line.eol or eol
    if open_end:
        lines[-1].eol = ""
    return "".join(str(line) for line in lines).encode("latin-1")


def _switch_second_address(lines: list[_Line], key: str, address: str, version: int | None) -> list[_Line]:
    """Disable or enable the lines of a name's other IP version; return those that must stay unchanged."""
    enabled = _enable(lines, _DISABLED.format(name=key, address=address))
    holding = [line for line in lines if key in line.keys() and not line.loopback()]
    right = [line for line in holding if ip.canonical(line.address) == address]
    wanted = ipaddress.ip_address(address).version
    if right and (enabled or version in (None, wanted)):
        return [line for line in holding if line.version() != wanted]
    if enabled or len({line.version() for line in holding}) < 2:
        return enabled
    current = next(line for line in holding if line.version() == (version or wanted))
    prefix = _DISABLED.format(name=key, address=ip.canonical(current.address))
    staying = right[0] if right else current
    for line in holding:
        if line.version() != staying.version():
            _disable(lines, line, key, prefix)
    return []


def _enable(lines: list[_Line], prefix: str) -> list[_Line]:
    """Take a prefix from all lines that start with it, and return them."""
    enabled = []
    for place, line in enumerate(lines):
        if str(line).startswith(prefix):
            lines[place] = _Line(str(line).removeprefix(prefix))
            enabled.append(lines[place])
    return enabled


def _disable(lines: list[_Line], line: _Line, key: str, prefix: str) -> None:
    """Turn a name's entry into a comment; other names on its line keep their address."""
    forms = _forms([line], key)
    place = lines.index(line)
    if set(line.keys()) - forms:
        lines.insert(place + 1, _Line(f"{prefix}{line.address} {' '.join(line.drop(forms))}"))
    else:
        lines[place] = _Line(prefix + str(line))


def _forms(lines: list[_Line], key: str) -> set[str]:
    """Return the name and its full forms that move with it, in lower case."""
    forms = {key}
    for line in lines:
        if key in line.keys() or line.loopback():
            forms.update(other for other in line.keys() if other.startswith(key + "."))
    return forms


def _anchor(lines: list[_Line], key: str, forms: set[str], address: str) -> tuple[_Line | None, bool]:
    """Return (line whose place the entry takes, whether it has the right address already).

    The right one, else the first that is not loopback, else the first loopback one, else one with a full
    form.
    """
    holding = [line for line in lines if key in line.keys()]
    right = [line for line in holding if ip.canonical(line.address) == address]
    elsewhere = [line for line in holding if not line.loopback()]
    full = [line for line in lines if forms & set(line.keys())]
    return next(iter(right or elsewhere or holding or full), None), bool(right)


def _add(line: _Line, name: str, moved: list[str]) -> None:
    """Put the short name and full forms into a line, those first, as ``hostname -f`` takes the first name."""
    if name.lower() not in line.keys():
        line.names.append((" ", name))
    place = line.keys().index(name.lower())
    missing = [full for full in dict.fromkeys(moved) if full.lower() not in line.keys()]
    gap = line.names[place][0]
    line.names[place : place + 1] = [
        (" " if at else gap, word) for at, word in enumerate([*missing, line.names[place][1]])
    ]


def _move(lines: list[_Line], name: str, address: str, spared: list[_Line]) -> list[_Line]:
    movable = [line for line in lines if line not in spared]
    forms = _forms(movable, name.lower())
    anchor, right = _anchor(movable, name.lower(), forms, address)
    moved: list[str] = []
    result: list[_Line] = []
    for line in lines:
        result.append(line)
        if line in spared:
            continue
        if line is anchor or ip.canonical(line.address) == address or not forms & set(line.keys()):
            continue
        moved += line.drop(forms)
        if not line.names and line.tail.strip():
            line.lead = line.address = ""
            line.tail = line.tail.lstrip(_BLANK)
        elif not line.names:
            result.pop()
    if anchor is None:
        anchor = _Line(f"{address} {name}")
        result.append(anchor)
    elif not right and set(anchor.keys()) - forms:
        gap = anchor.names[0][0]
        own = anchor.drop(forms)
        place = result.index(anchor) + 1
        anchor = _Line(f"{address}{gap}{' '.join(own)}")
        result.insert(place, anchor)
    elif not right:
        anchor.address = address
    _add(anchor, name, moved)
    return result
