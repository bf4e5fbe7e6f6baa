"""Where the readers of corosync.conf (corosync, PVE, pmxcfs) refuse a file or read it in different ways.

Sources: corosync ``exec/coroparse.c`` and ``exec/totemconfig.c``, PVE/Corosync.pm (parse_conf,
verify_conf), pmxcfs ``cfs-utils.c``. A file without problems is in the intersection of all three.
"""

from __future__ import annotations

import functools
import re
from collections import defaultdict
from collections.abc import Iterator

from pve_corosync.conf.document import RING, Document, items_of, pve_number
from pve_corosync.conf.grammar import MAX_LINK, U64, Entry, Problem, Section, Tree, content_of, problem
from pve_corosync.conf.grammar import tree as tree_of

_VERSION = re.compile(rb"config_version\s*:\s*(\d+)")
_BLANK = re.compile(r"[ \t\n\r\f\v]+")
#: what an editor or a web page leaves in a file, invisible, and corosync takes for letters:
#: its bytes in UTF-8 -> (what it is called, what is meant)
_INVISIBLE = {
    "\xef\xbb\xbf": ("a byte-order mark", ""),
    "\xc2\xa0": ("a hard blank", " "),
    "\xe2\x80\xaf": ("a hard blank", " "),
    "\xe2\x80\x8b": ("a zero-width blank", ""),
}
_ANY_INVISIBLE = re.compile("|".join(_INVISIBLE))
# sections in which a section of one's own is an error from corosync 3.1.10 on, or breaks earlier ones
_CLOSED = (
    "nodelist.node",
    "totem.interface",
    "totem.interface.member",
    "uidgid",
    "logging.logger_subsys",
    "logging.logging_daemon",
)


def take_out(data: str) -> tuple[str, list[Problem]]:
    """Return a file without invisible characters, and a problem for each line and kind."""
    matches = list(_ANY_INVISIBLE.finditer(data))
    lines = {(data.count("\n", 0, match.start()) + 1, _INVISIBLE[match[0]][0]) for match in matches}
    problems = [problem(line, f"{name}, which editors do not show") for line, name in sorted(lines)]
    return _ANY_INVISIBLE.sub(lambda match: _INVISIBLE[match[0]][1], data), problems


def pmxcfs_version(data: bytes | str) -> int:
    """Return the config_version that pmxcfs sees: the first match in the text, in a comment too; 0 if none.

    With 0 pmxcfs ignores the file.
    """
    match = _VERSION.search(data if isinstance(data, bytes) else data.encode("latin-1"))
    return min(int(match[1]), U64[1]) if match else 0


def lint(data: bytes | str) -> list[Problem]:
    """Return everything that a reader of a file would refuse, or read in another way than the others.

    Not looked at: what depends on the node (addresses, keys); ``corosync -t`` on each node does that.

    :param data: bytes, or str with one character per byte.
    :returns: list of ``{"line": number | None, "text": what and why, "reader": "corosync" | "PVE" |
        "pmxcfs"}`` in order of lines; empty if all readers take the file and read it alike.
    """
    raw = data if isinstance(data, bytes) else data.encode("latin-1")
    return [dict(entry) for entry in _lint(raw)]


@functools.lru_cache(maxsize=16)
def _lint(raw: bytes) -> list[Problem]:
    tree = tree_of(raw.decode("latin-1"))
    problems = [*tree.problems, *_bytes(raw), *_words(tree), *_shape(tree), *_pmxcfs(raw, tree)]
    if not tree.problems:
        document = Document(raw)
        problems += [*_start(document), *_links(document), *_pve_links(document)]
    return sorted(problems, key=lambda entry: (entry["line"] is None, entry["line"] or 0))


def _bytes(raw: bytes) -> Iterator[Problem]:
    """What depends on single bytes."""
    for number, line in enumerate(raw.split(b"\n"), 1):
        if b"\0" in line:
            yield problem(number, "NUL byte: corosync reads the line up to it, PVE all of it")
        if b"\xa0" in line and not line.lstrip(b" \t").startswith(b"#"):
            yield problem(number, "byte 0xA0: a blank for corosync from 3.1.8 on, not for 3.1.7")
        try:
            line.decode("utf-8")
        except UnicodeDecodeError:
            yield problem(number, "not UTF-8, but pmxcfs searches the text as UTF-8", "pmxcfs")


def _words(tree: Tree) -> Iterator[Problem]:
    """Compare each line as corosync reads it with the words that PVE makes of it."""
    for section in tree.root.walk():
        for child in section.children:
            if not isinstance(child, Entry) and not child.key:
                continue
            text = content_of(tree.lines[child.first])
            words = [word for word in _BLANK.split(text.split("#", 1)[0]) if word]
            reason = _item(child, text, words) if isinstance(child, Entry) else _header(child, text, words)
            if reason:
                yield problem(child.number, reason, "PVE")


def _item(item: Entry, text: str, words: list[str]) -> str:
    if words == [f"{item.key}:", item.value]:
        return ""
    name = f"'{item.key}'"
    if "#" in text:
        seen = " ".join(words[1:])
        return f"{name}: PVE takes what follows '#' as a comment and reads '{seen}', corosync '{item.value}'"
    if not item.value:
        return f"{name} has no value: PVE takes the next word of the file for it"
    if words[:1] != [f"{item.key}:"]:
        return (
            f"'{text.strip()}': PVE wants a key without blanks, the colon right after it, then a blank, "
            "as in 'key: value'"
        )
    return f"{name}: the value '{item.value}' has blanks, PVE takes one word"


def _header(section: Section, text: str, words: list[str]) -> str:
    if words == [section.key, "{"]:
        return ""
    return f"'{text.strip()}': PVE wants a name, a blank and the brace, as in 'totem {{'"


def _shape(tree: Tree) -> Iterator[Problem]:
    """What sections do to each other."""
    for section in tree.root.walk():
        yield from _twice(section)
        for child in section.children:
            inner = isinstance(child, Section)
            if "." in child.key and (inner or section is tree.root):
                text = "corosync takes the dot for a section in a section, PVE for part of the name"
                yield problem(child.number, f"'{child.key}': {text}", "PVE")
            if inner and section.path in _CLOSED and child.path != "totem.interface.member":
                text = f"a section in '{section.path}': corosync 3.1.10 refuses it or reads it differently"
                text += " from versions before"
                if section.path == "totem.interface" and section.value("knet_transport"):
                    text += ", 3.1.7 aborts on it beside knet_transport"
                yield problem(child.number, text)


def _twice(section: Section) -> Iterator[Problem]:
    """Sections that PVE does not take a second time, and keys that are sections too."""
    kinds: dict[str, set[type]] = defaultdict(set)
    for child in section.children:
        before = kinds[child.key]
        many = child.key in ("node", "interface") and Entry not in before
        if Section in before if isinstance(child, Entry) else before and not many:
            text = f"'{child.key}' is there already in '{section.path or 'the file'}'"
            yield problem(child.number, f"{text}: corosync takes both, PVE refuses that", "PVE")
        before.add(type(child))


def _pmxcfs(raw: bytes, tree: Tree) -> Iterator[Problem]:
    """Whether pmxcfs finds the version that corosync reads."""
    last = next((item for item in reversed(tree.items) if item.path == "totem.config_version"), None)
    match = _VERSION.search(raw)
    if not match:
        text = "no 'config_version: <number>' that pmxcfs could find: it ignores the file"
        yield problem(last.number if last else None, text, "pmxcfs")
        return
    line = raw.count(b"\n", 0, match.start()) + 1
    first = match[1].decode()
    if not last or last.number != line or last.value.lstrip("0") != first.lstrip("0"):
        text = f"pmxcfs takes the first 'config_version: {first}' in the text, corosync reads "
        yield problem(line, text + (f"'{last.value}' in line {last.number}" if last else "none"), "pmxcfs")


def _start(document: Document) -> Iterator[Problem]:
    """What corosync refuses when it starts, though its parser takes it."""
    for path, default, allowed in (
        ("totem.version", "missing", ("2",)),
        ("totem.transport", "knet", ("knet", "udpu", "udp")),
        ("totem.link_mode", "passive", ("passive", "active", "rr")),
    ):
        value = document.get(path, default)
        if value not in allowed:
            line = max((item.number for item in document.tree.items if item.path == path), default=None)
            yield problem(line, f"'{path}' is {value}, must be {' or '.join(allowed)}")
    blocks = document.node_blocks()
    ids = defaultdict(list)
    if not blocks:
        yield problem(None, "no node in the nodelist")
    if len(blocks) < len({position for position, _ in document.tree.node_sections}):
        yield problem(None, "two nodes have the same name: PVE keeps only the last", "PVE")
    for name, node in document.nodes().items():
        ids[node["nodeid"]].append(name)
        if not node["nodeid"]:
            yield problem(blocks[name][0][-1].number, f"node '{name}' has no nodeid, knet needs one from 1")
    for nodeid, names in ids.items():
        if nodeid and len(names) > 1:
            yield problem(None, f"nodes {', '.join(names)} have the same nodeid {nodeid}")


def _links(document: Document) -> Iterator[Problem]:
    """Addresses and interface blocks, as corosync sees them when it starts."""
    nodes = document.node_blocks()
    for name, (sections, _) in nodes.items():
        for item in items_of(sections):
            ring = RING.match(item.key)
            if re.match(r"(ring|link)\d+_addr\Z", item.key) and (not ring or int(ring[1]) > MAX_LINK):
                yield problem(item.number, f"'{item.key}': links are ring0_addr to ring{MAX_LINK}_addr")
            elif ring and not item.value:
                yield problem(item.number, f"node '{name}': '{item.key}' has no address")
    addresses = {name: set(entry["addresses"]) for name, entry in document.nodes().items()}
    every = set().union(*addresses.values())
    for name, (sections, keys) in nodes.items():
        line = sections[-1].number
        missing = ", ".join(map(str, sorted(every - addresses[name])))
        if missing:
            yield problem(line, f"node '{name}' has no address for link {missing}, others have")
        if len(every) > 1 and not keys.get("name"):
            yield problem(line, f"node '{name}' has no 'name': with two links or more corosync wants one")
    for link, sections in document.interface_blocks().items():
        if link not in every and any(section.value("bindnetaddr") for section in sections):
            text = f"'bindnetaddr' for link {link}, for which no node has an address"
            yield problem(sections[-1].number, f"{text}: corosync refuses to start with that")


def _pve_links(document: Document) -> Iterator[Problem]:
    """Interface blocks as PVE sees them: by linknumber, else by ringnumber (PVE/Corosync.pm)."""
    blocks = document.interface_blocks()
    mixed = set[str | None]()
    of_pve: dict[str | None, list[Section]] = defaultdict(list)
    for link, sections in blocks.items():
        for section in sections:
            number = pve_number(section)
            of_pve[number].append(section)
            if number != str(link):
                mixed |= {str(link), number}
                text = f"interface block that is for link {link} to corosync, and for link {number or 'none'}"
                text += " to PVE: set linknumber"
                yield problem(section.number, text, "PVE")
    for number, sections in of_pve.items():
        for section in sorted(sections, key=lambda one: one.number)[1:]:
            text = f"second interface block for link {number or 'none'}: PVE keeps only the last"
            yield problem(section.number, text, "PVE")
    links = {link for link, entry in document.links().items() if entry["addresses"] and link <= MAX_LINK}
    for link in range(MAX_LINK + 1):
        number = str(link)
        if number in mixed:
            continue
        if blocks and link in links and number not in of_pve:
            text = f"link {link} has addresses but no interface block, other links have"
            yield problem(None, f"{text}: PVE refuses to add a node", "PVE")
        elif link not in links and number in of_pve:
            text = f"interface block for link {link}, but no node has an address for it"
            yield problem(of_pve[number][-1].number, f"{text}: PVE refuses to add a node", "PVE")
