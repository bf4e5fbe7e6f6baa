"""Chooses the backup link that a planned change keeps on the network which it leaves. Pure.

``cluster.layouts.backup_link`` recognizes such a link in a running cluster.
"""

from __future__ import annotations

import enum

from pve_corosync.cluster.layouts.backup_link import find_backup_links
from pve_corosync.cluster.layouts.base_layout import read_link_options
from pve_corosync.cluster.layouts.layout_record import BACKUP_MARK
from pve_corosync.cluster.topology import Addresses, Topology, address_sets, links_in
from pve_corosync.commands import FAILOVER
from pve_corosync.pillar.layout import Link
from pve_corosync.pillar.lossy_links import remove_timers
from pve_corosync.plan.search import free_numbers


class BackupPolicy(enum.Enum):
    """Whether a plan has no backup link, has one until its last step, or leaves one in place."""

    NONE = enum.auto()
    REMOVE_LAST = enum.auto()  #: the plan keeps a backup link, and removes it in its last step
    KEEP = enum.auto()  #: the plan leaves the backup link in place, because other phases of the run follow


def choose_backup_link(view: Topology, carrier: Addresses | None) -> dict[int, Link]:
    """Return ``{link number: backup link}``; ``{}`` if the change needs no backup link, or cannot have one.

    :param carrier: The addresses of the working link that Corosync prefers now.
    """
    wanted = address_sets(view.goal)
    if not carrier or view.unreached or not view.list_working(view.goal):
        return {}
    running = view.current[view.running[0]]
    working = view.list_working(running)
    marked = {n: link for n, link in find_backup_links(view.cluster, view.layout).items() if n in working}
    if marked:
        # An earlier run has left a backup link. Keep it, unless the layout has a link on that network itself.
        return {n: link for n, link in marked.items() if running[n].addresses not in wanted}
    if carrier in wanted or view.layout.name == FAILOVER:
        # No backup link is needed if the new layout has a link on the network that Corosync sends on now. A
        # run to the layout ``degraded`` gets none: its steps would wait for the backup link to connect, and a
        # failover must not depend on the network that it leaves.
        return {}
    network = view.network_of(carrier)
    for number in working:
        if running[number].addresses == carrier and number not in view.goal:
            options = remove_timers(read_link_options(view.cluster.view, number)) | BACKUP_MARK
            return {number: Link(network, carrier.of, options, is_backup=True)}
    # The new layout uses the number of the present link, so the backup link needs a new number, and with it a
    # new UDP port. That port can be opened and tested only on a network of the pillar, so any other network
    # gets no backup link.
    if network not in view.layout.networks:
        return {}
    preferred = view.find_preferred_link([*view.pairs, *view.watched][0])
    if any(view.goal.get(number) == running[number] for number in working if number != preferred):
        # No backup link is needed: a working standby link stays unchanged in the new layout, and can take
        # over.
        return {}
    free = free_numbers(links_in([view.goal, *view.current.values()]), view.elsewhere)
    return {free[0]: Link(network, carrier.of, BACKUP_MARK, is_backup=True)} if free else {}
