"""Opening the firewall for new links and nodes, where this project manages it."""

from __future__ import annotations

from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Plan
from pve_corosync.run import probe
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.run import Run

#: seconds for a node: Proxmox VE's firewall takes up to 25 s to load a change, after up to 30 s for its lock.
TIMEOUT_S = 60.0


def open_link_ports(run: LayoutRun, plan: Plan) -> None:
    """Have the nodes accept the links that a plan adds. Nothing is closed, so a rollback still works.

    This is skipped without quorum, when each second counts. A node that fails or has an earlier release is no
    error here: the port test that follows shows whether the packets arrive.
    """
    if plan.path != "planned":
        return
    request = run.request
    links = probe.fresh(request.layout, run.observed, plan.steps, request.excluded).values()
    networks = {link.network: request.layout.networks[link.network] for link in links}
    call = {"networks": networks, "ports": sorted({link.port for link in links})}
    text = format_message("ports-opened", networks=sorted(networks))
    open_firewall(run, [run.observed.node(name) for name in request.nodes], call, text)


def open_firewall(run: Run, targets: list[Node], call: dict, text: str) -> None:
    """Call ``pve_firewall.admit`` on nodes; if that changes any, add a row with the text to the report."""
    # a job costs half a second, so a node that is known to have no such rules is not asked
    nodes = [node.name for node in targets if node.manages_firewall is not False]
    if not call["networks"] or not nodes:
        return
    begun = run.backend.elapsed()
    answers, failures = run.ask(nodes, "pve_firewall.admit", call, TIMEOUT_S)
    opened = [name for name, answer in answers.items() if answer["changed"]]
    if failures:
        run.backend.write_journal("ports not opened", nodes=failures)
    if opened:
        run.note_act(run.add_row(text, opened, {}, begun, number="-"))
