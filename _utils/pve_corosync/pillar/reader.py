"""The pillar `corosync` as plain data: its validation, and the little that is read from an invalid one.

Its keys are in ``keys``, their valid values in ``validation``; ``config`` builds the typed configuration.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pve_corosync import addresses
from pve_corosync.findings import Finding, ordered
from pve_corosync.messages import format_message
from pve_corosync.pillar.validation import Reading

#: the maximum number of reported problems, and the maximum nesting depth of a pillar.
FEW = 20
DEEPEST = 50


def check(pillar: Any) -> tuple[list[Finding], dict]:
    """Validate the pillar.

    :returns: the findings, and the normalized values for ``config``; they are usable only without errors.
    """
    reading = Reading()
    values = reading.read(pillar)
    return _first_few(reading.findings), values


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
    if type(obj) in (str, int):
        return obj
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


def list_networks(pillar: Any) -> list[dict[str, str]]:
    """Return ``{node: address}`` of each network, from a pillar ``corosync`` that may be invalid."""
    nodes = pillar.get("nodes") if isinstance(pillar, dict) else None
    networks: dict[str, dict[str, str]] = {}
    for name, row in nodes.items() if isinstance(nodes, dict) else ():
        own = row.get("addresses") if isinstance(row, dict) else None
        for network, address in own.items() if isinstance(own, dict) else ():
            if isinstance(address, str) and addresses.parse(address):
                networks.setdefault(network, {})[str(name)] = addresses.canonical(address)
    return list(networks.values())


def map_minions(pillar: Any) -> dict[str, str]:
    """Return ``{node: minion}`` from a pillar ``corosync`` that may be invalid elsewhere."""
    nodes = pillar.get("nodes") if isinstance(pillar, dict) else None
    if not isinstance(nodes, dict):
        return {}
    minions = {name: row.get("minion") for name, row in nodes.items() if isinstance(row, dict)}
    return {str(name): str(minions.get(name) or name) for name in nodes}
