"""The pillar's layouts, with each wrong address replaced by the node's actual address. Pure.

If the cluster has never used an address, its silence proves no outage, and a failover must not move to it. So
status and failovers use the addresses that the nodes really have. ``rules.pillar_match`` reports the wrong
pillar keys, and refuses any change that depends on them and is not urgent.
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.pillar_match import find_wrong_addresses
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout, WrongAddress


def correct_layouts(layouts: Layouts, observed: Cluster) -> Layouts:
    """Return the layouts with each wrong address replaced by the node's actual address.

    If no address is wrong, or ``layouts.is_verbatim`` is set, the same object is returned.
    """
    record = observed.find_newest_note(layouts.home.cluster_name)
    running = layouts.get(record.layout, layouts.home) if record else layouts.home
    wrong = [] if layouts.is_verbatim else find_wrong_addresses(running, observed)
    if not wrong:
        return layouts
    corrected = {name: _replace_addresses(layout, wrong) for name, layout in layouts.items()}
    return Layouts(corrected, layouts.wanted, layouts.fast_ping)


def correct_layout(layout: Layout, observed: Cluster) -> Layout:
    """Return the layout with each wrong address replaced by the node's actual address."""
    wrong = find_wrong_addresses(layout, observed)
    return _replace_addresses(layout, wrong) if wrong else layout


def _replace_addresses(layout: Layout, wrong: list[WrongAddress]) -> Layout:
    networks = {
        name: addresses | {row.node: row.actual for row in wrong if row.network == name}
        for name, addresses in layout.networks.items()
    }

    def correct_list(addresses: list[str]) -> list[str]:
        """Return a list of pillar addresses with each wrong one replaced by the node's actual address.

        Only the networks whose addresses are all in ``addresses`` are kept. Other addresses are dropped.
        """
        names = [name for name, row in layout.networks.items() if {*row.values()} <= {*addresses}]
        return [address for name in names for address in networks[name].values()]

    return replace(
        layout,
        networks=networks,
        links={n: replace(link, addresses=networks[link.network]) for n, link in layout.links.items()},
        abandoned_addresses=correct_list(layout.abandoned_addresses),
        home_addresses=correct_list(layout.home_addresses),
        wrong_addresses=(*layout.wrong_addresses, *wrong),
    )
