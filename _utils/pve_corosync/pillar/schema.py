"""The pillar `corosync`: checked, and read as plain data or as a layout.

Its keys are in ``pillar_keys``, what each may be in ``pillar_reading``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pve_corosync.findings import Finding, errors, found, ordered
from pve_corosync.messages import format_message
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout, Link, Member
from pve_corosync.pillar.validation import Reading, networks_of

#: so many problems are told; no pillar is nested deeper.
FEW = 20
DEEPEST = 50


def check(pillar: Any) -> tuple[list[Finding], dict]:
    """Check the pillar and build the cluster from it.

    :returns: (findings, cluster); the cluster is only good if no finding is an error.
    """
    reading = Reading()
    cluster = reading.read(pillar)
    return _first_few(reading.findings), cluster


def _first_few(findings: list[Finding]) -> list[Finding]:
    """Return the first problems, errors before warnings, and how many more there are."""
    if len(findings) <= FEW + 1:
        return findings
    first = ordered(findings)
    more = format_message("more-problems", count=len(first) - FEW, text=first[FEW]["text"])
    return [*first[:FEW], first[FEW] | {"text": more}]


class LayoutError(ValueError):
    """The pillar or the name of a layout is wrong; ``findings`` holds every problem."""

    def __init__(self, findings: list[Finding]):
        self.findings = list(findings)
        lines = [item["text"] + (f" -> {item['remedy']}" if item["remedy"] else "") for item in self.findings]
        super().__init__("\n".join(lines))


def plain(obj: Any, depth: int = 0) -> Any:
    """Return a deep copy of plain types, so that nothing masks or freezes it; None for what is nested deeper
    than any pillar.

    Salt 3008 hands out dict and list subclasses whose text form is asterisks; mappings become dict, lists,
    tuples and sets become list, subclasses of str and int become str and int.
    """
    if depth > DEEPEST:
        return None
    if isinstance(obj, Mapping):
        return {
            key if isinstance(key, (tuple, frozenset)) else plain(key): plain(value, depth + 1)
            for key, value in obj.items()
        }
    if isinstance(obj, (list, tuple, set, frozenset)):
        return [plain(item, depth + 1) for item in obj]
    for kind in (str, bytes, int, float):
        if isinstance(obj, kind) and type(obj) not in (kind, bool):
            return str.__str__(obj) if kind is str else kind(obj)  # type: ignore[arg-type]
    return obj


def load(pillar: Any) -> dict:
    """Return the cluster that the pillar describes.

    :param pillar: the value of the pillar key ``corosync``.
    :returns: ``{"cluster_name", "nodes": {name: {"nodeid", "minion", "addresses": {network: IP}}},
        "layouts": {name: {"name", "links": {int: {"network", "options": {conf key: text}}}, "primary"}},
        "layout", "skip": [node], "fast_ping": {"ping_interval": ms, "ping_timeout": ms} or {},
        "firewall": {"management": [address or CIDR] or None, "ssh": "peers" or "open"},
        "watch": None (not watched) or {"failover": layout or None, "home": "ask" or "auto", "hold": s,
        "primary_hold": s, "healthy_for": s, "at_most": number in 24 hours}, "device": None (it stays as it
        is), False (there is to be none) or {"host": IP, "minion": id or None, "prefer": node or None}}``.
    :raises LayoutError: the pillar has errors.
    """
    findings, cluster = check(plain(pillar))
    refused = errors(findings)
    if refused:
        raise LayoutError(refused)
    return cluster


def resolve(cluster: dict, name: str | None = None) -> Layout:
    """Return one layout with the addresses of all nodes.

    :param cluster: what :func:`load` returned.
    :param name: of a layout in the pillar, or of a derived one; None takes the one that the pillar wants.
    :raises LayoutError: unknown layout.
    """
    name = cluster["layout"] if name is None else name
    if name not in cluster["layouts"]:
        return _resolve_derived(cluster, str(name))
    layout = cluster["layouts"][name]
    networks = networks_of(cluster)
    unset = dict.fromkeys(cluster["totem"])
    for other in cluster["layouts"].values():
        unset |= dict.fromkeys(other["totem"])
    left: list[str] = []
    for network in _left(cluster, layout):
        left += networks[network].values()
    return Layout(
        name=name,
        cluster_name=cluster["cluster_name"],
        nodes={node: Member(row["nodeid"], row["minion"]) for node, row in cluster["nodes"].items()},
        links={
            number: Link(
                link["network"], networks[link["network"]], link["options"], bool(link.get("optional"))
            )
            for number, link in sorted(layout["links"].items())
        },
        networks=networks,
        primary=layout["primary"],
        totem=unset | cluster["totem"] | layout["totem"],
        device=cluster["device"],
        keeps_certificates=cluster.get("certificates") == "keep",
        abandoned_addresses=left,
    )


def resolve_all(cluster: dict) -> derived_layouts.Layouts:
    """Return the layouts of the pillar by name."""
    return derived_layouts.Layouts(
        {name: resolve(cluster, name) for name in cluster["layouts"]}, cluster["layout"]
    )


def _resolve_derived(cluster: dict, name: str) -> Layout:
    home = resolve(cluster)
    if layout := derived_layouts.derive_named(home, name):
        return layout
    allowed = sorted(cluster["layouts"])
    if name.startswith(derived_layouts.PREFIX):
        allowed += derived_layouts.list_names(home, like=name)
    raise LayoutError([found("layout-unknown", value=name, allowed=allowed)])


def _left(cluster: dict, layout: dict) -> list[str]:
    """Return the networks that the pillar's layout relies on, and another one leaves.

    That is its primary network, that of its first link, and those on which the other layout has no link.
    """
    home = cluster["layouts"][cluster["layout"]]
    if layout is home:
        return []
    first = home["links"][min(home["links"])]["network"]
    before = {home["primary"], *(link["network"] for link in home["links"].values())}
    after = {link["network"] for link in layout["links"].values()} - {home["primary"], first}
    return sorted(before - after - {layout["primary"]})


def map_minions(pillar: Any) -> dict[str, str]:
    """Return ``{node: minion}`` from a pillar ``corosync`` that may be invalid elsewhere."""
    nodes = pillar.get("nodes") if isinstance(pillar, dict) else None
    if not isinstance(nodes, dict):
        return {}
    minions = {name: row.get("minion") for name, row in nodes.items() if isinstance(row, dict)}
    return {str(name): str(minions.get(name) or name) for name in nodes}
