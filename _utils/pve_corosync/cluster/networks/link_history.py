"""The recent history of a node's links, from its beacon's checks. ``samples.py`` has the rules. Pure."""

from __future__ import annotations

import itertools
import math
from typing import Any

from pve_corosync.cluster.networks import flapping, samples
from pve_corosync.cluster.node import Node
from pve_corosync.tools.link_log import WINDOW_S

#: if more seconds than this pass between two checks of the beacon, it is not known when pings were answered
#: in between. A longer gap also ends a series of lost pings or retransmits.
GAP_S = 3
#: ``{key of a link in the facts: key of the same value in the result of corosync_look.look}``.
LOOK_KEYS = {"connected": "links", "pings": "pings", "pongs": "pongs", "down_count": "downs"}


class LinkHistory:
    """The recent samples of a node's Corosync daemon.

    The samples are dropped when the daemon restarts or its configuration changes, so that neither counts as a
    fault of a link.
    """

    def __init__(self) -> None:
        self.samples: list[samples.Sample] = []
        self.version: int | None = None
        self.at = -math.inf  #: the time of the beacon's latest check
        #: ``{(peer, link): (is up, since when, number of answered pings, when that number last changed)}``
        self.states: dict[tuple[str, int], tuple[bool, float, int | None, float]] = {}

    def add_look(self, look: dict[str, Any], now: float) -> None:
        """Store a reading of the links as a sample, and drop the samples that are older than ``WINDOW_S``.

        :param look: A result of ``corosync_look.look``, with each link's state, and its counts of pings,
            answers and failures.
        """
        links: dict[str, dict] = {}
        for key, source in LOOK_KEYS.items():
            for peer, values in look.get(source, {}).items():
                for number, value in values.items():
                    links.setdefault(peer, {}).setdefault(number, dict.fromkeys(LOOK_KEYS))[key] = value
        sample = samples.Sample(now, Node("", {"links": links}), look.get("retransmits") or 0)
        is_fresh = (look.get("age") or math.inf) < samples.FRESH_S
        if is_fresh or (look["state"] != "hung" and self.version != look.get("version")):
            self.samples.clear()
            self.version = look.get("version")
        self.samples = [row for row in (*self.samples, sample) if row.node.links and row.at >= now - WINDOW_S]
        self._track_states(sample.node, look, now)
        self.at = now

    def summarize(self) -> dict[str, Any]:
        """Return the beacon's summary of the links.

        ``alive``, ``dead`` and ``disturbed`` have the time since which a link is up, is down, or keeps losing
        pings or messages. ``flapping`` and ``lost_pings`` have the counts of the links with these faults.
        Each of them is ``{peer: {link: value}}``.
        """
        recent = [row for row in self.samples if row.at >= self.at - samples.PINGS_S]
        resent = [new.at for old, new in itertools.pairwise(recent) if old.retransmits < new.retransmits]
        note: dict[str, Any] = {"alive": {}, "dead": {}, "disturbed": {}, "flapping": {}, "lost_pings": {}}
        for (peer, number), (is_up, since, *_) in self.states.items():
            note["alive" if is_up else "dead"].setdefault(peer, {})[number] = since
        for peer, links in recent[-1].node.links.items() if recent else ():
            for number in links:
                *readings, last = samples.trace_link(recent, peer, number)
                # The answer to the last ping may still be on its way, so that ping does not count as lost.
                if readings:
                    last = last._replace(unanswered=min(readings[-1].unanswered, last.unanswered))
                readings.append(last)
                losses = [row.at for row, lost in zip(readings[1:], samples.list_losses(readings)) if lost]
                if began := self._find_start([*resent, *losses]):
                    note["disturbed"].setdefault(peer, {})[number] = began
                if losses and (count := samples.count_pings(readings))["lost"]:
                    note["lost_pings"].setdefault(peer, {})[number] = count
                if flaps := self._count_flaps(peer, number):
                    note["flapping"].setdefault(peer, {})[number] = flaps
        return note | {"is_resending": samples.is_resending(recent, samples.PINGS_S)}

    def _track_states(self, node: Node, look: dict[str, Any], now: float) -> None:
        """Update since when each link is up or down.

        A link counts as down from its first unanswered ping, which was sent at most one ping interval after
        the last answer.
        """
        before = self.states
        self.states = {}
        # After a long gap between two checks, as when this node has paused, the time of a link's last answer
        # is not known. The time of this check is used instead.
        has_gap = now - self.at > GAP_S
        for peer, rows in node.measured.items():
            for number, row in rows.items():
                was_up, since, pongs, answered = before.get((peer, number), (None, now, None, now))
                answered = answered if row["pongs"] == pongs and not has_gap else now
                if row["connected"]:
                    since = since if was_up else now
                elif was_up is not False:
                    # The link is newly down. Date the failure back, because knet waits for its ping timeout
                    # before it reports a link as down.
                    since = now - look.get("silent", {}).get(str(number), 0)
                    if row["pongs"] is not None:
                        since = min(since, answered + look.get("interval", {}).get(str(number), math.inf))
                elif row["pongs"] is not None and answered == now:
                    since = now
                self.states[peer, number] = bool(row["connected"]), since, row["pongs"], answered

    def _find_start(self, times: list[float]) -> float | None:
        """Return since when a link keeps losing pings or messages; None if it has stopped, or lost none.

        :param times: The times of the lost pings and retransmits. A gap of more than :data:`GAP_S` ends a
            series of them, and only a series that lasts until the beacon's latest check counts.
        """
        pairs = itertools.pairwise([self.at, *sorted(times, reverse=True)])
        unbroken = itertools.takewhile(lambda pair: pair[0] - pair[1] <= GAP_S, pairs)
        return min((earlier for _later, earlier in unbroken), default=None)

    def _count_flaps(self, peer: str, number: int) -> dict[str, int] | None:
        """Return ``{"sent", "lost", "failures"}`` of a link that keeps failing; None for any other link.

        Failures without lost pings do not count. A pause of Corosync takes a link down too, but loses no
        ping.
        """
        ends = samples.trace_link([self.samples[0], self.samples[-1]], peer, number)
        # Usually the link has not gone down between the first and the last sample. To save time, the samples
        # in between are then not read.
        is_steady = len(ends) > 1 and ends[0].downs == ends[1].downs
        readings = ends if is_steady else samples.trace_link(self.samples, peer, number)
        failures = [new.at for old, new in itertools.pairwise(readings) for _ in range(old.downs, new.downs)]
        if not flapping.is_flapping(failures, self.at):
            return None
        last = readings[-1]
        first = max(row for row in readings if row.unanswered <= readings[0].unanswered)
        counts = {"sent": last.sent - first.sent, "lost": max(0, last.unanswered - readings[0].unanswered)}
        has_lost_pings = len(failures) <= 1 + samples.count_pings(readings)["lost"]
        return counts | {"failures": len(failures)} if has_lost_pings else None
