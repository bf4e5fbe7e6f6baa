"""From link maps to steps: complete documents, what to wait for, what each step may cost.

A *map* is ``{link number: signature}`` as in :mod:`.plan.search`. Every step carries the whole corosync.conf
that is to be in force after it.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from dataclasses import replace
from typing import Any

from pve_corosync import conf
from pve_corosync.cluster.topology import Addresses, Links, Topology, address_sets, links_in
from pve_corosync.conf.links import (
    PRECISION,
    differing,
    document,
    goal_links,
    is_goal,
    port_of,
    settings,
    signature,
)
from pve_corosync.corosync_timers import PingTimers, compute_ping_timers, compute_return_s, token_timeout
from pve_corosync.messages import format_message
from pve_corosync.pillar.link_options import FAST_PING, OPTIONS, FastPing, get_priority, rank_links, to_conf
from pve_corosync.plan import link_timers
from pve_corosync.plan.escape import Escape, list_unstable_addresses
from pve_corosync.plan.plan import LinkEnds, Step, Wait
from pve_corosync.rules import packet_size

DEVICE = "quorum.device"
PVE_DELAY_S = 1.0  # pmxcfs dcdb.c: the writer sleeps 1 s between the file and the reload
RELOAD_S = 4  #: the most seconds that a reload should take once a new membership has formed
SHORTEST_DEADLINE_S = 20
#: the same for a step that waits for /etc/pve: pmxcfs leaves its group when quorum is lost, and before
#: pve-cluster 9.1.10 tries to join it every 6 s only; after a restart of corosync 7 to 17 s were measured.
PVE_DEADLINE_S = 30
PRIORITY = OPTIONS["priority"]
#: ``{link: (addresses, options)}``
Wanted = dict[int, tuple[dict[str, str], dict[str, str]]]


class Builder:
    """Builds the steps of one plan, one after the other, each from the document of the one before.

    :param fast: Options of the fast ping under their pillar names: None the default, ``{}`` none.
    :param tries_links: A link that takes over the traffic of a healthy cluster must carry test writes, while
        the network that carried it before still has a link.
    """

    def __init__(self, view: Topology, fast: FastPing | None, escape: Escape, tries_links: bool) -> None:
        self.aim(view)
        self.escape = escape
        self.unstable = list_unstable_addresses(view)
        self.tries_links = tries_links
        self.doc = view.cluster.document()
        #: 200 ms interval, 400 ms timeout: a link is up in 0.5 s instead of 2.2 s.
        self.fast = link_timers.allow_for_delay(view, to_conf(FAST_PING if fast is None else fast))
        self.version = view.cluster.last_used_version
        self.steps: list[Step] = []
        self.maps = {node: view.current[node] for node in view.running}
        #: all ping timers that a daemon may run before the next step
        self.timers = [self._read_timers()]
        token = self._compute_token({})
        for node in view.running:
            options = view.members[node].interfaces
            self.timers.append({n: compute_ping_timers(options.get(n, {}), token) for n in self.maps[node]})

    def aim(self, view: Topology, backup: Collection[int] = ()) -> None:
        """Make a topology's layout the goal of the following steps.

        :param backup: its backup link, which carries the traffic until all other links are in place.
        """
        self.view = view
        self.layout = packet_size.PacketSize(view.cluster, view.layout).fit_layout()
        self.yielding = link_timers.choose_yielding(view)
        self.goal = goal_links(view.layout, self.yielding)
        self.backup = set(backup)

    def is_goal(self, doc: conf.Document) -> bool:
        """Return whether a document is what the steps lead to."""
        return is_goal(doc, self.layout, self.yielding)

    def reload(
        self,
        act: str,
        links: Links,
        lasting: bool = True,
        fast: bool = False,
        nodes: Collection[str] | None = None,
        alone: bool = False,
    ) -> None:
        """Add a step that the daemons take by a reload.

        :param act: ``local`` or ``cluster``.
        :param links: The map after the step.
        :param lasting: Give links that are where the goal wants them the goal's options.
        :param fast: Give links that no node has yet the fast ping.
        :param nodes: Nodes that take part, where not all do.
        :param alone: No quorum is waited for: it cannot come without nodes that take no part.
        """
        is_tried = self.tries_links and act == "cluster"
        restores_quorum = not lasting and not self.view.joined
        if is_tried:
            self._hand_over(links)
        carrier = self.find_carrier()
        before = [self.maps[node] for node in nodes or self.maps]
        added = sorted(n for n in links if any(n not in m for m in before))
        quick = [n for n in added if self.fast and fast and not any(n in m for m in before)]
        more = self._select_settings(links, lasting and not nodes)
        old = self.doc
        wanted = self._wanted(links, lasting, quick, self._compute_token(more), restores_quorum)
        ranked = wanted
        if links != self.view.goal and (backup := self.backup & links.keys()):
            ranked = _outrank(wanted, backup, links.keys() - backup)
        elif not lasting or links != self.view.goal:
            left = self._list_left(links)
            may_change = links if lasting or self.steps or self.escape.disturbed else added
            ranked = _outrank(wanted, set(may_change) - left, left)
        step = self._change(act, links, before, added, ranked, more)
        staying = [n for n in step.change if lasting and self.view.goal.get(n) == links[n]]
        is_halfway = any(wanted[n] != self.goal[n] for n in staying)
        # Whether all running nodes are expected to be in one quorate group.
        quorate = not self.view.apart(links) and self.view.will_be_quorate(self.view.running)
        connected = self._expected(links, nodes, act)
        if restores_quorum:
            connected = link_timers.skip_counting(connected, link_timers.list_slow_links(step.conf))
        self._add_waiting(
            step,
            text=self._text(step, old, before, quick, more, is_halfway),
            wait=Wait(connected, quorate and not alone and not nodes, act == "cluster"),
            cost=self._cost(step, quick, alone or bool(nodes)),
            nodes=sorted(nodes or ()),
        )
        self.timers = [*(self.timers if nodes else ()), self._read_timers()]
        if nodes:  # the others keep theirs, so the next step starts from the same document
            self.doc = old
        self.maps.update({node: dict(links) for node in nodes or self.maps})
        if self.escape.disturbed and not lasting and not nodes:
            self._add_block(links, before)
        if is_tried and carrier and self.find_carrier() not in (None, carrier):
            self._add_trial(links)

    def publish(self, text: str | None = None) -> None:
        """Add the step that copies the local files to the cluster file."""
        if text is not None:
            self.doc = conf.parse(text)
            self.version = self.doc.version
        step = self._step("publish", self.maps[self.view.running[0]])  # all have the same by now
        if len(step.writers) < len(self.view.members):  # it arrives where /etc/pve is mounted and quorate
            step = replace(step, nodes=sorted(step.writers))
        step = replace(step, carrier=self._describe_carrier())
        wait = Wait(quorate=True, writable=True)
        self._add(step, text=format_message("step/publish"), wait=wait, cost=format_message("cost/publish"))

    def restart(self, mode: str, cost: str) -> None:
        """Add the step that puts the goal's file everywhere and restarts the daemons."""
        links = self.view.goal
        before = list(self.maps.values())
        added = sorted(n for n in links if any(m.get(n) != links[n] for m in before))
        step = self._change("restart", links, before, added, self.goal, settings(self.layout))
        quorate = bool(self.view.quorate_groups(links))
        # pmxcfs looks for corosync every 5 s only; going on before it is back takes /etc/pve from two nodes.
        mounted = set(self.view.running) <= set(self.view.mounted)
        writable = quorate and mounted and mode == "rolling"
        text = format_message(f"step/{mode}", layout=self.layout.name)
        connected = link_timers.skip_counting(self._expected(links), link_timers.list_slow_links(step.conf))
        wait = Wait(connected, quorate, writable)
        self._add_waiting(step, text=text, wait=wait, mode=mode, cost=cost)
        self.maps = {node: dict(links) for node in self.view.running}

    # -- which link carries the traffic ----------------------------------------------------------------------

    def _list_left(self, links: Links) -> set[int]:
        """Return the links on networks that the layout leaves; never those on its preferred one."""
        preferred = self.view.goal[_rank(self.goal)[0]].addresses
        left = {*self.layout.abandoned_addresses, *self.escape.addresses} - {*preferred.of.values()}
        return {n for n, sig in links.items() if left.issuperset(sig.addresses.of.values())}

    def _get_common_links(self) -> Links:
        first, *others = self.maps.values()
        return {n: sig for n, sig in first.items() if all(links.get(n) == sig for links in others)}

    def find_carrier(self) -> Addresses | None:
        """Return the addresses of the working link that Corosync prefers after the steps so far."""
        links = self._get_common_links()
        options = self.doc.link_options()
        ranked = rank_links({n: options.get(n, {}) for n in self.view.list_working(links)})
        return links[ranked[0]].addresses if ranked else None

    def _describe_carrier(self) -> dict[str, str]:
        """Return the next step's carrier. It has none if it must make do with an unstable network."""
        addresses = self.find_carrier()
        if not addresses or self.unstable.issuperset(addresses.of.values()):
            return {}
        return {node: address for node, address in addresses if node in self.view.running}

    def _hand_over(self, following: Links) -> None:
        """Add a step that moves the traffic to a link that stays, if the next one removes its network."""
        links = self._get_common_links()
        carrier = self.find_carrier()
        staying = [n for n in self.view.list_working(links) if following.get(n) == links[n]]
        is_level = all(m == links for m in self.maps.values())
        if carrier in (None, *address_sets(following)) or not staying or not is_level:
            return
        token = self._compute_token({})
        heir = next(n for n in _rank(self._wanted(following, True, (), token)) if n in staying)
        wanted = _outrank(self._wanted(links, False, (), token), {heir}, links.keys() - {heir})
        step = self._change("cluster", links, [links], [], wanted, {})
        text = format_message("step/prefer", link=heir, network=step.links[heir])
        wait = Wait(self._expected(links, None, "cluster"), quorate=True, writable=True)
        self._add_waiting(step, text=text, wait=wait, cost=format_message("cost"))
        self.timers = [self._read_timers()]
        self._add_trial(links)

    def _add_trial(self, links: Links) -> None:
        """Have the last step test the network that carries the traffic after it."""
        carrier = self.find_carrier()
        trial = self._describe_ends({n: sig for n, sig in links.items() if sig.addresses == carrier})
        step = self.steps.pop()
        text = format_message("step/trial", network=step.links[trial["links"][0]])
        self._add(step, text=f"{step.text}; {text}", trial=trial)

    def _add_block(self, links: Links, before: list[Links]) -> None:
        """Let the last step block the unstable links, if its other links can connect all nodes."""
        view = self.view
        unstable = self.escape.addresses
        blocked = {n: s for n, s in links_in(before) if unstable.issuperset(s.addresses.of.values())}
        others = {n: sig for n, sig in links.items() if n not in blocked}
        if not blocked or not others or view.apart(others):
            return
        after_s, until_s = self.escape.schedule_block(view.running, view.cluster.membership_s)
        loss_s = 0.0 if view.connected and all(view.connected.values()) else view.cluster.membership_s
        step = self.steps.pop()
        connected = {n: pairs for n, pairs in step.wait.connected.items() if n not in blocked}
        self._add(
            step,
            block={
                **self._describe_ends(blocked),
                "after_s": after_s,
                "stuck_s": math.ceil(view.cluster.membership_s) + RELOAD_S,
                "until_s": until_s,
                "loss_s": loss_s,
            },
            wait=replace(step.wait, connected=connected),
            deadline_s=step.deadline_s + math.ceil(max(after_s.values())),
            cost=f"{step.cost}; {format_message('cost/block', networks=[*self.escape.disturbed])}",
        )

    def _describe_ends(self, links: Links) -> LinkEnds:
        sockets = {
            node: [
                [at, port_of(n, sig)]
                for n, sig in sorted(links.items())
                if (at := sig.addresses.of.get(node))
            ]
            for node in (*self.view.running, *self.view.unseen_members)
        }
        return {"links": sorted(links), "sockets": sockets}

    # -- documents and waits ---------------------------------------------------------------------------------

    def _select_settings(self, links: Links, lasting: bool) -> dict[str, str | None]:
        """Return the goal's settings that a step brings.

        The packet size falls before a narrower link is used, and rises only once all others are gone.
        """
        more = differing(self.doc, self.layout)
        old, new = self.doc.get(packet_size.PATH), more.get(packet_size.PATH)
        if not lasting:
            return {packet_size.PATH: new} if packet_size.is_lowering(old, new) else {}
        if packet_size.is_raising(old, new) and links != self.view.goal:
            del more[packet_size.PATH]
        return more

    def _change(
        self,
        act: str,
        links: Links,
        before: list[Links],
        added: list[int],
        wanted: Wanted,
        more: dict[str, str | None],
    ) -> Step:
        """Return a step with a new document, which has these links, and these settings besides."""
        have = self.doc.links()
        changed = sorted(  # other options, or another spelling of an address
            n
            for n, (addresses, options) in wanted.items()
            if n not in added
            and n in have
            and have[n] | {"options": PRECISION | have[n]["options"]}
            != {"addresses": addresses, "options": PRECISION | options, "interface": True}
        )
        carrier = self._describe_carrier() if act == "cluster" else {}
        self.version += 1
        self.doc = document(self.doc, wanted, self.version, more)
        removed = sorted(set[int]().union(*before) - set(links))  # one with another address stays
        return replace(self._step(act, links), add=added, remove=removed, change=changed, carrier=carrier)

    def _add(self, step: Step, **known: Any) -> None:
        """Add a step to the plan, with what is known of it by now."""
        self.steps.append(replace(step, **known))

    def _step(self, act: str, links: Links) -> Step:
        """Return a step that brings the document as it is."""
        view = self.view
        names = {n: view.network_of(sig.addresses) for n, sig in sorted(links.items())}
        least = SHORTEST_DEADLINE_S if act == "local" else PVE_DEADLINE_S
        deadline = max(least, math.ceil(3 * view.cluster.membership_s))
        number = len(self.steps) + 1
        writers = list[str]()
        if act in ("publish", "cluster"):
            # Nodes in a quorate group with /etc/pve mounted; those that can write to it now come first.
            able = set[str]().union(*view.quorate_groups(links)).intersection(view.mounted)
            writers = sorted(able, key=lambda n: (n not in view.writable, n))
        how: dict[str, Any] = {"links": names, "deadline_s": deadline, "writers": writers}
        return Step(act, self.version, self.doc.text, "", number, **how)

    def _add_waiting(self, step: Step, wait: Wait, **known: Any) -> None:
        """Add a step that waits for links. Its deadline gains the time in which a slow link counts pongs."""
        slow = [number for number in link_timers.list_slow_links(step.conf) if wait.connected.get(number)]
        seconds = (compute_return_s(self.doc.links()[number]["options"]) for number in slow)
        self._add(step, wait=wait, deadline_s=step.deadline_s + math.ceil(max(seconds, default=0)), **known)

    def _wanted(
        self, links: Links, lasting: bool, fast_on: Collection[int], token: int, restores_quorum: bool = False
    ) -> Wanted:
        """``{link: (addresses, options)}`` of a map; the goal's options where `lasting`, else as they are."""
        have = self.doc.links()
        up = set[int]().union(*self.view.connected.values())
        result = {}
        running = {}
        common = self._get_common_links()
        for number, sig in links.items():
            entry = have.get(number) or {"addresses": {}, "options": {}}
            known = number in have and sig == signature(number, entry["addresses"], entry["options"])
            stays = self.view.goal.get(number) == sig
            if stays and (lasting or not known):
                addresses, options = self.goal[number]
            elif known:
                addresses = entry["addresses"]
                options = entry["options"]
            else:  # port and transport belong to the identity of a link
                addresses = dict(sig.addresses)
                options = {"mcastport": sig.port} if sig.port else {}
                if sig.transport != "udp":
                    options |= {"knet_transport": sig.transport}
            result[number] = (addresses, options)
            if common.get(number) == sig:
                running[number] = entry["options"] if known else {}
        asked = {number: options for number, (_, options) in result.items()}
        limited = link_timers.limit_pong_counts(self.view, links, asked, running, restores_quorum)
        for number, sig in links.items():
            addresses, options = result[number][0], limited[number]
            if number not in fast_on:
                if lasting or self.steps or number in up:  # in an outage, step 1 skips links that are down
                    before = [timers[number] for timers in self.timers if number in timers]
                    options = options | link_timers.bridge_timers(before, options, token)
            elif self.view.goal.get(number) == sig and lasting:
                fast = [compute_ping_timers(self.fast, token)]
                options = options | self.fast | link_timers.bridge_timers(fast, options, token)
            else:  # temporary, or the first of an outage: a short timeout also shortens MTU discovery
                options = options | self.fast
            result[number] = (addresses, options)
        return result

    def _compute_token(self, settings: dict[str, str | None]) -> int:
        """Return the token timeout of the document with these settings."""
        paths = {key: f"totem.{key}" for key in ("token", "token_coefficient")}
        totem = {key: settings.get(path, self.doc.get(path)) for key, path in paths.items()}
        return token_timeout(totem, len(self.layout.nodes))

    def _read_timers(self) -> dict[int, PingTimers]:
        """Return the ping timers of the document's links."""
        token = self._compute_token({})
        return {n: compute_ping_timers(link["options"], token) for n, link in self.doc.links().items()}

    def _expected(
        self, links: Links, nodes: Collection[str] | None = None, act: str = "local"
    ) -> dict[int, list[list[str]]]:
        """``{link: [[node, node], …]}`` of the pairs that can be expected to connect.

        Where a node does not take the step, those that do wait for it on links that it has already. What
        comes through the cluster file reaches members that do not answer, too: their peers wait for them.
        """
        view = self.view
        takes = set(nodes or self.maps)
        pairs = [*view.pairs, *view.watched]
        if act == "cluster":
            takes |= set(view.unseen_members) - set(view.unreached)
        maps = view.current | self.maps
        alone = len(takes) == len(view.running) and not view.watched
        return {
            n: [
                list(pair)
                for pair in pairs
                if sig.addresses in view.carries[pair]
                and (alone or any(m in takes and m in self.maps for m in pair))
                and (alone or all(m in takes or maps[m].get(n) == sig for m in pair))
            ]
            for n, sig in sorted(links.items())
        }

    # -- words ---------------------------------------------------------------------------------------------

    def _text(
        self,
        step: Step,
        old: conf.Document,
        before: list[Links],
        quick: list[int],
        more: dict[str, str | None],
        is_halfway: bool,
    ) -> str:
        names = step.links
        gone = {n: self.view.network_of(sig.addresses) for n, sig in links_in(before)}
        parts = [format_message("step/remove", link=n, network=gone[n]) for n in step.remove]
        parts += [
            format_message("step/add-quick" if n in quick else "step/add", link=n, network=names[n])
            for n in step.add
        ]
        backup = self.backup if names.keys() == self.goal.keys() else set()  # until then it has the traffic
        changed = [number for number in step.change if number not in backup]
        preferred = _find_preferred(self.doc)
        if changed and preferred in names and preferred != _find_preferred(old):
            parts.append(format_message("step/prefer", link=preferred, network=names[preferred]))
        elif changed:
            key = "step/options-first" if is_halfway else "step/options"
            parts.append(format_message(key, links=changed))
        parts += [format_message("step/backup", link=n, network=names[n]) for n in step.change if n in backup]
        parts += [
            format_message("step/unset" if value is None else "step/set", key=path, value=value)
            for path, value in more.items()
            if not path.startswith(DEVICE)
        ]
        if any(path.startswith(DEVICE) for path in more):
            parts.append(format_message("step/no-device" if DEVICE in more else "step/device"))
        return "; ".join(parts) or format_message("step")

    def _cost(self, step: Step, quick: list[int], alone: bool) -> str:
        if alone:
            return format_message("cost/alone")
        # Three pongs make a new link: pong_count 2, interval token/4 unless the fast ping is on.
        interval = int(self.fast.get("knet_ping_interval", 0)) if step.add == quick else 0
        seconds = 3 * (interval or self.view.cluster.token() / 4) / 1000
        seconds += PVE_DELAY_S if step.act == "cluster" else 0
        first = not self.steps and not self.view.whole
        parts = [format_message("cost/outage" if first else "cost")]
        if step.add:
            parts += [format_message("cost/add", seconds=seconds)]
        if step.remove:
            parts += [format_message("cost/remove")]
        return "; ".join(parts)


def _rank(wanted: Wanted) -> list[int]:
    return rank_links({number: options for number, (_, options) in wanted.items()})


def _find_preferred(doc: conf.Document) -> int | None:
    ranked = rank_links(doc.link_options())
    return ranked[0] if ranked else None


def _outrank(wanted: Wanted, winners: Collection[int], losers: Collection[int]) -> Wanted:
    """Return links with priorities by which Corosync prefers each winner to each loser.

    The winners keep their order, as far as the range of priorities allows.
    """
    order = [number for number in _rank(wanted) if number in winners or number in losers]
    if set(order[: len(winners)]) == set(winners):
        return wanted
    old = {number: get_priority(options) for number, (_, options) in wanted.items()}
    new = {number: min(old[number], PRIORITY.high - 1) for number in losers}
    raise_by = max(new.values()) + 1 - min(old[number] for number in winners)
    new |= {number: min(old[number] + raise_by, PRIORITY.high) for number in winners}
    changed = {number: {PRIORITY.conf: str(value)} for number, value in new.items() if value != old[number]}
    return {number: (rows, options | changed.get(number, {})) for number, (rows, options) in wanted.items()}
