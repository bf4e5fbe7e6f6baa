"""Switching the replication and migration networks in ``datacenter.cfg`` to match a layout."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import replace

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.networks.move_guard import OVERRIDE, Addresses
from pve_corosync.node import cluster_file, etc_pve_client, files, primary_network, stored_records
from pve_corosync.tools import datacenter, insecure_lines

CONFIG = "datacenter.cfg"
RECORD = datacenter.RECORD
#: the file in ``/etc/pve`` to which a damaged :data:`RECORD` is copied, so that a failover can write a new
#: record of the datacenter.cfg values that it replaces.
DAMAGED_RECORD = f"{RECORD}.damaged"
_RECORD_SCHEMA = {
    response_schemas.text: {
        "value! layout!": response_schemas.text,
        "addresses": {response_schemas.text: response_schemas.text},
        "pillar": response_schemas.TEXTS,
    }
}
#: the lock that PVE's API holds to write datacenter.cfg (PVE/Cluster.pm cfs_lock_file).
LOCK = "file-datacenter_cfg"
WRITE_TIMEOUT = 30.0


def switch_networks(
    layout: str,
    home: str,
    left: Collection[str],
    test: bool,
    networks: Sequence[Addresses] = (),
    names: Addresses | None = None,
    force: Collection[str] = (),
    *,
    regained: Collection[str] = (),
) -> dict:
    """Switch the migration and replication settings in datacenter.cfg to match a layout.

    See ``pve_node.data_network`` for the arguments and the result.
    """
    texts = etc_pve_client.read([CONFIG, RECORD, DAMAGED_RECORD], cluster_file.READ_TIMEOUT)
    old = texts[CONFIG] or ""
    record = texts[RECORD]
    damaged = None if texts[DAMAGED_RECORD] is None else DAMAGED_RECORD
    try:
        replaced = {} if record is None else stored_records.parse(record, _RECORD_SCHEMA)
    except stored_records.DamagedRecord:
        replaced = {}
        damaged = RECORD
    subnets = {key: row for key, row in replaced.items() if datacenter.get_subnet(row)}
    secured = {key: row for key, row in replaced.items() if key not in subnets}
    encrypted = old
    is_before_names = False
    stays_secure: list[str] = []
    if secured or datacenter.insecure(datacenter.settings(old)):
        guard = primary_network.build_guard(names or (), ())
        listed = [address for network in networks for address in network.values()]
        reserved = set(listed).difference(regained or listed)
        wanted = names or guard.names
        places = insecure_lines.NamePlaces(guard.published, wanted, layout, home, left, listed, reserved)
        is_failback = not places.is_failover or any(map(places.leads_back, secured.values()))
        if test and is_failback and guard.node in places.moving:
            # The preview of a failback assumes that the names of all online nodes have already moved back.
            returning = {node: at for node, at in wanted.items() if node not in guard.offline}
            places = replace(places, published=guard.published | returning)
        encrypted, secured, stays_secure = insecure_lines.follow_names(old, secured, places)
        is_before_names = places.is_failover and files.host() in places.moving and not test
    own = primary_network.list_own_addresses() if subnets else []
    gone = datacenter.list_gone_subnets(subnets, own, networks, OVERRIDE in force, _is_down)
    new, still_replaced = encrypted, subnets
    # In a failover, change the migration and replication subnets in datacenter.cfg only after this node's
    # name has moved. The change may remove a subnet, and that traffic then follows the node names.
    if not is_before_names:
        new, still_replaced = datacenter.follow(new, subnets, layout, home, left, networks, regained, gone)
    still_replaced = still_replaced | secured
    if new != encrypted:
        guard = primary_network.build_guard(names or (), force)
        # In a dry run, the node names have not moved yet. So check the new datacenter.cfg as if the firewall
        # admitted the nodes' new addresses, as the real failover would have arranged by now.
        if test and names and names != guard.names:
            guard = primary_network.build_guard(names, force, is_planned=True)
        if refusal := guard.check_data(old, new, replaced, networks, names or guard.names):
            raise files.Failed(refusal)
    # RECORD keeps the original migration and replication settings of datacenter.cfg for the failback. A
    # damaged record must not block a failover, so it is copied aside and overwritten. If there is no value to
    # record, nothing is written and the damaged record stays.
    if not test and (damaged != RECORD or still_replaced):
        if damaged == RECORD:
            _write(DAMAGED_RECORD, texts[DAMAGED_RECORD], (texts[DAMAGED_RECORD] or "") + (record or ""))
        # Save the old migration and replication settings in the file RECORD before datacenter.cfg changes,
        # and drop restored settings from that file only afterwards. An interruption then loses no value that
        # the failback needs.
        record = _write(RECORD, record, _encode_record(replaced | still_replaced))
        if new != old:
            files.back_up(CONFIG, old.encode("latin-1"))
            _write(CONFIG, texts[CONFIG], new)
        _write(RECORD, record, _encode_record(still_replaced))
    if damaged and layout == home:
        raise files.Failed(_describe_damage(damaged))
    result = datacenter.changed(old, new)
    forgotten = {key: row for key, row in replaced.items() if key not in still_replaced}
    if forgotten and new == old:
        result["forgotten"] = sorted(forgotten)
    forgotten_subnets = {key: row for key, row in forgotten.items() if key in subnets}
    if gone and (rows := datacenter.describe_gone_subnets(new, forgotten_subnets, own, networks)):
        result["gone"] = rows
    if encrypted != old:
        result["encryption"] = "on" if secured or stays_secure else "off"
    if stays_secure:
        result["stays_secure"] = stays_secure
    return result


def _is_down(addresses: Addresses) -> bool:
    return primary_network.build_guard(addresses, ()).misses_peer(addresses)


def _describe_damage(name: str) -> str:
    backups = files.backups(CONFIG)
    backup = backups[-1] if backups else f"the newest {files.BACKUPS}/{CONFIG}.* on another node"
    return (
        f"/etc/pve/{name} is damaged, so the networks that a failover replaced in {CONFIG} are not known."
        f" Copy the lines migration and replication from {backup}, then: rm /etc/pve/{name}"
    )


def _encode_record(replaced: dict) -> str | None:
    return json.dumps(replaced, sort_keys=True) if replaced else None


def _write(name: str, old: str | None, new: str | None) -> str | None:
    """Replace a file in ``/etc/pve`` if ``new`` differs from ``old``; return ``new``. None means no file."""
    if new != old:
        before, after = (None if text is None else text.encode("latin-1") for text in (old, new))
        etc_pve_client.replace(WRITE_TIMEOUT, name, before, after, LOCK)
    return new
