"""A run's part in the firewall: opening it for new links and nodes, and closing a public link to others."""

from __future__ import annotations

from collections.abc import Sequence

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Plan
from pve_corosync.run import probe
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.run import Run

#: seconds to wait for a node to open its firewall. It may wait 30 s for the lock on cluster.fw, and Proxmox
#: VE's firewall then takes up to 25 s to load the new rules.
TIMEOUT_S = 60.0
#: seconds to wait for a node to close its ports. The node names move only afterwards.
CLOSE_S = 10.0


def open_link_ports(run: LayoutRun, plan: Plan) -> None:
    """Open the nodes' firewalls for the links that a plan adds. No port is closed, so a rollback still works.

    Nothing is done unless the change is a planned one: in an outage, the call would delay the return of
    quorum. A node that fails or has an earlier release causes no error here. The port test that follows shows
    whether the packets arrive.
    """
    if plan.path != "planned":
        return
    request = run.request
    links = probe.fresh(request.layout, run.observed, plan.steps, request.excluded).values()
    networks = {link.network: request.layout.networks[link.network] for link in links}
    call = {"networks": networks, "ports": sorted({link.port for link in links})}
    text = format_message("ports-opened", networks=sorted(networks))
    open_firewall(run, [run.observed.node(name) for name in request.nodes], call, text)


def list_unprotected(observed: Cluster, nodes: Sequence[str]) -> list[str]:
    """Return those of the nodes that have quorum, and a public link without this project's rules."""
    return [name for name in nodes if observed.node(name).lacks_port_rules]


def close_ports(run: Run, nodes: Sequence[str]) -> bool:
    """Have nodes close Corosync's ports to other machines; return whether any firewall has changed.

    A failure is only a warning, because the cluster needs its link more than these rules.
    """
    begun = run.backend.elapsed()
    answers, failures = run.ask(nodes, "pve_firewall.close_ports", {}, CLOSE_S)
    for name, error in failures.items():
        run.add_findings(found("firewall-missing", "failed", nodes=[name], words={"error": error}))
    if closed := [name for name, answer in answers.items() if answer["changed"]]:
        run.note_act(run.add_row(format_message("ports-closed"), closed, {}, begun))
    return bool(closed)


def dismiss_node(run: Run, node: str, members: list[str]) -> bool:
    """Close the members' firewalls to a removed node; return whether that has succeeded on all of them.

    The hoster may give the node's addresses to another customer.
    """
    peers = [row[node] for row in run.request.config.networks.values() if node in row]
    if not peers:
        return True
    begun = run.backend.elapsed()
    answers, failures = run.ask(members, "pve_firewall.dismiss", {"peers": peers}, TIMEOUT_S)
    for name, error in failures.items():
        words = {"error": error, "removed": node}
        run.add_findings(found("firewall-missing", "removed", nodes=[name], words=words))
    if closed := [name for name, answer in answers.items() if answer["changed"]]:
        run.note_act(run.add_row(format_message("node-dismissed", node=node), closed, {}, begun))
    return not failures


def open_firewall(run: Run, targets: list[Node], call: dict, text: str) -> None:
    """Call ``pve_firewall.admit`` on nodes, and add a row to the report if any firewall has changed.

    :param call: The keyword arguments of ``pve_firewall.admit``.
    :param text: The text of the row.
    """
    # A Salt job costs half a second, so skip nodes which report that this project manages no rules there.
    nodes = [node.name for node in targets if node.manages_firewall is not False]
    if not call["networks"]:
        return
    begun = run.backend.elapsed()
    answers, failures = run.ask(nodes, "pve_firewall.admit", call, TIMEOUT_S)
    opened = [name for name, answer in answers.items() if answer["changed"]]
    if failures:
        run.backend.write_journal("ports not opened", nodes=failures)
    if opened:
        run.note_act(run.add_row(text, opened, {}, begun, number="-"))
