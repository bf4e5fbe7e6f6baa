"""Tests port 8006 and SSH forwarding where a layout puts the node names, for a probe or a planned move.

The web interface and live migration need them at the address of a node's name. A fault is an error only if
the same test passes where the name is now, because only then would the move break something.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import HANDSHAKES, checked
from pve_corosync.findings import Finding
from pve_corosync.plan import phases
from pve_corosync.run.run import Run
from pve_corosync.verification.forwarding import describe_forbidden
from pve_corosync.verification.web_port import Errors, check_handshakes, check_untested

#: seconds to wait for a node's test of port 8006.
WEB_WAIT_S = 15.0


def check_name_users(run: Run, cluster: Cluster, staged: dict[str, dict]) -> list[Finding]:
    """Return the findings on port 8006 and on forwarding. No error among them is forceable.

    :param cluster: The cluster, viewed against the layout.
    :param staged: ``{node: its result of corosync.stage}``, with the logins at the layout's addresses.
    """
    current = {name: at for name in phases.movers(cluster) if (at := cluster.node(name).published.get(name))}
    return _check_web_port(run, cluster, staged, current) + _check_forwarding(run, cluster, staged, current)


def _check_web_port(run: Run, cluster: Cluster, staged: dict, current: dict[str, str]) -> list[Finding]:
    new = _shake_hands(run, [*staged], phases.wanted_primary(run.request.layout, run.request.excluded))
    logins = {node: row.get("ssh") or {} for node, row in staged.items()}
    if not (findings := check_handshakes(cluster, new, logins)):
        return check_untested(cluster, new, logins)
    targets = {name: current[name] for item in findings for name in item["data"]["nodes"] if name in current}
    now = _shake_hands(run, [*staged], targets) if targets else {}
    is_lost = any(new[source].get(name) and now[source].get(name) == "" for source in now for name in targets)
    return _raise_to_errors(findings) if is_lost else findings


def _shake_hands(run: Run, nodes: list[str], addresses: dict[str, str]) -> Errors:
    """Have nodes try port 8006 at ``{node: address}``. A console tries it only from its own node."""
    console = run.request.console
    asked = [console.node] if console else nodes
    answers = run.ask(asked, "pve_certs.try_web_port", {"primary": addresses}, WEB_WAIT_S)[0]
    tried = {name: checked(answers.get(name), HANDSHAKES)[0] or {} for name in asked}
    return {name: tried.get(name, {name: ""}) for name in nodes}


def _check_forwarding(run: Run, cluster: Cluster, staged: dict, current: dict[str, str]) -> list[Finding]:
    forbidden = [(source, name) for source, row in staged.items() for name in row.get("no_forwarding") or ()]
    targets = {name: current[name] for _source, name in forbidden if name in current}
    now = run.stage([], run.request.nodes, rehearsal=targets)[0] if targets else {}

    def works_now(source: str, name: str) -> bool:
        row = now.get(source, {})
        return (row.get("ssh") or {}).get(name) == "" and name not in (row.get("no_forwarding") or ())

    findings = describe_forbidden(cluster, {name for _source, name in forbidden})
    return _raise_to_errors(findings) if any(works_now(*pair) for pair in forbidden) else findings


def _raise_to_errors(findings: list[Finding]) -> list[Finding]:
    return [item | {"severity": "error", "forceable": False} for item in findings]
