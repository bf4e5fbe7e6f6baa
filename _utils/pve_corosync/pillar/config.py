"""The typed configuration of one cluster, parsed from the pillar `corosync`. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from pve_corosync.commands import FAILOVER
from pve_corosync.findings import Finding, errors, found, ordered
from pve_corosync.pillar import derived_layouts, lossy_links, reader
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.keys import TABLE, TOP
from pve_corosync.pillar.layout import Layout, Link, Member, QuorumDevice
from pve_corosync.pillar.link_options import FastPing, rank_links
from pve_corosync.pillar.validation import networks_of


@dataclass(frozen=True)
class WatchPolicy:
    """The pillar's ``watch``. Its fields, in this order, are the keys of ``watch.policy`` in a report."""

    failover: str | None  #: the layout to fail over to, or ``auto``; None if the watch only reports
    home: Literal["ask", "auto"]  #: whether the failback is automatic
    #: seconds that a fault which stops writes to ``/etc/pve`` must last before the watch fails over
    hold: int
    #: seconds that a fault must last before the watch fails over, if writes work, but the primary network has
    #: failed. If the watch chooses the layout, any network of node names, migration or replication counts.
    primary_hold: int
    healthy_for: int  #: seconds that the network must be stable before the failback
    at_most: int  #: after so many failovers in 24 hours, the watch fails over only if writes stop
    boot_grace: int  #: seconds after a node's boot in which the watch waits for networks and nodes to come up
    mail: bool = True  #: whether root gets mails


@dataclass(frozen=True)
class FirewallPolicy:
    """The pillar's ``firewall``."""

    #: the addresses and CIDRs that may use SSH besides the nodes; None leaves SSH unrestricted.
    management: list[str] | None
    ssh: Literal["peers", "open"]


@dataclass(frozen=True)
class ClusterConfig:
    """A valid pillar, with its defaults applied and its layouts resolved.

    The layout objects are shared by all users of a configuration. Never modify one; make a copy with
    ``dataclasses.replace``.
    """

    cluster_name: str
    nodes: dict[str, Member]
    networks: dict[str, dict[str, str]]  #: ``{network: {node: IP}}``
    layouts: Layouts
    default_layout: str  #: the pillar's ``layout``: the target of a failback
    failback: Literal["ask", "auto"]  #: with ``auto``, highstate fails back by itself
    #: seconds that the networks must be stable before highstate fails back; None if the pillar does not set
    #: it. After a failover by the watch, highstate also waits at least as long as the watch would.
    failback_after: int | None
    skip: tuple[str, ...]  #: nodes that every command skips
    fast_ping: FastPing
    firewall: FirewallPolicy
    watch: WatchPolicy | None  #: None if the cluster is not watched
    device: QuorumDevice | Literal[False] | None  #: None leaves the device unchanged, False means no device
    #: the unparsed pillar. It is sent to nodes, which parse it themselves.
    raw_pillar: dict[str, Any] = field(compare=False, repr=False)
    warnings: list[Finding] = field(compare=False, repr=False)  #: warnings about the pillar's values

    def get_layout(self, name: str | None = None) -> Layout:
        """Return a defined or derived layout by name; by default the pillar's layout.

        :raises reader.LayoutError: unknown layout.
        """
        name = self.default_layout if name is None else str(name)
        if self.layouts.has(name):
            return self.layouts[name]
        allowed = sorted(self.layouts)
        if name.startswith(derived_layouts.PREFIX):
            allowed += derived_layouts.list_names(self.layouts.base, like=name)
        raise reader.LayoutError([found("layout-unknown", value=name, allowed=allowed)])

    def add_warnings(self, findings: list[Finding]) -> list[Finding]:
        """Return the findings plus the pillar's warnings. Status and plan show these warnings; runs do not.

        A warning is omitted if the findings have it already, because the rules also check the link options of
        one layout.
        """
        reported = [_identify_problem(item) for item in findings]
        missing = [item for item in self.warnings if _identify_problem(item) not in reported]
        return ordered([*findings, *missing])

    def with_minion(self, node: str, minion: str) -> ClusterConfig:
        """Return a copy in which a node has another minion id."""
        nodes = self.nodes | {node: replace(self.nodes[node], minion=minion)}
        layouts = {name: replace(layout, nodes=nodes) for name, layout in self.layouts.items()}
        return replace(self, nodes=nodes, layouts=Layouts(layouts, self.default_layout, self.fast_ping))


@dataclass(frozen=True)
class ParsedPillar:
    """The result of parsing a pillar that may be invalid, for commands that must work even then."""

    config: ClusterConfig | None  #: None if there are errors
    errors: list[Finding]

    def require_config(self) -> ClusterConfig:
        """Return the configuration.

        :raises reader.LayoutError: the pillar has errors.
        """
        if self.config is None:
            raise reader.LayoutError(self.errors)
        return self.config


def parse_pillar(pillar: Any) -> ParsedPillar:
    """Parse the value of the pillar key ``corosync`` into a configuration, or else its errors."""
    findings, values = reader.check(reader.plain(pillar))
    if refused := errors(findings):
        return ParsedPillar(None, refused)
    return ParsedPillar(_build_config(values, pillar, findings), [])


def load_config(pillar: Any) -> ClusterConfig:
    """Parse the value of the pillar key ``corosync``.

    :raises reader.LayoutError: the pillar has errors.
    """
    return parse_pillar(pillar).require_config()


def find_misplaced_keys(pillar: Mapping[str, Any]) -> list[Finding]:
    """Return a warning for each top-level pillar key that seems to belong under ``corosync``.

    Such a key is missing under ``corosync``, and its value would be valid there. The value is checked because
    other formulas have keys such as ``firewall`` and ``token`` too.
    """
    own = reader.plain(pillar.get("corosync"))
    if not isinstance(own, dict):
        return []
    return [
        found("pillar-misplaced", key=key)
        for key in TABLE[TOP]
        if key not in own and pillar.get(key) not in (None, {}, [])
        if parse_pillar(own | {key: pillar[key]}).config
    ]


def _identify_problem(item: Finding) -> tuple[str, dict[str, Any]]:
    """Return a finding's code and data for comparison, without ``place``.

    The rules and the pillar's validation name the same place differently.
    """
    return item["code"], item["data"] | {"place": None}


def _build_config(
    values: dict[str, Any], raw_pillar: dict[str, Any], warnings: list[Finding]
) -> ClusterConfig:
    """Build the configuration from the values that ``reader.check`` accepted."""
    default = values["layouts"][values["layout"]]
    networks = networks_of(values)
    # ``home_addresses`` are the addresses to which a failback may return migration and replication. The
    # operator may have failed over by setting the pillar's ``layout``, and that traffic must not return to
    # the failed network. So omit each network that a move to the pillar's layout would abandon. Every layout
    # counts as a possible origin of that move, except ``degraded``: a move away from it is a failback.
    origins = [row for name, row in values["layouts"].items() if name != FAILOVER]
    given_up = {name for row in origins for name in _list_abandoned_networks(default, row)}
    shared = Layout(
        cluster_name=values["cluster_name"],
        nodes={name: Member(row["nodeid"], row["minion"]) for name, row in values["nodes"].items()},
        networks=networks,
        totem=_build_base_totem(values),
        device=values["device"] and QuorumDevice(**values["device"]),
        keeps_certificates=values["certificates"] != "renew",
        home=values["layout"],
        home_addresses=[at for name, row in networks.items() if name not in given_up for at in row.values()],
        leaves_lossy_links=values[lossy_links.KEY],
    )
    layouts = {name: _resolve_layout(shared, row, default) for name, row in values["layouts"].items()}
    return ClusterConfig(
        cluster_name=shared.cluster_name,
        nodes=shared.nodes,
        networks=shared.networks,
        layouts=Layouts(layouts, values["layout"], values["fast_ping"]),
        default_layout=values["layout"],
        failback=values["failback"],
        failback_after=values["failback_after"],
        skip=tuple(values["skip"]),
        fast_ping=values["fast_ping"],
        firewall=FirewallPolicy(**values["firewall"]),
        watch=values["watch"] and WatchPolicy(**values["watch"]),
        device=shared.device,
        raw_pillar=raw_pillar,
        warnings=warnings,
    )


def _build_base_totem(values: dict[str, Any]) -> dict[str, str | None]:
    """Return the cluster's totem settings, with None for each key that only layouts set."""
    keys = [key for row in (values, *values["layouts"].values()) for key in row["totem"]]
    return {key: values["totem"].get(key) for key in keys}


def _resolve_layout(shared: Layout, row: dict[str, Any], default: dict[str, Any]) -> Layout:
    """Return one layout with the addresses of all nodes.

    :param shared: The fields that all layouts have in common.
    :param row: The validated pillar values of this layout.
    :param default: The validated values of the pillar's layout, which the key ``layout`` names.
    """
    networks = shared.networks
    links = {
        number: Link(link["network"], networks[link["network"]], link["options"], bool(link.get("optional")))
        for number, link in sorted(row["links"].items())
    }
    abandoned = [at for name in _list_abandoned_networks(row, default) for at in networks[name].values()]
    return replace(
        shared,
        name=row["name"],
        links=links,
        primary=row["primary"],
        totem=shared.totem | row["totem"],
        abandoned_addresses=abandoned,
    )


def _list_abandoned_networks(row: dict[str, Any], default: dict[str, Any]) -> list[str]:
    """Return the networks that the layout ``default`` relies on, and the layout ``row`` abandons.

    A link on an abandoned network is not expected to be up. These networks of ``default`` are abandoned,
    unless they are the primary network of ``row``:

    - Its primary network, and each network of its links on which ``row`` has no link.
    - The network of its preferred link. It is exempt from this rule if both layouts prefer it, and
      ``default`` has its lowest-numbered link on another network.
    - The network of its lowest-numbered link, if ``row`` gives that network a higher link number and does not
      prefer it.
    """
    if row is default:
        return []
    left = {default["primary"]}
    lowest = min(default["links"])
    first = default["links"][lowest]["network"]
    preferred, now_preferred = _find_preferred_network(default), _find_preferred_network(row)
    if preferred == first or preferred != now_preferred:
        left.add(preferred)
    numbers = {link["network"]: number for number, link in row["links"].items()}
    if numbers.get(first, lowest) > lowest and first != now_preferred:
        left.add(first)
    before = {default["primary"], *(link["network"] for link in default["links"].values())}
    return sorted(before - (numbers.keys() - left) - {row["primary"]})


def _find_preferred_network(row: dict[str, Any]) -> str:
    number = rank_links({number: link["options"] for number, link in row["links"].items()})[0]
    return row["links"][number]["network"]
