"""Links of a document and of a layout: what makes two the same to corosync, and how a document gets them."""

from __future__ import annotations

import functools
from collections.abc import Collection, Iterable
from typing import NamedTuple

from pve_corosync.addresses import canonical
from pve_corosync.conf.document import Document
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.layout import Layout, Link
from pve_corosync.pillar.link_options import DEFAULT_PORT
from pve_corosync.texts import parse_integer


class Addresses(tuple):
    """The addresses of a link, ``((node, address), …)`` sorted by node, and as a dict besides."""

    of: dict[str, str]

    def __new__(cls, rows: Iterable[tuple[str, str]]) -> Addresses:
        self = super().__new__(cls, rows)
        self.of = dict(self)
        return self


class Signature(NamedTuple):
    """What makes a link the same link to corosync."""

    addresses: Addresses
    port: str = ""  #: "" is the default of the link's number
    transport: str = "udp"


#: ``{link: ({node: address}, {corosync.conf key: value})}``
Links = dict[int, tuple[dict[str, str], dict[str, str]]]


def port_of(number: int, sig: Signature) -> int:
    """UDP port of one link (corosync.conf(5): 5405 + link number)."""
    return int(sig.port) if sig.port else DEFAULT_PORT + number


def signature(number: int, addresses: dict[str, str], options: dict[str, str]) -> Signature:
    """Return the signature of a link.

    :param number: its number; a port that is the default of that number counts as none.
    :param addresses: ``{node: address}``. :param options: keys of corosync.conf.
    """
    rows = Addresses(sorted((node, canonical(a)) for node, a in addresses.items()))
    port = parse_integer(options.get("mcastport"))
    text = "" if port in (None, DEFAULT_PORT + number) else str(port)
    return Signature(rows, text, str(options.get("knet_transport") or "udp"))


def signatures(doc: Document) -> dict[int, Signature]:
    return {n: signature(n, link["addresses"], link["options"]) for n, link in doc.links().items()}


#: of how many pings knet shows the average latency, unless the layout says so. It calculates in whole
#: numbers: with its own 2048, a link that becomes slower by some milliseconds hardly shows it (measured).
PRECISION = {"knet_ping_precision": "64"}


def goal_links(layout: Layout, yielding: Collection[int] | None = None) -> Links:
    """The links of a layout, as :func:`document` takes them.

    :param yielding: those that get the timers of ``leave_lossy_links``; by default as if all links work.
    """
    yielding = lossy_links.list_yielding(layout) if yielding is None else yielding
    return {
        n: (dict(link.addresses), PRECISION | _options(link, n in yielding))
        for n, link in layout.links.items()
    }


def _options(link: Link, yields: bool) -> dict[str, str]:
    options = {key: str(value) for key, value in link.options.items()}
    return lossy_links.add_timers(options) if yields else options


def settings(layout: Layout) -> dict[str, str | None]:
    """``{path: text or None}`` of what a layout sets besides its links; what is None is not to be there.

    Those are keys of totem, and the section of a quorum device if ``orch.device`` is at work (``settings`` of
    the layout): no other command adds, changes or drops one.
    """
    totem = {f"totem.{key}": value for key, value in layout.totem.items()}
    return totem | layout.settings


def document(
    base: Document, wanted: Links, version: int, settings: dict[str, str | None] | None = None
) -> Document:
    """Return a copy of a document with exactly these links, each with its interface block, and this version.

    :param base: everything in it that is not a link keeps its bytes.
    :param settings: ``{path: value}`` such as ``totem.token``; with None the key or the section goes.
    :raises ConfError: what a file cannot hold.
    """
    links = tuple((n, tuple(ends.items()), tuple(options.items())) for n, (ends, options) in wanted.items())
    return _edit_text(base.text, base.name, links, version, tuple((settings or {}).items())).copy()


@functools.lru_cache(maxsize=64)  # one status plans the same steps for many layouts and outages
def _edit_text(text: str, name: str, links: tuple, version: int, settings: tuple) -> Document:
    result = Document(text, name)
    for number in sorted(result.links().keys() - {link[0] for link in links}):
        result.remove_link(number)
    for number, addresses, options in sorted(links):
        result.set_link(number, dict(addresses), dict(options))
    result.update(dict(settings))
    result.set_version(version)
    return result


#: keys of an interface block that knet leaves unused (corosync.conf(5)); clusters of before PVE 6 have them.
UNUSED = ("bindnetaddr", "mcastaddr", "broadcast", "ttl")


def is_goal(doc: Document, layout: Layout, yielding: Collection[int] | None = None) -> bool:
    """Whether a document has the links of a layout, with exactly its options, and nothing else.

    What does nothing is no difference: unused keys, and a file without any interface block, which PVE takes
    too (verify_conf wants a block for every link, or none). Nor is what :func:`has_options`
    passes over. A file that is written for another reason is put right in that, too (:func:`document`).

    :param yielding: as for :func:`goal_links`.
    """
    yielding = lossy_links.list_yielding(layout) if yielding is None else yielding
    links = doc.links()
    if links.keys() != layout.links.keys() or differing(doc, layout):
        return False
    blocks = any(link["interface"] for link in links.values())
    for number, wanted in layout.links.items():
        have = links[number]
        if _canonical(have["addresses"]) != _canonical(wanted.addresses) or have["interface"] != blocks:
            return False
        if not has_options(_in_use(number, have["options"]), wanted, number in yielding):
            return False
    return True


def has_options(options: dict[str, str], wanted: Link, yields: bool = False) -> bool:
    """Whether these are the options of a link of a layout, with or without the precision that is ours.

    :param yields: it must have the timers of ``leave_lossy_links``, too.
    """
    goal = _options(wanted, yields)
    ours = {} if PRECISION.keys() & goal.keys() else PRECISION
    return ours | options == ours | goal


def differing(doc: Document, layout: Layout) -> dict[str, str | None]:
    """What of :func:`settings` a document has otherwise."""
    return {
        path: value
        for path, value in settings(layout).items()
        if doc.get(path) != value or (value is None and doc.sections(path))
    }


def _canonical(addresses: dict[str, str]) -> dict[str, str]:
    return {node: canonical(address) for node, address in addresses.items()}


def _in_use(number: int, options: dict[str, str]) -> dict[str, str]:
    """The options that do something: ``ringnumber`` is the link number itself."""
    return {
        key: value
        for key, value in options.items()
        if key not in UNUSED and (key, value) != ("ringnumber", str(number))
    }
