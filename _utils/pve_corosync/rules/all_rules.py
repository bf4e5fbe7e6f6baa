"""All rules at once."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, check_force, errors, ordered
from pve_corosync.messages import format_message
from pve_corosync.rules import conf_copies, knet, links, networks, next_boot, nodes, settings, totem, votes
from pve_corosync.rules.entered_networks import check_entered_networks
from pve_corosync.rules.packet_size import check_packet_size
from pve_corosync.rules.pillar_match import check_addresses

RULES = (
    *nodes.RULES,
    check_entered_networks,
    check_addresses,
    *links.RULES,
    networks.check_stability,
    networks.check_measurements,
    networks.check_stepped_back,
    knet.check_slow_links,
    check_packet_size,
    *conf_copies.RULES,
    *totem.RULES,
    *settings.RULES,
    *votes.RULES,
    next_boot.check_next_start,
    nodes.in_clear,
)
#: what a freshly installed node lacks, and has when it has joined.
JOINED = ("local-file-missing", "cluster-file-missing", "authkey-missing")


def check(cluster: Cluster, force: Collection[str] = ()) -> list[Finding]:
    """Return every finding about taking a cluster to the layout from which it is seen, errors first.

    :param force: codes to go on in spite of; a forced error comes back as a warning with ``data["forced"]``.
        An unknown code is only a warning, so that a script for another release can still end an outage.
    """
    findings = [*check_force(force, if_unknown="warning"), *found_by(RULES, cluster)]
    joining = {item["data"]["node"] for item in findings if item["code"] == "alone-not-member"}
    findings = [
        item for item in findings if item["code"] not in JOINED or item["data"]["node"] not in joining
    ]
    busy = next((node.busy for node in cluster.nodes.values() if node.busy), None)
    if busy:
        findings = [patient(item, busy["txn"]) for item in findings]
    return ordered([yielding(item, force) for item in findings])


def found_by(rules: Iterable[Callable], cluster: Cluster) -> Iterator[Finding]:
    for rule in rules:
        yield from rule(cluster)


def patient(item: Finding, run: str) -> Finding:
    """Return a finding with the advice to wait for the run that is under way.

    What it does at this moment is half done, and may be all that was seen.
    """
    if item["code"] == "run-busy" or not item["remedy"]:
        return item
    item = item.copy()
    item.pop("command", None)
    item["remedy"] = format_message("wait-for-run", txn=run)
    return item


def yielding(item: Finding, force: Collection[str]) -> Finding:
    """Return a finding, as a warning with ``data["forced"]`` if it is an error that is forced."""
    if item["severity"] != "error" or errors([item], force):
        return item
    return item | {"severity": "warning", "data": item["data"] | {"forced": True}}
