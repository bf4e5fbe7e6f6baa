"""Asks the nodes where the guests' disks are, to find missing disks, their copies and failed moves."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from pve_corosync.cluster import guest_inventory, response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_loss import DiskLoss, DivergedCopies
from pve_corosync.cluster.disk_survey import VOLUMES_SCHEMA, GuestSurvey, NodeVolumes
from pve_corosync.cluster.guest_inventory import GuestRecord, Inventory, get_storage, list_needs
from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.run.backend import MasterBackend, RunBackend, ask_nodes
from pve_corosync.tools.ssh import classify_job_error
from pve_corosync.tools.storage import Pool, Volume, drop_base, get_zpool

#: seconds to wait for the disks of a failed move. It is short, because status also asks in an outage.
MOVED_WAIT_S = 10.0


def _ask(
    backend: MasterBackend, nodes: Iterable[str], function: str, schema: Any, **kwargs: Any
) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the answers that fit the schema, and an error for each other node."""
    return ask_nodes(backend, nodes, function, kwargs, backend.settings["exit_timeout"], schema)


def _describe_guests(backend: MasterBackend, node: str) -> Inventory | None:
    """Return the inventory of a node's guests; None if the call fails."""
    return _ask(backend, [node], "pve_guests.describe", guest_inventory.SCHEMA, node=node)[0].get(node)


def survey_guests(backend: MasterBackend, cluster: Cluster, inventory: Inventory) -> GuestSurvey:
    """Ask all reachable nodes which volumes they have on the local storages (``pools``) of an inventory.

    Nodes that have not joined the cluster are asked too. If no guest has a local disk, no node is called.
    """
    pools = inventory["pools"]
    if not pools:
        return GuestSurvey(inventory, {})
    volumes, errors = _ask(backend, cluster.answered, "pve_guests.volumes", VOLUMES_SCHEMA, pools=pools)
    unasked = [name for name in cluster.nodelist if name and name not in cluster.answered]
    errors |= dict.fromkeys(unasked, format_message("disks/not-in-pillar"))
    errors |= dict.fromkeys(cluster.without_facts, format_message("answer/late"))
    importable = _find_importable(backend, pools, volumes)
    return GuestSurvey(inventory, volumes, errors, importable, time.time())


def _find_importable(
    backend: MasterBackend, pools: Mapping[str, Pool], volumes: Mapping[str, NodeVolumes]
) -> dict[str, list[str]]:
    """Return ``{node: ZFS pools that it could import}``.

    A node that lacks a ZFS storage is asked. If the call fails, all its missing pools count as importable,
    because their disks may be attached.
    """
    lacking: dict[str, list[str]] = {}
    for node, storages in volumes.items():
        for name, pool in pools.items():
            if pool["type"] == "zfspool" and storages.get(name) is None:
                lacking.setdefault(node, []).append(get_zpool(pool))
    answers, errors = _ask(backend, lacking, "pve_guests.importable_pools", response_schemas.TEXTS)
    return answers | {name: lacking[name] for name in errors}


def add_needs(backend: MasterBackend, survey: GuestSurvey, nodes: Iterable[str]) -> GuestSurvey:
    """Return the survey with whether these nodes have the paths and volume groups that HA's guests need.

    If no guest under HA needs any, no node is called.
    """
    inventory = survey.inventory
    managed = [vmid for vmid, guest in inventory["guests"].items() if guest["ha"]]
    needs = sorted({need for vmid in managed for need in list_needs(inventory, vmid).values() if need})
    if not needs:
        return survey
    schema = {response_schemas.text: response_schemas.maybe(response_schemas.flag)}
    return replace(survey, provided=_ask(backend, nodes, "pve_guests.check_needs", schema, needs=needs)[0])


def add_diverged_copies(backend: MasterBackend, cluster: Cluster) -> Cluster:
    """Return the cluster with ``diverged_copies``, for replication jobs whose ends have no common snapshot.

    If no job has failed for that reason, no node is called.

    :param cluster: The cluster with the facts of the exit checklist, which include the jobs' errors.
    """
    copies: dict[str, DivergedCopies] = {}
    for node in cluster.answered.values():
        copies.update(_find_diverged(backend, cluster, node))
    return replace(cluster, diverged_copies=copies) if copies else cluster


def _find_diverged(
    backend: MasterBackend, cluster: Cluster, node: Node
) -> Iterator[tuple[str, DivergedCopies]]:
    survey = None
    for name, job in (node.exit.get("jobs") or {}).items():
        cause, volumes = classify_job_error(job["state"], None)
        # The cause "base" means that the replication job's source and target have no common snapshot.
        if cause != "base":
            continue
        if not survey:
            inventory = _describe_guests(backend, node.name)
            if not inventory:
                return
            survey = survey_guests(backend, cluster, inventory)
        if copies := survey.find_diverged([*map(drop_base, volumes)], node.name, job["target"]):
            yield name, copies


def add_moved_disks(backend: RunBackend, cluster: Cluster, only: str = "") -> Cluster:
    """Return the cluster with the fact ``moved_disks``. A node without a failed disk move is not called.

    :param only: The one node to ask, as on a console. The default is all.
    """
    names = [name for name, node in cluster.answered.items() if node.failed_moves and only in ("", name)]
    schema = response_schemas.MOVED_DISKS
    values, errors = ask_nodes(backend, names, "pve_guests.moved_disks", {}, MOVED_WAIT_S, schema)
    for node in map(cluster.node, names):
        unknown: dict[str, Any] = {"disks": [], "error": errors.get(node.name)}
        rows = values.get(node.name, dict.fromkeys(node.failed_moves, unknown))
        cluster = cluster.with_nodes(node.with_facts(moved_disks=rows))
    return cluster


def add_missing_disks(backend: MasterBackend, cluster: Cluster) -> Cluster:
    """Find the guests whose node lacks their disks, and return the cluster with those ``disk_losses``.

    The nodes' facts ``missing_disks`` and ``disks_error`` are updated too. A reinstalled node, which reports
    ``disks_in_doubt``, is asked about all its guests. Any other node is asked only about guests whose
    replication or HA service fails, because HA recovers a guest without checking for its replica. Only nodes
    with quorum and a writable ``/etc/pve`` are asked for missing disks. On a healthy cluster, no node is
    called.
    """
    function = "pve_guests.missing_disks"
    quorate = {name: node for name, node in cluster.answered.items() if node.quorate and node.writable}
    doubtful = [name for name, node in quorate.items() if node.disks_in_doubt]
    answers, errors = _ask(backend, doubtful, function, response_schemas.MISSING_DISKS)
    missing = {name: (answers.get(name), errors.get(name, "")) for name in doubtful}
    for name, node in quorate.items():
        if name not in doubtful and (failing := sorted(_list_failing_guests(node) - {*node.missing_disks})):
            answers = _ask(backend, [name], function, response_schemas.MISSING_DISKS, guests=failing)[0]
            # Ignore an error of this query for missing disks. It was made only because a guest's replication
            # job or HA service fails, and that failure is still reported elsewhere.
            if guests := answers.get(name):
                missing[name] = (node.missing_disks | guests, node.disks_error)
    for name, (guests, error) in missing.items():
        node = cluster.node(name).with_facts(missing_disks=guests, disks_error=error, disks_in_doubt=False)
        cluster = cluster.with_nodes(node)
    if not any(guests for guests, _error in missing.values()):
        return cluster
    losses = []
    for node in [node for node in cluster.answered.values() if node.missing_disks]:
        own = _find_losses(backend, cluster, node)
        still_missing = {loss.guest: node.missing_disks[loss.guest] for loss in own}
        cluster = cluster.with_nodes(node.with_facts(missing_disks=still_missing))
        losses += own
    return replace(cluster, disk_losses=tuple(losses))


def _find_losses(backend: MasterBackend, cluster: Cluster, node: Node) -> list[DiskLoss]:
    """Return a :class:`DiskLoss` for each guest whose disks a node has reported as missing, and still lacks.

    If the node cannot describe its guests or list its volumes, that data is derived from its fact
    ``missing_disks``.
    """
    reported, volumes = _convert_missing_disks(node)
    survey = survey_guests(backend, cluster, _describe_guests(backend, node.name) or reported)
    if node.name in survey.errors:
        survey = replace(survey, volumes=survey.volumes | {node.name: volumes})
    return [loss for loss in survey.list_losses(node.name) if loss.guest in node.missing_disks]


def _convert_missing_disks(node: Node) -> tuple[Inventory, NodeVolumes]:
    """Return an inventory of guests and a list of volumes, derived from a node's fact ``missing_disks``."""
    inventory = guest_inventory.build_inventory({}, dict.fromkeys(guest_inventory.FILES, ""))
    present: dict[str, dict[str, Volume]] = {}
    for vmid, row in node.missing_disks.items():
        guest = GuestRecord(
            node=node.name,
            folder=row["folder"],
            disks=row["disks"],
            jobs={},
            ha=None,
            shared=[],
            bridges=[],
            host_paths=[],
        )
        inventory["guests"][vmid] = guest
        for disk in row["disks"]:
            name = get_storage(disk)
            inventory["pools"][name] = Pool(type="", place="", nodes=None)
            if name not in row["unreadable"]:
                present.setdefault(name, {})
            if name in present and disk not in row["missing"]:
                present[name][disk] = Volume(synced=None, is_written=True)
    return inventory, {name: present.get(name) for name in inventory["pools"]}


def _list_failing_guests(node: Node) -> set[str]:
    """Return the VMIDs of a node's guests whose replication fails, or whose HA state is ``error``.

    The node must have the facts of the exit checklist, which include the jobs and HA's status.
    """
    jobs = node.exit.get("jobs") or {}
    guests = {job.partition("-")[0] for job, row in jobs.items() if row["fail_count"]}
    ha_status = (node.exit.get("ha") or {}).get("status") or {}
    services = ha_status.get("services") or {}
    failed = [name for name, row in services.items() if (row["node"], row["state"]) == (node.name, "error")]
    return guests | {name.partition(":")[2] for name in failed}
