"""What must hold in an incident. The rules read the simulated cluster, never a report.

no harm   No command, highstate or watch takes quorum from a node, except from a minority whose bad path
          stalls the rest. None moves names, migration or replication from a network that works onto one that
          does not.
restraint A derived failover moves nothing off a working network that it was not asked to leave. A failover
          that is repeated while all works changes nothing (``player.py``).
quorum    If a network connects a majority of the nodes, there is quorum. If one connects all running nodes,
          each has it; not an unstable one, which would stall the writes of the majority.
traffic   Names, migration and replication work between the nodes with quorum, if a network connects those.
rank      After a failover, Corosync would not return to a link that is down the moment it comes up.
progress  No screen names a command that is refused, or one that has just changed nothing (``player.py``).
          Status may once name a failover to a routed network that is down: only its port test shows that.
truth     What a screen calls healthy, up, down or writable is so (``truth.py``).
return    When all is repaired, one failback restores every file.

``instability.py``, ``node_faults.py`` and ``watch_duty.py`` have the rules for unstable networks, for sound
ones, and for the watch; ``lossy_links.py`` has that for links that count pongs, and ``preference.py`` those
for the preferred link and the active layout. ``write_time.py`` limits the time without a write.
"""

import collections
import functools
import ipaddress
import itertools

from pve_corosync.conf.links import PRECISION

from tests.support.simulator import simulation

#: the rules that no incident may break, however rare it is.
GRAVE_RULES = ("no harm", "truth")
DATA_USERS = ("migration", "replication")
KEY = "leave_lossy_links"
#: the options that this key of the pillar gives a link.
TIMERS = {"knet_ping_interval", "knet_ping_timeout", "knet_pong_count"}


class BrokenRule(BaseException):
    """A rule does not hold; no run may take that for an error of its own."""

    def __init__(self, rule, text):
        super().__init__(f"{rule}: {text}")
        self.rule = rule


def list_quorate(sim):
    return [name for group in sim.partitions() if sim.quorate(group) for name in group]


def find_routes(sim, nodes):
    """Return ``{(user, from, to): network}`` of the traffic between nodes, as Proxmox VE chooses it."""
    routes = {}
    for source, target in itertools.permutations(nodes, 2):
        published = sim.nets[sim.daemons[target].published]
        routes["hosts file", source, target] = sim.nets[sim.daemons[source].hosts[target]]
        routes["names", source, target] = published
        lines = dict(line.split(": ") for line in sim.read_etc_pve(source)["datacenter.cfg"].splitlines())
        for user in DATA_USERS:
            parts = lines.get(user, lines.get("migration", "")).split(",")
            subnets = [part.removeprefix("network=") for part in parts if part.startswith("network=")]
            routes[user, source, target] = _find_network(sim, subnets[0]) if subnets else published
    return routes


def _find_network(sim, subnet):
    return next(network for address, network in sim.nets.items() if _is_in(address, subnet))


@functools.cache
def _is_in(address, subnet):
    return ipaddress.ip_address(address) in ipaddress.ip_network(subnet, strict=False)


class Judge:
    """The rules, for one world."""

    def __init__(self, world):
        self.world = world
        self.sim = world.sim
        self.accept_state()

    def accept_state(self):
        """Take the cluster as it is now for given: the product is not to blame for it."""
        self.quorate = list_quorate(self.sim)
        self.routes = find_routes(self.sim, self.quorate)

    def check_harm(self, spares_quorum=True):
        """Compare the cluster with its state before the product's last act."""
        quorate, routes = self.quorate, self.routes
        self.accept_state()
        if spares_quorum and (lost := [name for name in quorate if name not in self.quorate]):
            raise BrokenRule("no harm", f"{', '.join(lost)} lost quorum")
        for user, pair, old, new in self.list_moves(routes):
            if self.sim.alive(old, *pair) and not self.sim.alive(new, *pair):
                raise BrokenRule(
                    "no harm", f"{user} of {'-'.join(pair)} moved from {old} onto {new}, which is down"
                )

    def list_moves(self, before):
        """Return ``(user, pair, old network, new network)`` of the routes that have changed.

        A console tests its own paths and asks no skipped node, so it cannot know the paths of that one.
        Migration and replication begin with ssh to a name, so they lose nothing while its network is down.
        """
        unseen = set() if self.world.has_master else set(self.world.pillar.get("skip", ()))
        return [
            (user, pair, old, new)
            for (user, *pair), new in self.routes.items()
            if (old := before.get((user, *pair), new)) != new
            and unseen.isdisjoint(pair)
            and not (user in DATA_USERS and new == before.get(("names", *pair)) and self._is_cut(new, pair))
        ]

    def _is_cut(self, network, pair):
        return not self.sim.alive(network, *pair)

    def list_uses(self):
        """Return ``(user, network)`` for the links and the traffic that all nodes with quorum agree on."""
        quorate = list_quorate(self.sim)
        networks = collections.defaultdict(set)
        for (user, *_pair), network in find_routes(self.sim, quorate).items():
            networks[user].add(network)
        links = [
            {self.sim.nets[addresses[name]] for addresses in self.sim.daemons[name].links.values()}
            for name in quorate or self.world.running
        ]
        uses = {("a link", network) for network in set.intersection(*links)}
        if len(networks["hosts file"] | networks["names"]) == 1:
            uses |= {(user, *used) for user, used in networks.items() if len(used) == 1}
        return uses

    def check_restraint(self, before, asked):
        """Compare the cluster after a derived failover with :meth:`list_uses` before it.

        :param asked: the networks that it may leave though they work.
        """
        routes = find_routes(self.sim, list_quorate(self.sim))
        after = self.list_uses() | {(user, network) for (user, *_pair), network in routes.items()}
        pairs = list(itertools.combinations(self.world.running, 2))
        for user, network in sorted(before - after) if list_quorate(self.sim) else ():
            if network not in asked and all(self.sim.is_steady(network, *pair) for pair in pairs):
                raise BrokenRule("restraint", f"{user} moved off {network}, which works")

    def check_rank(self, layout):
        """Judge the links after a failover that has succeeded. A layout of the pillar has its own order."""
        links = self.world.pillar["layouts"].get(layout, {}).get("links", {})
        ranked = sorted(links, key=lambda number: (-links[number].get("priority", 1), number))
        asked = [self.sim.nets[self.get_addresses(links[number]["network"])["pve1"]] for number in ranked[:1]]
        nodes = self.list_movable()
        for name in nodes:
            first, *others = self.sim.rank_networks(name, self.sim.daemons[name].links)
            if first in self.sim.dead - {*asked} and set(others).intersection(self.list_sound(nodes)):
                raise BrokenRule("rank", f"{name} still prefers the link on {first}, which is down")

    def check_quorum(self):
        running = self.world.present
        majority = len(self.sim.daemons) // 2 + 1
        quorate = list_quorate(self.sim)
        can_write = any(not self.sim.is_disturbed(name) for name in quorate)
        networks = (self.list_sound if can_write else self.list_connecting)(self.world.running)
        if len(running) >= majority and networks:
            if lacking := [name for name in running if name not in quorate]:
                raise BrokenRule("quorum", f"none on {', '.join(lacking)}, though {networks[0]} connects all")
        for group in () if quorate else itertools.combinations(running, majority):
            if networks := self.list_connecting(group):
                raise BrokenRule("quorum", f"none, though {networks[0]} connects {', '.join(group)}")

    def check_traffic(self):
        networks = self.list_connecting(list_quorate(self.sim))
        for (user, *pair), network in find_routes(self.sim, self.list_movable()).items() if networks else ():
            if not self.sim.alive(network, *pair):
                text = (
                    f"{user} of {'-'.join(pair)} is on {network}, which is down, though {networks[0]} works"
                )
                raise BrokenRule("traffic", text)

    def list_movable(self):
        """Return the nodes whose traffic a command can move: they are within reach, and can write."""
        quorate = list_quorate(self.sim)
        return [name for name in quorate if name in self.world.present and not self.sim.is_disturbed(name)]

    def check_return(self):
        """Every file is as the pillar's layout wants it, and ``datacenter.cfg`` as it was."""
        pillar = self.world.pillar
        layout = pillar["layouts"][pillar["layout"]]
        links = {number: self.get_addresses(link["network"]) for number, link in layout["links"].items()}
        names = self.get_addresses(layout["primary"])
        slow = sorted(links)[:-1] if pillar.get(KEY) else []
        for name, daemon in self.sim.daemons.items():
            options = {
                n: row.keys() - PRECISION for n, row in daemon.options.items() if row.keys() - PRECISION
            }
            wrong = {
                "Corosync": not daemon.runs
                or daemon.links != links
                or options != dict.fromkeys(slow, TIMERS),
                "corosync.conf": not daemon.text == daemon.local == daemon.cluster,
                "/etc/hosts": daemon.hosts != names,
                ".members": daemon.published != names[name],
                "datacenter.cfg": self.sim.read_etc_pve(name)["datacenter.cfg"]
                != self.world.design.datacenter_cfg,
            }
            if files := [file for file, is_wrong in wrong.items() if is_wrong]:
                raise BrokenRule("return", f"not restored on {name}: {', '.join(files)}")

    def get_addresses(self, network):
        """Return ``{node: address}`` of a network of the pillar."""
        return {name: row["addresses"][network] for name, row in self.world.pillar["nodes"].items()}

    def list_connecting(self, nodes):
        """Return the networks that connect some nodes, and that the pillar knows."""
        name, row = next(iter(self.world.pillar["nodes"].items()))
        number = self.sim.daemons[name].number
        known = [
            net for net in simulation.NETS if simulation.address(net, number) in row["addresses"].values()
        ]
        pairs = list(itertools.combinations(nodes, 2))
        return [network for network in known if all(self.sim.alive(network, *pair) for pair in pairs)]

    def list_sound(self, nodes):
        """Return the networks that connect some nodes without loss."""
        pairs = list(itertools.combinations(nodes, 2))
        return [
            net for net in self.list_connecting(nodes) if all(self.sim.is_steady(net, *row) for row in pairs)
        ]
