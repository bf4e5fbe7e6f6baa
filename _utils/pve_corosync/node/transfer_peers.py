"""Identifying the node at the other end of a transfer, and querying its processes and connections."""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable

from pve_corosync import addresses as ip
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.stalls import Cause, compare_ends
from pve_corosync.node import files, last_pillar, peers, primary_network, subprocesses
from pve_corosync.node.cluster_file import read_etc_pve
from pve_corosync.tools import connections, corosync, process_list, ssh
from pve_corosync.tools.connections import Connection
from pve_corosync.tools.process_list import ListedProcess

log = logging.getLogger(__name__)

CONNECT_TIMEOUT = 4
ASK_TIMEOUT = 8.0


class TransferPeer:
    """Another member, which is queried over SSH: at its node name's address, or else at ``address``."""

    def __init__(self, name: str, address: str = "") -> None:
        self.name = name
        #: the addresses that have not proved unreachable yet, so that each costs only one timeout.
        self._addresses = [*dict.fromkeys(filter(None, (find_address(name), address)))]
        self._has_key = read_etc_pve(f"nodes/{name}/ssh_known_hosts") is not None

    @property
    def is_unreachable(self) -> bool:
        return not self._addresses

    def compare_connections(self, own: list[Connection]) -> Cause | None:
        """Return why this node's idle connections to the peer hang.

        Return None if they merely wait, as for a slow disk, or if the cause is not known.
        """
        # a valid answer is never empty: it lists at least the SSH connection of this query
        if of_peer := connections.parse_connections(self._ask(connections.COMMAND)):
            return compare_ends(own, of_peer)
        return "unanswered" if self.is_unreachable else None

    def list_processes(self) -> list[ListedProcess]:
        """Return root's processes on the peer, except those in containers; [] if the query fails."""
        return process_list.parse_processes(self._ask(process_list.COMMAND))

    def has_address(self, address: str) -> bool | None:
        """Return whether the peer has this address on an interface; None if the query fails."""
        try:
            interfaces = corosync.ip_addresses(self._ask(["ip", "-j", "address", "show"]))
        except corosync.OutputError:
            return None
        if not interfaces:
            return None
        return any(text.partition("/")[0] == address for texts in interfaces.values() for text in texts)

    def _ask(self, remote: list[str]) -> str:
        """Run a command on the peer, and return its output; "" if that fails."""
        while self._addresses:
            command = ssh.ssh_command(
                self.name,
                self._addresses[0],
                remote,
                known_hosts=self._has_key,
                connect_timeout=CONNECT_TIMEOUT,
            )
            result = peers.patiently(command, ASK_TIMEOUT)
            if result.rc == 0:
                return result.out
            if not ssh.is_unreachable(result.err, result.rc):
                log.warning("%s failed on %s: %s", remote[0], self.name, result.complaint)
                break
            del self._addresses[0]
        return ""


def find_member(address: str) -> str:
    """Return the name of the other member that has an address, or "".

    If no local file lists the address, the members are asked. That can happen with a migration network.
    """
    known = primary_network.build_guard((), ())
    own = Node("", {"local": {"text": files.read_text(files.path(files.LOCAL_CONF))}})
    networks = [*own.configured.values(), known.names, known.published]
    members = sorted({name for network in networks for name in network} - {files.host()})
    if name := _look_up(address, members, networks):
        return name
    asked = {name: TransferPeer(name) for name in members}
    answers = subprocesses.map_in_threads(lambda name: asked[name].has_address(address), members)
    if name := next((name for name in members if answers[name]), ""):
        return name
    # Imported late, because the facts load this file, and need no pillar parser.
    from pve_corosync.pillar.config import parse_pillar

    # The pillar may be wrong, so it is the last resort. Trust it only if the node is offline, or if all
    # members have answered and none has the address, as after the loss of a network card.
    config = parse_pillar(last_pillar.load().get("pillar")).config
    name = _look_up(address, members, config.networks.values() if config else ())
    return name if name and (asked[name].is_unreachable or None not in answers.values()) else ""


def _look_up(address: str, members: list[str], networks: Iterable[dict[str, str]]) -> str:
    for network in networks:
        for name in members:
            if name in network and ip.canonical(network[name]) == address:
                return name
    return ""


def find_owner(guest: str) -> str:
    """Return the node that has a guest's configuration, or ""."""
    try:
        return json.loads(read_etc_pve(".vmlist") or "{}")["ids"][guest]["node"]
    except (KeyError, ValueError):
        return ""


def find_address(node: str) -> str | None:
    """Return the address that a node's name resolves to.

    The hosts file is preferred, because during a move it has the new address before ``.members`` does.
    """
    known = primary_network.build_guard((), ())
    return known.names.get(node) or known.published.get(node)
