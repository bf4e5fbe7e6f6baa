"""What this project knows of a node as OpenMetrics text: only what no other exporter has.

prometheus-hacluster-exporter has the ring errors and the votes. Here are layouts, links, how many nodes may
still fail, drift, and the last run. Every metric is a gauge, so that the textfile collector of
prometheus-node-exporter reads the same text.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.node import Node
from pve_corosync.fleet import node_view
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout

#: metric, labels, value; None is left out.
Sample = tuple[str, dict[str, str], Any]

PREFIX = "pve_corosync_"
#: prints the counters that show an unstable link (``exec/stats.c``). They are totals since the daemon
#: started, or since a link was added.
COUNTERS_COMMAND = ("corosync-cmapctl", "-m", "stats", "stats.knet.", "stats.srp.")
#: the states of Corosync's Totem protocol. Each has its own counter, ``stats.srp.STATE_token_lost``.
TOTEM_STATES = ("operational", "gather", "commit", "recovery")
#: metric -> what it says; the names that docs/alerts.yml may use.
HELP = {
    "running": "1 if the corosync daemon of this node answers.",
    "quorate": "1 if this node has quorum.",
    "writable": "1 if a test write to /etc/pve succeeds, 0 if it hangs or is refused; absent if not known.",
    "layout_wanted": "1 for the layout that the pillar wants.",
    "layout_in_force": "1 for each layout of the pillar that the running daemon has, 0 for the others.",
    "planned_until_time_seconds": "When a planned failover ends, in seconds of the epoch.",
    "links": "Links from this node to others, as configured.",
    "links_dead": "Links from this node that are not connected, but for optional ones.",
    "link_latency_seconds": "Average round trip of a link, as Corosync measures it.",
    "link_latency_max_seconds": "The highest that this average has been since Corosync started here.",
    "link_pings": "Pings sent on a link since Corosync started here.",
    "link_pings_lost": "How many of these were not answered.",
    "link_downs": "How often a link went down since Corosync started here.",
    "tokens_lost": "How often the token was lost since Corosync started here.",
    "retransmits": "Messages that this node had to send again since Corosync started here.",
    "token_round_seconds": "Average time of the token's last rounds, with the pauses of an idle cluster.",
    "network_up": "1 if a member answers on a network that is in use and has no link, 0 if it does not.",
    "failures_borne": "Further nodes that may fail, the ones with most votes first, before quorum is lost.",
    "votes_missing": "Votes that are expected and not there, of nodes and of a quorum device.",
    "version": "config_version of the local file, the cluster file and the running daemon.",
    "drift": "1 if the copies of the configuration on this node are not all the same.",
    "device_votes": "Votes of the quorum device; absent without one.",
    "failover_works": "1 if the last rehearsal of a failover to this layout (corosync.probe) went well.",
    "failover_rehearsed_time_seconds": "When that was, in seconds of the epoch.",
    "orphaned_imports": "Imports without a sender, which can destroy a disk or keep a VM from starting.",
    "last_run_time_seconds": "When the last run of this project ended on this node, in seconds of the epoch.",
    "last_run_ok": "1 if it reached what it wanted on this node.",
    "watch_armed": "1 if the watch may fail over by itself, 0 if it only reports; absent without a watch.",
    "watch_blocked": "1 if the watch has found that it could not act; absent without a watch.",
    "watch_looked_time_seconds": "When the watch last looked at this node, in seconds of the epoch.",
    "written_time_seconds": "When these metrics were made, in seconds of the epoch.",
}


def text(
    facts: dict,
    layouts: dict[str, Layout],
    wanted: str | None,
    last: dict | None,
    now: float,
    watch: dict | None = None,
    rehearsed: dict | None = None,
    counters: dict | None = None,
) -> str:
    """Return the metrics of one node.

    :param facts: of ``corosync.facts``, with pings and a timed write.
    :param layouts: of the pillar, resolved; ``{}`` without.
    :param wanted: the layout that the pillar wants. :param last: ``{"time", "ok"}`` of the last run here.
    :param watch: ``{"armed", "blocked", "looked": seconds of the epoch or None}``; None without a watch.
    :param rehearsed: ``{"layout", "ok", "time"}`` of the last rehearsal of a failover; None without one.
    :param counters: the parsed output of :data:`COUNTERS_COMMAND`; None if the daemon did not answer.
    """
    node = Node("", facts)
    cluster = Cluster({facts.get("node") or "": Node(facts.get("node") or "", facts)})
    in_force, goal = [], Layout()
    if layouts:
        position = locate(cluster, Layouts(layouts, wanted or min(layouts)))
        layouts, in_force = position.layouts, position.active
        goal = position.layout if in_force else goal
    samples = [*_of_daemon(node), *_of_links(node, goal), ("written_time_seconds", {}, now)]
    samples.append(("orphaned_imports", {}, facts.get("orphaned_imports")))
    samples += _sample_counters(node, counters) if counters else ()
    names = sorted({*layouts, *in_force})  # a derived layout has a sample only while it is active
    samples += [("layout_in_force", {"layout": name}, name in in_force) for name in names]
    if wanted:
        samples.append(("layout_wanted", {"layout": wanted}, 1))
    if wanted and wanted in layouts:
        for network, peer, is_up in node_view.list_paths(facts, layouts[wanted]):
            samples.append(("network_up", {"network": network, "peer": peer}, is_up))
    note = node.reached
    if note and note.is_planned(now) and note.layout != wanted and note.layout in in_force:
        labels = {"layout": note.layout, "why": note.why or ""}
        samples.append(("planned_until_time_seconds", labels, note.until))
    # on that layout, or without it, the rehearsal is over
    if rehearsed and _is_layout(rehearsed["layout"], layouts, wanted) and rehearsed["layout"] not in in_force:
        labels = {"layout": rehearsed["layout"]}
        samples.append(("failover_works", labels, rehearsed["ok"]))
        samples.append(("failover_rehearsed_time_seconds", labels, rehearsed["time"]))
    if last:
        samples += [("last_run_time_seconds", {}, last.get("time")), ("last_run_ok", {}, last.get("ok"))]
    if watch:
        samples += [
            ("watch_armed", {}, watch.get("armed")),
            ("watch_blocked", {}, watch.get("blocked")),
            ("watch_looked_time_seconds", {}, watch.get("looked")),
        ]
    lines = []
    for name, meaning in HELP.items():
        if rows := [_line(*sample) for sample in samples if sample[0] == name and sample[2] is not None]:
            lines += [f"# TYPE {PREFIX}{name} gauge", f"# HELP {PREFIX}{name} {meaning}", *rows]
    return "\n".join([*lines, "# EOF", ""])


def _is_layout(name: str, layouts: dict[str, Layout], wanted: str | None) -> bool:
    """Tell whether a layout is in the pillar, or can be derived from it."""
    if wanted is None or wanted not in layouts:
        return name in layouts
    return Layouts(layouts, wanted).has(name)


def _of_daemon(node: Node) -> Iterator[Sample]:
    quorum = node.quorum
    yield "running", {}, node.runs
    yield "quorate", {}, node.quorate
    yield "writable", {}, None if node.writable and node.write_hangs is None else node.writable
    yield "drift", {}, not node.level()
    yield "device_votes", {}, quorum.get("qdevice_votes")
    for copy in node.copies.values():
        yield "version", {"copy": copy.place.split()[0]}, copy.version
    if quorum.get("quorum") is not None:
        yield "failures_borne", {}, spare_nodes(node)
        yield "votes_missing", {}, quorum["expected"] - quorum["total"]


def _of_links(node: Node, goal: Layout) -> Iterator[Sample]:
    dead = 0
    for peer, rows in node.measured.items():
        for number, row in sorted(rows.items()):
            labels = {"peer": peer, "link": str(number)}
            latency = row.get("latency_us")
            yield "link_latency_seconds", labels, latency and latency * 1e-6
            yield "link_downs", labels, row.get("down_count")
            yield "link_pings", labels, row.get("pings")
            if None not in (row.get("pings"), row.get("pongs")):
                yield "link_pings_lost", labels, max(0, row["pings"] - row["pongs"])
            if not node.seen(peer, number) and number not in goal.optional:
                dead += 1
    if node.runs:
        yield "links", {}, sum(map(len, node.links.values()))
        yield "links_dead", {}, dead


def _sample_counters(node: Node, counters: dict) -> Iterator[Sample]:
    lost = [counters.get(f"stats.srp.{state}_token_lost") for state in TOTEM_STATES]
    yield "tokens_lost", {}, None if None in lost else sum(filter(None, lost))
    yield "retransmits", {}, counters.get("stats.srp.mcast_retx")
    # the mean time between the latest tokens, including the time that an idle cluster holds a token
    round_ms = counters.get("stats.srp.mtt_rx_token")
    yield "token_round_seconds", {}, round_ms and round_ms / 1000
    for peer, row in node.runtime.get("nodes", {}).items():
        for number in sorted(node.measured.get(peer, ())):
            # the highest average, not the slowest single ping (knet's ``threads_heartbeat.c``)
            peak = counters.get(f"stats.knet.node{row['nodeid']}.link{number}.latency_max")
            yield "link_latency_max_seconds", {"peer": peer, "link": str(number)}, peak and peak * 1e-6


def _line(name: str, labels: dict[str, str], value: Any) -> str:
    if labels:
        name += "{" + ",".join(f'{label}="{_escaped(text)}"' for label, text in labels.items()) + "}"
    return f"{PREFIX}{name} {float(value):.10g}"


def spare_nodes(node: Node) -> int:
    """Return how many more nodes may fail, the heaviest ones first, before there is no quorum; 0 without any.

    :param node: the one that tells, which does not fail itself.
    """
    if not node.quorate:
        return 0
    quorum = node.quorum
    votes = quorum.get("votes") or dict.fromkeys(node.members, 1)
    weights = sorted((weight for nodeid, weight in votes.items() if nodeid != node.nodeid), reverse=True)
    return sum(quorum["total"] - lost >= quorum["quorum"] for lost in itertools.accumulate(weights))


def _escaped(value: str) -> str:
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
