"""The warning on nodes whose port 8006 the other nodes cannot use. Pure.

A node hands each request about another node to that node's pveproxy, at the address of its name
(PVE/APIServer/AnyEvent.pm, proxy_request).
"""

from __future__ import annotations

from itertools import permutations

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found
from pve_corosync.tools.ssh import classify_login_error
from pve_corosync.verification.ssh_refusal import lacks_our_rule

CODE = "web-unreachable"

#: ``{source node: {target node: error or ""}}``
Errors = dict[str, dict[str, str]]


def check_handshakes(cluster: Cluster, handshakes: Errors, logins: Errors) -> list[Finding]:
    """Return a warning if TLS handshakes between the nodes have failed on the layout's primary network.

    If SSH gets no answer either, the network may be down, and the report on SSH is enough.

    :param handshakes: The results of ``pve_certs.try_web_port``. A node without one is not judged: its
        pveproxy does not run.
    :param logins: The results of the test of SSH at the same addresses.
    """
    addresses = cluster.layout.primary_addresses
    errors = {}
    for source, target in permutations(sorted(filter(handshakes.get, handshakes)), 2):
        error = handshakes[source].get(target)
        if error and _opens_with_move(cluster, source, target):
            error = handshakes[target].get(target)
        if error and classify_login_error(logins.get(source, {}).get(target, "")) != "silent":
            errors[target] = error
    if not errors:
        return []
    words = {"errors": sorted({*errors.values()}), "addresses": [addresses[name] for name in cluster.members]}
    return [
        found(CODE, severity="warning", nodes=sorted(errors), network=cluster.layout.primary, words=words)
    ]


def check_untested(cluster: Cluster, handshakes: Errors, logins: Errors) -> list[Finding]:
    """Return a note on the nodes that a peer has reached by SSH, but not on port 8006, without a fault."""
    pairs = [(source, name) for source, row in logins.items() for name, error in row.items() if not error]
    nodes = sorted({name for source, name in pairs if handshakes[source].get(name) != ""})
    words = {"state": commands.salt(map(cluster.get_minion, nodes), "state.apply corosync.firewall")}
    return [found("web-untested", nodes=nodes, network=cluster.layout.primary, words=words)] if nodes else []


def _opens_with_move(cluster: Cluster, source: str, target: str) -> bool:
    """Return whether Proxmox VE's firewall may keep the port closed until the target's name has moved.

    The firewall state opens it together with SSH. Without that state's rules, only the target's handshake
    with itself shows whether pveproxy would accept the others.
    """
    node = cluster.node(target)
    addresses = cluster.layout.primary_addresses
    return lacks_our_rule(node, addresses[source]) and node.published.get(target) != addresses[target]


def check_web_port(cluster: Cluster) -> list[Finding]:
    """Return that warning from the facts of the exit checklist, for the nodes whose names have arrived."""
    handshakes: Errors = {}
    logins: Errors = {}
    for name, node in cluster.members.items():
        if node.published.get(name) == cluster.layout.primary_addresses.get(name):
            handshakes[name] = node.exit.get("web") or {}
            logins[name] = {peer: node.get_login_error(peer) for peer in cluster.members}
    return check_handshakes(cluster, handshakes, logins)
