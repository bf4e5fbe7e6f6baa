"""/etc/hosts: which address the names of the nodes have, and moving them to another one.

pmxcfs takes the first address of the node's own short name that is not 127.* or ::1, at its start, and
exits if there is none; that address is where replication and migration go (source: pmxcfs.c, observed on
real nodes).
"""

from __future__ import annotations

import functools
import itertools
import re
from collections.abc import Iterable

from pve_corosync import addresses as ip

_NAME = re.compile(r"[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?\Z")
_BLANK = " \t\r\v\f"
_WORD = re.compile(rf"[^{_BLANK}]+")
#: what turns a line into a comment while a name is away from its address.
_DISABLED = "# pve-corosync: disabled until {name} is {address} again: "
#: the end of a line that stands in for disabled ones, in memory and in the files of 0.10.0 and older.
_ADDED = " # pve-corosync: added until {name} is {address} again"
#: the same as a line of its own. The web interface refuses to save a file with a comment behind the names
#: (PVE/INotify.pm write_etc_hosts).
_ABOVE = "{note}: the line of {host} below"
_ANY_DISABLED = re.compile(_DISABLED.format(name=r"(\S+)", address=r"(\S+)"))
_ANY_ADDED = re.compile(_ADDED.format(name=r"\S+", address=r"\S+"))
_ANY_ABOVE = re.compile(_ABOVE.format(note=f"({_ANY_ADDED.pattern.lstrip()})", host=r"(\S+)"))


class HostsError(ValueError):
    """Names or addresses that cannot be put into /etc/hosts; the text has all of them."""


class _Line:
    """One line in pieces: lead, address, (gap, name) pairs, tail with the comment, line end."""

    def __init__(self, raw: str) -> None:
        body, hash_sign, comment = raw.rstrip("\r\n").partition("#")
        self.eol = raw[len(raw.rstrip("\r\n")) :]
        words: list[tuple[str, str]] = re.findall(rf"([{_BLANK}]*)({_WORD.pattern})", body.rstrip(_BLANK))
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

    def drop(self, keys: set[str]) -> None:
        """Remove names."""
        first = self.names[0][0] if self.names else ""
        self.names = [(gap, name) for gap, name in self.names if name.lower() not in keys]
        if self.names:
            self.names[0] = (first, self.names[0][1])


def _parse_lines(text: str, keys: Iterable[str]) -> list[_Line]:
    """Return the lines that may concern some names or a note of ours, and each run of other lines as one."""
    words = {"pve-corosync", *keys, *(note[2] for note in _ANY_ABOVE.finditer(text))}
    concern = re.compile("|".join(map(re.escape, words)))
    lines: list[_Line] = []
    raws = re.findall(r"[^\n]*\n", text)
    for is_concerned, run in itertools.groupby(raws, lambda raw: bool(concern.search(raw.lower()))):
        if is_concerned:
            lines += map(_Line, run)
        else:
            lines.append(_Line(""))
            lines[-1].tail = "".join(run)
    return lines


def names(data: bytes | str, wanted: Iterable[str]) -> dict[str, list[str]]:
    """Return the addresses of names, ``{name: [canonical address in file order]}``; no address, empty list.

    :param data: bytes, or str with one character per byte. Lines whose first word is no address are left out,
        as the resolver ignores them.
    :param wanted: names; only the very name counts, as for the resolver (``pve1`` is not
        ``pve1.example.com``).
    """
    index = _index_names(data if isinstance(data, str) else data.decode("latin-1"))
    listed = {
        name: [at for at in index.get(name.lower(), ()) if ip.parse(at.split("%")[0])] for name in wanted
    }
    return {name: list(dict.fromkeys(map(ip.canonical, listed[name]))) for name in listed}


@functools.lru_cache(maxsize=1)  # one gather asks for the nodes, and for each storage
def _index_names(text: str) -> dict[str, list[str]]:
    """Return ``{name in lower case: the first words of its lines}``."""
    index: dict[str, list[str]] = {}
    for line in text.split("\n"):
        words = _WORD.findall(line.partition("#")[0])
        for name in words[1:]:
            index.setdefault(name.lower(), []).append(words[0])
    return index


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


def move(data: bytes | str, addresses: dict[str, str], resolved: dict[str, str] | None = None) -> bytes:
    """Return a hosts file in which each name leads to the given address; the move back restores the bytes.

    A line with only the name and its full forms (``pve1.example.com``) gets the new address. Every other line
    that has one of them is disabled by a comment until the name returns, because the resolver could prefer
    it. Other names keep their addresses. Moving to where the names are changes nothing.

    Two repairs are for good: a name leaves the loopback addresses, and a missing name is added.

    :param resolved: ``{name: address}`` that the resolver prefers for a name with several. For other names
        the first line counts, of the IP version that the resolver prefers; by default of the given address's.
    :raises HostsError: see :func:`checked`.
    """
    wanted = {name.lower(): (name, address) for name, address in checked(addresses).items()}
    text = data if isinstance(data, str) else data.decode("latin-1")
    eol = "\r\n" if text.partition("\n")[0].endswith("\r") else "\n"
    missing_eol = eol if text and not text.endswith("\n") else ""
    lines = _attach_notes(_parse_lines(text + missing_eol, wanted))
    restored = {key: _restore(lines, key) for key in sorted(wanted, reverse=True)}
    homes = {}
    for key, (name, address) in wanted.items():
        homes[key] = restored[key] or _find_current(lines, name, address, resolved or {})
        _repair(lines, name, homes[key], eol)
    for key, (_name, address) in sorted(wanted.items()):
        if homes[key] != address:
            _leave(lines, key, homes[key], address)
    return "".join(map(_format_line, lines)).removesuffix(missing_eol).encode("latin-1")


def _attach_notes(lines: list[_Line]) -> list[_Line]:
    """Return the lines with each note on an added line moved to the end of that line."""
    kept = []
    for place, line in enumerate(lines):
        if not (note := _ANY_ABOVE.match(str(line))):
            kept.append(line)
        elif added := next((later for later in lines[place:] if note[2] in later.keys()), None):
            added.tail += f" {note[1]}"
    return kept


def _format_line(line: _Line) -> str:
    """Return the text of a line; if it is an added one, below its note."""
    note = _ANY_ADDED.search(line.tail)
    if not note or not line.keys():
        return str(line)
    above = _ABOVE.format(note=note[0].lstrip(), host=line.keys()[0])
    return above + line.eol + str(line).replace(note[0], "", 1)


def _list_holding(lines: list[_Line], key: str, address: str | None = None) -> list[_Line]:
    """Return the lines that have a name, apart from loopback; only those with an address, if one is given."""
    holding = [line for line in lines if key in line.keys() and not line.loopback()]
    return [line for line in holding if address in (None, ip.canonical(line.address))]


def _find_current(lines: list[_Line], name: str, wanted: str, resolved: dict[str, str]) -> str:
    """Return the address that a name has now; the wanted one if it has none."""
    listed = [ip.canonical(line.address) for line in _list_holding(lines, name.lower())]
    family = ip.family(next(iter(resolved.values()), wanted))
    return min(listed, key=lambda at: (at != resolved.get(name), ip.family(at) != family), default=wanted)


def _list_forms(lines: list[_Line], key: str) -> dict[str, str]:
    """Return ``{lower case: as written}`` of a name and its full forms on these lines, in their order."""
    words = [word for line in lines for _gap, word in line.names if line.parsed]
    return {word.lower(): word for word in words if word.lower().partition(".")[0] == key}


def _repair(lines: list[_Line], name: str, address: str, eol: str) -> None:
    """Give a name a line with its address, and take it from the loopback lines."""
    key = name.lower()
    forms = _list_forms([line for line in lines if line.loopback()], key)
    loopback = [line for line in lines if line.loopback() and forms.keys() & set(line.keys())]
    anchor = next(iter(_list_holding(lines, key, address)), None)
    if anchor is None and loopback and set(loopback[0].keys()) <= forms.keys():
        anchor = loopback.pop(0)
        anchor.address = address
    elif anchor is None:
        gap = loopback[0].names[0][0] if loopback else " "
        anchor = _Line(f"{address}{gap}{forms.get(key, name)}{eol}")
        lines.insert(lines.index(loopback[0]) + 1 if loopback else len(lines), anchor)
    _add(anchor, name, [full for form, full in forms.items() if form != key])
    for line in loopback:
        line.drop(set(forms))
        if not line.names and line.tail.strip():
            lines[lines.index(line)] = _Line(line.tail.lstrip(_BLANK) + line.eol)
        elif not line.names:
            lines.remove(line)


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


def _leave(lines: list[_Line], key: str, home: str, address: str) -> None:
    """Move a name from one address to another, so that :func:`_restore` can undo it."""
    main = _list_holding(lines, key, home)
    forms = _list_forms(main, key)
    holding = [line for line in lines if forms.keys() & set(line.keys())]
    arrived = _list_holding(lines, key, address)
    is_plain = all(
        line.address == home and set(line.keys()) <= forms.keys() and not _ANY_ADDED.search(line.tail)
        for line in main
    )
    if is_plain and not arrived:
        for line in main:
            line.address = address
        arrived = main
    prefix, suffix = (text.format(name=key, address=home) for text in (_DISABLED, _ADDED))
    for line in (line for line in holding if line not in arrived):
        others = [word for _gap, word in line.names if word.lower() not in forms]
        added = [f"{line.address} {' '.join(others)}"] if others else []
        if line is main[0] and forms.keys() - _list_forms(arrived, key).keys():
            added.append(f"{address} {' '.join(forms.values())}")
        place = lines.index(line)
        lines[place : place + 1] = [_Line(prefix + str(line)), *(_Line(t + suffix + line.eol) for t in added)]


def _restore(lines: list[_Line], key: str) -> str | None:
    """Undo :func:`_leave` if it has disabled lines; return the address that the name had then."""
    notes = [note for line in lines if (note := _ANY_DISABLED.match(str(line))) and note[1] == key]
    if not notes or ip.parse(notes[0][2]) is None:
        return None
    prefix, home = notes[0][0], notes[0][2]
    suffix = _ADDED.format(name=key, address=home)
    enabled = {
        place: _Line(str(line).removeprefix(prefix))
        for place, line in enumerate(lines)
        if str(line).startswith(prefix)
    }
    if not _list_holding([*enabled.values()], key, home):
        for line in _list_holding(lines, key):
            line.address = home
    restored = {word for line in enabled.values() for word in line.keys()}
    lines[:] = [enabled.get(place, line) for place, line in enumerate(lines)]
    for line in [line for line in lines if line.parsed and line.tail.endswith(suffix)]:
        line.drop(restored)
        line.tail = line.tail.removesuffix(suffix)
        if not line.names:  # otherwise somebody has added a name meanwhile
            lines.remove(line)
    return home
