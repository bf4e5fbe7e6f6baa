"""Adopting a living cluster: from the facts of its nodes to a pillar, if they are all of it, and only it."""

from __future__ import annotations

import ipaddress
import itertools
import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, NamedTuple

from pve_corosync import addresses as ip
from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.grouping import get_cluster_name, group_minions, is_stopped_clone
from pve_corosync.cluster.networks import reach, substitutes
from pve_corosync.cluster.networks.network_usage import find_usage, list_used_addresses
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.response_schemas import FACTS, checked
from pve_corosync.cluster.responses import shorten_error
from pve_corosync.cluster.topology import Topology
from pve_corosync.commands import FAILOVER
from pve_corosync.conf.links import PRECISION
from pve_corosync.diagnosis.adoption import find_undone_edits, follow_renumbering, is_one_subnet
from pve_corosync.diagnosis.link_bonds import check_bonds
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options, lossy_links, reader
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.layout import Link
from pve_corosync.pillar.validation import NETWORK_NAME
from pve_corosync.plan import planner
from pve_corosync.plan.protection import ProtectionPlan, check_preferred_link, plan_protection
from pve_corosync.render import wrapping
from pve_corosync.render.merged_findings import merge_findings
from pve_corosync.rules import links
from pve_corosync.run.spare_networks import MinionCall, measure_spares
from pve_corosync.texts import escape_jinja, parse_integer
from pve_corosync.tools import datacenter

_PLACE = re.compile(r"corosync(?::[\w.-]+)+")
#: the layout that adoption finds in force.
LAYOUT = "nominal"
_OF_THE_PILLAR = ("corosync", "nodes", "layouts", LAYOUT, "links")
#: of a link in the pillar: what does not go along to another number.
OF_A_NUMBER = ("network", "priority", "port")
#: the size of a /30.
CABLE_ADDRESSES = 4
HOST_PREFIX = {"ipv4": 32, "ipv6": 128}
#: the last lines of the file.
OPTIONAL_KEYS = """\
  # failback: auto       # highstate ends a failover,
  # failback_after: 600  # once it has seen the networks stable for these seconds
"""
#: the keys of ``protect`` but for the link, as they are offered without it.
PROTECTION_KEYS = {
    lossy_links.KEY: "true  # with two links, Corosync leaves a lossy one by itself; see docs/links.md",
    "watch": "{failover: auto}  # the master fails over by itself; see docs/watch.md",
}


class GeneratedPillar(NamedTuple):
    """The pillar of a running cluster."""

    pillar: dict  #: the value of the key ``corosync``
    head: list[str]  #: the comment above it, with the first plan
    findings: list[Finding]  #: on the protection that was added, on the preferred link, and on damage
    offered: dict  #: the keys that ``protect`` would add

    def format_file(self, format_yaml: Callable[[dict], str]) -> str:
        """Return the file. An optional key is a comment in its place."""
        lines = format_yaml({"corosync": self.pillar}).splitlines()
        if layout := self.offered.get("layouts", {}).get(LAYOUT):
            end = next(index for index, line in enumerate(lines) if line.startswith("      primary: "))
            lines[end:end] = [f"        # {line}" for line in format_yaml(layout["links"]).splitlines()]
        lines += [f"  # {key}: {value}" for key, value in PROTECTION_KEYS.items() if key in self.offered]
        return "\n".join([*self.head, *lines, OPTIONAL_KEYS])


def adopt(
    answers: dict, target: str, protect: bool = False, call: MinionCall | None = None
) -> GeneratedPillar:
    """Return the pillar of the cluster whose nodes answered.

    :param protect: add what ``plan.protection`` plans.
    :param call: lets the nodes test their spare networks, and report the addresses that they configure.
    :param answers: ``{minion id: what corosync.facts returned there, or an error's text}``.
    :raises RunError: what is in the way, all at once.
    :raises reader.LayoutError: what is in force breaks the schema.
    """
    nodes, wrong = _read(answers)
    if not nodes:
        wrong.append(found("adopt-none", words={"target": target, "minions": shlex.quote(target)}))
    wrong += _clusters(nodes)
    if wrong:
        raise RunError(wrong, exit_codes.FAILED)
    cluster = Cluster({node.name: node for node in nodes.values()})
    notes: list[str] = []
    try:
        exported = export(cluster, notes)
    except reader.LayoutError as exc:
        raise reader.LayoutError([_of_the_file(item, cluster) for item in exc.findings]) from exc
    words = {"cluster": exported["cluster_name"], "layout": exported["layout"]}
    silent = [node for node in exported["nodes"] if node not in cluster.answered]
    if silent:
        raise RunError([found("adopt-silent", node=node, words=words) for node in silent], exit_codes.FAILED)
    for name, node in cluster.answered.items():
        if name not in exported["nodes"] and node.conf.version > cluster.view.version:
            older = [other.name for other in nodes.values() if other.version == cluster.view.version]
            raise RunError(found("adopt-unlisted", node=name, older=older), exit_codes.FAILED)
    nominal = cluster.toward(load_config(exported).get_layout())
    damage = []
    if call:
        damage += follow_renumbering(exported, nominal, call)
        nominal = measure_spares(call, cluster.toward(load_config(exported).get_layout()))
        notes += _drop_false_networks(exported, nominal)
        nominal = cluster = nominal.toward(load_config(exported).get_layout())
    damage += find_undone_edits(nominal)
    failover_note = _add_failover(exported, nominal)
    protection = plan_protection(load_config(exported), nominal)
    added = protection if protect else ProtectionPlan()
    if FAILOVER in added.keys.get("layouts", {}):
        exported["layouts"][FAILOVER]["links"] = {}
    _merge_keys(exported, added.keys)
    goal = cluster.toward(load_config(exported).get_layout())
    added.findings += check_bonds(goal, only_new=True)
    texts = [
        format_message("adopted", **words),
        format_message("adopted-layout/protected" if protect else "adopted-layout", **words),
        *(format_message("adopted-protection", **item) for item in added.findings),
        *(format_message("adopted-damage", **item) for item in damage),
        *_first_plan(goal),
        format_message("first-highstate"),
        failover_note,
        *_down(nominal),
        *notes,
    ]
    with wrapping.limit_width(100):
        head = [f"# {line}" for text in texts for line in wrapping.wrap_text(escape_jinja(text))]
    added.findings += check_preferred_link(load_config(exported), goal)
    return GeneratedPillar(exported, head, added.findings + damage, {} if protect else protection.keys)


def _drop_false_networks(exported: dict, nominal: Cluster) -> list[str]:
    """Remove the networks that were only guessed from the names of cards or from default routes, and failed.

    Returns a note on each spare network that is down.
    """
    view = reach.view_networks(nominal)
    notes = []
    for network in filter(view.is_down, substitutes.list_spares(nominal)):
        addresses = nominal.layout.networks[network]
        is_used = network == nominal.layout.primary or view.usage[network].connects_nodes
        is_real = is_used or is_one_subnet(nominal, addresses)
        which = [f"{name} {address}" for name, address in addresses.items()]
        notes.append(
            format_message("note-apart" if is_real else "note-apart/false", network=network, which=which)
        )
        if not is_real:
            for row in exported["nodes"].values():
                del row["addresses"][network]
    return notes


def _merge_keys(pillar: dict, keys: dict) -> None:
    for key, value in keys.items():
        if isinstance(pillar.get(key), dict):
            _merge_keys(pillar[key], value)
        else:
            pillar[key] = value


def _read(answers: dict) -> tuple[dict[str, Node], list[Finding]]:
    """Return the nodes by minion, and a finding on each minion that gave no facts."""
    nodes = {}
    refused = []
    for minion, answer in sorted(answers.items()):
        facts, error = (None, answer) if isinstance(answer, str) else checked(answer, FACTS)
        if facts and (name := Node("", facts).called):
            nodes[minion] = Node(name, facts)
            continue
        words = {"error": shorten_error(error or "")}
        refused.append(found("adopt-error", "" if error else "nameless", minion=minion, words=words))
    return nodes, refused


def _of_the_file(item: Finding, cluster: Cluster) -> Finding:
    """Return what is wrong in the pillar that would be made as what is wrong in corosync.conf."""
    if "place" not in item["data"]:
        return item

    def in_words(place: re.Match) -> str:
        """``corosync:nodes:pve2:nodeid`` is ``pve2 nodeid``."""
        return " ".join(w for w in place[0].split(":") if w not in _OF_THE_PILLAR) or "corosync.conf"

    version = cluster.last_used_version + 1
    remedy = format_message("adopt-correct", version=version)
    return item | {"text": _PLACE.sub(in_words, item["text"]), "remedy": remedy}


def _first_plan(nominal: Cluster) -> list[str]:
    """What a plan says of the pillar that was made: nothing, if it has all that is in force."""
    plan = planner.plan(nominal)
    texts = [item["text"] for item in merge_findings(plan.findings, nominal.layout.nodes)]
    if errors(plan.findings):
        return [format_message("first-plan/refused"), *texts]
    if not plan.steps:
        return [format_message("first-plan/empty")]
    return [format_message("first-plan", steps=[step.text for step in plan.steps]), *texts]


def _add_failover(exported: dict, nominal: Cluster) -> str:
    """Add the layout to fail over to, if there is a second network; return what is to be known of it.

    The first network stays in it as a backup link: it shows when that network is repaired. With equal
    priorities the lowest link number has the traffic, so the backup has none until the failback.
    """
    active = exported["layouts"][LAYOUT]
    of_links = {link["network"]: link for _number, link in sorted(active["links"].items())}
    first = next(iter(of_links))
    down = Topology(nominal).dead()
    unreached = reach.view_networks(nominal).down.keys() - of_links.keys()
    others = [name for name in substitutes.list_substitutes(nominal, first) if name not in unreached]
    usable = [name for name in others if _can_link(nominal, name, first)]
    spares = sorted(usable, key=lambda name: name in down)
    if not spares:
        return format_message("adopted-failover/none", first=first)
    apart = [name for name in spares if not substitutes.find_shared_cards(nominal, name, first)]
    carrier = next((name for name in of_links if name in apart and name not in down), spares[0])
    has_names = active["primary"] == first
    is_redundant = carrier in of_links and not has_names and not find_usage(nominal)[first].has_movable_users
    order = []
    for name in dict.fromkeys([carrier, first, *of_links]):
        options = {key: value for key, value in of_links.get(name, {}).items() if key not in OF_A_NUMBER}
        order.append({"network": name} | options)
    second = spares[0] if has_names else carrier
    primary = second if has_names else active["primary"]  # names stay on a healthy network
    exported["layouts"][FAILOVER] = {"links": dict(enumerate(order)), "primary": primary}
    more = [name for name in apart if name != second]
    cards = substitutes.find_shared_cards(nominal, second, first)
    words = {"layout": FAILOVER, "first": first, "second": second, "more": more, "cards": cards}
    if is_redundant:
        return format_message("adopted-failover/needless", **words)
    if cards:
        return format_message("adopted-failover/together", **words)
    return format_message("adopted-failover/more" if more else "adopted-failover", **words)


def _down(nominal: Cluster) -> Iterator[str]:
    """Yield a note on each link that is down beside another one: it may be meant to be."""
    alive = Topology(nominal).alive()
    for number, link in sorted(nominal.links.items()):
        if alive and link.network not in alive:
            yield format_message("note-down", link=number, network=link.network)


def _can_link(nominal: Cluster, spare: str, first: str) -> bool:
    """Return whether Corosync can run a separate link on a network, beside one on the first network."""
    layout = nominal.layout
    both = {number: Link(name, layout.networks[name]) for number, name in enumerate((spare, first))}
    goal = nominal.toward(replace(layout, links=both))
    return not [*links.shared(goal), *links.one_family(goal)]


def _clusters(nodes: dict[str, Node]) -> list[Finding]:
    """Return what is wrong if the minions are not those of one cluster, each once."""
    groups = []
    findings = []
    for group in group_minions(nodes):
        first = nodes[group[0]]
        if len(group) == 1 and not (first.runs or first.conf):  # and no other node lists it
            findings.append(found("adopt-stopped", "fresh" if first.fresh else "", node=first.name))
            continue
        groups.append(group)
        for name in dict.fromkeys(nodes[minion].name for minion in group):
            same = [minion for minion in group if nodes[minion].name == name]
            if len(same) > 1:
                findings.append(found("adopt-twice", node=name, words={"minions": same}))
            elif is_stopped_clone(nodes[same[0]], [nodes[minion] for minion in group]):
                findings.append(found("adopt-twice", "stopped", node=name, words={"minion": same[0]}))
    if len(groups) < 2:
        return findings
    names = [max(get_cluster_name(nodes[minion]) or "" for minion in group) for group in groups]
    which = [
        format_message("adopt-cluster", cluster=name, minions=group) for name, group in zip(names, groups)
    ]
    words = {"which": which, "minions": ",".join(groups[0])}
    case = "alike" if len(set(names)) < len(names) else ""
    return [*findings, found("adopt-several", case, clusters=sorted(map(str, names)), words=words)]


def export(cluster: Cluster, notes: list[str] | None = None) -> dict:
    """Return the value of the pillar key ``corosync`` that describes the cluster as it is.

    A network is named after the interface that carries it, if that is the same on all nodes that answer, else
    ``netN`` after its link. Networks beside the links, on which several nodes have an address, are those
    that no layout uses; of several addresses there the first counts that is no host address (/32), and a note
    tells it.

    :param notes: takes a text for each thing that the pillar does not express: options in force, addresses.
    :returns: the pillar, plain types, valid: nominal has the links and options now in force, and the primary
        network is the one of the names' addresses, so that a plan on it is empty, or does what is left.
    :raises reader.LayoutError: no copy of corosync.conf parses, or what is in force breaks the
        schema; with every problem.
    """
    if not cluster.view:
        raise reader.LayoutError([found("conf-none", "adopt")])
    pillar = _Export(cluster, [] if notes is None else notes).pillar()
    _fold_lossy_timers(pillar)
    return pillar


def _fold_lossy_timers(pillar: dict) -> None:
    """Write ``leave_lossy_links`` for its timers, if exactly the links that would get them have them.

    As a link's own options, they would stay on the last working link.
    """
    layout = load_config(pillar | {lossy_links.KEY: True}).get_layout()
    having = [number for number, link in layout.links.items() if lossy_links.has_timers(link.options)]
    if having and having == lossy_links.list_yielding(layout):
        pillar[lossy_links.KEY] = True
        for number, name in itertools.product(having, link_options.from_conf(lossy_links.TIMERS)):
            del pillar["layouts"][LAYOUT]["links"][number][name]


def _has_cable_ends(group: dict[str, list[str]], subnets: dict[str, dict[str, list[str]]]) -> bool:
    """Return whether cards of one name are the ends of different cables, which form no network.

    Their subnets lead to other cards, or have room for only two nodes and no router.
    """
    own = {*itertools.chain(*group.values())}
    for subnet, by_node in subnets.items():
        addresses = {*itertools.chain(*by_node.values())}
        is_cable = ipaddress.ip_network(subnet).num_addresses <= CABLE_ADDRESSES
        if len(by_node) > 1 and addresses & own and (is_cable or not addresses <= own):
            return True
    return False


class _Export:
    """The parts of the pillar; ``networks`` are those that were found: ``{name: {node: address}}``."""

    def __init__(self, world: Cluster, notes: list[str]) -> None:
        self.world = world
        self.notes = notes
        self.networks: dict[str, dict[str, str]] = {}
        # the id with which a node runs counts where the file has lost it
        runs: dict[str, int | None] = {}
        for node in world.nodes.values():
            runs |= {name: row.get("nodeid") for name, row in node.nodelist.items()}
        rows = {row["name"] or f"node{row['nodeid']}": row for row in world.view.nodes}
        self.rows: dict[str, dict[str, Any]] = {
            name: row | {"nodeid": row["nodeid"] or runs.get(name) or 0} for name, row in rows.items()
        }

    def pillar(self) -> dict[str, Any]:
        links = {}
        for number, addresses in sorted(self.links().items()):
            network = self.named(addresses, f"net{number}")
            links[number] = {"network": network} | self.options(number)
        if links and 0 not in links:
            first = min(links)
            self.notes.append(format_message("note-no-link-0", link=first))
            links = {0: links.pop(first)} | links
        primary = self.primary()
        self.further()
        nodes = {}
        for name, row in self.rows.items():
            addresses = {network: rows[name] for network, rows in self.networks.items() if name in rows}
            nodes[name] = {"nodeid": row["nodeid"], "addresses": addresses}
            minion = self.world.nodes[name].minion if name in self.world.nodes else ""
            if minion not in ("", name):
                nodes[name] |= {"minion": minion}
        return {
            "cluster_name": self.world.view.cluster_name,
            "nodes": nodes,
            "layouts": {LAYOUT: {"links": links, "primary": primary}},
            "layout": LAYOUT,
        } | self.device()

    def device(self) -> dict[str, Any]:
        """The quorum device of the file, where it is one with an arbiter."""
        conf = self.world.view.device
        host = conf.get("net.host", "")
        if not conf:
            return {}
        if ip.parse(host) is None or ip.unusable(host):
            self.notes.append(format_message("note-device/host" if host else "note-device/unset", host=host))
            return {}
        self.notes.append(format_message("note-device"))
        ids = {row["nodeid"]: name for name, row in self.rows.items()}
        chosen = conf.get("net.tie_breaker", "lowest")
        prefer = ids[max(ids)] if chosen == "highest" else ids.get(parse_integer(chosen))
        return {"device": {"host": ip.canonical(host)} | ({"prefer": prefer} if prefer else {})}

    def options(self, number: int) -> dict[str, Any]:
        """The options of a link as far as the pillar has them; the two of a ping go together."""
        block = self.world.view.interfaces.get(number, {})
        options = link_options.from_conf(dict(block.items() - PRECISION.items()))
        pings = {"ping_interval", "ping_timeout"} & options.keys()
        wrong = {name for name, value in options.items() if not link_options.in_range(name, value)}
        if errors(link_options.check({name: options[name] for name in pings - wrong}, "")):
            wrong |= pings
        for name in sorted(wrong):
            key = link_options.OPTIONS[name].conf
            words = {"link": number, "key": key, "value": options[name], "name": name}
            case = "note-option/pair" if name in pings else "note-option"
            self.notes.append(format_message(case, allowed=link_options.allowed(name), **words))
        return {name: value for name, value in options.items() if name not in wrong}

    def links(self) -> dict[int, dict[str, str]]:
        """The addresses of each link, of the newest runtime if there is one, else of the file."""
        links: dict[int, dict[str, str]] = {}
        running = [node for node in self.world.nodes.values() if node.runs]
        newest = max(running, key=self.rank_runtime).nodelist if running else self.rows
        for name, row in self.rows.items():
            row = {"nodeid": row["nodeid"], "addresses": newest.get(name, {"addresses": {}})["addresses"]}
            for number, text in row["addresses"].items():
                known = (viewer.address(row, number) for viewer in self.viewers(name))
                literal = next((address for address in known if ip.parse(address) is not None), text)
                links.setdefault(number, {})[name] = literal
        return links

    def rank_runtime(self, node: Node) -> tuple[int, int]:
        """Of two daemons with one version, the one counts whose addresses the nodes really have."""
        ends = [end for link in node.running.values() for end in link.items()]
        return node.version, sum(address in self.world.node(name).own for name, address in ends)

    def viewers(self, name: str) -> list[Node]:
        """All nodes that answer: what one says of itself counts before what others know of it."""
        return sorted(self.world.nodes.values(), key=lambda viewer: viewer.name != name)

    def named(self, addresses: dict[str, str], fallback: str) -> str:
        """Add a network, and return its name: that of the card, if no node has it on another one."""
        own = {name: node.own for name, node in self.world.nodes.items()}
        cards = {own[node][a][0] for node, a in addresses.items() if a in own.get(node, ())}
        card = cards.pop() if len(cards) == 1 else ""
        name = card if NETWORK_NAME.fullmatch(card) and card not in self.networks else fallback
        self.networks[name] = addresses
        return name

    def primary(self) -> str:
        """The network of the names' addresses; a new one if they are on no link, but on interfaces."""
        own = {node: address for node in self.rows if (address := self.name_address(node))}
        for name, addresses in self.networks.items():
            if own and all(addresses.get(node) == address for node, address in own.items()):
                return name
        nodes = self.world.nodes
        missing = [f"{node} {a}" for node, a in own.items() if node in nodes and nodes[node].lacks(a)]
        if missing:
            self.notes.append(format_message("note-names", which=missing))
        elif own.keys() == self.rows.keys():
            return self.named(own, "primary")
        return next(iter(self.networks), "")

    def name_address(self, node: str) -> str:
        """What PVE uses for a node: its own entry of .members, else what the nodes resolve its name to."""
        viewers = self.viewers(node)
        known = [viewer.published.get(node) for viewer in viewers]
        for viewer in viewers:
            known += filter(ip.parse, viewer.resolved(node))
        return next(filter(None, known), "")

    def further(self) -> None:
        """Add the networks beside the links."""
        for by_node in self.candidates():
            addresses = {node: usable[0] for node, usable in by_node.items()}
            distinct = set(addresses.values())
            if len(distinct) < max(len(addresses), min(2, len(self.rows))):
                continue
            if any(distinct.intersection(rows.values()) for rows in self.networks.values()):
                continue
            if self.is_idle_twin(addresses):
                continue
            network = self.named(addresses, self.free_name(addresses))
            for node, (address, *others) in by_node.items():
                if others:
                    words = {"network": network, "node": node, "address": address, "others": others}
                    self.notes.append(format_message("note-addresses", **words))

    def is_idle_twin(self, addresses: dict[str, str]) -> bool:
        """Return whether these are unused IPv6 addresses on the interfaces of a network that was found."""
        for name, address in addresses.items():
            node = self.world.node(name)
            known = [rows[name] for rows in self.networks.values() if name in rows]
            taken = set[str]().union(*map(node.list_interfaces, known)) - {"lo"}
            is_twin = ip.family(address) == "ipv6" and node.list_interfaces(address) <= taken
            if not is_twin or address in list_used_addresses(node):
                return False
        return True

    def candidates(self) -> list[dict[str, list[str]]]:
        """Return ``{node: addresses}`` of all that may be one network, IPv4 first.

        Those of all nodes are a subnet, then cards of one name, then the cards by which the nodes' default
        routes leave. Last come the subnets that only some nodes have.
        """
        complete = []
        partial = []
        for family in ("ipv4", "ipv6"):
            subnets, others = self.group_addresses(family)
            complete += [group for group in (*subnets, *others) if len(group) == len(self.rows)]
            partial += [group for group in subnets if len(group) < len(self.rows)]
        return complete + partial

    def group_addresses(self, family: str) -> tuple[list[dict[str, list[str]]], list[dict[str, list[str]]]]:
        """Return the nodes' addresses of one family by subnet, and by card and default route.

        A routed network has a subnet only in datacenter.cfg or ceph.conf.
        """
        subnets: dict[str, dict[str, list[str]]] = {}
        routed: dict[str, dict[str, list[str]]] = {}
        cards: dict[str, dict[str, list[str]]] = {}
        gateways: dict[str, list[str]] = {}
        for name in self.rows:
            node = self.world.node(name)
            configured = {*datacenter.data_networks(node.datacenter), *(node.servers.get("ceph") or ())}
            # a failover address has a prefix of its own: it comes last
            own = sorted(node.own.items(), key=lambda item: item[1][1].endswith(f"/{HOST_PREFIX[family]}"))
            for address, (card, row) in own:
                is_isolated = card in (*node.portless, *node.in_vrf)
                if ip.family(address) != family or ip.unusable(address) or is_isolated:
                    continue
                subnets.setdefault(ip.network(row), {}).setdefault(name, []).append(address)
                for subnet in sorted(subnet for subnet in configured if ip.is_in(address, subnet)):
                    routed.setdefault(subnet, {}).setdefault(name, []).append(address)
                cards.setdefault(card, {}).setdefault(name, []).append(address)
                if card == node.gateway:
                    gateways.setdefault(name, []).append(address)
        by_card = [cards[card] for card in sorted(cards) if not _has_cable_ends(cards[card], subnets)]
        return [*subnets.values(), *routed.values()], [*by_card, gateways]

    def free_name(self, addresses: dict[str, str]) -> str:
        """Return a name for a network whose cards are called differently."""
        kind = "lan" if all(map(ip.private, addresses.values())) else "public"
        names = (f"{kind}{number}".removesuffix("1") for number in itertools.count(1))
        return next(name for name in names if name not in self.networks)
