"""Diagnosis of a network that is down while all nodes have quorum. Pure."""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster.cluster import Pair
from pve_corosync.diagnosis import failover_choice, network_users, outage
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import Diagnosis, RuleResult
from pve_corosync.messages import format_message, join_names

KIND = "dead-link"


def diagnose_stranded_traffic(diagnosis: Diagnosis) -> RuleResult:
    """Diagnose names, migration or replication on a network that is down, with the failover that helps."""
    busy = [name for name in diagnosis.failed_networks if failover_choice.has_traffic_on(diagnosis, [name])]
    if not busy:
        return None
    failover = advise_failover(diagnosis).failover
    if not failover.layout:
        diagnosis.notes += outage.describe_other_repairs(outage.group_obstacles(diagnosis, failover))
        return diagnose_failed_network(diagnosis)
    diagnosis.notes += _describe_unanswered(diagnosis)
    fields = _describe_failure(diagnosis, diagnosis.failed_networks)
    if diagnosis.down_networks:
        diagnosis.notes.append(format_message("dead-link/repair", networks=[*diagnosis.failed_networks]))
        text = diagnosis.format_message("dead-link/move", **fields, network=join_names(busy))
    else:
        sentence = diagnosis.format_message("unreachable-network", **fields)
        text = format_message("dead-link/until-then", sentence=sentence)
    return KIND, text, diagnosis.layout_command(failover.layout, skip=failover.skip)


def diagnose_failed_network(diagnosis: Diagnosis) -> RuleResult:
    """Diagnose a network that only a repair brings back: one that is in use, or that the failback needs."""
    view = diagnosis.networks
    awaited = {name: pairs for name, pairs in view.down.items() if name in view.left}
    down = awaited | diagnosis.failed_networks
    if not down or (not diagnosis.failed_networks and _has_other_obstacle(diagnosis)):
        return None
    diagnosis.notes += _describe_unanswered(diagnosis)
    key = "dead-link" if diagnosis.down_networks else "unreachable-network"
    text = diagnosis.format_message(key, **_describe_failure(diagnosis, down))
    if not diagnosis.active_layout:
        return KIND, text, ""
    return KIND, format_message("dead-link/home", sentence=text), diagnosis.layout_command(diagnosis.wanted)


def _has_other_obstacle(diagnosis: Diagnosis) -> bool:
    """Return whether the failback is refused for more than a network that is down, as for a wrong address."""
    obstacles = outage.list_obstacles(diagnosis, diagnosis.search_to(diagnosis.wanted))
    return any(item["code"] != "primary-dead" for item in obstacles)


def _describe_unanswered(diagnosis: Diagnosis) -> list[str]:
    return [format_message("besides", what=diagnosis.describe_unreachable())] if diagnosis.unanswered else []


def _describe_failure(diagnosis: Diagnosis, down: dict[str, list[Pair]]) -> dict[str, Any]:
    """Return the fields of the messages about networks that are down."""
    causes = []
    for name, pairs in down.items():
        cause = diagnosis.describe_down_network(name, pairs)
        has_link = name in diagnosis.down_networks
        if not has_link and (users := network_users.list_users(diagnosis.networks.usage[name])):
            cause = format_message("unreachable-network/cause", down=cause, users=users)
        causes.append(cause)
    has_single_link = any(len(links) < 2 for links in diagnosis.topology.connected.values())
    return {
        "place": diagnosis.describe_active_layout(),
        "causes": causes,
        "cause": "; ".join(causes),
        "risk": format_message("dead-link/risk") if has_single_link else "",
        "networks": [*down],
    }
