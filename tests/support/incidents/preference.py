"""Which link Corosync prefers, and what must hold of it.

no harm   No planned, unforced run makes Corosync prefer a network that is down.
truth     The layouts that a report calls active are those that the daemons run.
"""

import contextlib
import itertools

from tests.support.incidents.rules import BrokenRule, find_routes, list_quorate


def find_preferred(sim, name):
    """Return the network of the link that a daemon ranks first."""
    return sim.rank_networks(name, sim.daemons[name].links)[0]


class Preferences:
    """The part of the player that judges the preferred link."""

    is_halfway = False  # a run has changed the links, and has not ended; the next one may resume it

    @contextlib.contextmanager
    def judge_preference(self, line=""):
        """Judge a command or a highstate as a whole: its steps may rank the links in any way."""
        sim = self.world.sim
        is_planned = not self.is_halfway and "force=" not in line and _is_working(self.world)
        before = {name: find_preferred(sim, name) for name in list_quorate(sim)}
        versions = self._list_versions()
        yield
        if versions == self._list_versions():
            return
        results = {report.get("result") for report in self.reports}
        self.is_halfway = self.is_disturbed or not results.isdisjoint(("waiting", "interrupted"))
        if "skip=" in line and results == {"reached"} and sim.dead:
            self.world.reached_without_node[max(self._list_versions())] = self.reports[-1].get("layout")
        if not is_planned or self.is_disturbed:
            return
        for name, peer in itertools.permutations(self.judge.list_movable(), 2):
            network = find_preferred(sim, name)
            if network != before.get(name, network) and not sim.alive(network, name, peer):
                raise BrokenRule("no harm", f"{name} now prefers the link on {network}, which is down")

    def _list_versions(self):
        return [daemon.version for daemon in self.world.sim.daemons.values()]


def _is_working(world):
    """Return whether nothing needs a rescue: all running nodes write, and their traffic gets through."""
    sim = world.sim
    if not all(sim.has_quorum(name) and not sim.is_disturbed(name) for name in world.running):
        return False
    routes = find_routes(sim, world.running)
    return all(sim.is_steady(network, *pair) for (_user, *pair), network in routes.items())


def check_active_layouts(world, active):
    """Yield what is false of a report's ``in_force``. A derived layout is in no pillar, and is not judged."""
    sim = world.sim
    daemons = [daemon for daemon in sim.daemons.values() if daemon.runs and not daemon.off]
    layouts = {name: _rank_networks(world, layout) for name, layout in world.pillar["layouts"].items()}
    linked = [sim.rank_networks(daemon.name, daemon.links) for daemon in daemons]
    # a failover without some node keeps links that the layout lacks, and ranks them its own way
    is_whole = len(daemons) == len(sim.daemons) and all(networks == linked[0] for networks in linked)
    # while a node is off, the watch moves the names at once, and the links only when that node is back
    unranked = [layout for layout, skipped in world.watch_runs[-1:] if skipped]
    if is_whole:  # the ranks of a typed failover without a node also outlast that node's rejoin
        unranked.append(world.reached_without_node.get(daemons[0].version))
    if is_whole and not any(_is_run_by(world, row, daemons[0]) for row in world.pillar["layouts"].values()):
        # a run has died before its record. That looks like an edit of the priorities, and status names those
        unranked.append(world.pillar["layout"])
    for name in active:
        networks = layouts.get(name)
        if not networks or None in networks:
            continue
        if not any(set(networks) <= set(running) for running in linked):
            yield f"{name} is called active, and no daemon has its links"
        is_comparable = is_whole and name not in unranked and set(networks) == set(linked[0])
        if is_comparable and networks[0] != linked[0][0]:
            yield f"{name} is called active, and the daemons prefer {linked[0][0]}"


def _is_run_by(world, layout, daemon):
    """Return whether a daemon has the links of a layout on the same numbers, and in the same order."""
    running = [(number, world.sim.rank_networks(daemon.name, [number])[0]) for number in daemon.links]
    links = layout["links"]
    wanted = [(number, _rank_networks(world, {"links": {number: links[number]}})[0]) for number in links]
    is_ranked = _rank_networks(world, layout) == world.sim.rank_networks(daemon.name, daemon.links)
    return is_ranked and dict(running) == dict(wanted)


def _rank_networks(world, layout):
    """Return the simulator's networks of a layout's links, the preferred one first; None for a wrong one."""
    links = layout["links"]
    networks = []
    for number in sorted(links, key=lambda number: (-links[number].get("priority", 1), number)):
        name = links[number]["network"]
        found = {world.sim.nets.get(row["addresses"].get(name)) for row in world.pillar["nodes"].values()}
        networks.append(found.pop() if len(found) == 1 else None)
    return networks
