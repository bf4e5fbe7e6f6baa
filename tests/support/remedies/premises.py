"""A ``Scenario`` whose machines die, are installed, and get cables."""

import contextlib

import yaml

from tests.support.incidents import reinstallation
from tests.support.incidents.rules import list_quorate
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.remedies.guests import Guests
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import ARMED
from tests.support.simulator.simulated_daemon import Daemon
from tests.support.simulator.simulated_firewall import FIREWALL_ON

#: the network of link 0 and of the names.
RING = "private"
#: ``down``: the ring has failed, and so has the cluster over. ``repaired``: it has not failed back yet.
#: ``off``: pve2 is off, and can be booted.
STATES = ("sound", "down", "repaired", "off")


class Premises:
    """The cluster of a world, with its guests and two machines for a QDevice.

    :param has_firewall: Proxmox's firewall is on without any rule, and the public network is routed.
    """

    def __init__(self, world, has_firewall=False):
        self.world, self.sim, self.pillar = world, world.sim, world.pillar
        if has_firewall:
            world.nodes.cluster_fw = FIREWALL_ON
            self.sim.routed = frozenset({"public"})
        self.guests = Guests(world)
        self.gone = set()  # the nodes and networks that never come back
        self.device = self.sim.add_arbiter("203.0.113.7", "arbiter")  # as the pillar would name it
        self.spare_device = self.sim.add_arbiter("203.0.113.8", "spare")
        self.arbiter = self.sim.arbiters[self.device["host"]]
        reinstallation.add_reactor(world)
        self._connect_outside = world.nodes.network_connect
        world.nodes.network_connect = self._connect

    def _connect(self, name, host, port, timeout):
        """Every node that has power answers on its addresses."""
        if host not in self.sim.nets:
            return self._connect_outside(name, host, port, timeout)
        network = self.sim.nets[host]
        owners = [node for node in self.world.running if self.sim.address(network, node) == host]
        return {"result": any(self.sim.alive(network, name, node) for node in owners), "comment": ""}

    # ---- what is true

    def list_quorate(self):
        return sorted(list_quorate(self.sim))

    def list_members(self):
        """Return the nodelist of the nodes with quorum."""
        quorate = self.list_quorate()
        return sorted(self.sim.daemons[quorate[0]].votes) if quorate else []

    def list_links(self):
        """Return the networks of the links, by number."""
        daemon = self.sim.daemons[self.list_quorate()[0]]
        return [self.sim.nets[daemon.links[number][daemon.name]] for number in sorted(daemon.links)]

    def can_be_member(self, name):
        """Return whether a node is neither gone for good nor reinstalled."""
        return name not in self.gone and bool(self.sim.daemons[name].key)

    def has_device_vote(self):
        return bool(self.sim.count_device_votes(self.sim.find_partition("pve1")))

    def describe(self):
        """Return all that a remedy can change."""
        keys = ("off", "runs", "mounted", "local", "cluster", "published", "hosts", "boot", "qdevice")
        daemons = [[getattr(daemon, key) for key in keys] for daemon in self.sim.daemons.values()]
        guests = self.guests.homes, self.guests.jobs
        nodes = self.world.nodes
        closed = self.list_closed()
        return repr([self.pillar, daemons, self.sim.dead, guests, nodes.certified, nodes.unsynced, closed])

    def list_closed(self):
        """Return the kinds of hardening that are in the way on some network."""
        kinds = ("no_login", "no_sshd", "no_web", "no_pveproxy", "no_forwarding")
        return [kind for kind in kinds if getattr(self.sim, kind)]

    # ---- what happens to it

    def lose(self, name):
        self.gone.add(name)
        self.world.power_off(name)
        self.world.settle()

    def reinstall(self, name):
        reinstallation.reinstall(self.world, name)
        self.gone.discard(name)

    def swap_server(self, name, network, address):
        """Move a node's disks into a machine that has another address on a network."""
        self.world.power_off(name)
        self.sim.renumber(network, name, address)
        self.world.boot(name)
        self.world.settle()
        self.world.nodes.sleep(60)

    def install(self, name, is_synced=False):
        """Install a new machine with its minion, and add it to the pillar."""
        number = int(name.removeprefix("pve"))
        networks = self.pillar["nodes"]["pve1"]["addresses"]
        addresses = {network: simulation.address(network, number) for network in networks}
        daemon = Daemon(name, number, simulation.conf({0: RING}, {name: number}, 1))
        daemon.hosts, daemon.met = {name: addresses[RING]}, frozenset()
        self.sim.daemons[name] = daemon
        self.sim.nets = self.sim.nets | {address: network for network, address in addresses.items()}
        minion = simulation.minion(name)
        self.world.node_of[minion] = name
        self.world.nodes.certified[name] = addresses[RING]
        self.reinstall(name)
        if not is_synced:
            self.world.nodes.unsynced.add(name)
        self.pillar["nodes"][name] = {"nodeid": daemon.nodeid, "minion": minion, "addresses": addresses}

    def forget(self, name):
        """Delete a node from ``corosync:nodes``, and from the simulation once no member lists it."""
        if self.pillar["nodes"].pop(name, None) and name not in self.list_members():
            del self.world.node_of[simulation.minion(name)], self.sim.daemons[name]
            self.sim.silent.discard(name)

    def add_network(self, network, pattern):
        simulation.NETS[network] = pattern  # the world restores it
        self.sim.interfaces = self.sim.interfaces | {network: network}
        for name, row in self.pillar["nodes"].items():
            row["addresses"][network] = self.sim.address(network, name)
            self.sim.nets[row["addresses"][network]] = network

    def set_dead(self, *networks):
        self.sim.dead = {*networks}
        self.world.settle()


@contextlib.contextmanager
def open_premises(cluster="2", pillar="protect", has_ha=True, state="sound", has_firewall=False):
    """Yield the :class:`Premises` of a cluster on the guide's networks.

    :param cluster: the number of nodes, and Q for a QDevice. :param pillar: ``plain`` or ``protect``.
    :param has_ha: the nodes report that HA is armed; none is reset.
    :param has_firewall: as for :class:`Premises`; a highstate has added this project's rules since.
    """
    with build_world(Sequence.parse(f"guide/{cluster[0]}/generated")) as world:
        premises = Premises(world, has_firewall)
        if pillar == "protect":
            text = world.run("corosync.pillar", "pve*", protect=True)["data"]
            world.pillar.update(yaml.safe_load(text)["corosync"])
            assert world.run("corosync.apply")["retcode"] == 0
            world.nodes.sleep(60)
        if "Q" in cluster:
            world.pillar["device"] = dict(premises.device)
            assert world.run("corosync.device")["retcode"] == 0
        for name, daemon in world.sim.daemons.items():
            assert all(row["result"] for row in world.highstate(name).values())
            if has_ha:
                world.nodes.ha[name], daemon.ha = dict(ARMED), {"configured": True, "armed": True}
        _reach_state(premises, state)
        world.nodes.sleep(60)
        yield premises


def _reach_state(premises, state):
    if state in ("down", "repaired"):
        premises.set_dead(RING)
        assert premises.world.run("corosync.failover")["retcode"] == 0
    if state == "repaired":
        premises.set_dead()
    if state == "off":
        premises.world.power_off("pve2")
        premises.world.settle()
