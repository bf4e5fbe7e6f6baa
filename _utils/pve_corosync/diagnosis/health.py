"""The conditions that must all be observed before the verdict calls a cluster healthy. Pure.

Each condition is a function that yields *objections*, as ``(text, is_fault)``. ``is_fault`` is False if the
condition could merely not be verified, or if an inactive storage holds no guest disks.
"""

from __future__ import annotations

from collections.abc import Iterator

from pve_corosync import commands
from pve_corosync.cluster.networks.flapping import list_flapping_pairs
from pve_corosync.cluster.networks.reach import NetworkState
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis
from pve_corosync.messages import format_message
from pve_corosync.rules.networks import describe_instability
from pve_corosync.rules.totem import list_exposed
from pve_corosync.verification.services import check_services
from pve_corosync.verification.storages import check_storages

Objections = Iterator[tuple[str, bool]]


def _check_nodes(diagnosis: Diagnosis) -> Objections:
    """Yield an objection unless all nodes have quorum, can write, and form one stable membership."""
    nodes = map(diagnosis.observed.node, diagnosis.members)
    if lacking := [node.name for node in nodes if not (node.quorate and node.writable)]:
        yield format_message("health/nodes", nodes=lacking), True
    elif not diagnosis.topology.whole:
        yield format_message("health/membership"), True
    elif pairs := list_flapping_pairs(diagnosis.topology.cluster):
        yield format_message("health/flaps", pairs=["-".join(pair) for pair in pairs]), True
    elif untested := [name for name in diagnosis.members if diagnosis.observed.node(name).write_error]:
        yield format_message("health/unwritten", nodes=untested), False


def _check_layout(diagnosis: Diagnosis) -> Objections:
    """Yield an objection if the links that Corosync runs match no layout."""
    if not diagnosis.active_layouts:
        links = sorted({(number, network) for network, _pair, number in diagnosis.topology.networks()})
        names = [format_message("traffic/link", link=number, network=network) for number, network in links]
        yield format_message("health/layout", links=names), True


def _check_networks(diagnosis: Diagnosis) -> Objections:
    """Yield an objection for each network in use that was not seen to be up between all nodes.

    An objection is a reason not to call the cluster healthy: ``(text, whether it is a known fault)``. A
    network is in use if it has a link that the layout does not mark as optional, the node names, migration or
    replication. Ceph's network counts too, unless an active Ceph storage shows that it works. An unstable
    network gets an objection only if some service suffers from it.
    """
    view = diagnosis.networks
    linked = {link.network for link in diagnosis.layout.links.values() if not link.optional}
    # A node without a master can test only its own paths, so only the pairs with that node count.
    console = {diagnosis.on_node.node} if diagnosis.on_node else set()
    for name, usage in view.usage.items():
        states = {state for pair, state in view.pairs[name].items() if console <= {*pair}}
        states.discard(NetworkState.UP)
        needs_test = usage.ceph and not usage.ceph_storages & diagnosis.topology.cluster.active_storages
        is_needed = (usage.links and name in linked) or usage.has_movable_users or needs_test
        if name not in view.harmful:
            # Do not object to an unstable network from which no service suffers: that is only a warning.
            states.discard(NetworkState.UNSTABLE)
        if name in view.disturbing:
            yield describe_instability(view, name), True
        elif states and is_needed:
            is_fault = states != {NetworkState.UNKNOWN}
            yield format_message("health/network" if is_fault else "health/untested", network=name), is_fault


def _check_storages(diagnosis: Diagnosis) -> Objections:
    """Yield an objection for each storage that is not known to be active.

    Only an inactive storage for guest disks is a fault, because a backup server may be switched off.
    """
    cluster = diagnosis.topology.cluster
    for_disks: set[str] = set()
    for node in cluster.members.values():
        # If the node could not read which storages hold guest disks, assume that all do.
        reported = node.servers.get("for_disks")
        for_disks.update(node.storages if reported is None else reported)
    for item in check_storages(cluster):
        yield item["text"], item["code"] == "storage-inactive" and item["data"]["storage"] in for_disks


def _check_guests(diagnosis: Diagnosis) -> Objections:
    """Yield an objection for each node whose guests have lost disks in a reinstallation, or may have."""
    for name, node in diagnosis.topology.cluster.members.items():
        if node.missing_disks:
            yield format_message("health/disks", node=name, guests=sorted(node.missing_disks)), True
        elif node.disks_in_doubt or node.disks_error:
            yield format_message("health/disks-untested", node=name), False


def _check_services(diagnosis: Diagnosis) -> Objections:
    """Yield an objection for each enabled Proxmox VE service that is stopped, and for a stuck HA manager."""
    for item in check_services(diagnosis.topology.cluster):
        if item["code"] in ("service-stopped", "ha-manager-stuck"):
            yield item["text"], True


def _check_crypto(diagnosis: Diagnosis) -> Objections:
    """Yield an objection if a public link runs unencrypted. No run drops it, which could cost quorum."""
    if exposed := list_exposed(diagnosis.topology.cluster):
        yield format_message("health/crypto", addresses=exposed), True


CONDITIONS = (
    _check_nodes,
    _check_layout,
    _check_networks,
    _check_storages,
    _check_guests,
    _check_services,
    _check_crypto,
)


def list_objections(diagnosis: Diagnosis) -> list[tuple[str, bool]]:
    return [objection for condition in CONDITIONS for objection in condition(diagnosis)]


def conclude(diagnosis: Diagnosis) -> Conclusion:
    """Return the verdict for a cluster to which no rule applies: healthy, wrong or unverified.

    The verdict lists the objections, if any. It has no command, because their cause is not known.
    """
    notes = _describe_skipped(diagnosis)
    if objections := list_objections(diagnosis):
        facts, faults = zip(*objections)
        if not diagnosis.active_layouts and not diagnosis.on_node:
            notes += Command(commands.command("plan", skip=diagnosis.skip)).format_note("health/compare")
        text = diagnosis.format_message("wrong", why="; ".join(facts))
        return Conclusion("wrong" if any(faults) else "unverified", text, notes=notes)
    cluster = diagnosis.topology.cluster
    if any(node.servers.get("storages") and not node.exit for node in cluster.members.values()):
        notes.append(format_message("health/storages"))
    nodes = diagnosis.members
    fields = {"layout": diagnosis.wanted, "count": len(nodes), "networks": diagnosis.list_up_networks()}
    if len(diagnosis.layout.nodes) == 1:
        key = "healthy/single"
    elif diagnosis.skip:
        key = "healthy/without" if len(nodes) > 1 else "healthy/alone"
    else:
        key = "healthy"
    text = diagnosis.format_message(key, **fields, between=nodes, skipped=diagnosis.skip)
    return Conclusion("healthy", text, notes=notes)


def _describe_skipped(diagnosis: Diagnosis) -> list[str]:
    """Return a note for each skipped node, on its membership or on the votes that are left without it."""
    quorum = next(iter(diagnosis.topology.members.values())).quorum if diagnosis.topology.members else {}
    fields = {"votes": quorum.get("total"), "needed": quorum.get("quorum")}
    notes = []
    for node in diagnosis.skip:
        key = "skipped/member" if node in diagnosis.topology.unseen_members else "skipped"
        notes.append(format_message(key, node=node, **fields))
    return notes
