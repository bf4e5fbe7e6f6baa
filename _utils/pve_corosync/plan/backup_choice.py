"""Which link a planned change keeps as its backup link (``layouts.backup_link``), and how long. Pure."""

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
    """What a plan does about a backup link."""

    NONE = enum.auto()
    REMOVE_LAST = enum.auto()  #: its last step removes the link
    KEEP = enum.auto()  #: it ends before that step, because other phases follow


def choose_backup_link(view: Topology, carrier: Addresses | None) -> dict[int, Link]:
    """Return the backup link by its number; nothing if the change needs none, or cannot have one.

    :param carrier: the addresses of the working link that Corosync prefers now.
    """
    wanted = address_sets(view.goal)
    if not carrier or view.unreached or not view.list_working(view.goal):
        return {}
    running = view.current[view.running[0]]
    working = view.list_working(running)
    marked = {n: link for n, link in find_backup_links(view.cluster, view.layout).items() if n in working}
    if marked:  # a layout on that network goes back to it, and needs none
        return {n: link for n, link in marked.items() if running[n].addresses not in wanted}
    if carrier in wanted or view.layout.name == FAILOVER:  # a failover must not wait for what it leaves
        return {}
    network = view.network_of(carrier)
    for number in working:
        if running[number].addresses == carrier and number not in view.goal:
            options = remove_timers(read_link_options(view.cluster.view, number)) | BACKUP_MARK
            return {number: Link(network, carrier.of, options, is_backup=True)}
    # a new number has a new port, which can be opened and tested only on a network of the pillar
    if network not in view.layout.networks:
        return {}
    preferred = view.find_preferred_link([*view.pairs, *view.watched][0])
    if any(view.goal.get(number) == running[number] for number in working if number != preferred):
        return {}  # a link of the layout serves the purpose
    free = free_numbers(links_in([view.goal, *view.current.values()]), view.elsewhere)
    return {free[0]: Link(network, carrier.of, BACKUP_MARK, is_backup=True)} if free else {}
