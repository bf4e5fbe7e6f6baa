"""The port on which this node's ssh would connect to another node.

The port comes from ``ssh -G``, so ssh itself interprets its configuration.
"""

from __future__ import annotations

from collections.abc import Mapping

from pve_corosync.node import subprocesses
from pve_corosync.tools import ssh

TIMEOUT_S = 5.0


def find_ports(nodes: Mapping[str, str], timeout: float = TIMEOUT_S) -> dict[str, int | None]:
    """Return ``{address: port}``, with None if ssh reports no port. No connection is made.

    If ssh is not installed, every address gets the default port.

    :param nodes: ``{address: name of its node}``. The port can differ from one address to the next.
    """
    commands = {address: ssh.build_config_command(node, address) for address, node in nodes.items()}
    return {
        address: ssh.DEFAULT_PORT if result.rc == subprocesses.NOT_FOUND else ssh.parse_port(result.out)
        for address, result in subprocesses.run_all(commands, timeout).items()
    }


def find_port(node: str, address: str, timeout: float = TIMEOUT_S) -> int:
    """Return the port for one address of a node, or the default if ssh reports none."""
    return find_ports({address: node}, timeout)[address] or ssh.DEFAULT_PORT
