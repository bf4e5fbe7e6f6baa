"""Opening the ports of new links, on nodes whose firewall this project manages."""

from __future__ import annotations

from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Plan
from pve_corosync.run import probe
from pve_corosync.run.layout_run import LayoutRun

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
    # a job costs half a second, so a node that is known to have no such rules is not asked
    without_rules = {name for name, node in run.observed.answered.items() if node.manages_firewall is False}
    nodes = [name for name in request.nodes if name not in without_rules]
    if not links or not nodes:
        return
    begun = run.backend.elapsed()
    call = {
        "networks": {link.network: request.layout.networks[link.network] for link in links},
        "ports": sorted({link.port for link in links}),
    }
    answers, failures = run.ask(nodes, "pve_firewall.admit", call, TIMEOUT_S)
    opened = [name for name, answer in answers.items() if answer["changed"]]
    if failures:
        run.backend.write_journal("ports not opened", nodes=failures)
    if opened:
        text = format_message("ports-opened", networks=sorted(call["networks"]))
        run.note_act(run.add_row(text, opened, {}, begun, number="-"))
