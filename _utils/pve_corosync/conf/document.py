"""corosync.conf as a lossless document: read it, change single lines of it, write it back.

A document is its lines; the tree is read again from them after each change, so the two cannot differ.
"""

from __future__ import annotations

import copy
import difflib
import re
from collections.abc import Iterable, Iterator
from itertools import takewhile
from typing import Any

from pve_corosync.conf.grammar import U32, U64, ConfError, Entry, Section, integer, problem, tree
from pve_corosync.texts import decode_utf8, split_lines

PATH = "/etc/corosync/corosync.conf"
RING = re.compile(r"ring(0|[1-9][0-9]*)_addr\Z")
# what corosync, PVE, pcs and crmsh all read back as one value: printable ASCII, no brace, no comment sign
_VALUE = re.compile(r"[!-\"$-z|~]+\Z")
_KEY = re.compile(r"[A-Za-z0-9_/-]+(\.[A-Za-z0-9_/-]+)*\Z")

#: (first line, line after the last, what takes their place)
Edit = tuple[int, int, list[str]]


def diff(old: bytes | str, new: bytes | str, name: str = PATH) -> str:
    """Return the unified diff of two files, empty if they are equal.

    A missing final line end shows as in diff(1).
    """
    sides = [decode_utf8(side) for side in (old, new)]
    before, after = ([line + "\n" for line in side.split("\n")] for side in sides)
    for lines in (before, after):
        last = lines.pop()[:-1]
        if last:
            lines += [f"{last}\n\\ No newline at end of file\n"]
    return "".join(difflib.unified_diff(before, after, f"{name} (old)", f"{name} (new)"))


def diff_changed_lines(old: bytes | str, new: bytes | str, name: str) -> str:
    """Return a unified diff without context, for a file of which only some lines are ours.

    A diff reaches the screen and Salt's job cache, and the other lines may hold a password. A final line end
    that comes or goes is not shown, since its line may be one of those.
    """
    sides = [decode_utf8(side) for side in (old, new)]
    before, after = ([line + "\n" for line in split_lines(side)] for side in sides)
    return "".join(difflib.unified_diff(before, after, f"{name} (old)", f"{name} (new)", n=0))


def pve_number(block: Section) -> str | None:
    """Return the link number that PVE gives an interface block (PVE/Corosync.pm parse_conf), or None."""
    return block.value("linknumber", block.value("ringnumber"))


def items_of(sections: Iterable[Section]) -> Iterator[Entry]:
    for section in sections:
        yield from section.items


def _link_of(block: Section) -> int:
    """Return the link number that corosync gives an interface block; one without linknumber is link 0."""
    return integer(block.value("linknumber") or "0", (0, 255)) or 0


def _line(key: str, value: str | int) -> str:
    """Return ``key: value``, if every reader would read it back as it is.

    :raises ConfError: corosync and PVE would read it differently, or refuse it.
    """
    if not _KEY.match(key) or not _VALUE.match(str(value)):
        raise ConfError(
            f"'{key}: {value}': corosync and PVE would not read that alike; allowed is a key of letters, "
            "digits, '_', '-' and '/', and one word of printable ASCII without '{', '}' and '#'"
        )
    return f"{key}: {value}"


class Document:
    """A corosync.conf that corosync's parser takes; unchanged lines stay byte for byte.

    :param data: the bytes of the file (or str, one character per byte).
    :param name: how errors call the file.
    :raises ConfError: the parser of corosync 3.1.7 would not take the file; with everything that it refuses.
    """

    def __init__(self, data: bytes | str, name: str = PATH) -> None:
        self.name = name
        self._read(data if isinstance(data, str) else bytes(data).decode("latin-1"))

    def _read(self, text: str) -> None:
        read = tree(text)
        if read.problems:
            raise ConfError(read.problems, self.name)
        self.tree = read  #: what corosync makes of the lines (:class:`.conf.grammar.Tree`); it never changes

    # ---- reading -------------------------------------------------------------------------------------------

    @property
    def text(self) -> str:
        """The file as str with one character per byte, the form in which it crosses Salt."""
        return "".join(self.tree.lines)

    def copy(self) -> Document:
        return copy.copy(self)

    def get(self, path: str, default: Any = None) -> Any:
        """Return the value that counts for a path such as ``totem.token``: the last one, or the default."""
        items = self._items(path)
        return items[-1].value if items else default

    def values(self, section: str) -> dict[str, str]:
        """Return the keys directly in a section such as ``totem``, with the values that count."""
        return {item.key: item.value for item in self.tree.items if item.path == f"{section}.{item.key}"}

    def _items(self, path: str) -> list[Entry]:
        return [item for item in self.tree.items if item.path == path]

    @property
    def version(self) -> int:
        """``totem.config_version`` as corosync reads it; 0 if there is none, as corosync takes it."""
        return integer(self.get("totem.config_version", "0"), U64) or 0

    @property
    def cluster_name(self) -> str | None:
        return self.get("totem.cluster_name")

    def interface_blocks(self) -> dict[int, list[Section]]:
        """Return the interface sections by link number; one without linknumber is link 0."""
        blocks: dict[int, list[Section]] = {}
        for section in self.sections("totem.interface"):
            blocks.setdefault(_link_of(section), []).append(section)
        return blocks

    def sections(self, path: str) -> list[Section]:
        """Return the sections of a path such as ``quorum.device``, in file order."""
        return [section for section in self.tree.root.walk() if section.path == path and section.parent]

    @staticmethod
    def _merged(sections: Iterable[Section]) -> dict[str, str]:
        return {item.key: item.value for item in items_of(sections)}

    def _nodes(self) -> list[tuple[str, list[Section], dict[str, str]]]:
        """Return (name, sections, merged keys) of each node in file order.

        Later nodelists override the first. A node without a name goes by ring0_addr, as in pmxcfs.
        """
        by_position: dict[int, list[Section]] = {}
        for position, section in self.tree.node_sections:
            by_position.setdefault(position, []).append(section)
        rows = [(place, sections, self._merged(sections)) for place, sections in sorted(by_position.items())]
        return [
            (keys.get("name") or keys.get("ring0_addr") or f"#{place}", sections, keys)
            for place, sections, keys in rows
        ]

    def node_blocks(self) -> dict[str, tuple[list[Section], dict[str, str]]]:
        """Return {name: (sections, merged keys)}."""
        return {name: (sections, keys) for name, sections, keys in self._nodes()}

    def nodes(self) -> dict[str, dict[str, Any]]:
        """Return ``{name: {"nodeid": int, "votes": int, "addresses": {link: address}}}`` in file order.

        Without a nodeid a node has 0, which knet refuses.
        """
        return {name: _row(keys) for name, _, keys in self._nodes()}

    def rows(self) -> list[dict[str, Any]]:
        """Return ``[{"name": text or None, "nodeid", "votes", "addresses"}]``, also of two with one name."""
        return [{"name": keys.get("name")} | _row(keys) for _, _, keys in self._nodes()]

    def links(self) -> dict[int, dict[str, Any]]:
        """Return ``{link: {"addresses": {node: address}, "options": {key: value}, "interface": bool}}``.

        ``options`` are the keys of the link's interface blocks without linknumber; ``interface`` tells
        whether there is such a block at all.
        """
        addresses: dict[int, dict[str, str]] = {}
        for node, entry in self.nodes().items():
            for link, address in entry["addresses"].items():
                addresses.setdefault(link, {})[node] = address
        blocks = {link: self._merged(sections) for link, sections in self.interface_blocks().items()}
        return {
            link: {
                "addresses": addresses.get(link, {}),
                "options": {k: v for k, v in blocks.get(link, {}).items() if k != "linknumber"},
                "interface": link in blocks,
            }
            for link in sorted({*addresses, *blocks})
        }

    def link_options(self) -> dict[int, dict[str, str]]:
        """Return ``{link: {key: value}}``: the ``options`` of :meth:`links`."""
        return {number: link["options"] for number, link in self.links().items()}

    # ---- changing: all edits of a change at once, so that one that is refused changes nothing --------------

    def set(self, path: str, value: str | int) -> None:
        """Give a path such as ``totem.token`` a value; only the line that counts changes, or one is added.

        Nodes and links have functions of their own. Setting the value that is there changes nothing.

        :raises ConfError: a value that not all readers would read back as it is; a key where a section is, or
            the other way round, which PVE does not take.
        """
        head, _, key = path.rpartition(".")
        line = _line(key, value)
        bad = [problem(one.number, f"'{path}' is a section, not a key") for one in self.sections(path)]
        bad += [
            problem(item.number, f"'{item.path}' is a key, not a section")
            for item in self.tree.items
            if path.startswith(item.path + ".")
        ]
        if bad:
            raise ConfError(bad, self.name)
        items = self._items(path)
        self._edit([self._replace(items[-1], value) if items else self._add(head, key, [line])])

    def remove(self, path: str) -> None:
        """Remove every line of a path such as ``totem.token``, and every section of that path."""
        self._edit(_removal(*self._items(path), *self.sections(path)))

    def update(self, settings: dict[str, str | None]) -> None:
        """Give each path its value, and remove those whose value is None."""
        for path, value in settings.items():
            if value is None:
                self.remove(path)
            else:
                self.set(path, value)

    def set_version(self, version: int) -> None:
        """Set ``totem.config_version`` in every line that has it: pmxcfs takes the first, corosync the last.

        :raises ConfError: not from 1 to 2^64-1 (corosync and pmxcfs take 0 as "no version").
        """
        if not 1 <= version <= U64[1]:
            raise ConfError(f"config_version {version!r}: must be a whole number from 1", self.name)
        self.set("totem.config_version", version)
        self._edit(self._replace(item, version) for item in self._items("totem.config_version"))

    def set_link(self, link: int, addresses: dict[str, str], options: dict[str, str]) -> None:
        """Give a link these addresses, and one interface block with exactly these options.

        Of several blocks that corosync merges one stays, and sections inside it go.

        :param addresses: ``{node name: address}``, one for every node of the file.
        :param options: ``{corosync.conf key: value}`` such as ``{"knet_link_priority": "10"}``.
        :raises ConfError: a missing or unknown node, or a value that cannot be.
        """
        nodes = self.nodes()
        sections = self.node_blocks()
        if odd := sorted(set(nodes) ^ set(addresses)):
            text = f"link {link}: the file and the layout do not both have {', '.join(odd)}"
            raise ConfError(text, self.name)
        new = {name: a for name, a in addresses.items() if nodes[name]["addresses"].get(link) != a}
        edits = self._names(new) + [self._put(sections[n][0], f"ring{link}_addr", a) for n, a in new.items()]
        wanted = dict(sorted({**options, "linknumber": str(link)}.items()))
        blocks = self.interface_blocks().get(link, [])
        if blocks:
            kept = next((block for block in blocks if pve_number(block) == str(link)), blocks[-1])
            others = (block for block in blocks if block is not kept)
            unwanted = (item for item in kept.items if item.key not in wanted)
            edits += _removal(*others, *kept.sections, *unwanted)
            edits += [self._put([kept], key, value) for key, value in wanted.items()]
        else:
            lines = [self._unit() + _line(key, value) for key, value in wanted.items()]
            edits.append(self._add("totem", "interface", ["interface {", *lines, "}"], link))
        self._edit(edits)

    def remove_link(self, link: int) -> None:
        """Remove a link: its addresses and its interface blocks; one that is not there is no error."""
        key = f"ring{link}_addr"
        rows = [item for item in items_of(node for _, node in self.tree.node_sections) if item.key == key]
        names = self._names(name for name, (_, keys) in self.node_blocks().items() if key in keys)
        self._edit(names + _removal(*self.interface_blocks().get(link, []), *rows))

    def set_nodeid(self, name: str, nodeid: int) -> None:
        self._edit([self._put(self.node_blocks()[name][0], "nodeid", nodeid)])

    def remove_node(self, name: str) -> None:
        """Remove a node; one that is not there is no error."""
        self._edit(_removal(*self.node_blocks().get(name, ([], {}))[0]))

    # ---- edits of lines ------------------------------------------------------------------------------------

    def _edit(self, edits: Iterable[Edit]) -> None:
        """Make edits of different places; what is inserted at one place stays in the order given."""
        lines = list(self.tree.lines)
        for first, end, texts in sorted(reversed([*edits]), key=lambda edit: edit[:2], reverse=True):
            lines[first:end] = texts
        if lines != self.tree.lines:
            self._read("".join(lines))

    def _replace(self, item: Entry, value: str | int) -> Edit:
        line = self.tree.lines[item.first]
        start, end = item.span
        if item.value != str(value):
            glue = "" if item.value or line[start - 1 : start] in (" ", "\t") else " "
            line = f"{line[:start]}{glue}{value}{line[end:]}"
        return item.first, item.first + 1, [line]

    def _put(self, sections: list[Section], key: str, value: str | int) -> Edit:
        """The edit that sets a key in the last block that has it, else adds it to the last block."""
        line = _line(key, value)
        items = [item for item in items_of(sections) if item.key == key]
        return self._replace(items[-1], value) if items else self._insert(sections[-1], key, [line])

    def _names(self, names: Iterable[str]) -> list[Edit]:
        """The edits that give nodes without a name the ring0_addr by which they go.

        PVE would rename them with the address, and with two links corosync wants a name.
        """
        blocks = self.node_blocks()
        unnamed = [n for n in names if not blocks[n][1].get("name") and blocks[n][1].get("ring0_addr")]
        return [self._put(blocks[name][0], "name", name) for name in unnamed]

    def _add(self, path: str, key: str, texts: list[str], link: int = 0) -> Edit:
        """The edit that adds lines to the last section of a path, with the sections that are missing."""
        if sections := self.sections(path):
            return self._insert(sections[-1], key, texts, link)
        if path:
            head, _, name = path.rpartition(".")
            return self._add(head, name, [f"{name} {{", *(self._unit() + text for text in texts), "}"])
        lines = self.tree.lines or ["\n"]
        eol = _eol(lines[0])
        last = lines[-1]
        space = ("" if last.endswith("\n") else eol) + (eol if last.strip() else "")
        return len(lines), len(lines), [space, *(text + eol for text in texts)]

    def _insert(self, section: Section, key: str, texts: list[str], link: int = 0) -> Edit:
        """The edit that inserts at the sorted place if a section is sorted (as PVE writes), else at its end.

        An interface block goes among the others, by its link.
        """
        blocks = [block for block in section.sections if block.key == key]
        rows = blocks or section.children
        ranks = [(key, _link_of(block)) for block in blocks] or [(child.key, 0) for child in rows]
        place = sum(rank <= (key, link) for rank in ranks) if ranks == sorted(ranks) else len(rows)
        before = rows[:place] or [*takewhile(lambda child: child is not rows[0], section.children)]
        at = before[-1].last + 1 if before else section.first + 1
        like = next((row for row in rows if isinstance(row, Entry)), rows[0] if rows else None)
        indent = self._indent(like) if like else self._indent(section) + self._unit()
        return at, at, [indent + text + _eol(self.tree.lines[at - 1]) for text in texts]

    def _unit(self) -> str:
        """Return what one level of indentation is in this file; two blanks if nothing shows it."""
        for item in self.tree.items:
            if item.parent.parent:
                outer = self._indent(item.parent)
                inner = self._indent(item)
                return inner[len(outer) :] if inner.startswith(outer) else "  "
        return "  "

    def _indent(self, thing: Entry | Section) -> str:
        line = self.tree.lines[thing.first]
        return line[: len(line) - len(line.lstrip(" \t"))]


def _removal(*things: Entry | Section) -> list[Edit]:
    return [(thing.first, thing.last + 1, []) for thing in things]


def _eol(line: str) -> str:
    return "\r\n" if line.endswith("\r\n") else "\n"


def _row(keys: dict[str, str]) -> dict[str, Any]:
    """Return a node's row from the keys of its blocks."""
    rings = {RING.match(key): value for key, value in sorted(keys.items())}
    return {
        "nodeid": integer(keys.get("nodeid", "0"), U32),
        "votes": integer(keys.get("quorum_votes", "1"), U32),
        "addresses": {int(ring[1]): value for ring, value in rings.items() if ring},
    }


#: ``conf.parse(data)`` is what most callers write.
parse = Document
