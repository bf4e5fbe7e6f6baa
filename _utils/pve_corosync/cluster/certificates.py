"""Decide which node certificates are renewed and which are kept. Pure.

``answer`` is what ``pve_certs.facts`` returns on a node. ``keep`` is true unless the pillar has
``certificates: renew``. Nothing of Proxmox VE needs the node's address in its certificate, while a renewal
locks out every client that pins the fingerprint.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Literal

if TYPE_CHECKING:
    from pve_corosync.cluster.cluster import Cluster
    from pve_corosync.pillar.config import ClusterConfig

Answer = dict[str, Any]
KeepReason = Literal["foreign", "pillar"]


def is_kept_by_pillar(pillar: object) -> bool:
    """Return whether the pillar ``corosync``, which may be invalid elsewhere, keeps certificates."""
    return not isinstance(pillar, Mapping) or pillar.get("certificates") != "renew"


def find_keep_reason(answer: Answer, keep: bool) -> KeepReason | None:
    """Return why the certificate must not be renewed, or None if it may be.

    ``keep`` does not apply to a missing, damaged or expired certificate, because no client can use it.
    """
    certificate = answer.get("certificate")
    if not certificate:
        return None
    if keep and certificate["days_left"] >= 0:
        return "pillar"
    return "foreign" if answer.get("foreign") else None


def is_outdated(answer: Answer, address: str | None) -> bool:
    """Return whether the certificate is missing, damaged or expired, or lacks the node's name or address."""
    certificate = answer["certificate"]
    if not certificate:
        return True
    covers = certificate["covers_name"] and address in certificate["sans"]
    return not covers or certificate["days_left"] < 0


def needs_renewal(answer: Answer, address: str | None, keep: bool) -> bool:
    """Return whether a node's certificate is outdated for this primary address, and may be renewed."""
    return is_outdated(answer, address) and not find_keep_reason(answer, keep)


def is_returning(answer: Answer, node: str, address: str | None, config: ClusterConfig) -> bool:
    """Return whether a failback to this address brings back the certificate that a renewal has put aside.

    It does so even with ``keep``, because clients have pinned that one. A failover brings none back.
    """
    is_failback = address == config.get_layout().primary_addresses.get(node)
    return is_failback and address in answer.get("put_aside", ()) and not answer.get("foreign")


def is_shown(answer: Answer) -> bool:
    """Return whether clients may see the node's certificate, and not the owner's ``pveproxy-ssl.pem``."""
    served = answer.get("served")
    return not served or served["file"].endswith("/pve-ssl.pem")


def can_restore(answer: Answer, address: str | None) -> bool:
    """Return whether the node's certificate lacks ``address``, and a saved earlier certificate covers it.

    The result is False if ``address`` is None.
    """
    return address in answer.get("restorable", ()) and address not in answer["certificate"]["sans"]


def needs_host_key(answer: Answer, node: str) -> bool:
    """Return whether the file with this node's host key, which the other nodes read, must be written."""
    return not answer["known_hosts"][node]["ok"]


def accept_kept(answer: Answer, keep: bool) -> Answer:
    """Return a node's certificate facts, changed so that a kept certificate fails no check.

    The faults of a certificate that must not be renewed move from the key ``faults`` to ``kept``. The node
    itself has done so for a foreign one.
    """
    faults = answer["faults"] or (answer.get("kept") or {}).get("faults")
    reason = find_keep_reason(answer, keep)
    if not faults or not reason:
        return answer
    problems = answer["host_key_problems"]
    to_update = [text for text in answer.get("to_update") or () if text in problems]
    remaining = {"problems": problems, "to_update": to_update}
    kept = {"reason": reason, "faults": faults, "is_expired": answer["certificate"]["days_left"] < 0}
    return answer | remaining | {"faults": [], "kept": kept}


def accept_all_kept(cluster: Cluster, keep: bool) -> Cluster:
    """Return the cluster, changed so that certificates that must not be renewed pass the exit checklist."""
    nodes = []
    for node in cluster.answered.values():
        if answer := node.exit.get("certificates"):
            nodes.append(node.with_facts(exit=node.exit | {"certificates": accept_kept(answer, keep)}))
    return cluster.with_nodes(*nodes)
