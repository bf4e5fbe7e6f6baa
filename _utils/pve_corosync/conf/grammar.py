"""The grammar of corosync.conf, as the corosync daemon reads it.

Source of every rule: corosync 3.1.7, ``exec/coroparse.c`` (reader, typed keys) and ``exec/icmap.c`` (key
names).
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

#: ``{"line": number or None, "text": what is wrong, "reader": which program minds}``
Problem = dict[str, Any]
Bounds = tuple[int, int]

MAX_LINE = 511  # what fgets takes into a buffer of 512 bytes, the line end included
KEYNAME_MAX = 255
#: what pmxcfs takes in one file (pve-cluster memdb.h, MEMDB_MAX_FILE_SIZE).
MAX_FILE = 2**20
#: so many problems of one file are reported; the rest is a number.
FEW = 10
MAX_LINK = 7

U8 = (0, 255)
U16 = (0, 65535)
U32 = (0, 4294967295)
I32 = (-2147483648, 2147483647)
U64 = (0, 18446744073709551615)

#: switches of votequorum
SWITCHES = (
    "two_node",
    "expected_votes_tracking",
    "allow_downscale",
    "wait_for_all",
    "auto_tie_breaker",
    "last_man_standing",
)
#: section -> key -> its range; in the sections of a node and of resources a key counts at any depth
NUMBERS: dict[str, dict[str, Bounds]] = {
    "totem": dict.fromkeys(
        """version nodeid threads token token_coefficient token_retransmit token_warning hold
        token_retransmits_before_loss_const join send_join consensus merge downcheck fail_recv_const
        seqno_unchanged_const rrp_token_expired_timeout rrp_problem_count_timeout rrp_problem_count_threshold
        rrp_problem_count_mcast_threshold rrp_autorecovery_check_timeout heartbeat_failures_allowed
        max_network_delay window_size max_messages miss_count_const knet_pmtud_interval knet_mtu
        knet_compression_threshold netmtu""".split(),
        U32,
    )
    | {"knet_compression_level": I32, "config_version": U64},
    "totem.interface": dict.fromkeys(("linknumber", "ttl", "knet_link_priority"), U8)
    | dict.fromkeys(
        ("knet_ping_interval", "knet_ping_timeout", "knet_ping_precision", "knet_pong_count"), U32
    )
    | {"mcastport": U16},
    "quorum": dict.fromkeys(SWITCHES, U8)
    | dict.fromkeys(("expected_votes", "votes", "last_man_standing_window", "leaving_timeout"), U32),
    "quorum.device": {"timeout": U32, "sync_timeout": U32, "votes": U32, "master_wins": U8},
    "nodelist.node": {"nodeid": U32, "quorum_votes": U32},
    "resources": {"watchdog_timeout": U32},
    "resources.system": {"poll_period": U64},
    "resources.system.memory_used": {"poll_period": U64},
    "resources.process": {"poll_period": U64},
    "resources.process.memory_used": {"poll_period": U64},
}
#: after 3.1.10 Corosync takes what libknet lists (``libknet/crypto.c``), before only the first four.
CIPHERS = """none aes256 aes192 aes128 aes256-ctr aes192-ctr aes128-ctr aes-256-ctr aes-192-ctr aes-128-ctr
    aes-256-cbc aes-192-cbc aes-128-cbc""".split()
WORDS = {
    "totem": {
        "ip_version": ("ipv4", "ipv6", "ipv6-4", "ipv4-6"),
        "crypto_model": ("nss", "openssl"),
        "crypto_cipher": tuple(CIPHERS),
        "crypto_hash": ("none", "md5", "sha1", "sha256", "sha384", "sha512"),
        "knet_compression_model": ("zlib", "lz4", "lz4hc", "lzo2", "lzma", "bzip2", "zstd"),
    },
    "system": {
        "qb_ipc_type": ("native", "shm", "socket"),
        "sched_rr": ("yes", "no"),
        "move_to_root_cgroup": ("yes", "no", "auto"),
        "allow_knet_handle_fallback": ("yes", "no"),
    },
}
#: sections that set which keys are allowed in them and in those inside
STATES = frozenset(
    """totem system logging.logger_subsys logging.logging_daemon uidgid totem.interface
    totem.interface.member quorum quorum.device nodelist nodelist.node resources resources.system
    resources.system.memory_used resources.process resources.process.memory_used""".split()
)

_NAME = re.compile(r"[A-Za-z0-9._/:-]*\Z")
_INTEGER = re.compile(r"[ \t\n\v\f\r]*([+-]?[0-9]+)\Z")


def problem(line: int | None, text: str, reader: str = "corosync") -> Problem:
    """Return one problem as plain data: line number or None, what is wrong, which program minds."""
    return {"line": line, "text": text, "reader": reader}


def first_few(problems: Sequence[Problem]) -> list[Problem]:
    """Return the first problems, and one that says how many more there are; a damaged file has thousands."""
    if len(problems) <= FEW + 1:
        return list(problems)
    rest = problems[FEW:]
    readers = sorted({one["reader"] for one in rest}, key=lambda reader: reader == "PVE")
    return [*problems[:FEW], problem(rest[0]["line"], f"and {len(rest)} more problems from here", readers[0])]


class ConfError(ValueError):
    """A corosync.conf, or a change of one, that a reader would refuse; ``.problems`` lists all of them."""

    def __init__(self, problems: str | Iterable[Problem], name: str = "corosync.conf") -> None:
        self.problems = [problem(None, problems)] if isinstance(problems, str) else list(problems)
        super().__init__(
            "; ".join(
                f"{name}{':' + str(p['line']) if p['line'] else ''}: {p['text']} ({p['reader']})"
                for p in self.problems
            )
        )


@dataclass(eq=False)
class Entry:
    """One ``key: value`` line: its index, its number for people, where in it the value starts and ends."""

    path: str
    key: str
    value: str
    first: int
    span: tuple[int, int]
    parent: Section
    number: int

    @property
    def last(self) -> int:
        """Its only line, as sections have a first and a last one."""
        return self.first


@dataclass(eq=False)
class Section:
    """One section with its children in file order; ``first`` and ``last`` are line indices."""

    key: str
    path: str
    first: int
    parent: Section | None
    #: the path that sets which keys are allowed: this section's, or that of one around it.
    state: str
    number: int = 0
    last: int = -1
    children: list[Entry | Section] = field(default_factory=list)

    @property
    def items(self) -> list[Entry]:
        """The ``key: value`` lines directly inside, in file order."""
        return [child for child in self.children if isinstance(child, Entry)]

    @property
    def sections(self) -> list[Section]:
        """The sections directly inside, in file order."""
        return [child for child in self.children if isinstance(child, Section)]

    def value(self, key: str, default: str | None = None) -> str | None:
        """Return the value of a key of this block, the last one if there are several."""
        values = [item.value for item in self.items if item.key == key]
        return values[-1] if values else default

    def walk(self) -> Iterator[Section]:
        """Yield this section and all inside it, in file order."""
        ahead = [self]
        while ahead:
            section = ahead.pop()
            yield section
            ahead += reversed(section.sections)


def split_lines(data: str) -> list[str]:
    """Cut a file where corosync's line buffer cuts it; joined again the pieces are the file."""
    pieces = []
    for line in data.split("\n"):
        line += "\n"
        pieces += [line[at : at + MAX_LINE] for at in range(0, len(line), MAX_LINE)]
    pieces[-1] = pieces[-1][:-1]  # the last piece has no line end of its own
    return pieces if pieces[-1] else pieces[:-1]


@functools.lru_cache(maxsize=4096)
def integer(text: str, bounds: Bounds) -> int | None:
    """Return the number that corosync makes of a value, or None if it refuses it.

    :param bounds: (lowest, highest); for :data:`U64` a minus sign wraps around, as strtoull does.
    """
    match = _INTEGER.match(text)
    if not match:
        return None
    number = int(match[1])
    if bounds == U64 and -U64[1] <= number < 0:
        number += U64[1] + 1
    return number if bounds[0] <= number <= bounds[1] else None


def content_of(piece: str) -> str:
    """Return what corosync sees of a line: up to a NUL, without line end and trailing blanks."""
    return piece.partition("\0")[0].removesuffix("\n").removesuffix("\r").rstrip(" \t")


@functools.lru_cache(maxsize=8192)  # the files of a plan share nearly all their lines
def _kind(piece: str) -> tuple[str, str]:
    """Return the content of a line, and what it is: one of ``{:}?``, "" of a line that says nothing."""
    text = content_of(piece)
    bare = text.strip(" \t")
    return text, next((mark for mark in "{:}" if mark in text), "?") if bare and bare[0] != "#" else ""


@functools.lru_cache(maxsize=16)  # the copies of a cluster are one text, nearly always
def says_nothing(data: str) -> bool:
    """Tell whether a file has only blank lines and comments; a crash can leave it empty, or full of NULs."""
    return not any(_kind(piece)[1] for piece in split_lines(data))


@functools.lru_cache(maxsize=8192)
def _cut(text: str, mark: str) -> tuple[str, str, int]:
    """Split at the first mark: the name before it, what follows, its offset.

    Corosync strips blanks from a name, then closing colons and braces, but never the first character.
    """
    at = text.index(mark) + 1
    while at < len(text) and text[at] in " \t":
        at += 1
    name = text[: at - 1].lstrip(" \t")
    return name[:1] + name[1:].rstrip(" \t:{"), text[at:], at


class Tree:
    """What corosync makes of a file: sections, nodes by position, interfaces by link, every problem."""

    def __init__(self, data: str) -> None:
        self.root = Section("", "", -1, None, "")
        self.lines: list[str] = []
        self.items: list[Entry] = []
        self.node_sections: list[tuple[int, Section]] = []  # with its position
        if len(data) > MAX_FILE:
            text = f"the file has {len(data) / MAX_FILE:.1f} MiB or more; pmxcfs takes 1 MiB"
            self.problems = [problem(None, text, "pmxcfs")]
            return
        self.lines = split_lines(data)
        self.problems = []
        self._at = self.root
        self._node = self._too_deep = 0
        self._overlong = False
        self._number = 1
        for index, piece in enumerate(self.lines):
            self._line(index, piece)
            self._number += piece.endswith("\n")
        if self._at is not self.root:
            self._number -= self.lines[-1].endswith("\n")
            self._bad(f"section '{self._at.path[:40]}' is not closed: '}}' missing")
        self.problems = first_few(self.problems)

    def _bad(self, text: str) -> None:
        self.problems.append(problem(self._number, text))

    def _line(self, index: int, piece: str) -> None:
        if self._overlong:  # corosync stopped at the overlong line; what is left of it is no line
            self._overlong = not piece.endswith("\n")
            return
        visible = piece.partition("\0")[0]
        open_end = index == len(self.lines) - 1 and piece[-1] != "\n"
        if visible and not visible.endswith("\n") and not (open_end and len(piece) < MAX_LINE):
            self._overlong = not piece.endswith("\n")
            self._bad("line longer than 510 bytes" if "\0" not in piece else "NUL byte in the line")
            return
        text, mark = _kind(piece)
        if self._too_deep:  # corosync stopped there, and each level would be a longer path
            self._too_deep += {"{": 1, "}": -1}.get(mark, 0)
        elif mark == ":":
            self._item(index, text)
        elif mark == "{":
            self._open(index, text)
        elif mark == "}":
            self._close(index, text)
        elif mark:
            self._bad(f"'{text.strip()}' is neither a section, a 'key: value' nor a closing brace")

    def _open(self, index: int, text: str) -> None:
        name, after, _ = _cut(text, "{")
        path = f"{self._at.path}.{name}" if self._at.path else name
        if not name:
            self._bad("'{' without a section name before it")
        elif after:
            self._bad(
                f"'{after}' after the opening brace of section '{name}'"
                " (a '{' anywhere opens a section, in a value too)"
            )
            if "}" in after or ":" in text.partition("{")[0]:
                return
        if len(self._at.path) + len(name) + 1 >= KEYNAME_MAX:
            self._bad(f"the path of section '{name[:40]}' is longer than {KEYNAME_MAX} bytes")
            self._too_deep = 1
            return
        state = path if path in STATES else self._at.state
        section = Section(name, path, index, self._at, state, self._number, index)
        if path == "nodelist":
            self._node = 0
        self._at.children.append(section)
        self._at = section

    def _close(self, index: int, text: str) -> None:
        if text.strip(" \t") != "}":
            self._bad(f"'{text.strip()}': a closing brace stands alone on its line")
            return
        section = self._at
        if section.parent is None:
            self._bad("closing brace without an open section")
            return
        section.last = index
        if section.state in ("logging.logger_subsys", "logging.logging_daemon"):
            self._logger(section)
        elif section.state == "nodelist.node":
            if section.path == "nodelist.node":
                self.node_sections.append((self._node, section))
            self._node += 1
        self._at = section.parent

    def _logger(self, section: Section) -> None:
        wanted = ("subsys",) if section.state == "logging.logger_subsys" else ("name", "subsys")
        if section.value(wanted[0]) is None:
            self._bad(f"section '{section.path}' has no '{wanted[0]}'")
            return
        middle = [value for key in wanted if (value := section.value(key)) is not None]
        names = [item.key for item in section.items if item.key not in wanted] or [""]
        for name in names:
            self._name(".".join([section.path, *middle, name])[: KEYNAME_MAX - 1])

    def _item(self, index: int, text: str) -> None:
        key, value, at = _cut(text, ":")
        if len(self._at.path) + len(key) + 1 >= KEYNAME_MAX:
            self._bad(f"the path of key '{key[:40]}' is longer than {KEYNAME_MAX} bytes")
            return
        path = f"{self._at.path}.{key}" if self._at.path else key
        item = Entry(path, key, value, index, (at, len(text)), self._at, self._number)
        self._at.children.append(item)
        self.items.append(item)
        self._value(item)

    def _value(self, item: Entry) -> None:
        state = item.parent.state
        path = item.path
        key = item.key
        value = item.value
        exact = path == f"{state}.{key}"
        at_any_depth = state.startswith(("nodelist.node", "resources"))
        bounds = NUMBERS.get(state, {}).get(key) if exact or at_any_depth else None
        allowed = WORDS.get(state, {}).get(key) if exact else None
        if bounds and integer(value, bounds) is None:
            self._bad(
                f"'{path}' is '{value}', must be a whole number from {bounds[0]} to {bounds[1]}"
                + (" (corosync before 3.1.10 aborts on this)" if bounds == U64 else "")
            )
        elif allowed and value not in allowed:
            self._bad(f"'{path}' is '{value}', must be one of {', '.join(allowed)}")
        elif state == "uidgid":
            if key not in ("uid", "gid"):
                self._bad(f"'{key}' in section 'uidgid': only uid and gid are allowed")
            elif not value or integer(value, (0, 4294967294)) is None and integer(value, U64) is not None:
                self._bad(f"'{path}' is '{value}', must be a name or a number from 0 to 4294967294")
        elif state == "totem.interface.member" and key != "memberaddr":
            self._bad(f"'{key}' in section 'totem.interface.member': only memberaddr is allowed")
        elif bounds or state in ("totem.interface.member", "logging.logger_subsys", "logging.logging_daemon"):
            return
        elif state == "nodelist.node":
            self._name(f"nodelist.node.{self._node}.{key}"[: KEYNAME_MAX - 1])
        else:
            self._name(path)

    def _name(self, path: str) -> None:
        """Check what corosync stores under: at least three characters, all of them from its set."""
        if len(path) < 3 or not _NAME.match(path):
            self._bad(
                f"corosync cannot store a key under the name '{path}': "
                "3 to 255 characters of A-Z a-z 0-9 . _ / : -"
            )


@functools.lru_cache(maxsize=16)
def tree(data: str) -> Tree:
    """Return the tree of a file; one that was read a moment ago is not read again, for trees never change."""
    return Tree(data)
