"""A node of a ``world.Scenario`` that is installed anew, and what ``pvecm`` does when it joins."""

import functools

from pve_corosync import conf
from pve_corosync.node import files
from pve_corosync.plan.plan import Step

from tests.support.builders import pve_form
from tests.support.simulator.simulated_machine import replaced

IDENTITY = {
    "public": "ssh-rsa A",
    "host_key": "ssh-rsa B",
    "keys": ["SHA256:new"],
    "host_keys": ["SHA256:host"],
}
#: seconds after which a minion's TCP keepalive replaces a connection whose packets are dropped.
KEEPALIVE_S = 300


def reinstall(world, name):
    """Leave a node with nothing but its addresses and its minion. The cluster still lists it."""
    daemon = world.sim.daemons[name]
    address = daemon.hosts[name]
    daemon.wipe()
    daemon.etc_pve, daemon.etc_pve_version = {}, -1
    daemon.off, daemon.disk, daemon.hosts, daemon.published = False, {}, {name: address}, address
    world.sim.silent.discard(name)
    world.nodes.reached.pop(name, None)
    world.settle()
    vars(world.nodes).update(
        pvecm_add=functools.partial(_join, world),
        pvecm_joinable=functools.partial(_describe_joinable, world.sim),
        pvecm_identity=lambda name: IDENTITY,
        pvecm_admit=lambda name, public: True,
        pvecm_know=lambda name, host, key: True,
    )


def add_reactor(world):
    """Have the master rebuild a node whose highstate asks for it, as ``states/reactor/rebuild.sls`` does."""
    names = ("root", "host", "read", "replace", "remove", "ensure_folder")
    on_master = [(world, "is_on_node", False), *((files, name, getattr(files, name)) for name in names)]

    def send_event(name, tag, data):
        with replaced(on_master):
            report = world.run("corosync.rebuild", data["node"], progress=False, brief=True)
        return world._get_minion(name).call("corosync.hear_rebuild", report["result"], report["report"])

    world.nodes.event_send = send_event


def _describe_joinable(sim, name):
    has_key = bool(sim.daemons[name].key)
    return {"name": name, "reasons": ["it is in a cluster"] * has_key, "half": has_key}


def _join(world, name, host, links, nodeid=None, votes=None):
    sim = world.sim
    if sim.nets[host] in sim.dead:
        return "unable to copy ssh ID: exit code 1"
    daemon = sim.daemons[name]
    member = next(row for other, row in sim.daemons.items() if sim.address(sim.nets[host], other) == host)
    file = conf.parse(member.cluster)
    if name in file.nodes():
        file.remove_node(name)
    addresses = {int(number): address for number, address in links.items()}
    file = pve_form.add_node(file, name, nodeid or daemon.nodeid, addresses, votes or 1)
    file.set_version(file.version + 1)
    sim.take(Step("cluster", file.version, file.text, ""))
    daemon.key, daemon.cluster = member.key, file.text
    daemon.start(file.text)
    world.settle()
    if not sim.admits_master(name):  # the cluster's firewall is now on here, too
        world.cut_off_until[name] = world.nodes.clock + KEEPALIVE_S
    return {"version": file.version, "seconds": 1}
