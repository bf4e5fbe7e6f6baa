"""The request of a run on one node, masterless or from highstate. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Any

from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.node import Node
from pve_corosync.commands import Console
from pve_corosync.findings import Finding, found
from pve_corosync.pillar.config import ClusterConfig, load_config
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.request import Request, build_request, list_participants


@dataclass(frozen=True, kw_only=True)
class NodeRequest(Request):
    """A request that was made on one node; :func:`build_node_request` creates it."""

    # ``field()`` makes ``console`` a required argument. A bare annotation would inherit the default None from
    # ``Request``.
    console: Console = field()
    #: the layout that the caller named, if any.
    named_layout: str | None
    #: pillar problems that do not block work on this node.
    findings: list[Finding]
    #: the minion ids to which salt-ssh has sent the same command; empty without salt-ssh.
    targets: tuple[str, ...] = ()
    #: whether the nodes drop the packets of the unstable links. The plan then assumes that /etc/pve is
    #: writable again, and can change /etc/pve/corosync.conf instead of each node's local file.
    has_blocked_links: bool = False

    @property
    def node_name(self) -> str:
        """The name of this node."""
        return self.console.node

    @property
    def peers(self) -> dict[str, str]:
        """``{node: minion id}`` of the other nodes that are not skipped."""
        return {name: self.minions[name] for name in self.nodes if name != self.node_name}

    def get_local_node(self, observed: Cluster) -> Node:
        """Return this node as observed."""
        return observed.answered[self.node_name]

    def with_findings(self, findings: Iterable[Finding]) -> NodeRequest:
        """Return the request with more pillar problems."""
        return replace(self, findings=[*self.findings, *findings])


def build_node_request(
    pillar: dict | None,
    minion: Any,
    host: str,
    layout: str | None = None,
    skip: Iterable[str] = (),
    force: Iterable[str] = (),
    over_ssh: bool = False,
    *,
    read_facts: Callable[[], dict] | None = None,
    observe_peers: Callable[[], Cluster] | None = None,
) -> NodeRequest:
    """Validate the arguments of a run on one node, and return its request. The node never skips itself.

    :param minion: This minion's id.
    :param host: This node's name in corosync.conf, or else its host name.
    :param over_ssh: The command came by salt-ssh, so the report is read on a master.
    :param read_facts: Returns this node's facts. Called only if ``layout`` names a derived layout that cannot
        be derived from the pillar alone.
    :param observe_peers: Returns the facts of all nodes. Called only if this node's facts are not enough
        either, as when it has missed a failover.
    :raises reader.LayoutError: The pillar is invalid, or the layout is unknown.
    :raises RunError: There is no pillar, or the pillar lacks this node.
    """
    if pillar is None:
        details = {"host": host, "minion": minion}
        raise RunError(found("pillar-none", "ssh" if over_ssh else "alone", words=details))
    config = load_config(pillar)
    name = _identify_node(config.get_layout(), minion, host)
    config, findings = _adopt_minion_id(config, name, str(minion))
    if read_facts and config.layouts.may_derive_later(layout):
        config = rebase_config(config, Cluster({name: Node(name, read_facts())}))
    if observe_peers and config.layouts.may_derive_later(layout):
        config = rebase_config(config, observe_peers(), anew=True)
    request = build_request(config, layout, skip=skip, force=force)
    console = Console(name, tuple(request.minions.items()) if over_ssh else ())
    skipped = [other for other in request.skip if other != name]
    nodes = list_participants(request.layout, skipped, console)
    request = replace(request, console=console, skip=skipped, nodes=nodes)
    return NodeRequest(**vars(request), named_layout=layout, findings=findings)


def _identify_node(layout: Layout, minion: Any, host: str) -> str:
    """Return this node's name in the pillar, found by its host name or else by its minion id."""
    if host in layout.nodes:
        return host
    for name, member in layout.nodes.items():
        if member.minion == minion:
            return name
    raise RunError(found("alone-stranger", host=host, minion=minion, words={"nodes": sorted(layout.nodes)}))


def _adopt_minion_id(config: ClusterConfig, name: str, minion: str) -> tuple[ClusterConfig, list[Finding]]:
    """Return the configuration with this node's actual minion id, and a warning if the pillar has another.

    The mismatch is not an error here, because only a master needs the right id.
    """
    listed = config.nodes[name].minion
    if listed == minion:
        return config, []
    data: dict[str, Any] = {"node": name, "value": minion, "wanted": listed}
    return config.with_minion(name, minion), [found("minion-other", "alone", severity="warning", **data)]
