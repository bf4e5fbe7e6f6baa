"""/etc/hosts: which address the names of the nodes have, and moving them to another one.

pmxcfs takes the first address of the node's own short name that is not 127.* or ::1, at its start, and
exits if there is none; that address is where replication and migration go (source: pmxcfs.c, observed on
real nodes).
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from pve_corosync import addresses as ip

_NAME = re.compile(r"[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?\Z")
_BLANK = " \t\r\v\f"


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


def move(data: bytes | str, addresses: dict[str, str]) -> bytes:
    """Return a hosts file in which each name has exactly the given address.

    Only lines that hold the names change: a name leaves every other address (loopback, IPv6), and its full
    forms (``pve1.example.com``) go with it from the lines where both stand and from loopback lines. Other
    names stay where they are. Comments, order and line ends stay. Moving to where the names are changes
    nothing.

    :raises HostsError: see :func:`checked`.
    """
    lines = _lines(data)
    open_end = bool(lines) and not lines[-1].eol
    eol = lines[0].eol if lines and lines[0].eol else "\n"
    for name, address in checked(addresses).items():
        lines = _move(lines, name, address)
    for line in lines:
        line.eol = line.eol or eol
    if open_end:
        lines[-1].eol = ""
    return "".join(str(line) for line in lines).encode("latin-1")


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


def _move(lines: list[_Line], name: str, address: str) -> list[_Line]:
    forms = _forms(lines, name.lower())
    anchor, right = _anchor(lines, name.lower(), forms, address)
    moved: list[str] = []
    result: list[_Line] = []
    for line in lines:
        result.append(line)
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
