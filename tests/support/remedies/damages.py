"""What has happened to a cluster on the guide's networks before anybody installs this project.

Each function takes the ``Premises`` and the node that is hit; some hit all nodes.
"""

from pve_corosync import conf

from tests.support.remedies.premises import RING
from tests.support.simulator import simulation

OLD_SUBNET, NEW_SUBNET = "10.66.0.", "10.77.0."
#: the machine that only clusters with a removed node have.
REMOVED = "pve4"


def list_members(sim):
    return [*conf.parse(sim.daemons["pve1"].cluster).nodes()]


def raise_version(text):
    document = conf.parse(text)
    document.set_version(document.version + 1)
    return document.text


def boot_with(sim, text, names):
    """Give nodes a corosync.conf in both places, and start their Corosync with it."""
    for name in names:
        sim.daemons[name].cluster = text
        sim.daemons[name].start(text)


def remove_node(premises, _name):
    """After ``pvecm delnode``, the machine keeps its file, its key and its minion."""
    document = conf.parse(raise_version(premises.sim.daemons["pve1"].cluster))
    document.remove_node(REMOVED)
    boot_with(premises.sim, document.text, document.nodes())


def change_subnet(premises, _name):
    """Interfaces and /etc/hosts have a new subnet, and corosync.conf has the old one."""
    sim = premises.sim
    addresses = {name: f"{NEW_SUBNET}{sim.daemons[name].number}" for name in list_members(sim)}
    for name, address in addresses.items():
        if sim.address(RING, name) != address:
            sim.renumber(RING, name, address)
        sim.daemons[name].hosts = dict(addresses)
        sim.daemons[name].published = address


def keep_old_addresses(premises, name):
    """After a move to a new subnet, one node has the old corosync.conf, at the same version."""
    sim = premises.sim
    change_subnet(premises, name)
    text = sim.daemons["pve1"].cluster.replace(OLD_SUBNET, NEW_SUBNET)
    boot_with(sim, text, {*list_members(sim)} - {name})


def keep_old_file(premises, name):
    """The node has missed an edit, so its Corosync has quit."""
    sim = premises.sim
    for other in {*list_members(sim)} - {name}:
        boot_with(sim, raise_version(sim.daemons[other].cluster), [other])
    stop_corosync(premises, name)
    sim.daemons[name].has_quit = True


def stop_corosync(premises, name):
    premises.sim.harm(name, "corosync is stopped")


def replace_key(premises, name):
    daemon = premises.sim.daemons[name]
    daemon.key = simulation.OTHER_KEY
    daemon.start(daemon.local)


def enter_local_mode(premises, name):
    stop_corosync(premises, name)
    premises.sim.daemons[name].local_mode = True


def lose_card(premises, name):
    premises.sim.gone.add((RING, name))


def stop_switch(premises, _name):
    premises.sim.dead.add(RING)


def force_quorum(premises, name):
    """The switch has failed, and somebody has typed ``pvecm expected 1`` on pve1."""
    stop_switch(premises, name)
    premises.sim.expect_votes("pve1", 1)


#: in the order in which two of them happen.
DAMAGES = {
    "removed": remove_node,
    "new-subnet": change_subnet,
    "old-addresses": keep_old_addresses,
    "old-file": keep_old_file,
    "stopped": stop_corosync,
    "other-key": replace_key,
    "local-mode": enter_local_mode,
    "wiped": lambda premises, name: premises.reinstall(name),
    "dead": lambda premises, name: premises.lose(name),
    "card": lose_card,
    "switch": stop_switch,
    "expected-1": force_quorum,
}
