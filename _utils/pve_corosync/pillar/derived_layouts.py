"""Derived layouts: layouts that a failover makes for itself, to avoid the failed networks. Pure.

The name lists the avoided networks: ``avoid-bond1``, or ``avoid-eno3+eno4-via-vmbr0``. A layout is derived
from the *base*, the configuration that ran before the failover (``cluster.layouts.base_layout``).

Only what is on an avoided network moves. A link on such a network keeps its number and gets the lowest
preference, so that it shows when the network is repaired. The network after ``via`` is the *substitute*. It
gets the node names if they must move, and a new link if all links are on avoided networks.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from itertools import chain

from pve_corosync import addresses as ip
from pve_corosync.pillar.layout import Layout, Link, rank_layout_links
from pve_corosync.pillar.link_options import FAST_PING, MAX_LINK, OPTIONS, FastPing

PREFIX = "avoid-"
VIA = "-via-"
# separates the avoided networks in a derived layout's name. A network's name cannot contain a plus sign.
AND = "+"
PRIORITY = OPTIONS["priority"].conf


class Layouts(dict[str, Layout]):
    """The layouts that the pillar defines, by name. ``layouts[name]`` also returns a derived one.

    :param layouts: The defined layouts. If this is a ``Layouts`` object, the base from which it derives
        layouts is kept.
    """

    def __init__(self, layouts: Mapping[str, Layout], wanted: str, fast_ping: FastPing = FAST_PING) -> None:
        super().__init__(layouts)
        self.wanted = wanted  #: the name of the pillar's layout
        self.fast_ping: FastPing = layouts.fast_ping if isinstance(layouts, Layouts) else fast_ping
        #: the configuration that ran before the failover, from which layouts are derived. None until the
        #: cluster was observed; see ``cluster.layouts.active_layout.rebase_layouts``.
        self.observed_base: Layout | None = layouts.observed_base if isinstance(layouts, Layouts) else None
        #: use the pillar's addresses uncorrected, even if a node lacks them (``force=address-absent``).
        self.is_verbatim: bool = isinstance(layouts, Layouts) and layouts.is_verbatim

    @property
    def home(self) -> Layout:
        """The pillar's layout."""
        return self[self.wanted]

    @property
    def base(self) -> Layout:
        """The layout from which others are derived: the running one, or during a failover the one before it.

        Until the cluster has been observed, the pillar's layout stands in for it.
        """
        return self.observed_base or self.home

    @property
    def is_edited(self) -> bool:
        """Whether the pillar's layout was edited since the cluster has applied it.

        The layout that the cluster ran before any failover (:attr:`base`) then has the same name, but
        differs in its links, its primary network or its totem settings. A setting that has left the pillar
        does not count, because a run to the pillar's layout leaves that setting unchanged.
        """
        if self.base.name != self.wanted:
            return False
        named = {key: value for key, value in self.base.totem.items() if key in self.home.totem}
        return replace(self.base, totem=named) != self.home

    def applies_edit(self, layout: Layout) -> bool:
        """Return whether a run to a layout would apply a pending edit of the pillar's layout.

        That is true of the edited layout itself. Other layouts share its networks and most totem settings, so
        it is also true of one with a link on a renumbered network, or with an edited setting.
        """
        if not self.is_edited:
            return False
        home = self.home
        replaced = [n for n, link in self.base.links.items() if link.network not in home.networks]
        renumbered = {home.links[n].network for n in replaced if n in home.links}
        has_link = any(link.network in renumbered for link in layout.links.values())
        edited_settings = home.totem.items() - self.base.totem.items()
        return layout is home or has_link or not edited_settings.isdisjoint(layout.totem.items())

    def with_base(self, base: Layout | None) -> Layouts:
        layouts = Layouts(self, self.wanted)
        layouts.observed_base = base
        return layouts

    def as_verbatim(self) -> Layouts:
        layouts = Layouts(self, self.wanted)
        layouts.is_verbatim = True
        return layouts

    def __missing__(self, name: str) -> Layout:
        if layout := self._derive_named(name):
            return layout
        raise KeyError(name)

    def has(self, name: str) -> bool:
        """Return whether a layout is defined or can be derived."""
        return name in self or self._derive_named(name) is not None

    def may_derive_later(self, name: str | None) -> bool:
        """Return whether a name looks like a derived layout's, but cannot be derived from the current base.

        The base is the layout from which others are derived. It is the pillar's layout until the cluster has
        been observed (see :attr:`base`). The name may become valid then.
        """
        return str(name).startswith(PREFIX) and not self.has(str(name))

    def derive(self, avoided: Collection[str], via: str) -> Layout | None:
        """Return the layout that avoids these networks with the substitute ``via``; None if there is none.

        The result is derived from the base, the layout that ran before the failover. A failover that stopped
        halfway may already have moved a link or the names to ``via``, so that the base seems to need no
        substitute; ``via`` is accepted then too. If no such layout can be derived from the base, the pillar's
        layout is tried instead.
        """
        base = self.base
        layouts = derive_layouts(base, avoided)
        used = base.used_networks
        if layouts and not layouts[0].via and base is not self.home and via in used.difference(avoided):
            return _derive(base, [*layouts[0].avoids], via)
        if base is not self.home:
            layouts += derive_layouts(self.home, avoided)
        return next((row for row in layouts if row.via == via and {*row.avoids} == {*avoided}), None)

    def _derive_named(self, name: str) -> Layout | None:
        layout = self.derive(*parse_name(name, self.base.networks))
        return layout if layout and layout.name == name else None


def derive_layouts(base: Layout, avoided: Collection[str]) -> list[Layout]:
    """Return every layout that avoids these networks: one for each possible substitute.

    If no substitute is needed, because the primary network and at least one link remain, return a single
    layout. Return [] if ``base`` has none of these networks.
    """
    names = [name for name in sorted(base.networks) if name in avoided]
    if not names:
        return []
    if base.primary not in names and not _are_all_links_avoided(base, names):
        return [_derive(base, names, "")]
    return [_derive(base, names, via) for via in _list_usable_networks(base) if via not in names]


def parse_name(name: str, networks: Collection[str]) -> tuple[list[str], str]:
    """Split a derived layout's name into the avoided networks and the substitute; else return ``[], ""``."""
    for via in ("", *networks) if name.startswith(PREFIX) else ():
        avoided = name.removeprefix(PREFIX).removesuffix(via and VIA + via).split(AND)
        if all(network in networks for network in avoided):
            return avoided, via
    return [], ""


def list_names(base: Layout, like: str = "") -> list[str]:
    """Return the names of the derived layouts that avoid the same networks as the name ``like``.

    If ``like`` is not a derived layout's name, return the names of all layouts that avoid a single network.
    """
    avoided = parse_name(like, base.networks)[0]
    failures = [avoided] if avoided else [[network] for network in sorted(base.networks)]
    return [layout.name for failure in failures for layout in derive_layouts(base, failure)]


def _derive(base: Layout, avoided: list[str], via: str) -> Layout:
    links = dict(base.links)
    if _are_all_links_avoided(base, avoided):
        number = next((free for free in range(MAX_LINK) if free not in links), MAX_LINK)
        links[number] = Link(via, base.networks[via])
    primary = via if base.primary in avoided else base.primary
    needed = {*base.networks[primary].values(), *base.networks.get(via, {}).values()}
    abandoned = chain(base.abandoned_addresses, *(base.networks[network].values() for network in avoided))
    return replace(
        base,
        name=PREFIX + AND.join(avoided) + (VIA + via if via else ""),
        links=demote_links(dict(sorted(links.items())), avoided),
        primary=primary,
        abandoned_addresses=[address for address in dict.fromkeys(abandoned) if address not in needed],
        avoids=tuple(avoided),
        via=via,
        base=base,
    )


def _are_all_links_avoided(base: Layout, avoided: Collection[str]) -> bool:
    return all(link.network in avoided for link in base.links.values())


def _list_usable_networks(base: Layout) -> Iterable[str]:
    """Yield the networks on which every node has an address, all of one family."""
    for name, addresses in sorted(base.networks.items()):
        if addresses.keys() == base.nodes.keys() and len(set(map(ip.family, addresses.values()))) == 1:
            yield name


def demote_links(links: dict[int, Link], avoided: Collection[str]) -> dict[int, Link]:
    """Return the links with priorities that rank the links on avoided networks last.

    The links are unchanged if they are ranked so already. No priority is lower than the default of 1, so the
    other links are raised.
    """
    order = rank_layout_links(links)
    preferred = [number for number in order if links[number].network not in avoided]
    if order[: len(preferred)] == preferred:
        return links
    raised = {number: str(1 + len(preferred) - rank) for rank, number in enumerate(preferred)}
    return {number: replace_priority(link, raised.get(number)) for number, link in links.items()}


def replace_priority(link: Link, priority: str | None) -> Link:
    """Return the link with another priority; None removes its priority."""
    options = {key: value for key, value in link.options.items() if key != PRIORITY}
    if priority:
        options[PRIORITY] = priority
    return replace(link, options=options)
