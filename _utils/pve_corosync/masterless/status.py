"""The cluster as one node sees it, for ``corosync.status`` on a node."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.adapters import salt_module as shell
from pve_corosync.api.errors import RunError
from pve_corosync.cluster import state_rows
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.traffic import find_traffic_links
from pve_corosync.cluster.node import Node
from pve_corosync.commands import Console
from pve_corosync.diagnosis import verdict
from pve_corosync.diagnosis.receives import put_receives_first
from pve_corosync.diagnosis.status import compare_layouts, conclude_status
from pve_corosync.findings import Finding, found
from pve_corosync.masterless import backend, local_step
from pve_corosync.masterless.minion import LocalMinion
from pve_corosync.node import watch_timer
from pve_corosync.pillar import reader
from pve_corosync.report import Report, add_failure_finding
from pve_corosync.run.guest_disks import add_moved_disks
from pve_corosync.run.planning import select_active_layout
from pve_corosync.run.stalled_transfers import add_interrupted_guests, add_stalls
from pve_corosync.run.survey import Purpose, complete_facts
from pve_corosync.texts import lasting
from pve_corosync.verification.receives import check_receives


def build_status(minion: LocalMinion, pillar: Any = None, skip: Collection[str] = ()) -> Report:
    """Return the status report.

    :param pillar: the caller's data, to use instead of the minion's pillar.
    """
    facts = minion.functions["corosync.facts"]()
    report: Report = {"in_force": []}
    observed = Cluster({facts["node"]: Node(facts["node"], facts)})
    findings: list[Finding] = []
    try:
        effective_pillar, warnings = minion.load_pillar(pillar)
        request = minion.build_request(effective_pillar, facts["node"], skip=skip).with_findings(warnings)
        local = backend.LocalBackend(
            request, minion.functions, (shell.CommandExecutionError,), f"status-{facts['time']}"
        )
        observed, findings = local.gather(facts)
        request = request.with_base(observed)
        observed = complete_facts(select_active_layout(request, observed), local, observed, Purpose.VERDICT)
        observed = add_moved_disks(local, add_interrupted_guests(local, observed), facts["node"])
        wanted = request.layout.name
        skip = request.skip
        in_force, differences = compare_layouts(request.config.layouts, wanted, observed, skip)
        report |= {"wanted": wanted, "in_force": in_force}
        report["traffic"] = find_traffic_links(observed.toward(request.layout, skip))
        report["networks"] = state_rows.list_network_states(observed.toward(request.layout, skip))
        findings += [_name_console_command(item, request.console) for item in differences]
        # Search for hung transfers only if this node has quorum, because the search can take seconds.
        if observed.node(facts["node"]).quorate:
            observed = add_stalls(local, observed)
        conclusion = local_step.diagnose_pending_nodes(request, observed) or verdict.of_request(
            request, observed, findings, on_node=request.console
        )
        receives = check_receives(observed, request.console)
        conclusion = put_receives_first(conclusion, receives, request.console)
        if request.config.watch:
            findings += _check_watch(Node(facts["node"], facts))
        findings = request.config.add_warnings(findings + receives)
    except (RunError, reader.LayoutError) as exc:
        findings = minion.explain_refusal(exc.findings)
        conclusion = verdict.of_pillar(facts["node"], state_rows.list_node_states(observed), findings)
    report = _describe_local_node(facts) | report
    report["state"] = state_rows.list_node_states(observed)
    report["matrix"] = state_rows.build_link_matrix(observed)
    return add_failure_finding(report | conclude_status(conclusion, findings, report["state"], skip))


def _check_watch(node: Node) -> list[Finding]:
    """Return a warning if the watch has not checked this node for a long time."""
    if not node.unchecked_s or node.unchecked_s < watch_timer.LIMIT_S:
        return []
    return [found("watch-unchecked", "node", node=node.name, words={"ago": lasting(node.unchecked_s)})]


def _name_console_command(item: Finding, console: Console) -> Finding:
    """Return the finding; for ``link-no-fallback``, replace the master's command with the console's."""
    if item["code"] != "link-no-fallback" or "command" not in item:
        return item
    command = console.command(item["command"].removeprefix("salt-run "))
    return item | {"command": command, "remedy": command}


def _describe_local_node(facts: dict) -> Report:
    """Return the part of the status report that describes this node.

    It has Corosync's version and state, the ``config_version`` of each copy of corosync.conf, the links to
    each peer, and whether the node has quorum and can write.
    """
    node = Node("", facts)
    return {
        "do": "status",
        "node": facts["node"],
        "corosync": f"{facts['corosync']['version']} {facts['corosync']['state']}",
        "versions": {key: copy.version for key, copy in node.copies.items()},
        "links": {
            peer: {number: "connected" if up else "down" for number, up in rows.items()}
            for peer, rows in sorted(node.links.items())
        },
        "quorate": node.quorate,
        "pve_writable": node.writable,
        "busy": facts["busy"],
        "problems": facts["problems"],
        "cluster": node.runtime.get("cluster_name") or "?",
    }
