"""The rule that a change must not start to rely on a network that is down.

A change *enters* a network if it gives the network a new role, such as the node names or the preferred link.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Iterator
from typing import Any

from pve_corosync.cluster import absent_members
from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.layouts.active_layout import list_regained_networks
from pve_corosync.cluster.layouts.position import is_active
from pve_corosync.cluster.networks import traffic
from pve_corosync.cluster.networks.reach import NetworkView, view_networks
from pve_corosync.cluster.topology import Links, address_sets, links_in
from pve_corosync.findings import Finding, found
from pve_corosync.messages import join_pairs
from pve_corosync.tools import datacenter


class Role(enum.Enum):
    """The role that a change gives to a network: node names, the preferred link, or a role that it had lost.

    Each value selects the wording of the finding ``primary-dead``, which says that this network is down.
    """

    REGAINED = "avoided"  #: the network gets back a role that a failover has taken from it
    NAMES = ""
    PREFERRED = "preferred"


def find_entered(view: NetworkView) -> dict[str, Role]:
    """Return ``{network: role}`` of the networks that the target layout gives a role which they lack now.

    A role is to carry the node names or the preferred link, or one that a failover has taken from the
    network.
    """
    layout = view.cluster.layout
    entered = {}
    preferred = layout.preferred
    # The preferred link's network is listed, and so checked for being down, only if it has a link already. A
    # new link needs no such check, because a run tests it before adding it.
    is_linked = bool(view.linked.get(preferred.network))
    if is_linked and not preferred.optional and not _is_preferred(view, preferred.network):
        entered[preferred.network] = Role.PREFERRED
    # The primary network is not listed as gaining the node names, which requires it to be up, if the layout
    # removes its link, which is allowed even while that network is down. The nodes' own check
    # (``move_guard``) then keeps the names from moving there.
    has_link = any(link.network == layout.primary for link in layout.links.values())
    is_losing_link = bool(view.linked.get(layout.primary)) and not has_link
    if not view.usage[layout.primary].names and not is_losing_link:
        entered[layout.primary] = Role.NAMES
    return entered | dict.fromkeys(list_regained_networks(view.cluster), Role.REGAINED)


def check_entered_networks(cluster: Cluster) -> Iterator[Finding]:
    """Check that a planned change does not start to rely on a network that is down.

    It would by moving the node names or the preferred link there, or traffic that a failover has moved away.

    ``rules.networks`` has the check for a network that is unstable.
    """
    if cluster.is_rolling_back or not all(node.quorate for node in cluster.members.values()):
        return
    view = view_networks(cluster)
    if not view.cut and not cluster.skip:
        return
    for network, role in find_entered(view).items():
        pairs = view.cut.get(network, []) if role is Role.REGAINED or _is_planned_move(view, role) else []
        if network == cluster.layout.primary and not pairs:
            pairs = _list_cut_skipped(view, network)
        if not pairs:
            continue
        words = {"layout": cluster.layout.name, "between": join_pairs(pairs, cluster.layout.nodes)}
        data: dict[str, Any] = {"network": network, "pairs": [*map(list, pairs)]}
        line = _find_restored_line(cluster, network)
        yield found("primary-dead", "data" if line else role.value, words=words, **data, **line)


def _find_restored_line(cluster: Cluster, network: str) -> dict[str, Any]:
    """Describe the line of datacenter.cfg that a failback would point at a network again.

    ``subnet`` is the value that the failover has replaced, and ``keys`` are the settings (migration,
    replication) that now have the failover's replacement, and so may have had that value. The result is empty
    if there is no such line, or if the target layout has links or names on the network, so that the line is
    not its only use.
    """
    layout = cluster.layout
    if network in layout.used_networks:
        return {}
    for node in cluster.members.values():
        for subnet in node.replaced_subnets:
            if datacenter.leads_to(subnet, layout.networks[network].values()):
                secure = datacenter.parse_value(datacenter.REPLACED)
                keys = [key for key, row in node.datacenter.items() if row == secure]
                return {"subnet": subnet, "keys": keys}
    return {}


def has_begun(goal: Links, maps: Iterable[Links]) -> bool:
    """Return whether a change to the links ``goal`` is partly done on any node.

    The sign is a link that is on one of the goal's networks, but has a number that the goal does not use. A
    plan adds such a temporary link while the final number is still taken.

    :param maps: The current links of each node.
    """
    networks = address_sets(goal)
    return any(number not in goal and sig.addresses in networks for number, sig in links_in(maps))


def list_sources(view: NetworkView) -> list[str]:
    """Return the current networks of the traffic that the target layout puts on its primary network.

    These are the networks of the node names, and those that have migration or replication and that the target
    layout leaves.
    """
    return [
        name
        for name, usage in view.usage.items()
        if usage.names or (usage.has_movable_users and usage.is_left_by(view.cluster.layout))
    ]


def _is_preferred(view: NetworkView, network: str) -> bool:
    """Return whether Corosync on any node would send on a network if all its links were up."""
    for name, node in view.cluster.members.items():
        for number in traffic.choose_links(node, [*node.running]):
            if node.running[number].get(name) == view.usage[network].addresses.get(name):
                return True
    return False


def _is_planned_move(view: NetworkView, role: Role) -> bool:
    """Return whether the move to the target layout is a planned change that has not started yet.

    It is not if the move ends an outage, is partly applied, or would separate nodes. If the layout's links
    run already, the move is planned in only two cases: the nodes' record of the last run names another
    layout, or the pillar's layout now prefers another link than Corosync does.
    """
    cluster, topology = view.cluster, view.topology
    layout = cluster.layout
    if view.is_outage or any(name in view.down for name in list_sources(view) if name != layout.primary):
        return False
    if topology.apart(topology.goal) or has_begun(topology.goal, topology.current.values()):
        # The target's links would separate nodes, or the change is half done. Leave that to the planner,
        # which refuses such links, and resumes such a change.
        return False
    if role is Role.PREFERRED and layout.name == layout.home:
        # The pillar's layout prefers another link than Corosync does. That is a planned change even if the
        # layout is recorded as reached, because its priorities were edited since then.
        return True
    record = cluster.find_newest_note(layout.cluster_name)
    return bool(record and record.layout != layout.name) or not is_active(cluster, layout)


def _list_cut_skipped(view: NetworkView, network: str) -> list[Pair]:
    """Return the pairs of a running node and a skipped member between which a network is down.

    The list is empty unless a failback would move the node names to that network. In other runs, a link may
    be down only because the skipped member does not have the link in its configuration yet.
    """
    cluster = view.cluster
    record = cluster.find_newest_note(cluster.layout.cluster_name)
    is_failback = record and record.layout != record.wanted == cluster.layout.name
    if not is_failback or not cluster.skip or view.failed or view.usage[network].names:
        return []
    return absent_members.find_faults(view).get(network, [])
