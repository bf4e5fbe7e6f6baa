"""What follows the links: the primary network, certificates, services and replication, as decisions on
plain data.

Facts: PVE's own ssh goes to the address that a node's pmxcfs has published in ``.members`` (status.c);
pve-firewall keeps the local network that it found at its start (PVE/Firewall.pm local_network).
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import checked, plain
from pve_corosync.cluster.responses import extract_error, shorten_error
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.tools import salt_errors

#: the phases after each other: function of the runner -> what it is called in a report
PHASES = {
    "apply": "links",
    "move_primary": "primary network",
    "update_certs": "certificates",
    "reload_services": "services",
    "replicate": "replication",
    "verify": "exit checklist",
}
#: the removal of the backup link, in the journal and the progress. In a report it is part of the last phase.
BACKUP_LINK = "backup link"


def values(nodes: list[str], answers: dict, form: Any = plain) -> tuple[dict, dict]:
    """Return what nodes returned, as plain data, and the errors of those that returned none: ``({node:
    value}, {node: text})``.

    :param nodes: those that were asked. :param answers: ``{node: return event}``.
    :param form: what a value must be, see ``response_schemas.shaped``; any other is an error.
    """
    good = {}
    bad = {}
    for node in nodes:
        answer = answers.get(node)
        if answer is None:
            bad[node] = format_message("answer/late")
            continue
        value, unfit = checked(answer.get("return"))
        # Salt turns a result's own ``success: False`` into an exit code. Such a result is still an answer.
        is_result = isinstance(value, dict) and "success" in value
        has_failed = not answer.get("success", True) or answer.get("retcode")
        if unfit or isinstance(value, str) or (has_failed and not is_result):
            reason = unfit or extract_error(answer) or value
            bad[node] = salt_errors.strip_prefix(shorten_error(reason))
            continue
        value, unfit = checked(value, form)
        if unfit:
            bad[node] = unfit
        else:
            good[node] = value
    return good, bad


def wanted_primary(layout: Layout, skip: Collection[str] = ()) -> dict[str, str]:
    """Return ``{node: address}`` that the names are to have."""
    return {name: address for name, address in layout.primary_addresses.items() if name not in skip}


def without_etc_pve(cluster: Cluster) -> list[str]:
    """Return the nodes whose ``/etc/pve`` is not mounted or hangs, while others have theirs.

    A run does not start their pve-cluster: after a crash systemd has tried, so that it cannot start, or
    someone has stopped it.
    """
    bad = [name for name, node in cluster.members.items() if not node.mounted]
    return bad if len(bad) < len(cluster.members) else []


def movers(cluster: Cluster) -> list[str]:
    """Return the nodes that must publish their address: their own ``.members`` lacks it, or a peer's does."""
    wanted = wanted_primary(cluster.layout, cluster.skip)
    online = list_online(cluster)

    def is_unpublished(name: str) -> bool:
        peers = [peer for peer in online if cluster.node(peer).members == cluster.node(name).members]
        return bool(find_stale_readers(cluster, [name, *peers], {name: wanted[name]}))

    return [name for name in cluster.members if name in wanted and is_unpublished(name)]


def list_online(cluster: Cluster) -> list[str]:
    """Return the nodes that have quorum and have reported their ``.members``, without the skipped ones."""
    return [name for name, node in cluster.nodes.items() if node.quorate and node.in_cluster]


def find_stale_readers(
    cluster: Cluster, readers: Collection[str], addresses: dict[str, str]
) -> dict[str, list[str]]:
    """Return ``{node: those readers that do not report its address}``; empty if all have all addresses."""
    stale = {
        name: [reader for reader in readers if cluster.node(reader).published.get(name) != address]
        for name, address in addresses.items()
    }
    return {name: lacking for name, lacking in stale.items() if lacking}


def may_have_data_settings(cluster: Cluster) -> bool:
    """Return whether datacenter.cfg sets ``migration`` or ``replication``, or a node has not reported it."""
    nodes = cluster.members.values()
    return any(node.datacenter or not node.reports_datacenter for node in nodes)


def describe_access(names: dict[str, dict]) -> list[str]:
    """Return what a move of the names changes in Proxmox VE's firewall, as parts of a summary.

    :param names: ``{node: what pve_node.names returned}``.
    """
    changes = {key: list_access(names, key) for key in ("kept", "released", "closed")}
    return [format_message(f"access/{key}", sources=sources) for key, sources in changes.items() if sources]


def check_access(names: dict[str, dict]) -> list[Finding]:
    """Return a finding if a move of the names gives a subnet access through Proxmox VE's firewall."""
    subnets = list_access(names, "opened")
    return [found("firewall-opened", subnets=subnets)] if subnets else []


def list_access(names: dict[str, dict], key: str) -> list[str]:
    """Return the sources that any node reports under a key."""
    return sorted({source for row in names.values() for source in (row.get("firewall") or {}).get(key, ())})


def datacenter_findings(networks: dict[str, dict]) -> list[Finding]:
    """Return the problems of ``{node: what pve_node.migration_network returned}`` as findings."""
    findings = []
    for node, row in sorted(networks.items()):
        for item in row["problems"]:
            text = format_message("on-node", node=node, text=item["text"])
            findings.append(item | {"text": text, "data": {"node": node} | item["data"]})
    return findings


def host_key_problems(certificates: dict[str, dict]) -> dict[tuple[str, str], str]:
    """Return where a node has another host key of a peer than the peer itself: ``{(node, peer): text}``.

    :param certificates: ``{node: what pve_certs.facts returned there}``.
    """
    wrong = {}
    for node, row in sorted(certificates.items()):
        for peer, entry in sorted((row.get("known_hosts") or {}).items()):
            if peer not in certificates:
                continue
            own = (certificates[peer].get("host_key") or {}).get("fingerprint")
            if not entry.get("present"):
                wrong[node, peer] = format_message("host-key/none", node=node, peer=peer)
            elif own and own not in (entry.get("fingerprints") or ()):
                wrong[node, peer] = format_message("host-key", node=node, peer=peer)
    return wrong


def services_due(units: dict, names_changed: float, reload: dict | None = None, address: str = "") -> str:
    """Return why the services that hold on to addresses must be reloaded, "" if they need not.

    The node's address is compared with the one at the last reload. If either is not known, only a move by
    hand is left to notice, since a run marks the reload as due: pve-cluster has then read a newer /etc/hosts.

    :param units: ``{"pve-cluster": …, "pve-firewall": …}`` as ``pve_node.units`` returns them.
    :param names_changed: when /etc/hosts was written, in microseconds since the boot.
    :param reload: the record of the last reload of pve-firewall, which leaves the time of its start as it is.
        It has the starts of both units, and the address; before 0.15.0 only the start of pve-cluster.
    :param address: the node's own in ``.members``, "" if it is not known.
    """
    cluster = units.get("pve-cluster") or {}
    firewall = units.get("pve-firewall") or {}
    reload = reload or {}
    if not (cluster.get("active") and firewall.get("active")):
        return ""
    is_same_firewall = reload.get("pve_firewall") == firewall["since"]
    if is_same_firewall and address and reload.get("address"):
        is_due = address != reload["address"]
    else:
        address_read_at = max(firewall["since"], reload.get("pve_cluster") or 0)
        is_due = address_read_at < min(cluster["since"], names_changed)
    return format_message("services-due") if is_due else ""


def job_problems(primary: dict[str, str], job: dict) -> list[str]:
    """Return what speaks against a replication job having gone where it should, in words.

    :param primary: ``{node: address}``. :param job: what ``pvesr.run`` returned. Its test before the job took
        the way of PVE's own ssh; the data may take a network that datacenter.cfg has for it.
    """
    target = job["target"]
    way = job["path"]
    wanted = primary.get(target)
    arrived = _tested(job).get("to")
    if way["address"] != wanted:
        seen = {"address": way["address"], "source": way["source"]}
        return [format_message("job-way", target=target, wanted=wanted, **seen)]
    if arrived not in (None, wanted):
        return [format_message("job-way/arrived", target=target, wanted=wanted, arrived=arrived)]
    return []


def _tested(job: dict) -> dict:
    """Return the connection of the test before a job, as the target's sshd saw it."""
    return (job["probe"] or {}).get("connection") or {}


def job_row(node: str, name: str, job: dict) -> dict:
    """Return one job in short: what went where, with the proof of the test before it."""
    way = job["path"]
    tested = _tested(job)
    row = {key: job[key] for key in ("target", "ok", "error", "seconds")}
    return row | {
        "job": name,
        "source": node,
        "running": bool(job.get("running")),
        "members": way["address"],
        "network": way.get("network"),
        "data": way.get("network") or way["address"],
        "sockets": job["seen"]["addresses"],
        "from": tested.get("from"),
        "logins": len(tested) and 1,
        "log": job["log"][-1:],
    }


def after(do: str) -> list[str]:
    """Return what the phases from this one on are called."""
    if do not in PHASES:
        return []
    names = list(PHASES.values())
    return names[names.index(PHASES[do]) :]
