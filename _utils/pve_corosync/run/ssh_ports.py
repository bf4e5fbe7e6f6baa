"""Ask a node which ports its ssh would use."""

from __future__ import annotations

from pve_corosync.cluster import response_schemas
from pve_corosync.run.run import Run
from pve_corosync.tools.ssh import DEFAULT_PORT

WAIT_S = 15.0
FORM = {"port! current!": response_schemas.COUNT}


def ask_ssh_ports(run: Run, source: str, target: str, address: str) -> dict[str, int]:
    """Ask the node ``source`` which ports its SSH would use to reach the node ``target``.

    :returns: ``{"port": the port for address, "current": the port for the address in use now}``. Both are 22
        if the node gives no valid answer.
    """
    call = {"target": target, "address": address}
    ports = run.ask([source], "pvesr.find_ssh_ports", call, WAIT_S, form=FORM)[0]
    return ports.get(source, {"port": DEFAULT_PORT, "current": DEFAULT_PORT})
