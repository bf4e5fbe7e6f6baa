"""Derived layouts: the pillar's layout without some networks. Pure.

The name is the whole definition: ``avoid-bond1``, or ``avoid-eno3+eno4-via-vmbr0``. So the master, highstate
and a masterless run get the same layout from a name and the pillar, and nothing else has to be stored.

Only what is on an avoided network moves. Its link keeps its number and becomes the last backup, so that the
repair shows. The network behind ``via`` gets the node names if they must move, and a link if none is left.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from itertools import chain

from pve_corosync import addresses as ip
from pve_corosync.pillar.layout import Layout, Link
from pve_corosync.pillar.link_options import MAX_LINK, OPTIONS

PREFIX = "avoid-"
VIA = "-via-"
AND = "+"  # no name of a network has it
PRIORITY = OPTIONS["priority"].conf


class Layouts(dict[str, Layout]):
    """The layouts that the pillar defines, by name. ``layouts[name]`` also returns a derived one."""

    def __init__(self, layouts: Mapping[str, Layout], base: str) -> None:
        super().__init__(layouts)
        self.base = base  #: the pillar's layout

    def __missing__(self, name: str) -> Layout:
        if layout := derive_named(self[self.base], name):
            return layout
        raise KeyError(name)

    def has(self, name: str) -> bool:
        """Return whether a layout is defined or can be derived."""
        return name in self or derive_named(self[self.base], name) is not None


def derive_layouts(base: Layout, avoided: Collection[str]) -> list[Layout]:
    """Return every layout that avoids these networks of the pillar: one for each possible substitute.

    :param base: the pillar's layout.
    """
    names = [name for name in sorted(base.networks) if name in avoided]
    if not names:
        return []
    if base.primary not in names and not _are_all_links_avoided(base, names):
        return [_derive(base, names, "")]
    return [_derive(base, names, via) for via in _list_usable_networks(base) if via not in names]


def derive_named(base: Layout, name: str) -> Layout | None:
    """Return the derived layout of this name, None if there is none."""
    layouts = derive_layouts(base, parse_avoided(name, base.networks))
    return next((layout for layout in layouts if layout.name == name), None)


def parse_avoided(name: str, networks: Collection[str]) -> list[str]:
    """Return the networks that a layout of this name avoids; none if it is not the name of a derived one."""
    if not name.startswith(PREFIX):
        return []
    for ending in ("", *(VIA + network for network in networks)):
        avoided = name.removeprefix(PREFIX).removesuffix(ending).split(AND)
        if all(network in networks for network in avoided):
            return avoided
    return []


def list_names(base: Layout, like: str = "") -> list[str]:
    """Return the names of the derived layouts that avoid the networks of a name, else any one network."""
    avoided = parse_avoided(like, base.networks)
    failures = [avoided] if avoided else [[network] for network in sorted(base.networks)]
    names = []
    for failure in failures:
        names += [layout.name for layout in derive_layouts(base, failure)]
    return names


def _derive(base: Layout, avoided: list[str], via: str) -> Layout:
    links = dict(base.links)
    if _are_all_links_avoided(base, avoided):
        number = next((free for free in range(MAX_LINK) if free not in links), MAX_LINK)
        links[number] = Link(via, base.networks[via])
    return replace(
        base,
        name=PREFIX + AND.join(avoided) + (VIA + via if via else ""),
        links=_demote_links(dict(sorted(links.items())), avoided),
        primary=via if base.primary in avoided else base.primary,
        abandoned_addresses=list(chain.from_iterable(base.networks[network].values() for network in avoided)),
        avoids=tuple(avoided),
        via=via,
    )


def _are_all_links_avoided(base: Layout, avoided: Collection[str]) -> bool:
    return all(link.network in avoided for link in base.links.values())


def _list_usable_networks(base: Layout) -> Iterable[str]:
    """Yield the networks on which every node has an address, all of one family."""
    for name, addresses in sorted(base.networks.items()):
        if addresses.keys() == base.nodes.keys() and len(set(map(ip.family, addresses.values()))) == 1:
            yield name


def _demote_links(links: dict[int, Link], avoided: Collection[str]) -> dict[int, Link]:
    """Return links with priorities that put those on avoided networks last; unchanged if they are last.

    corosync.conf(5): the highest priority wins, then the lowest number. No priority is lower than the default
    of 1, so the other links are raised.
    """
    order = sorted(links, key=lambda number: (-(int(links[number].options.get(PRIORITY, 1)) or 1), number))
    preferred = [number for number in order if links[number].network not in avoided]
    if order[: len(preferred)] == preferred:
        return links
    demoted = {}
    for number, link in links.items():
        options = {key: value for key, value in link.options.items() if key != PRIORITY}
        if number in preferred:
            options[PRIORITY] = str(1 + len(preferred) - preferred.index(number))
        demoted[number] = replace(link, options=options)
    return demoted
