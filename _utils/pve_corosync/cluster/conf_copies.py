"""Texts of corosync.conf as the rules look at them: plain data, and on which nodes each of them is."""

from __future__ import annotations

import functools
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from pve_corosync import conf
from pve_corosync.addresses import canonical
from pve_corosync.conf.document import RING
from pve_corosync.conf.grammar import FEW, tree

#: the files of a node, by the key of its facts
FILES = {"local": "local file", "cluster_file": "cluster file"}


@dataclass(frozen=True, eq=False)
class View:
    """What a corosync.conf says, not to be changed; false if corosync would not take the file."""

    taken: bool = False
    version: int = 0
    version_text: str | None = None
    cluster_name: str | None = None
    #: ``[{"name": text or "", "nodeid", "votes", "addresses": {link: address}}]``, also of two with one name
    nodes: list[dict[str, Any]] = field(default_factory=list)
    interfaces: dict[int, dict[str, str]] = field(default_factory=dict)  #: ``{link: {key: value}}``
    totem: dict[str, str] = field(default_factory=dict)
    quorum: dict[str, str] = field(default_factory=dict)
    qdevice: bool = False
    device: dict[str, str] = field(default_factory=dict)  #: by their path in ``quorum.device``
    sections: list[str] = field(default_factory=list)  #: their paths, as ``quorum.device``
    lint: list[dict] = field(default_factory=list)  #: ``[{"line", "text", "reader"}]``

    def __bool__(self) -> bool:
        return self.taken


@functools.lru_cache(maxsize=16)  # the copies of a cluster are one text, nearly always
def read(text: str) -> tuple[View, list[dict]]:
    """Parse a copy, and return what the rules need of it, and the problems of one that does not parse.

    :param text: the file, one character per byte.
    """
    try:
        document = conf.parse(text)
    except conf.ConfError as error:
        visible, invisible = conf.take_out(text)
        return View(), invisible if invisible and not tree(visible).problems else list(error.problems)
    return View(
        taken=True,
        version=document.version,
        version_text=document.get("totem.config_version"),
        cluster_name=document.cluster_name,
        nodes=[row | {"name": row["name"] or ""} for row in document.rows()],
        interfaces={n: link["options"] for n, link in document.links().items() if link["interface"]},
        totem=document.values("totem"),
        quorum=document.values("quorum"),
        qdevice=document.get("quorum.device.model") is not None,
        device={
            item.path.removeprefix("quorum.device."): item.value
            for item in document.tree.items
            if item.path.startswith("quorum.device.")
        },
        sections=list(dict.fromkeys(section.path for section in document.tree.root.walk() if section.path)),
        lint=conf.lint(text),
    ), []


def by_link(nodes: dict[str, dict[str, Any]]) -> dict[int, dict[str, str]]:
    """Return ``{link: {node: canonical address}}`` of the rows of a nodelist."""
    links: dict[int, dict[str, str]] = {}
    for name, row in nodes.items():
        for number, address in row["addresses"].items():
            links.setdefault(number, {})[name] = canonical(address)
    return links


@dataclass(frozen=True, eq=False)
class Text:
    """One distinct text of corosync.conf, and the copies that are it."""

    text: str
    places: list[list[str]] = field(default_factory=list)  #: [node, "local" | "cluster_file"]

    @functools.cached_property
    def view(self) -> View:
        return read(self.text)[0]

    @property
    def version(self) -> int:
        """The version, 0 when it does not parse or holds none (corosync reads a missing one as 0)."""
        return self.view.version

    @functools.cached_property
    def names(self) -> set[str]:
        return {row["name"] for row in self.view.nodes}

    @functools.cached_property
    def links(self) -> dict[int, dict[str, str]]:
        return by_link({row["name"]: row for row in self.view.nodes})

    def where(self) -> str:
        """Return the places as text, e.g. ``local file of pve1, pve2; cluster file of pve1``."""
        nodes = {name: [node for node, kind in self.places if kind == key] for key, name in FILES.items()}
        return "; ".join(f"{name} of {', '.join(rows)}" for name, rows in nodes.items() if rows)


def collect(places: Iterable[tuple[str, str, str | None]]) -> list[Text]:
    """Return the distinct texts of copies.

    :param places: ``(node, "local" | "cluster_file", text)``; None for a copy that is not there.
    """
    texts: dict[str, Text] = {}
    for node, kind, text in places:
        if text is not None:
            texts.setdefault(text, Text(text)).places.append([node, kind])
    return list(texts.values())


def difference(text: str, base: str) -> list[str]:
    """Return what a text says otherwise than the base outside the links, in words, without secrets."""
    ours = _beside_links(conf.hide(base))
    theirs = _beside_links(conf.hide(text))
    paths = [path for path in dict.fromkeys([*ours, *theirs]) if ours.get(path) != theirs.get(path)]
    words = [
        f"{path} is {_values(theirs.get(path))} instead of {_values(ours.get(path))}" for path in paths[:FEW]
    ]
    if len(paths) > FEW:
        words.append(f"{len(paths) - FEW} more")
    return words


def _beside_links(text: str) -> dict[str, list[str]]:
    """Return ``{path: values}`` of everything in a text that is no link and not the version."""
    values: dict[str, list[str]] = {}
    for item in conf.parse(text).tree.items:
        link = item.path.startswith("totem.interface.") or RING.match(item.key)
        if not link and item.path != "totem.config_version":
            values.setdefault(item.path, []).append(item.value)
    return values


def _values(values: list[str] | None) -> str:
    return "not set" if values is None else ", ".join(map(repr, values))
