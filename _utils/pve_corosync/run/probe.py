"""The test of links' ports: which links are tested, what the test says of a layout, and its place in a run.

A link is tested if the layout or a step on the way to it has it, and not every running daemon has it already.
A link whose network is down now anyway does not speak against a layout that has another way for those nodes:
that is the case which layouts are there for.

While all nodes see each other there is time for it: a filtered port is found before anything is changed. In a
cluster that fell apart no time is lost before quorum; there a link that does not connect is explained
afterwards.
"""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from itertools import combinations, permutations
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster, in_order
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.networks.quality import LOW_MTU, Quality, estimate_loss
from pve_corosync.cluster.step_outcome import StepOutcome
from pve_corosync.findings import Finding, errors, found, ordered
from pve_corosync.messages import format_message, join_pairs
from pve_corosync.pillar import link_options
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.plan import Plan, Step
from pve_corosync.rules.networks import check_stability
from pve_corosync.run.exchange import read_burst, record_exchange
from pve_corosync.run.planning import plan_request
from pve_corosync.run.run import Run
from pve_corosync.tools.packets import WINDOW
from pve_corosync.verification import quorum_history, step_effects

#: seconds for which two nodes must have tested at the same time before silence means a filter.
OVERLAP = 1.0
#: seconds in which Corosync notices that a node is gone whose link is down (token and consensus).
NOTICE_S = 10.0


@dataclass(frozen=True)
class LinkTest:
    """A link whose port is tested."""

    link: int
    network: str
    addresses: dict[str, str]  #: ``{node: IP}``
    port: int
    own: int | None = None  #: the port that Corosync has, if another one is tested

    def to_dict(self) -> dict[str, Any]:
        return {key: value for key, value in asdict(self).items() if value is not None}


@dataclass(frozen=True, eq=False)
class Way:
    """One direction of a link, as the test found it; None is not known, as a node did not test."""

    key: str
    link: LinkTest
    source: str
    target: str
    arrives: bool | None = None
    latency_us: int | None = None
    mtu: int | None = None
    loss_percent: int | None = None

    @property
    def pair(self) -> tuple[str, str]:
        return in_order(self.source, self.target)

    def to_dict(self) -> dict[str, Any]:
        about = {"link": self.key, "port": self.link.port, "from": self.source, "to": self.target}
        measured = {"latency_us": self.latency_us, "mtu": self.mtu, "loss_percent": self.loss_percent}
        return about | {"arrives": self.arrives} | measured


def rule_to_add(node: str, minion: str, source: str, port: int) -> str:
    """Return how to let a peer's packets in on a node, for each kind of firewall."""
    version = "ip6" if ":" in source else "ip"
    first = link_options.DEFAULT_PORT
    last = first + link_options.MAX_LINK
    ports = f"{first}:{last}" if first <= port <= last else port
    words = {"node": node, "minion": minion, "source": source}
    return format_message("rule-to-add", **words, ports=ports, port=port, version=version)


# -- which links are tested ----------------------------------------------------------------------------------


def fresh(
    layout: Layout, cluster: Cluster, steps: Sequence[Step] = (), skip: Sequence[str] = ()
) -> dict[str, LinkTest]:
    """Return the links to test: ``{"2 public": LinkTest}``.

    The same number may stand for two networks, one after the other.

    :param steps: of a plan to the layout; their passing links count too. :param skip: nodes.
    """
    return {
        key: link
        for key, link in of_layout(layout, skip, steps).items()
        if not _runs(cluster, link) and link.port >= link_options.TESTED_FROM
    }


def dead(
    layout: Layout, cluster: Cluster, skip: Sequence[str] = (), others: Iterable[LinkTest] = ()
) -> dict[str, LinkTest]:
    """Return the links of a layout that run and are dead, to be tested beside corosync; as :func:`fresh`.

    Corosync has their port, so the test takes one that no link has, of those that firewalls let through.
    """
    used = {link.port for link in others}
    used |= {link_options.port(number, link.options) for number, link in layout.links.items()}
    for node in cluster.answered.values():
        used |= {link_options.port(number, block) for number, block in node.interfaces.items()}
        for rows in node.links.values():
            used |= {link_options.DEFAULT_PORT + number for number in rows}
    highest = link_options.DEFAULT_PORT + link_options.MAX_LINK
    free = [port for port in range(highest, link_options.DEFAULT_PORT - 1, -1) if port not in used]
    links = {}
    for key, link in of_layout(layout, skip).items():
        down = any(_down(cluster, link, *pair) for pair in combinations(link.addresses, 2))
        if _runs(cluster, link) and down and free:
            port = free.pop(0)
            links[f"{key} on UDP {port}"] = replace(link, port=port, own=link.port)
    return links


def alive(links: dict[str, LinkTest], ways: list[dict]) -> list[Finding]:
    """Return a finding for each link of :func:`dead` whose network is open on another port."""
    return [
        found(
            "port-suspect",
            "open",
            link=link.link,
            port=link.own,
            nodes=sorted(link.addresses),
            words={"network": link.network, "tested": link.port},
        )
        for key, link in links.items()
        if link.own and all(row["arrives"] for row in ways if row["link"] == key)
    ]


def of_layout(layout: Layout, skip: Sequence[str] = (), steps: Sequence[Step] = ()) -> dict[str, LinkTest]:
    """Return the links of a layout and of the steps to it, as :func:`fresh` does."""
    nodes = [name for name in layout.nodes if name not in skip]
    wanted = {(number, link.network) for number, link in layout.links.items()}
    for step in steps:
        wanted.update(step.links.items())
    links = {}
    for number, network in sorted(wanted):
        addresses = layout.networks.get(network, {})
        own = layout.links.get(number)
        if all(name in addresses for name in nodes):  # else it is in no layout: its end is all that is left
            options = own.options if own and own.network == network else {}
            rows = {name: ip.canonical(addresses[name]) for name in nodes}
            test = LinkTest(number, network, rows, link_options.port(number, options))
            links[f"{number} {network}"] = test
    return links


# -- what a test says ----------------------------------------------------------------------------------------


def judge(links: dict[str, LinkTest], cluster: Cluster, results: dict, heard: dict | None = None) -> dict:
    """Return ``{"findings", "ways", "untested": [link], "summary": text}`` of a test.

    ``ways`` has a row for each direction: :meth:`Way.to_dict`. ``untested`` leaves out what could not be
    tested because its network is down now.

    :param results: ``{link: {node: what pve_probe.links returned for it there, {"error": text} or None}}``.
    :param heard: ``{node: seconds}``, when its answer came in: how long it tested is in the answer, so this
        tells whether two nodes tested at the same time at all.
    """
    apart = _apart(results, heard or {})
    findings = [found("probe-silent", "apart", nodes=pair) for pair in apart]
    by_link = {key: [*_ways(key, link, results.get(key) or {}, apart)] for key, link in links.items()}
    ways = [way for own in by_link.values() for way in own]
    untested = []
    for key, link in links.items():
        own = by_link[key]
        findings += [*_shut(link, own, ways, cluster), *_silent(link, results.get(key) or {}, cluster)]
        narrow = [way for way in own if way.arrives and way.mtu and way.mtu < LOW_MTU]
        findings += [_on(link, "path-mtu-low", "", [way.source, way.target], mtu=way.mtu) for way in narrow]
        if any(way.arrives is None and not _down(cluster, link, *way.pair) for way in own):
            untested.append(key)
    rows = [way.to_dict() for way in ways]
    return {"findings": ordered(findings), "ways": rows, "untested": untested, "summary": _summary(by_link)}


def judge_stability(run: Run, links: dict[str, LinkTest], observed: Cluster, results: dict) -> list[Finding]:
    """Return the findings on unstable networks, with the bursts of a test.

    :param results: as for :func:`judge`.
    """
    cluster = run.request.view(_record_tests(observed, links, results))
    return [*check_stability(replace(cluster, is_rollback=run.request.is_rollback))]


def _record_tests(cluster: Cluster, links: dict[str, LinkTest], results: dict) -> Cluster:
    for key, link in links.items():
        cluster = record_exchange(cluster, link.addresses, results.get(key) or {})
    return cluster


def _ways(key: str, link: LinkTest, results: dict, apart: list[list[str]]) -> Iterator[Way]:
    peers = {node: (results.get(node) or {}).get("peers") or {} for node in link.addresses}
    for one, two in permutations(sorted(link.addresses), 2):
        sent = peers[one].get(two)
        got = peers[two].get(one)
        if sent and got and sorted((one, two)) not in apart:
            bursts = [*filter(None, map(read_burst, (sent, got)))]
            loss = Quality(estimate_loss(bursts)).percent if bursts else None
            yield Way(key, link, one, two, got["in"], sent["latency_us"], sent["mtu"], loss)
        else:
            yield Way(key, link, one, two)


def _on(
    link: LinkTest, code: str, case: str, nodes: list[str], severity: str | None = None, **words: Any
) -> Finding:
    data: dict[str, Any] = {"link": link.link, "network": link.network, "port": link.port, "nodes": nodes}
    return found(code, case, severity=severity, words=words, **data)


def _silent(link: LinkTest, results: dict, cluster: Cluster) -> Iterator[Finding]:
    """Yield the findings on nodes that did not test a link."""
    for node, address in sorted(link.addresses.items()):
        result = results.get(node) or {"error": ""}
        if "error" in result:
            words = {"error": result["error"], "minion": cluster.get_minion(node)}
            yield _on(link, "probe-silent", "error" if result["error"] else "", [node], **words)
        elif result.get("busy"):
            variant = "corosync" if result["busy"] == "corosync" else ""
            yield _on(link, "port-busy", variant, [node], address=address, program=result["busy"])


def _shut(link: LinkTest, ways: list[Way], every: list[Way], cluster: Cluster) -> Iterator[Finding]:
    """Yield the findings on directions in which nothing arrives.

    All nodes between which nothing arrives on any link of the network, in either direction, are one finding.
    It has the same text for each link of the network, so that one is left of it.
    """
    shut = {way: _severity(way, every, cluster) for way in ways if way.arrives is False}
    passed = {way.pair for way in every if way.link.network == link.network and way.arrives is not False}
    dead = list(dict.fromkeys(way.pair for way in shut if way.pair not in passed))
    if dead:
        severity = min(shut[way] for way in shut if way.pair in dead)  # an error counts
        nodes = [node for node in sorted(link.addresses) if any(node in pair for pair in dead)]
        pairs = join_pairs(dead, cluster.layout.nodes)
        command = commands.salt(map(cluster.get_minion, nodes), "state.apply corosync.firewall")
        yield _on(link, "port-filtered", "down", nodes, severity, pairs=pairs, command=command)
    for way, severity in shut.items():
        if way.pair not in dead:
            nodes = [way.source, way.target]
            addresses = [link.addresses[node] for node in nodes]
            rule = rule_to_add(way.target, cluster.get_minion(way.target), addresses[0], link.port)
            yield _on(link, "port-filtered", "", nodes, severity, addresses=addresses, rule=rule)


def _severity(way: Way, every: list[Way], cluster: Cluster) -> str:
    """Return how bad a direction is in which nothing arrives: a warning if the network was down before, and
    another tested link passes both ways between the two nodes."""
    others: dict[str, list[bool | None]] = {}
    for other in every:
        if other.key != way.key and other.pair == way.pair:
            others.setdefault(other.key, []).append(other.arrives)
    return "warning" if _down(cluster, way.link, *way.pair) and any(map(all, others.values())) else "error"


def _apart(results: dict, heard: dict) -> list[list[str]]:
    """Return the pairs of nodes that tested one after the other; what arrived on any link shows that two did
    test together."""
    spans: dict[str, tuple[float, float]] = {}
    together: list[set[str]] = []
    for rows in results.values():
        for node, row in rows.items():
            if not row:
                continue
            if node in heard and row.get("seconds"):
                spans[node] = (heard[node] - row["seconds"], heard[node])
            together += [
                {node, peer} for peer, way in row.get("peers", {}).items() if way["in"] or way["out"]
            ]
    return [
        [one, two]
        for one, two in combinations(sorted(spans), 2)
        if min(spans[one][1], spans[two][1]) - max(spans[one][0], spans[two][0]) < OVERLAP
        and {one, two} not in together
    ]


def _runs(cluster: Cluster, link: LinkTest, number: int | None = None, names: Iterable[str] = ()) -> bool:
    """Tell whether daemons run a link over its addresses.

    :param number: its number there; default its own. :param names: of whom; default of all that it has.
    """
    number = link.link if number is None else number
    nodes = cluster.answered
    return all(
        name in nodes and nodes[name].running.get(number, {}).get(name) == link.addresses[name]
        for name in names or link.addresses
    )


def _down(cluster: Cluster, link: LinkTest, one: str, two: str) -> bool:
    """Tell whether a running link over the same addresses is not connected between two nodes."""
    return any(
        not connected and _runs(cluster, link, number, (one, two))
        for number, connected in cluster.between(one, two).items()
        if number not in cluster.list_counting(one, two)
    )


def _all_connected(cluster: Cluster) -> bool:
    by_peer = [links for node in cluster.answered.values() for links in node.links.values()]
    return all(all(links.values()) for links in by_peer)


def _summary(ways: dict[str, list[Way]]) -> str:
    """Return what is wrong with the links, or that all are open."""
    texts = []
    for key, rows in ways.items():
        shut = [
            format_message("from-to", source=way.source, to=way.target)
            for way in rows
            if way.arrives is False
        ]
        if shut:
            message = "probed/down" if len(shut) == len(rows) else "probed/shut"
            texts.append(format_message(message, link=key, ways=shut))
        elif any(way.arrives is None for way in rows):
            texts.append(format_message("probed/untested", link=key))
    return "; ".join(texts) or format_message("probed", links=list(ways))


# -- in a run ------------------------------------------------------------------------------------------------


def measure(run: Run, links: dict[str, LinkTest], cluster: Cluster, text: str = "") -> tuple[dict, dict]:
    """Have all nodes test links at once, and return ``results`` and ``heard`` of :func:`judge`.

    A node that runs a link does not test it: Corosync has the port there, so the others would wait in vain.
    """
    nodes = run.request.nodes
    function = "pve_probe.links"
    heard: dict[str, float] = {}
    ends = {key: _find_free_ends(cluster, link) for key, link in links.items()}
    asked = {key: {"port": link.port, "addresses": ends[key]} for key, link in links.items()}
    call = {"txn": run.txn, "links": asked}

    def answered(name: str, _event: dict) -> None:
        heard.setdefault(name, run.backend.elapsed())

    if text:
        good, bad = run.do(text, nodes, function, call, heard=answered)
    else:
        wait = WINDOW + run.settings["gather_timeout"]
        good, bad = run.ask(nodes, function, call, wait, answered)
    results = {}
    for key in links:
        results[key] = {name: {"error": error} for name, error in bad.items()}
        for name, answer in good.items():
            results[key][name] = answer["links"].get(key) if name in ends[key] else {"peers": {}}
    return results, heard


def _find_free_ends(cluster: Cluster, link: LinkTest) -> dict[str, str]:
    """Return the addresses of the nodes that can test the port of a link; none if only one is left."""
    if link.own:
        return link.addresses
    ends = {name: at for name, at in link.addresses.items() if not _runs(cluster, link, names=[name])}
    return ends if len(ends) > 1 else {}


def before(run: Run, plan: Plan, observed: Cluster) -> tuple[list[Finding], Cluster | None]:
    """Test the links that a plan adds, if all nodes see each other, or some have quorum to lose: a link that
    connects a node with only a part of them breaks their membership. So does a block of the old links,
    unless the new ones work.

    Returns the findings, and the facts gathered afterwards if something did not arrive: a network that has
    just died looks like a filter, until Corosync notices.
    """
    request = run.request
    links = fresh(request.layout, observed, plan.steps, request.excluded)
    if plan.path != "planned" and not quorum_history.find_stably_quorate(observed, plan.partitions):
        added = {(n, step.links[n]) for step in plan.steps if step.block for n in step.add}
        links = {key: link for key, link in links.items() if (link.link, link.network) in added}
    if not links:
        return [], None
    run.backend.report_progress(format_message("probing/new", count=len(links), links=links))
    tested = measure(run, links, observed)
    if plan.path != "planned":
        tested = _drop_known_gaps(reach.view_networks(request.view(observed)), links, tested[0]), tested[1]
    ways = judge(links, observed, *tested)["ways"]
    links = _drop_backups_down(request.layout, observed, links, ways, plan.partitions)
    if not links:
        return [], None
    verdict = judge(links, observed, *tested)
    later = None

    def noticed(cluster: Cluster) -> bool:
        """While a running link is down, it is open what becomes of the membership."""
        return _all_connected(cluster) or plan_request(request, cluster).path == "degraded"

    if errors(verdict["findings"], request.force):
        later = run.until(NOTICE_S, lambda: run.backend.gather()[0], noticed)
        verdict = judge(links, later, *tested)
    verdict["findings"] += errors(judge_stability(run, links, later or observed, tested[0]))
    if later:
        # Nothing else shows that a network which did not answer on SSH is down, and the run's verdict must
        # not name it again.
        unanswered = reach.view_networks(request.view(observed)).unanswered
        silent = {key: link for key, link in links.items() if link.network in unanswered}
        later = _record_tests(later, silent, tested[0])
    summary = verdict["summary"]
    run.backend.write_journal("probed", summary=summary, ways=verdict["ways"])
    run.backend.report_progress(summary)
    run.mark_forced(verdict["findings"])
    return [*verdict["findings"], found("link-probed", links=list(links), words={"summary": summary})], later


def _drop_known_gaps(view: reach.NetworkView, links: dict[str, LinkTest], results: dict) -> dict:
    """Return a test's results without the paths that the plan knew to be down, and has another link for."""
    kept = [view.linked[link.network] for link in view.cluster.layout.links.values()]
    remaining = copy.deepcopy(results)
    for key, link in links.items():
        for pair in view.cut.get(link.network, ()):
            if not any(linked.get(pair) for linked in kept):
                continue
            for node, peer in permutations(pair):
                peers = (remaining[key].get(node) or {}).get("peers") or {}
                peers.pop(peer, None)
    return remaining


def _drop_backups_down(
    layout: Layout,
    cluster: Cluster,
    links: dict[str, LinkTest],
    ways: list[dict],
    partitions: Sequence[Sequence[str]],
) -> dict[str, LinkTest]:
    """Return the links without backups that are down, and break no membership.

    A backup is optional, or on a network that the layout abandons and that is down.
    It breaks none if it connects no nodes at all. On an abandoned network it may also connect only some,
    if those see each other already: they are in one of the ``partitions``.
    """
    optional = {(number, layout.links[number].network) for number in layout.optional}
    networks = reach.view_networks(cluster.toward(layout))
    kept = {}
    for key, link in links.items():
        is_abandoned = set(link.addresses.values()) <= set(layout.abandoned_addresses)
        # the sides of a split may run it under different numbers, and then nothing shows its state
        is_down = networks.is_down(link.network) or len(partitions) > 1
        is_backup = (link.link, link.network) in optional or (is_abandoned and is_down)
        tested = [way for way in ways if way["link"] == key]
        connected = [{way["from"], way["to"]} for way in tested if way["arrives"] is not False]
        joins_nobody = all(any(pair <= {*nodes} for nodes in partitions) for pair in connected)
        is_harmless = not connected or (is_abandoned and joins_nobody and len(connected) < len(tested))
        if not (is_backup and is_harmless):
            kept[key] = link
    return kept


def unconnected(step: Step, by_node: dict[str, StepOutcome]) -> set[int]:
    """Return the links that a step waits for, and that a node did not see connected at its end.

    :param by_node: the outcomes of the step.
    """
    numbers: set[int] = set()
    for name, outcome in by_node.items():
        if outcome["seen"].get("connected") is not None:
            numbers |= {number for number, _ in step_effects.list_unconnected(name, step, outcome["seen"])}
    return numbers


def after(run: Run, numbers: set[int], observed: Cluster) -> list[Finding]:
    """Explain links that did not connect in a step, with a test of their ports where that is possible.

    :param numbers: what :func:`unconnected` returned. :param observed: facts gathered after the step.
    """
    layout = run.request.layout
    skip = run.request.excluded
    findings = []
    links = {key: link for key, link in fresh(layout, observed, (), skip).items() if link.link in numbers}
    if links:
        run.backend.report_progress(format_message("probing", links=links))
        findings += judge(links, observed, *measure(run, links, observed))["findings"]
    numbers = numbers - {link.link for link in links.values()}
    for link in of_layout(layout, skip).values():
        if link.link not in numbers:
            continue
        for one, two in permutations(sorted(link.addresses), 2):
            if observed.node(one).seen(two, link.link) is False:
                rule = rule_to_add(one, layout.minion(one), link.addresses[two], link.port)
                findings.append(_on(link, "port-suspect", "", [two, one], rule=rule))
    return findings
