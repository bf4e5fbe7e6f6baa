"""Dropping the packets that arrive on some of Corosync's links, so that knet finds these links down.

knet keeps returning to a preferred link that loses packets, and a reload travels over that same link. Only a
reload changes a link's priority: cmap does not (corosync 3.1.9 exec/totemconfig.c, totem_change_notify).

The blocked sockets are elements of an nftables set. They have a timeout, so the kernel ends the block even if
nothing else does. The table is our own: Proxmox VE's firewalls leave it alone, and none of their ``accept``
rules overrules its ``drop`` (nft(8), base chains).
"""

from __future__ import annotations

import ipaddress
import logging
import math
from collections.abc import Iterable, Sequence

from pve_corosync.node import files, subprocesses
from pve_corosync.node.wait import wait

log = logging.getLogger(__name__)

#: the name of the block of Corosync's packets that a run's step sets up. It selects the nftables table.
OF_STEP = "block"
#: the name of the write guard's block. It has its own table, so that neither the guard nor a step lifts the
#: other's block.
OF_GUARD = "guard"
TABLE = "inet pve_corosync_{}"
#: the path of a marker file, with ``{}`` for the block's name. The file exists whenever the block's nftables
#: table may exist. Without the marker, :func:`lift` need not start nft.
MARK = files.RUN_DIR + "/{}"
#: seconds for which :func:`abandon` blocks a link on which writes stall. The block ends sooner if this node
#: executes a later step meanwhile, because every step calls :func:`lift` after its action.
ABANDONED_S = 30.0
NFT = ("nft", "-f", "-")
NFT_TIMEOUT = 5.0
REMOVAL = "add table {0}\ndelete table {0}\n"
#: ``{IP version: (nft's protocol, its type of address)}``
FAMILIES = {4: ("ip", "ipv4_addr"), 6: ("ip6", "ipv6_addr")}


def build_ruleset(sockets: Iterable[Sequence], seconds: float, name: str = OF_STEP) -> str:
    """Return the input for ``nft -f`` that blocks these sockets, and replaces the earlier block.

    :param sockets: ``(address, port)`` of this node's end of each link.
    :param seconds: The time after which the kernel ends the block.
    :param name: OF_STEP or OF_GUARD: the block's owner, which selects the nftables table.
    :raises ValueError: an address is no IP address, or a port is no number.
    """
    table = TABLE.format(name)
    lines = [f"add table {table}", f"add chain {table} input {{ type filter hook input priority -20; }}"]
    for protocol, kind in FAMILIES.values():
        name = f"{protocol}_sockets"
        lines += [
            f"add set {table} {name} {{ type {kind} . inet_service; flags timeout; }}",
            f"add rule {table} input meta l4proto {{ udp, sctp }} {protocol} daddr . th dport @{name} drop",
        ]
    for text, port in sockets:
        address = ipaddress.ip_address(text.partition("%")[0])
        element = f"{address} . {int(port)} timeout {math.ceil(seconds)}s"
        lines.append(f"add element {table} {FAMILIES[address.version][0]}_sockets {{ {element} }}")
    return REMOVAL.format(table) + "".join(f"{line}\n" for line in lines)


def block(sockets: Iterable[Sequence], seconds: float, name: str = OF_STEP) -> None:
    """Drop the packets that arrive at these sockets, until :func:`lift` is called or ``seconds`` have passed.

    :raises files.Failed: the block could not be set up.
    """
    try:
        ruleset = build_ruleset(sockets, max(1.0, seconds), name)
    except ValueError as exc:
        raise files.Failed(str(exc)) from None
    files.replace(files.path(MARK.format(name)), b"", durable=False)
    subprocesses.output(NFT, NFT_TIMEOUT, ruleset.encode())
    # Log only a step's block. The write guard renews its block every second, and would flood the log.
    if name == OF_STEP:
        log.warning("Corosync's packets to %s are dropped for at most %.0f s", sockets, seconds)


def abandon(ends: dict, node: str) -> bool:
    """Block links on which writes stall, and return True. Return False if that would cut off a peer.

    :param ends: The links to block, as ``{"links": link numbers, "sockets": {node: its sockets on them}}``. A
        step has this form in its fields ``trial`` and ``block``.
    :param node: This node's name.
    :raises files.Failed: the block could not be set up.
    """
    connected = wait(deadline=0)["seen"]["connected"]
    others = [peers for number, peers in connected.items() if number not in ends["links"]]
    if not all(any(peers.get(peer) for peers in others) for peer in ends["sockets"].keys() - {node}):
        return False
    block(ends["sockets"][node], ABANDONED_S)
    return True


def lift(name: str = OF_STEP) -> None:
    """Stop dropping Corosync's packets, if the owner ``name`` (a step or the write guard) has a block."""
    if files.remove(files.path(MARK.format(name))):
        result = subprocesses.run(NFT, NFT_TIMEOUT, REMOVAL.format(TABLE.format(name)).encode())
        if result.rc != 0:
            log.warning("the block of Corosync's packets is left to expire: nft: %s", result.complaint)
