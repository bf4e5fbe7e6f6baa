"""Refuses a run while the pillar cannot be trusted, unless the run is an urgent failover. Pure.

A pillar cannot be trusted if it does not compile or is invalid. The part that is left, or a node's old copy,
may lack the latest edit, and a run would undo that edit. Nor can it be trusted if the nodes get a different
pillar than the master compiles, because their next highstate would undo the run.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks import load, reach
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.digest import list_differences
from pve_corosync.pillar.keys import TOTEM_KEYS
from pve_corosync.pillar.last_good import INVALID, restore_validation_errors
from pve_corosync.plan.phases import movers
from pve_corosync.plan.request import Request
from pve_corosync.rules.pillar_match import list_links_without_fallback

CODE = "pillar-render"
#: how many differing keys a message names.
NAMED_KEYS = 4


def has_pillar_error(findings: Iterable[Finding]) -> bool:
    """Return whether the pillar is invalid, or any file of it does not compile."""
    return any(item["code"] in (CODE, INVALID) for item in findings)


def is_pillar_broken(findings: Iterable[Finding]) -> bool:
    """Return whether the pillar key ``corosync`` is invalid, or may be incomplete.

    The key may be incomplete if a file that could hold a part of it does not compile.
    """
    return bool(list_pillar_errors(findings))


def list_pillar_errors(findings: Iterable[Finding]) -> list[Finding]:
    """Select the findings that the pillar ``corosync`` is invalid or may be incomplete, and make them errors.

    The warning ``pillar-invalid`` is replaced by the validation errors that it holds.
    """
    blocking = restore_validation_errors([item for item in findings if _is_blocking(item)])
    return [item | {"severity": "error"} for item in blocking]


def grade_findings(findings: Iterable[Finding], request: Request, observed: Cluster) -> list[Finding]:
    """Return the findings with those on a broken pillar raised to errors, unless the run is urgent.

    An urgent run cannot wait for a corrected pillar, such as a failover in an outage; see :func:`is_urgent`.
    """
    findings = list(findings)
    if not is_pillar_broken(findings) or is_urgent(request, observed):
        return findings
    return [*list_pillar_errors(findings), *(item for item in findings if not _is_blocking(item))]


def check_skip(request: Request) -> list[Finding]:
    """Return errors for names in the pillar's ``skip`` that differ from a node's name only in capitalization.

    Such an entry skips nothing, so the run would work on a node that the operator meant to skip.
    """
    nodes = {name.lower() for name in request.nodes}
    unknown = [item for item in request.config.warnings if item["code"] == "skip-unknown"]
    return [item | {"severity": "error"} for item in unknown if item["data"]["value"].lower() in nodes]


def check_copies(request: Request, copies: Mapping[str, object]) -> list[Finding]:
    """Return an error if some nodes have a different pillar, so that their highstate would undo the run.

    A node that has no pillar ``corosync`` at all undoes nothing, and is ignored.

    :param copies: ``{node: its value of the pillar key corosync}``.
    """
    conflicts = set()
    for name, copy in copies.items():
        for key, kind in list_differences(request.config.raw_pillar, copy):
            if isinstance(copy, dict) and _can_undo(request, copy, key):
                conflicts.add((name, key, kind))
    if not conflicts:
        return []
    nodes = sorted({name for name, _key, _kind in conflicts})
    differences = sorted({(key, kind) for _name, key, kind in conflicts})
    how = [format_message(f"pillar-key/{kind}", key=key) for key, kind in differences]
    if len(how) > NAMED_KEYS:
        how[NAMED_KEYS:] = [format_message("pillar-key/more", count=len(how) - NAMED_KEYS)]
    words = {"how": how, "minion": request.minions[nodes[0]]}
    return [found("pillar-conflict", words=words, nodes=nodes, keys=sorted(dict(differences)))]


def _can_undo(request: Request, copy: dict, key: str) -> bool:
    """Return whether a difference in one pillar key could make a node's highstate undo the requested change.

    :param copy: The node's value of the pillar key ``corosync``.
    :param key: The path of the key that differs from the master's, such as ``corosync:token``.
    """
    layout, configured = request.layout, request.config.default_layout
    match key.split(":")[1:]:
        case ["layouts", name, *_]:
            return name in (layout.name, (layout.base or layout).name)
        case ["nodes", _, "addresses", network]:
            return network in layout.used_networks
        case ["nodes", _, field]:
            return field != "minion"
        case ["failback"]:
            return copy.get("failback") == "auto" and layout.name != configured and not request.until
        case [name, *_]:
            return name in ("nodes", "layouts", "layout", lossy_links.KEY, *TOTEM_KEYS)
    return False


def is_urgent(request: Request, observed: Cluster) -> bool:
    """Return whether a run cannot wait for the pillar to be corrected.

    A run is urgent if the cluster needs a failover, if the run removes the strict ping settings from the last
    working link, or if it finishes a failover that has begun.
    """
    cluster = observed.toward(request.layout, request.skip)
    view = reach.view_networks(cluster)
    if (view.needs_failover and not load.can_failback_wait(view)) or _lifts_timers(cluster):
        return True
    return _has_failover_begun(request, observed)


def _lifts_timers(cluster: Cluster) -> bool:
    """Return whether a run removes the strict ping settings from a link whose fallback link is down.

    The result is False if the run would also move node names.
    """
    links = set(list_links_without_fallback(cluster))
    has_strict_settings = any(links.intersection(node.slow_links) for node in cluster.members.values())
    return has_strict_settings and not movers(cluster)


def _has_failover_begun(request: Request, observed: Cluster) -> bool:
    """Return whether the requested failover's links are active, or a run has stopped between two layouts.

    If no layout is active and none is recorded, a run counts as stopped between two. A request for the
    pillar's layout is no failover, and always gives False.
    """
    config = request.config
    if request.layout.name == config.default_layout:
        return False
    position = locate(observed, config.layouts)
    if position.active:
        return request.layout.name in position.active
    record = position.record
    if not record:
        return True
    # No layout is active. If a node runs another ``config_version`` than the one that was recorded with the
    # last layout reached, a run has stopped halfway.
    return any(node.version != record.version for node in observed.answered.values() if node.runs)


def _is_blocking(item: Finding) -> bool:
    return item["code"] in (CODE, INVALID) and not item["data"].get("unrelated")
