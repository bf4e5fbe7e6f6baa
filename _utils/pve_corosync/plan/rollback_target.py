"""Finds the target of a rollback: a layout that describes what the cluster ran before a change. Pure.

A rollback is an ordinary run to a layout, so it needs a pillar that defines that layout. After a failover or
failback, the operator's pillar usually does. But if the change applies an edit of the pillar, the pillar no
longer has the links that run. The target then gets a copy of the pillar, in which the active layout has the
running links and node names again. Nodes of every release can roll back to such a copy, and they record the
same layout name as before the change.

``run.rollback`` decides when to roll back, and hands the target to the nodes.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.layouts.backup_link import find_backup_links
from pve_corosync.cluster.layouts.base_layout import (
    find_free_name,
    is_leaving_lossy_links,
    read_link_options,
    read_own_options,
    read_primary,
)
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.links import PRECISION, has_options
from pve_corosync.pillar import link_options, lossy_links, reader
from pve_corosync.pillar.config import ClusterConfig, parse_pillar
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.keys import KNET_MTU, TOTEM_KEYS
from pve_corosync.pillar.layout import Layout

#: the links that Corosync runs, as ``{link number: {node: address}}``.
RunningLinks = dict[int, dict[str, str]]


@dataclass(frozen=True)
class RollbackTarget:
    """The name of the layout to roll back to, and the parsed pillar that defines that layout."""

    config: ClusterConfig
    layout: str
    #: False if ``config`` is a changed copy, and the operator's pillar has other links or settings under the
    #: name of the target layout.
    is_in_pillar: bool = True


def find_rollback_target(
    config: ClusterConfig, cluster: Cluster, origins: Iterable[str] = ()
) -> RollbackTarget | None:
    """Return the target that restores what the cluster runs now; None if no layout can describe that.

    The first of these that exists is taken:

    1. An active layout other than the requested one, if its link options, totem settings and names run too.
    2. The current layout, redefined with the running links and names in a copy of the pillar.
    3. Another active layout, or else one of ``origins``, that has a link on a network which is not down.

    :param cluster: The cluster before any change, seen from the requested layout.
    :param origins: The layouts that were active before an earlier run that stopped halfway. They are used
        only if that run has left links that no layout can describe, such as a temporary link.
    """
    config = _correct_pillar(rebase_config(config, cluster, anew=True), cluster)
    position = locate(cluster, config.layouts)
    others = [name for name in position.active if name != cluster.layout.name]
    for name in others:
        layout = config.layouts[name]
        has_names = read_primary(cluster, layout)["addresses"] == layout.primary_addresses
        if not has_names or not _has_running_settings(layout, cluster):
            continue
        # A derived layout is not in the pillar. The nodes rebuild it from their layout record, which this run
        # replaces. So write its links into the pillar that the nodes get for the rollback.
        is_derived = name not in config.layouts
        if is_derived and (spelled_out := _restore_running_links(config, cluster, name)):
            layouts = _add_running_settings(config.layouts, cluster)
            config = replace(config, raw_pillar=spelled_out.raw_pillar, layouts=layouts)
        return RollbackTarget(config, name)
    if restored := _restore_running_links(config, cluster, position.current):
        return RollbackTarget(restored, position.current, is_in_pillar=False)
    down = Topology(cluster).dead()
    for name in others or origins:
        if name == cluster.layout.name or not config.layouts.has(name):
            continue
        if any(link.network not in down for link in config.layouts[name].links.values()):
            return RollbackTarget(config, name)
    return None


def is_running(config: ClusterConfig, cluster: Cluster) -> bool:
    """Return whether the requested layout runs already, so that a rollback would restore nothing."""
    layout = cluster.layout
    is_active = layout.name in locate(cluster, config.layouts).active
    return is_active and _has_running_settings(layout, cluster)


def _correct_pillar(config: ClusterConfig, cluster: Cluster) -> ClusterConfig:
    """Return the configuration with each wrong pillar address replaced by the node's actual address.

    A rollback to an address that the node does not have would be refused. If the corrected pillar is not
    valid, ``config`` is returned unchanged.
    """
    if not (wrong := config.layouts.home.wrong_addresses):
        return config
    pillar = reader.plain(config.raw_pillar)
    nodes = {str(name): node for name, node in pillar["nodes"].items()}
    for row in wrong:
        addresses = {str(network): at for network, at in nodes[row.node]["addresses"].items()}
        nodes[row.node]["addresses"] = addresses | {row.network: row.actual}
    corrected = parse_pillar(pillar).config
    return rebase_config(corrected, cluster) if corrected else config


def _has_running_settings(layout: Layout, cluster: Cluster) -> bool:
    """Return whether corosync.conf has the options and totem settings of a layout, and no backup link."""
    if find_backup_links(cluster, layout):
        return False
    view = cluster.view
    yielding = lossy_links.list_yielding(layout)
    if any(view.totem.get(key) != value for key, value in layout.totem.items()):
        return False
    links = layout.links.items()
    return all(has_options(read_link_options(view, n), link, n in yielding) for n, link in links)


def _add_running_settings(layouts: Layouts, cluster: Cluster) -> Layouts:
    """Return the layouts with a base that has the running value of each totem setting of the pillar.

    A derived layout lacks the settings that the pillar has gained since the failover, so a rollback to it
    would leave their new values in place.
    """
    running = {key: cluster.view.totem.get(key) for key in layouts.home.totem}
    return layouts.with_base(replace(layouts.base, totem=running | layouts.base.totem))


def _restore_running_links(config: ClusterConfig, cluster: Cluster, name: str) -> ClusterConfig | None:
    """Return a copy of the configuration in which the layout ``name`` has what runs: links, names, settings.

    The result is None if no daemon runs, if the daemons run different links, or if the changed pillar is not
    valid.
    """
    running = _read_running_links(cluster)
    if not running:
        return None
    pillar = reader.plain(config.raw_pillar)
    down = Topology(cluster).dead()
    defined = config.layouts[name]
    links = {}
    for number, addresses in running.items():
        network = _add_network(pillar, config, addresses)
        own = read_own_options(cluster.view, number, addresses, defined)
        options = link_options.from_conf(dict(own.items() - PRECISION.items()))
        links[number] = {"network": network, **options}
        if network in down:
            links[number]["optional"] = True
    # Include ``knet_mtu`` only if the pillar sets it, because otherwise no run changes that value.
    # A derived layout lacks the keys that the pillar has gained since the failover.
    managed = defined.totem | config.layouts.home.totem
    keys = [key for key in TOTEM_KEYS if key != KNET_MTU or key in managed]
    totem = {key: cluster.view.totem[key] for key in keys if key in cluster.view.totem}
    pillar.pop(lossy_links.KEY, None)
    if is_leaving_lossy_links(cluster.view, running, defined):
        pillar[lossy_links.KEY] = True
    layouts = pillar["layouts"] = {str(key): layout for key, layout in pillar["layouts"].items()}
    _move_totem_to_layouts(pillar)
    # Keep the replaced layout under another name. A run removes a totem setting only if another layout of the
    # pillar has it, and the rollback must remove the settings that the edit adds.
    if name in layouts:
        layouts[find_free_name(f"{name}-edited", layouts)] = layouts[name]
    primary = _add_network(pillar, config, read_primary(cluster, defined)["addresses"])
    layouts[name] = {"links": links, "primary": primary, **totem}
    return parse_pillar(pillar).config


def _read_running_links(cluster: Cluster) -> RunningLinks:
    """Return the links that Corosync runs, with host names resolved; ``{}`` if the daemons' links differ.

    The base of a failover (``read_running_base``) overlooks what a stopped run has left. A rollback must not:
    if it finds such links, it returns to the layout from before that run.
    """
    nodes = [node for node in cluster.members.values() if node.runs]
    if not nodes or any(node.running != nodes[0].running for node in nodes):
        return {}
    rows = [(name, row) for name, row in nodes[0].nodelist.items() if name in cluster.layout.nodes]
    return nodes[0].resolve_links(rows)


def _add_network(pillar: dict[str, Any], config: ClusterConfig, addresses: dict[str, str]) -> str:
    """Return the name of the network with these addresses; if there is none, add it to ``pillar``."""
    for name, known in sorted(config.networks.items()):
        if all(known.get(node) == address for node, address in addresses.items() if node in config.nodes):
            return name
    taken = {name for node in pillar["nodes"].values() for name in node["addresses"]}
    name = find_free_name("previous", taken)
    for node in addresses.keys() & config.nodes.keys():
        pillar["nodes"][node]["addresses"][name] = addresses[node]
    return name


def _move_totem_to_layouts(pillar: dict[str, Any]) -> None:
    """Move the pillar's cluster-wide totem settings into each of its layouts, in place.

    The rollback's layout, which is added afterwards, then does not inherit these settings. It must have the
    running ones, and not those that an edit of the pillar has added.
    """
    shared = {key: pillar.pop(key) for key in TOTEM_KEYS if key in pillar}
    for name, layout in pillar["layouts"].items():
        pillar["layouts"][name] = shared | layout
