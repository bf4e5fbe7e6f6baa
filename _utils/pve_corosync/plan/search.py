"""Shortest sequence of link maps from what the daemons run to what the layout wants.

Pure and small: no corosync.conf, no Salt, no versions. A *link map* is ``{link number: signature}``. Two
links of one number and one signature are the same link to corosync; with one number and two signatures the
reload is refused as a whole (corosync 3.1.7 ``exec/totemconfig.c:1288-1342``).

What a sequence has to keep (design: invariants of a plan):

* one number never goes from one signature to another in one step, it is free for a step in between;
* every two nodes that can talk before a step share a connected link that the step leaves alone;
* a link is only taken away while every network of the goal that can carry between two talking nodes is there
  on both, before the step and after it;
* a link whose number the goal does not use goes last: once every link of the goal that can carry is there.

Among the shortest sequences the one with the fewest temporary links wins, then the one with the fewest steps
without link 0, then the one with the most networks in use along the way, then the one with the fewest links.

Groups of nodes whose links contradict each other are brought together by :func:`align`.
"""

from __future__ import annotations

import itertools
import operator
from collections.abc import Collection, Iterator, Mapping

from pve_corosync.cluster.cluster import Pair, in_order
from pve_corosync.cluster.topology import Links, Topology, address_sets, links_in
from pve_corosync.conf.links import Addresses, Signature, port_of
from pve_corosync.pillar.link_options import DEFAULT_PORT

MAX_LINKS = 8  # knet: links 0 to 7
Link = tuple[int, Signature]  # a temporary link has a negative number until the way is known
State = frozenset[Link]
Connected = Mapping[Pair, Collection[int]]
Carries = Mapping[Pair, Collection[Addresses]]
#: what counts between two nodes that talk: the links that connect them, the networks of the goal that can,
#: whether both have all of these, and whether both have all links of the goal that can.
Talk = tuple[State, frozenset[Addresses], bool, bool]
#: (what speaks against it, places of its links, states): the least one is taken.
Way = tuple[tuple[int, ...], tuple[tuple[int, ...], ...], tuple[State, ...]]


def search(
    current: dict[str, Links],
    goal: Links,
    connected: Connected,
    carries: Carries,
    heal: bool = False,
    keep: Collection[Addresses] = (),
    avoid: Collection[int] = (),
    backup: Collection[int] = (),
) -> list[Links] | None:
    """Link maps of the steps from `current` to `goal`, without the start, or None where no sequence keeps
    every pair.

    :param current: ``{node: {link number: signature}}`` as each daemon runs it.
    :param goal: ``{link number: signature}``.
    :param connected: ``{(node, node): link numbers}`` that were seen connected; a pair that is missing cannot
        talk.
    :param carries: ``{(node, node): address sets}`` that are expected to connect the two nodes.
    :param heal: The nodes do not all see each other: the first step should only add links, and connect
        every pair that can be.
    :param keep: Address sets that every step should have a link on, dead or not, where that can be.
    :param avoid: Numbers that nodes without a part run: a temporary link takes another one where it can, as
        it would meet them on the way and leave them again.
    :param backup: The number of the goal's backup link. No link goes before it connects, and then any may.

    Returns a list of link maps, the last one equal to `goal`; at least one (a step that levels the copies).
    """
    ways = [(True, True), (False, True), (False, False)] if heal else [(False, False)]
    # With no number free, an old link may have to go before the goal's are all there.
    wishes = itertools.product([keep, ()] if keep else [()], [False] if backup else [True, False], ways)
    problem = _Problem(current, goal, connected, carries, avoid)
    problem.backup = frozenset((number, goal[number]) for number in backup)
    for kept, extra_last, (only_adds, heals) in wishes:
        problem.keep = frozenset(kept)
        choices = itertools.combinations(problem.temporary, min(len(problem.temporary), len(problem.free)))
        shortest = (problem.shortest(temporary, only_adds, heals, extra_last) for temporary in choices)
        possible = [way for way in shortest if way]
        if possible:
            return problem.numbered(min(possible, key=lambda way: (len(way[-1]), way))[-1])
    return None


class _Problem:
    """One search; the parameters are those of :func:`search`."""

    def __init__(
        self,
        current: dict[str, Links],
        goal: Links,
        connected: Connected,
        carries: Carries,
        avoid: Collection[int],
    ) -> None:
        now = {node: frozenset(links.items()) for node, links in current.items()}
        self.goal = frozenset(goal.items())
        self.there = frozenset[Link]().union(*now.values())
        self.goal_of = {link[0]: link for link in self.goal}
        taken = sorted({number for number, _ in self.there | self.goal})
        self.free = free_numbers(self.there | self.goal, avoid)
        self.seen = {n: sorted(link for link in self.there if link[0] == n) for n in taken}
        # Where nodes disagree about a number, it has to be cleared on all of them, whatever else is there.
        self.contended = {link for link in self.there if len(self.seen[link[0]]) > 1}
        self.networks = _networks(self.goal)
        # A temporary link over a network that the goal's own link can carry at once helps nobody.
        settled = {link[1].addresses for link in self.goal if self._at_once(link, now.values())}
        sets = sorted(self.networks - settled)
        self.temporary: list[Link] = [(-1 - at, Signature(addresses)) for at, addresses in enumerate(sets)]
        # by number; of one number, the goal's link last
        links = sorted([*sorted(self.there), *self.goal], key=lambda link: link[0])
        self.place = {link: at for at, link in enumerate(dict.fromkeys([*links, *self.temporary]))}
        self.clashes = [
            {one, two}
            for one, two in itertools.combinations(self.place, 2)
            if one[0] != two[0] and shares_port(one, two, self.free)
        ]
        self.carried = set(map(frozenset, carries.values()))
        self.talks: set[Talk] = set()
        for pair, numbers in connected.items():
            one, two = (now[node] for node in pair)
            if numbers:
                connects = frozenset(link for link in one & two if link[0] in numbers)
                self.talks.add(self._talk(connects, one, two, frozenset(carries[pair])))
        self.keep = frozenset[Addresses]()
        self.backup = frozenset[Link]()

    def _at_once(self, link: Link, now: Collection[State]) -> bool:
        """Whether a link of the goal is there already, or can come with the first step."""
        if seen := self.seen[link[0]]:
            return seen == [link] and all(link in links for links in now)
        return not any(shares_port(link, other) for other in self.there)

    def _talk(self, connects: State, one: State, two: State, carried: frozenset[Addresses]) -> Talk:
        wanted = self.networks & carried
        due = {link for link in self.goal if link[1].addresses in carried}
        return connects, wanted, wanted <= _networks(one) & _networks(two), due <= one & two

    def _talks(self, state: State) -> set[Talk]:
        """What counts between the nodes when all of them have the same links."""
        rows = [
            (frozenset(link for link in state if link[1].addresses in carried), carried)
            for carried in self.carried
        ]
        return {self._talk(connects, state, state, carried) for connects, carried in rows if connects}

    def _keeps(self, talks: set[Talk], removed: State, new: State, extra_last: bool) -> bool:
        """Whether corosync could run the new links, and all nodes that talk stay connected."""
        if not new or any(clash <= new for clash in self.clashes):
            return False
        networks = _networks(new)
        for connects, wanted, there, arrived in talks:
            if connects.isdisjoint(new) or (removed and not (there and wanted <= networks)):
                return False
            if removed and not self.backup <= connects:
                return False
            if extra_last and not arrived and any(number not in self.goal_of for number, _ in removed):
                return False
        return self.keep <= networks

    def _moves(self, state: State, temporary: Collection[Link]) -> Iterator[State]:
        """All links that one reload can reach."""
        choices: list[list[Link | None]] = []
        for number in self.seen:
            here = [link for link in state if link[0] == number]
            goal = self.goal_of.get(number)
            if len(here) == 1:
                choices.append([goal] if here == [goal] else [here[0], None])
            else:  # of several, all have to go
                choices.append([None] if here or not goal else [None, goal])
        choices += [[None, link] for link in temporary]
        for choice in itertools.product(*choices):
            yield frozenset(filter(None, choice))

    def _longer(self, way: Way, new: State) -> Way:
        """A way with one step more."""
        cost = (
            sum(number < 0 for number, _ in new),
            int(0 in self.goal_of and all(number for number, _ in new)),
            -len(_networks(new)),
            len(new),
        )
        places = tuple(sorted((self.place[link] for link in new), reverse=True))
        return tuple(map(operator.add, way[0], cost)), (*way[1], places), (*way[2], new)

    def shortest(
        self, temporary: Collection[Link], only_adds: bool, heals: bool, extra_last: bool
    ) -> Way | None:
        """Breadth first, one level a step; within a level the best way to each state is kept."""
        level: dict[State, Way] = {}
        for new in self._moves(self.there, temporary):
            removed = self.there - new
            networks = _networks(new)
            apart = any(self.networks & carried and not networks & carried for carried in self.carried)
            if not (only_adds and removed or heals and apart):
                if self._keeps(self.talks, removed - self.contended, new, extra_last):
                    level[new] = self._longer(((0, 0, 0, 0), (), ()), new)
        seen: set[State] = set()
        while level and self.goal not in level:
            seen |= level.keys()
            following: dict[State, Way] = {}
            for old, way in level.items():
                talks = self._talks(old)
                for new in self._moves(old, temporary):
                    if new not in seen and self._keeps(talks, old - new, new, extra_last):
                        longer = self._longer(way, new)
                        following[new] = min(following.get(new, longer), longer)
            level = following
        return level.get(self.goal)

    def numbered(self, path: tuple[State, ...]) -> list[Links]:
        """Link maps with real numbers for the temporary links: the free ones, in the order of their use."""
        used = [n for state in path for n, _ in sorted(state, reverse=True) if n < 0]
        real = dict(zip(dict.fromkeys(used), self.free))
        return [{real.get(n, n): sig for n, sig in sorted(state, reverse=True)} for state in path]


def _networks(state: State) -> frozenset[Addresses]:
    return frozenset(sig.addresses for _, sig in state)


def free_numbers(links: Collection[Link], avoid: Collection[int]) -> list[int]:
    """Return the numbers that temporary links may take beside these links, those to avoid last.

    One whose default port is set for another link is left out, unless no other is free.
    """
    taken = {number for number, _ in links}
    ports = {port_of(number, sig) for number, sig in links if sig.port}
    free = [number for number in range(MAX_LINKS) if number not in taken]
    free.sort(key=lambda number: number in avoid)
    return [number for number in free if DEFAULT_PORT + number not in ports] or free


def shares_port(one: Link, two: Link, free: Collection[int] = ()) -> bool:
    """Whether two links would bind the same port of the same address.

    A negative number stands for a temporary link, which may end up on any number of `free`.
    """
    if not (one[1].port or two[1].port) or not set(one[1].addresses) & set(two[1].addresses):
        return False
    ports = [
        {DEFAULT_PORT + n for n in free} if n < 0 and not sig.port else {port_of(n, sig)}
        for n, sig in (one, two)
    ]
    return bool(ports[0] & ports[1])


# -- groups of nodes whose links contradict each other -------------------------------------------------------


def align(
    view: Topology, groups: list[list[str]], connected: Connected, carries: Carries
) -> tuple[list[Links] | None, list[tuple[list[str], Links]]]:
    """Return ``(path, prelude)``: link maps for all nodes, and ``(nodes, links)`` that groups take before.

    Those off the main group first give up what is in the way. They are cut off anyway, and keep each other
    connected. What they may not do is meet the others half way: a group that is to go on by itself would then
    take steps that nodes it talks with do not take.

    :param groups: Lists of nodes that are linked with each other, and with no other group.
    :param connected, carries: As for :func:`search`.

    The path is None where a group cannot be brought along by reloads.
    """
    newest = {node: member.version for node, member in view.members.items()}
    main = max(
        groups, key=lambda g: (any(view.members[n].quorate for n in g), len(g), max(newest[n] for n in g))
    )
    aligned = dict(view.current)
    free = free_numbers(links_in([view.goal, *view.current.values()]), view.elsewhere)
    prelude: list[tuple[list[str], Links]] = []
    for group in groups:
        if group == main:
            continue
        steps = _toward(view, group, _agreed(view, main), free, aligned)
        if steps is None:
            return None, []
        prelude += [(group, links) for links in steps]
        aligned.update({n: steps[-1] for n in group})
    talking = {p: v if set(main).issuperset(p) else _meet(view, p, aligned) for p, v in connected.items()}
    return search(aligned, view.goal, talking, carries, True, avoid=view.elsewhere), prelude


def _agreed(view: Topology, group: list[str]) -> Links:
    """The links that a group runs in one and the same way, where it runs them."""
    signatures: dict[int, set] = {}
    for node in group:
        for number, sig in view.current[node].items():
            signatures.setdefault(number, set()).add(sig)
    return {n: min(sigs) for n, sigs in signatures.items() if len(sigs) == 1}


def _toward(
    view: Topology, group: list[str], target: Links, free: list[int], aligned: dict[str, Links]
) -> list[Links] | None:
    """The link maps that bring one group to links that fit the main one's; None if there are none."""
    inner = {p: v for p, v in view.carries.items() if set(group).issuperset(p)}
    mine = {n: view.current[n] for n in group}
    fit = {n: sig for n, sig in target.items() if all(m.get(n, sig) == sig for m in mine.values())}
    others = [links for n, links in aligned.items() if n not in group]
    kept = {n: s for n, s in _agreed(view, group).items() if all(m.get(n, s) == s for m in others)}
    # at once, or when what is in the way has gone
    goals = [wanted for wanted in (kept | fit, kept) if wanted]
    if free:  # a number that nobody else takes: nobody is met on it
        known = sorted(address_sets(view.goal, *mine.values()))
        goals += [kept | {free[0]: Signature(addresses)} for addresses in known]
    for wanted in goals:
        path = search(mine, wanted, {p: view.connected[p] for p in inner}, inner)
        if path is not None and _keeps_off(view, group, path, aligned):
            if free and free[0] in wanted:
                free.pop(0)
            return path
    return None


def _keeps_off(view: Topology, group: list[str], path: list[Links], aligned: dict[str, Links]) -> bool:
    """Whether a group that takes these steps meets nobody else before the last one."""
    others = [n for n in view.running if n not in group]
    pairs = [in_order(*pair) for pair in itertools.product(group, others)]
    stages = [aligned, *(aligned | dict.fromkeys(group, links) for links in path[:-1])]
    return not any(_meet(view, pair, maps) for maps in stages for pair in pairs)


def _meet(view: Topology, pair: Pair, maps: dict[str, Links]) -> set[int]:
    """Links that connect a pair with these link maps, as far as can be expected."""
    one, two = (maps.get(node, {}) for node in pair)
    return {n for n, sig in one.items() if two.get(n) == sig and sig.addresses in view.carries[pair]}
