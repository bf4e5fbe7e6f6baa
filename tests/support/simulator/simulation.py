"""
A small model of corosync daemons, pmxcfs and networks: pure, with a parser of its own, for replaying plans.

It holds what facts say and nothing of the planner: a link between two nodes is up if both daemons have the
same number, addresses, port and transport for these two, and its network is alive between them; a reload is
refused as a whole if an address or the transport of a link that stays changes, and leaves its port as it is
(corosync 3.1.7 exec/totemconfig.c:1288-1342, exec/totemknet.c:1508-1533); each partition reloads on its own;
a daemon that meets others for the first time since its start ends if one of them has a higher config_version
(exec/cmap.c cmap_sync_activate); a reload takes another cluster_name, and the daemon keeps the old one;
quorum is a majority of the votes of the nodelist that the daemons run, unless their file says otherwise
(two_node, expected_votes); pmxcfs distributes to the quorate partition and takes nothing older than
the local file. A reload reads the cluster's key again: without one it is refused, and with another one the
node no longer understands its peers (exec/totemconfig.c totem_reread_crypto_config). A link goes down for a
moment if a reload makes its ping interval reach its old timeout (tests/contract/test_ping_timers.py), or its
timeout fall to its old interval.

A link that loses packets, or drops large ones, keeps quorum, though a node mostly finds a lossy one down.
knet sends on the preferred one all the same. Then writes take 16 s if a sound link is there for the gaps;
otherwise, and in a black hole, no write or reload gets through (measured on 3.1.9).
"""

import itertools
import math
import re

from pve_corosync.cluster.networks.external_servers import describe_servers
from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.pillar.layout import Layout, Link, Member

from tests.support.simulator.simulated_daemon import (
    Daemon,
    file_facts,
    nodeid,
    read_expected_votes,
    version_of,
    votes_of,
)
from tests.support.simulator.simulated_firewall import Firewalls
from tests.support.simulator.simulated_network import DEFAULT_MTU, STALLING_LOSS, TRIPS_PER_WRITE, Networks
from tests.support.simulator.simulated_pongs import PongCounts
from tests.support.simulator.simulated_qdevice import DeviceVotes
from tests.support.simulator.simulated_stalls import Stalls

TEMPLATE = """logging {{
  debug: off
  to_syslog: yes
}}

nodelist {{
{nodes}}}

quorum {{
  provider: corosync_votequorum
}}

totem {{
  cluster_name: prod
  config_version: {version}
{interfaces}  ip_version: ipv4-6
  link_mode: passive
  secauth: on
  version: 2
}}
"""
#: by the clock of every node
NOW = 1763900000.0
#: the seconds that a write takes if the preferred of two links loses packets.
STALL_S = 16
#: the bytes of a full packet that the ``mtu`` in knet's statistics leaves out.
KNET_HEADERS = 103
NETS = {"vrack": "10.66.0.{}", "public": "198.51.100.{}", "third": "192.0.2.{}"}


def address(network, number):
    """Address of the node with a number, such as 2 for pve2, on a network."""
    return NETS[network].format(number)


def minion(node):
    """The minion id of a node; Salt's default is the FQDN."""
    return f"{node}.site.example"


def find_targets(target, nodes):
    """The nodes that a list of minion ids in a command selects; Salt does not know a node's name."""
    node_of = {minion(node): node for node in nodes}
    return [node_of[word] for word in target.split(",")]


def layout(links, nodes, name="goal", options=None, primary=None):
    """A resolved layout; links is ``{number: network}``, primary the lowest's."""
    ids = {node: Member(nodeid(n), minion(node)) for node, n in numbered(nodes).items()}
    networks = {net: {node: address(net, n) for node, n in numbered(nodes).items()} for net in NETS}
    rows = {n: Link(net, networks[net], (options or {}).get(n, {})) for n, net in links.items()}
    return Layout(name, "prod", ids, rows, networks, primary or links[min(links)])


def numbered(nodes):
    """``{node: number}`` of nodes in a row, or of such a mapping."""
    return nodes if isinstance(nodes, dict) else {node: number for number, node in enumerate(nodes, 1)}


def conf(links, nodes, version, options=None, votes=None):
    """A corosync.conf in PVE's form."""
    blocks, faces = "", ""
    for node, i in numbered(nodes).items():
        rings = "".join(f"    ring{n}_addr: {address(net, i)}\n" for n, net in sorted(links.items()))
        blocks += f"  node {{\n    name: {node}\n    nodeid: {nodeid(i)}\n"
        blocks += f"    quorum_votes: {(votes or {}).get(node, 1)}\n{rings}  }}\n"
    for n in sorted(links):
        extra = "".join(f"    {k}: {v}\n" for k, v in sorted((options or {}).get(n, {}).items()))
        faces += f"  interface {{\n{extra}    linknumber: {n}\n  }}\n"
    return TEMPLATE.format(nodes=blocks, version=version, interfaces=faces)


def text_of(daemon):
    """The file that a daemon runs."""
    nets = {n: next(net for net in NETS if address(net, 1) == a["pve1"]) for n, a in daemon.links.items()}
    return conf(nets, list(next(iter(daemon.links.values()))), daemon.version, daemon.options)


OTHER_KEY = "f" * 64
#: what can be wrong with one node, for ``Sim.harm``: name -> what is changed of its daemon.
FAULTS = {
    "/etc/pve is not mounted": {"mounted": False},
    "/etc/pve hangs": {"hung": True},
    "corosync is stopped": {"runs": False},
    "corosync has failed": {"runs": False, "unit": "failed"},
    "corosync hangs": {"runs": False, "unit": "active"},
    "the key is missing": {"key": None},
    "the key is another one": {"key": OTHER_KEY},
    "the disk is full": {"full": True},
    "the minion is silent": {},
    "it is off": {"runs": False, "off": True},
    "no address on the second network": {},
}


class Sim(Networks, Firewalls, PongCounts, Stalls, DeviceVotes):
    """
    A cluster; `dead` holds networks, or ``(network, node, node)`` for one pair, that carry nothing.

    ``gone`` holds ``(network, node)`` for an address that is on no interface, ``blocked`` the UDP ports that
    a firewall drops; ``skipped`` nodes answer, but get no step of their own.
    """

    #: ``{node: facts, or None for one that does not answer}`` that the pillar has and the nodelist has not.
    planned: dict = {}
    #: those that the nodelist has and the pillar has not: no minion is known of them.
    unknown: frozenset = frozenset()
    #: the files of /etc/pve that say where the storages are.
    storage_cfg = ceph_conf = ""
    #: ``{network: interface}`` where that is not one of its own.
    interfaces: dict = {}
    #: networks without Ethernet, as behind a router or in a tunnel: a ping that fails there is "not known".
    routed: frozenset = frozenset()
    #: the number of the membership, in the ring id.
    ring = 0x1E
    #: ``(network, node)`` where a node drops Corosync's packets.
    muted: frozenset = frozenset()
    #: as ``muted``, by the node's guard.
    shunned: frozenset = frozenset()
    #: ``(network, node)`` whose address is not in the node's interfaces file.
    unconfigured: frozenset = frozenset()

    def __init__(self, links, nodes, dead=(), version=5, options=None, silent=(), votes=None):
        text = conf(links, nodes, version, options, votes)
        self.daemons = {n: Daemon(n, i, text) for n, i in numbered(nodes).items()}
        self.dead, self.silent, self.skipped, self.gone = set(dead), set(silent), set(), set()
        self.blocked = set()
        self.renumbered = {}
        self.nets = {address(net, d.number): net for net in NETS for d in self.daemons.values()}
        self.lost = []
        self.note_connected(self.list_links(self.list_answering))

    def copy(self):
        """An independent copy."""
        other = object.__new__(type(self))
        other.__dict__.update(self.__dict__)
        other.daemons = {}
        for name, daemon in self.daemons.items():
            twin = object.__new__(type(daemon))
            twin.__dict__.update(daemon.__dict__)
            other.daemons[name] = twin
        other.dead, other.gone = set(self.dead), set(self.gone)
        other.lost = list(self.lost)
        return other

    def harm(self, name, *faults):
        """Give a node some of FAULTS."""
        for fault in faults:
            vars(self.daemons[name]).update(FAULTS[fault])
            if fault in ("the minion is silent", "it is off"):
                self.silent.add(name)
            if fault == "no address on the second network":
                self.gone.add(("public", name))

    # -- networks

    def write_seconds(self, name):
        """How long a write or a reload takes in the membership of a node; infinite if it hangs."""
        return max(self.network_seconds(name), self.node_seconds(name), self.delay_seconds(name))

    def delay_seconds(self, name):
        """How long a write of a node takes for the round trips of the links in use."""
        pairs = itertools.permutations(self.find_partition(name) if self.delays else (), 2)
        delays = [self.delays.get(self.rank_connected(*pair)[0], 0) for pair in pairs]
        return TRIPS_PER_WRITE * max(delays, default=0) / 1000

    def is_resending(self, name):
        """Whether Totem keeps resending in the membership of a node; not for loss on the only link."""
        seconds = self.network_seconds(name)
        if seconds < math.inf:
            return seconds > 0
        pairs = itertools.permutations(self.find_partition(name), 2)
        paths = [(self.rank_connected(*pair)[0], *pair) for pair in pairs]
        return not any(self.loss(*path) >= STALLING_LOSS for path in paths)

    def network_seconds(self, name):
        """How long a write of a node takes for faults of the networks."""
        seconds = 0
        may_be_narrow = (self.mtus or self.reported_mtus) and "knet_mtu" in self.daemons[name].text
        group = self.find_partition(name) if self.losses or self.size_limits or may_be_narrow else ()
        for one, two in itertools.permutations(group, 2):
            nets = self.rank_connected(one, two)
            if "link_mode: active" in self.daemons[one].text:  # the first copy that arrives counts
                nets.sort(key=lambda net: not self.is_sound(net, one, two))
            if self.get_path_mtu(nets[0]) < self.get_packet_size(one):
                return math.inf
            if self.loss(nets[0], one, two) >= STALLING_LOSS:
                has_backup = any(self.is_sound(net, one, two) for net in nets)
                seconds = max(seconds, STALL_S if has_backup else math.inf)
        return seconds

    def rank_networks(self, name, numbers):
        """The networks of some links of a node, the one that it prefers first."""
        daemon = self.daemons[name]
        ranked = sorted(numbers, key=lambda n: (-daemon.priority(n), n))
        return [self.nets[daemon.links[n][name]] for n in ranked]

    def rank_connected(self, one, two):
        """The networks of the links between two nodes; the first carries the traffic."""
        return self.rank_networks(one, self.list_usable(one, two))

    def list_usable(self, one, two):
        """Numbers of the links that knet sends on between two nodes."""
        numbers = self.up(one, two)
        for net, name in self.without_mtu:
            if name in (one, two):
                numbers = {n for n in numbers if self.nets[self.daemons[one].links[n][one]] != net}
        return numbers

    def get_packet_size(self, name):
        """The size to which a daemon cuts its messages: the lowest MTU of its connected links."""
        if fixed := re.search(r"\n  knet_mtu: ([1-9]\d*)\n", self.daemons[name].text):
            return int(fixed[1])
        if not self.mtus and not self.reported_mtus:
            return DEFAULT_MTU
        links = self.daemons[name].links
        peers = [peer for peer in self.daemons if peer != name]
        paths = [(self.nets[links[n][name]], name, peer) for peer in peers for n in self.up(name, peer)]
        connected = [path for path in paths if not self.is_shown_down(*path)]
        return min(self.get_route_mtu(net) for net, _, _ in connected or paths)

    def is_disturbed(self, name):
        """Whether the writes of a node stall or hang."""
        is_stalled = self.network_seconds(name) > 0 or self.node_seconds(name) > 0
        return is_stalled or self.delay_seconds(name) > HANGING_S

    def address(self, net, name):
        return self.renumbered.get((net, name)) or address(net, self.daemons[name].number)

    def renumber(self, net, name, new):
        """Replace the address of a node on a network; the old one leads nowhere then."""
        self.nets = self.nets | {self.address(net, name): f"old {net}", new: net}
        self.dead = self.dead | {f"old {net}"}
        self.renumbered = self.renumbered | {(net, name): new}

    def remove_address(self, net, name):
        """Take a node's address away, also from its interfaces file, which ``gone`` alone does not."""
        self.gone.add((net, name))
        self.unconfigured = self.unconfigured | {(net, name)}

    def list_configured(self, name):
        """The addresses in a node's interfaces file."""
        return [self.address(net, name) for net in NETS if (net, name) not in self.unconfigured]

    def interface(self, net):
        return self.interfaces.get(net) or f"eth{[*NETS].index(net)}"

    def addresses(self, name):
        """``{interface: addresses}`` of a node."""
        found = {}
        for net in NETS:
            if (net, name) not in self.gone:
                found.setdefault(self.interface(net), []).append(f"{self.address(net, name)}/24")
        return found

    def up(self, one, two):
        """Numbers of the links that connect two nodes."""
        return self.select_counted(one, two, self.list_answering(one, two))

    def list_answering(self, one, two):
        """Numbers of the links on which two daemons answer each other's pings."""
        ours, theirs = self.daemons[one], self.daemons[two]
        if not (ours.runs and theirs.runs) or ours.crypt != theirs.crypt:
            return set()
        left, right = ours.links, theirs.links
        found = set()
        silent = self.muted | self.shunned
        has_same_options = ours.options == theirs.options
        has_tables = self._read_table_text(one) or self._read_table_text(two)
        for n in left.keys() & right.keys():
            port = ours.ports[n]
            if port != theirs.ports[n] or port in self.blocked:
                continue
            if not has_same_options and ours.transport(n) != theirs.transport(n):
                continue
            ends = left[n].get(one), left[n].get(two)
            if None in ends or ends != (right[n].get(one), right[n].get(two)):
                continue
            near, far = self.nets[ends[0]], self.nets[ends[1]]
            if silent and ((near, one) in silent or (near, two) in silent):
                continue
            if has_tables and not (
                self.admits_corosync(ends[0], two, port) and self.admits_corosync(ends[1], one, port)
            ):
                continue
            if self.alive(near, one, two) and (far == near or self.alive(far, one, two)):
                found.add(n)
        return found

    def partitions(self):
        """Groups in which every node sees every other, once those that just met have compared versions."""
        groups = self._groups()
        while self._end_older(groups):
            groups = self._groups()
        return groups

    def _end_older(self, groups):
        """End the daemons that meet others for the first time with an older version; whether any did."""
        ended = []
        for group in groups:
            newest = max(self.daemons[name].version for name in group)
            for daemon in [self.daemons[name] for name in group if len(group) > 1]:
                if not daemon.met and daemon.version < newest:
                    daemon.runs, daemon.unit, daemon.has_quit = False, "inactive", True
                    ended.append(daemon.name)
                daemon.met |= {*group}
        return ended

    def _groups(self):
        """Totem passes its token directly, nobody relays."""
        groups = []
        for node in self.daemons:
            if not self.daemons[node].runs:
                continue
            home = next((g for g in groups if all(self.list_usable(node, other) for other in g)), None)
            if home is None:
                groups.append([node])
            else:
                home.append(node)
        return groups

    def settle(self):
        """Let pmxcfs do what it does when nodes have met: the newest cluster file reaches those with quorum,
        and their local files; no daemon reloads it. A lone pmxcfs has met nobody, so a local edit stays."""
        for group in self.partitions():
            self._raise_expected(group)
            daemons = [self.daemons[name] for name in group]
            there = [daemon for daemon in daemons if daemon.mounted and not daemon.local_mode]
            if not there or not self.quorate(group):
                continue
            newest = max((daemon.cluster for daemon in there), key=version_of)
            for daemon in there:
                daemon.cluster = newest
                if len(there) == 1 and version_of(newest) == version_of(daemon.local):
                    continue
                if version_of(newest) >= version_of(daemon.local) and not daemon.full:
                    daemon.local = newest

    def start_pmxcfs(self, name):
        """At its start, pmxcfs replaces a local file that is not newer, and has it reloaded (pmxcfs.c)."""
        daemon = self.daemons[name]
        if daemon.has_bare_entries:
            return
        daemon.mounted, daemon.local_mode = True, False
        daemon.starts_before_pmxcfs = None if daemon.runs else daemon.starts
        if not (daemon.cluster and daemon.local) or daemon.cluster == daemon.local or daemon.full:
            return
        if version_of(daemon.cluster) >= version_of(daemon.local):
            daemon.local = daemon.cluster
            self.change(self.find_partition(name))

    def publish(self, name, address):
        """Have pmxcfs broadcast a node's address. Nodes outside its partition learn it when they meet."""
        group, old = self.find_partition(name), self.daemons[name].published
        self.daemons[name].published = address
        for peer, daemon in self.daemons.items():
            is_lost = peer != name and daemon.loses_broadcasts > 0
            daemon.loses_broadcasts -= is_lost
            daemon.lost = daemon.lost | {name} if is_lost else daemon.lost - {name}
            if is_lost or (peer != name and peer not in group):
                daemon.missed = {name: old} | daemon.missed
            else:
                daemon.missed = {node: at for node, at in daemon.missed.items() if node != name}

    def expect_votes(self, name, votes):
        """Type ``pvecm expected`` on a node. It holds for its membership, until the next reload or start."""
        for member in self.find_partition(name):
            self.daemons[member].expected = votes
            self.daemons[member].needs = votes // 2 + 1

    def _raise_expected(self, group):
        """A member that expects all votes ends the ``pvecm expected`` of the others."""
        daemons = [self.daemons[name] for name in group]
        for daemon in daemons:
            if daemon.expected and not all(other.expected for other in daemons):
                daemon.expected = None
                daemon.needs = votes_of(daemon.text)[1]

    def quorate(self, group):
        """Whether a group has enough votes, by what its daemons run."""
        daemons = [self.daemons[name] for name in group]
        votes = {name: count for daemon in daemons for name, count in daemon.votes.items()}
        total = sum(votes.get(name, 0) for name in group) + self.count_device_votes(group)
        return bool(daemons) and total >= max(d.needs for d in daemons)

    def find_partition(self, name):
        """The nodes that a node sees, itself among them; none if its daemon is stopped."""
        return next((group for group in self.partitions() if name in group), [])

    def has_quorum(self, name):
        return self.quorate(self.find_partition(name))

    # -- the other files of /etc/pve

    def read_etc_pve(self, name):
        """``{file: text}`` of a node's copy; it is old if the node had no quorum since the last write."""
        self.sync_etc_pve()
        return self.daemons[name].etc_pve

    def write_etc_pve(self, name, file, text):
        """Write a file on a node with quorum; None removes it."""
        texts = self.read_etc_pve(name) | {file: text}
        daemon = self.daemons[name]
        daemon.etc_pve = {key: value for key, value in texts.items() if value is not None}
        daemon.etc_pve_version = 1 + max(row.etc_pve_version for row in self.daemons.values())
        self.sync_etc_pve()

    def sync_etc_pve(self):
        """Give the nodes with quorum the newest copy among them."""
        if len({daemon.etc_pve_version for daemon in self.daemons.values()}) == 1:
            return
        for group in filter(self.quorate, self.partitions()):
            mounted = [self.daemons[name] for name in group if self.daemons[name].mounted]
            newest = max(mounted, key=lambda daemon: daemon.etc_pve_version, default=None)
            for daemon in mounted:
                daemon.etc_pve, daemon.etc_pve_version = newest.etc_pve, newest.etc_pve_version

    # -- acts

    def change(self, nodes):
        """Reload these daemons at one moment; what pairs lose every old link in it goes into ``lost``."""
        self.partitions()  # who met before this reload did so with the old version
        pairs = list(itertools.combinations(self.daemons, 2))
        before = {p: {(n, str(self.daemons[p[0]].links[n])) for n in self.up(*p)} for p in pairs}
        flapped = {node: set() for node in self.daemons}
        connected = self.list_links(self.up)
        for node in nodes:
            daemon = self.daemons[node]
            if daemon.runs:
                old = daemon.ping_timers()
                daemon.reload()
                new = daemon.ping_timers()
                if node not in self.silent:  # no plan can know the timers of a silent node
                    kept = old.keys() & new.keys()
                    flapped[node] = {n for n in kept if new[n][0] >= old[n][1] or old[n][0] >= new[n][1]}
        self.note_connected((a, b, n) for a, b, n in connected if n not in flapped[a] | flapped[b])
        for pair in pairs:
            steady = self.up(*pair) - flapped[pair[0]] - flapped[pair[1]]
            after = {(n, str(self.daemons[pair[0]].links[n])) for n in steady}
            if before[pair] and not before[pair] & after:
                self.lost.append(pair)

    def take(self, step, files=None, reloads=None):
        """
        Carry out a step; `files`: only these nodes get the file, `reloads`: only these take it (default all).
        """
        who = [n for n in step.nodes or self.daemons if n not in self.silent | self.skipped]
        if step.act == "local":
            files = [n for n in who if files is None or n in files]
            for node in files:
                self.daemons[node].local = step.conf
            self.change([n for n in who if reloads is None or n in reloads])
            return
        if step.act == "restart":
            for node in who:
                self.daemons[node].start(step.conf)
            return
        group = next((g for g in self.partitions() if self.quorate(g)), None)
        assert group, f"{step.act} without quorum"
        group = [n for n in group if self.daemons[n].mounted]
        assert group, f"{step.act} without /etc/pve"
        files = [n for n in group if files is None or n in files]
        for node in group:
            now = self.daemons[node].cluster  # pmxcfs.write_conf takes other bytes only with a higher version
            assert now == step.conf or version_of(now) < step.version, f"{step.act}: not above {node}'s"
            self.daemons[node].cluster = step.conf
        for node in files:
            if version_of(step.conf) >= version_of(self.daemons[node].local):
                same = self.daemons[node].local == step.conf
                away = node in self.silent | self.skipped  # it has missed the local file; pmxcfs brings it
                assert same or away or step.act == "cluster", "publish changes a local file"
                self.daemons[node].local = step.conf
        if step.act == "cluster":
            self.change([n for n in group if reloads is None or n in reloads])

    def missing(self, step):
        """What the step waits for and is not there."""
        found = []
        for number, pairs in step.wait.connected.items():
            found += [(number, *p) for p in pairs if int(number) not in self.up(*p)]
        if step.wait.quorate and not all(self.quorate(g) for g in self.partitions() if self.answering(g)):
            found.append("quorate")
        return found

    def answering(self, group):
        """Members of a group that take part."""
        return [n for n in group if n not in self.silent | self.skipped]

    # -- facts

    def observed(self, silent=None):
        """What the runner would have gathered; ``silent``: others than the nodes that are."""
        silent = self.silent if silent is None else silent
        groups = {n: g for g in self.partitions() for n in g}
        known = [name for name in self.daemons if name not in self.unknown]
        nodes = {name: self.facts(name, groups.get(name, [])) for name in known if name not in silent}
        nodes |= {name: facts for name, facts in self.planned.items() if facts}
        away = {name for name, facts in self.planned.items() if not facts}
        return {"nodes": nodes, "silent": sorted(away.union(silent) - self.unknown)}

    def facts(self, name, group):
        """Facts of one node."""
        group = self.show_group(name, group)
        found = self._facts(name, group or [name])
        me = self.daemons[name]
        self.show_qdevice(name, group, found)
        if expected := me.expected or read_expected_votes(me.text):
            found["quorum"] |= dict.fromkeys(("expected", "highest_expected"), expected)
        if me.runs and me.key != me.first_key:
            found["has_newer_key"] = True
        if "two_node: 1" in me.text:
            found["quorum"]["flags"].insert(0, "2Node")
        if not me.runs:
            unit = {"version": "3.1.7", "state": me.unit}
            found.update(runtime=None, quorum=None, links={}, corosync=unit)
        self.show_counting(name, found)
        if self.pausing:
            self.show_pauses(name, found)
        mounted = me.mounted and not me.hung
        if not mounted:
            found["cluster_file"] = None
        if me.has_bare_entries:
            found["has_bare_entries"] = True
        found["servers"] = describe_servers(name, self.storage_cfg, self.ceph_conf) if mounted else None
        found["pmxcfs"] = {
            "state": "hung" if me.hung else "mounted" if mounted else "not mounted",
            "mounted": mounted,
            "writable": mounted and (me.cluster is None or me.local_mode or me.runs and self.quorate(group)),
            "members": self.members(name, group) if mounted and me.cluster else None,
        }
        return found

    def names(self):
        """``{node: address}`` that the names lead to unless a run has moved them: on link 0."""
        first = next((d.links.get(0) for d in self.daemons.values() if d.links.get(0)), {})
        return {n: first.get(n) or address(next(iter(NETS)), d.number) for n, d in self.daemons.items()}

    def members(self, name, group=None):
        """What ``/etc/pve/.members`` has on a node, which is in that group."""
        group = self.find_partition(name) if group is None else group
        me, names = self.daemons[name], self.names()
        if me.local_mode or not me.cluster or me.starts == me.starts_before_pmxcfs and not me.runs:
            return {"nodename": name, "version": 0, "cluster": None, "nodelist": {}}
        cluster = {"name": me.cluster_name, "version": me.version, "nodes": len(me.votes)}
        me.missed = {n: old for n, old in me.missed.items() if n in me.lost or n not in group}
        rows = {
            n: {"id": d.nodeid, "online": n in group, "ip": me.missed.get(n) or d.published or names[n]}
            for n, d in self.daemons.items()
            if n in me.votes
        }
        cluster["quorate"] = self.quorate(group)
        return {"nodename": name, "version": 1, "cluster": cluster, "nodelist": rows}

    def _facts(self, name, group):
        me, quorate = self.daemons[name], self.quorate(group)
        ids = [self.daemons[n].nodeid for n in group]
        left = [self.daemons[n].nodeid for n in sorted(me.met - {*group}) if n in self.daemons]
        states = dict.fromkeys(ids, "joined") | dict.fromkeys(left, "left")
        count, total = len(self.daemons), sum(me.votes.values())
        nets = {k: self.nets.get(a.get(name)) for k, a in me.links.items()}
        flaps = {peer: self.count_link_failures(name, peer) for peer in me.votes if peer != name}
        token = 3000 + 650 * max(0, count - 2)
        missing = [self.address(net, name) for net in NETS if (net, name) in self.gone - self.unconfigured]
        return {
            "node": name,
            "minion": minion(name),
            "time": NOW,
            "corosync": {"version": "3.1.7", "state": "active", "encrypts": False},
            "local": file_facts(me.local),
            "cluster_file": file_facts(me.cluster),
            "runtime": {
                "version": me.version,
                "text": None if me.runs_its_file() else me.text,
                "cluster_name": me.cluster_name,
                "reload_status": 7 if me.refused else 1,
                "nodeid": me.nodeid,
                "token": token,
                "consensus": token * 6 // 5,
                "nodes": {
                    n: {"nodeid": d.nodeid, "addresses": {k: a[n] for k, a in me.links.items()}}
                    for n, d in self.daemons.items()
                    if n in me.votes
                },
                "joined": {i: {"status": state, "version": me.version} for i, state in states.items()},
                "interfaces": {k: dict(v) for k, v in me.options.items()},
            },
            "links": {
                other: {
                    k: {
                        "connected": k in self.up(name, other) and not self.is_shown_down(net, name, other),
                        "enabled": True,
                        "mtu": self.get_route_mtu(net) - KNET_HEADERS,
                        "latency_us": round(1000 * self.get_round_trip_ms(net)),
                        "down_count": flaps[other].get(k, 0),
                    }
                    for k, net in nets.items()
                }
                for other in me.votes
                if other != name and other in self.daemons
            },
            "quorum": {
                "quorate": quorate,
                "ring_id": f"{min(ids)}.{self.ring:x}",
                "expected": total,
                "highest_expected": total,
                "total": sum(me.votes.get(n, 0) for n in group),
                "quorum": me.needs,
                "flags": ["Quorate"] if quorate else [],
                "members": sorted(ids),
                "votes": {self.daemons[n].nodeid: me.votes.get(n, 0) for n in group},
            },
            "addresses": self.addresses(name),
            "underlays": name_underlays(self.addresses(name)),
            **({"missing_addresses": missing} if missing else {}),
            "flaps": {peer: counts for peer, counts in flaps.items() if counts and quorate},
            "bursts": {
                self.address(net, peer): burst
                for net in NETS
                for peer, daemon in self.daemons.items()
                if peer != name and not daemon.off and (burst := self.measure_echoes(net, name, peer))
            },
            "portless": sorted(map(self.interface, self.portless)),
            "names": {n: [ip] for n, ip in (self.names() if me.hosts is None else me.hosts).items()},
            "next_boot": next_boot(name, [self.address(net, name) for net in NETS]) | me.next_boot,
            "authkey": {"sha256": me.key, "mode": "0400", "owner": "root:root"} if me.key else None,
            "ha": {"armed": False, "configured": False} | me.ha,
            "busy": None,
            "routes": me.routes,
            "disk": "/etc/corosync: No space left on device" if me.full else "",
            "disk_folder": "/etc/corosync" if me.full else "",
            "problems": [],
        }


def name_underlays(interfaces):
    """What a node reports below its interfaces, if VLANs and tunnels have their usual names."""
    vlans = {name: name.rpartition(".")[0] for name in interfaces if "." in name}
    return vlans | {name: "" for name in interfaces if name.startswith(("wg", "tailscale", "zt", "tun"))}


def next_boot(name, addresses, lost=()):
    """What a node reports of its next boot, if that brings back all of its ``addresses`` but the ``lost``."""
    units = dict.fromkeys(("corosync", "pve-cluster", "networking"), "enabled")
    fates = {address: {"fate": "back", "cause": "", "names": []} for address in addresses}
    fates |= {address: {"fate": "lost", "cause": "absent", "names": []} for address in lost}
    return {"units": units, "name": name, "file": "/etc/network/interfaces", "addresses": fates, "unread": ""}


def fresh(name, number):
    """The facts of a node that was just installed."""
    sim = Sim({0: "vrack"}, {name: number})
    sim.daemons[name].wipe()
    return sim.facts(name, [name])
