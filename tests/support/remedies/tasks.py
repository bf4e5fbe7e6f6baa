"""The tasks, step by step as the manual gives them. Each returns a function that says whether it is done."""

import copy
import re
from collections.abc import Callable
from typing import NamedTuple

from lab.runbook import commands
from tests.support.remedies.premises import RING
from tests.support.remedies.terminal import UNINSTALL

NEW_NODE = "pve6"
NEW_ADDRESS = "198.51.177.23"
ADDRESS_KEY = re.compile(r"corosync:nodes:(pve\d):addresses:(\w+)")


class Task(NamedTuple):
    carry_out: Callable
    clusters: list[str]
    takes_last: bool  #: it takes the last node away, so two nodes have no other one that could be off


TASKS = {}


def task(clusters="2 2Q 3 4Q", takes_last=False):
    def register(function):
        TASKS[function.__name__] = Task(function, clusters.split(), takes_last)
        return function

    return register


def get_last_node(operator):
    return max(operator.pillar["nodes"])


# ---- nodes


def type_removal(operator, name):
    """nodes.md, "Remove a node"; without quorum runbook.md, "One of two nodes is gone for good"."""
    premises = operator.premises
    is_alone = not premises.list_quorate() and len(premises.sim.daemons["pve1"].votes) == 2
    operator.obey(f"salt-run corosync.remove {name}" + " force=remove-no-quorum" * is_alone)
    if is_alone:
        for vmid, home in [*premises.guests.homes.items()]:
            if home == name and f"vm:{vmid}" not in premises.guests.resources:
                operator.obey(f"salt-run corosync.recover {vmid}")


def remove_node(operator, name):
    type_removal(operator, name)
    operator.forget(name)


def remove_device_first(operator):
    if operator.pillar.get("device"):
        operator.unset_device()
        operator.obey("salt-run corosync.device")


def join_node(operator, name):
    """nodes.md, "Add a node"."""
    for line in commands("Add a node", "nodes.md"):
        operator.obey(line.replace("pve4", name))


def add_guests(operator):
    """The last node and pve1 each get a guest that replicates to the other, under HA if that is armed."""
    guests, name = operator.premises.guests, get_last_node(operator)
    has_ha = bool(operator.world.nodes.ha)
    guests.add("100", name, replica="pve1", has_ha=has_ha)
    guests.add("101", "pve1", replica=name, has_ha=has_ha)
    return guests


@task(takes_last=True)
def remove_dead(operator):
    name = get_last_node(operator)
    operator.premises.lose(name)
    remove_node(operator, name)
    return lambda: name not in operator.premises.list_members()


@task(takes_last=True)
def retire(operator):
    remove_device_first(operator)
    return remove_dead(operator)


@task(takes_last=True)
def recover_guests(operator):
    guests, name = add_guests(operator), get_last_node(operator)
    operator.premises.lose(name)
    if operator.premises.list_quorate() or len(operator.pillar["nodes"]) > 2:
        operator.obey("salt-run corosync.recover 100")
    remove_node(operator, name)
    return lambda: guests.is_recovered("100", "pve1")


@task(takes_last=True)
def remove_dead_with_guests(operator):
    guests = add_guests(operator)
    is_removed = remove_dead(operator)
    if guests.homes["100"] not in guests.copies["100"]:  # HA was faster; guests.md, "Recover a guest"
        operator.obey("salt-run corosync.recover 100")
    return lambda: is_removed() and guests.is_recovered("100", "pve1")


@task(takes_last=True)
def rebuild_by_highstate(operator):
    name = get_last_node(operator)
    operator.premises.reinstall(name)
    operator.obey(f"salt {name} state.apply")
    return lambda: name in operator.premises.list_quorate()


@task(takes_last=True)
def replace_dead(operator):
    """nodes.md, "To replace a dead node"."""
    premises, device = operator.premises, operator.pillar.get("device")
    if device:
        operator.unset_device()
    is_removed = remove_dead(operator)
    is_added = add_node_at_once(operator)
    if device:
        change_device(operator, device)
    return lambda: is_removed() and is_added() and premises.has_device_vote() == bool(device)


@task(takes_last=True)
def replace_by_new_name(operator):
    """He skips the dead node, and removes it only after the new one has joined."""
    premises, old = operator.premises, get_last_node(operator)
    premises.lose(old)
    if not premises.list_quorate():
        remove_node(operator, old)
    premises.install(NEW_NODE)
    if old in operator.pillar["nodes"]:
        operator.skip(old)
    join_node(operator, NEW_NODE)
    if old in operator.pillar["nodes"]:
        remove_node(operator, old)
    return lambda: NEW_NODE in premises.list_quorate() and old not in premises.list_members()


@task(takes_last=True)
def remove_then_reinstall(operator):
    """The new machine comes some days later."""
    name = get_last_node(operator)
    operator.premises.lose(name)
    type_removal(operator, name)
    return rebuild_by_highstate(operator)


@task("3")
def rebuild_beside_dead(operator):
    """Two nodes are lost, and one of them has a new disk already."""
    operator.premises.lose("pve2")
    is_rebuilt = rebuild_by_highstate(operator)
    if "pve2" in operator.pillar["nodes"]:
        remove_node(operator, "pve2")
    return is_rebuilt


@task("3 4Q 5")
def remove_two_dead(operator):
    names = sorted(operator.pillar["nodes"])[-2:]
    for name in names:
        operator.premises.lose(name)
    for name in names:
        operator.skip(name)
    for name in names:
        remove_node(operator, name)
    return lambda: {*names}.isdisjoint(operator.premises.list_members())


@task("2Q 4Q", takes_last=True)
def remove_dead_with_arbiter(operator):
    """The arbiter stood in the same room."""
    operator.premises.arbiter.is_up = False
    return remove_dead(operator)


@task()
def add_node(operator):
    remove_device_first(operator)
    return add_node_at_once(operator)


@task("2Q 4Q")
def add_node_at_once(operator):
    """He has overlooked the page's first sentence."""
    operator.premises.install(NEW_NODE)
    join_node(operator, NEW_NODE)
    return lambda: NEW_NODE in operator.premises.list_quorate()


@task()
def reboot_all(operator):
    daemons = operator.world.sim.daemons
    before = {name: daemon.boot for name, daemon in daemons.items()}
    operator.obey(f"salt-run corosync.reboot {','.join(before)}")
    return lambda: all(daemons[name].boot != boot for name, boot in before.items())


# ---- the QDevice


def change_device(operator, device):
    operator.pillar["device"] = device
    operator.obey("salt-run corosync.device")
    return lambda: operator.premises.has_device_vote() == bool(operator.pillar["device"])


@task("2 3")
def add_device(operator):
    return change_device(operator, operator.premises.device)


@task("2Q 4Q")
def remove_device(operator):
    return change_device(operator, False)


@task("2Q 4Q")
def move_arbiter(operator):
    return change_device(operator, operator.premises.spare_device)


@task("2Q 4Q")
def replace_dead_arbiter(operator):
    operator.premises.arbiter.is_up = False
    return move_arbiter(operator)


@task("2Q 4Q")
def reinstall_arbiter(operator):
    """He only asks status."""
    operator.premises.arbiter.reinstall()
    return operator.premises.has_device_vote


# ---- links


def list_nominal_links(operator):
    return [link["network"] for link in operator.pillar["layouts"]["nominal"]["links"].values()]


def change_links(operator, *networks):
    links = {number: {"network": network} for number, network in enumerate(networks)}
    operator.pillar["layouts"]["nominal"]["links"] = links
    operator.obey("salt-run corosync.apply")
    return lambda: operator.premises.list_links() == [*networks]


@task()
def add_ring(operator):
    operator.premises.add_network("bulk", "10.20.0.{}")
    return change_links(operator, *list_nominal_links(operator), "bulk")


@task()
def move_ring(operator):
    operator.premises.add_network("bulk", "10.20.0.{}")
    return change_links(operator, "bulk", *list_nominal_links(operator)[1:])


@task()
def remove_ring(operator):
    return change_links(operator, RING)


def replace_network(layout, old, new):
    layout = copy.deepcopy(layout)
    for row, key in [(layout, "primary"), *((link, "network") for link in layout["links"].values())]:
        if row[key] == old:
            row[key] = new
    return layout


@task()
def renumber(operator):
    """planned-work.md, "New addresses"."""
    premises, layouts = operator.premises, operator.pillar["layouts"]
    premises.add_network("new", "10.77.0.{}")
    layouts["moved"] = replace_network(layouts["nominal"], RING, "new")
    operator.obey("salt 'pve*' state.apply corosync.firewall")
    operator.obey("salt-run corosync.probe moved")
    operator.obey("salt-run corosync.failover moved")
    operator.obey("salt-run corosync.verify moved")
    operator.pillar["layout"] = "moved"
    if "degraded" in layouts:
        layouts["degraded"] = replace_network(layouts["degraded"], RING, "new")
    operator.obey("salt-run corosync.failback")
    del layouts["nominal"]
    for name, row in operator.pillar["nodes"].items():
        del row["addresses"][RING]
        premises.sim.gone.add((RING, name))
    return lambda: premises.list_links()[0] == "new"


# ---- hardware


@task(takes_last=True)
def rename_card(operator):
    """runbook.md, "Network card failed": the node boots with another name for the card of link 0."""
    premises, name = operator.premises, get_last_node(operator)
    failover, failback, _status = commands("Network card failed")
    pillar = copy.deepcopy(operator.pillar)
    premises.sim.gone.add((RING, name))
    operator.world.settle()
    operator.obey(failover)
    premises.sim.gone.clear()  # he corrects the interfaces file
    operator.world.settle()
    operator.world.nodes.sleep(60)
    operator.obey(failback)
    return lambda: premises.list_links()[0] == RING and operator.pillar == pillar


@task(takes_last=True)
def swap_server(operator):
    """runbook.md, "Network card failed": the new server has another public address."""
    premises, name = operator.premises, get_last_node(operator)
    premises.swap_server(name, "public", NEW_ADDRESS)
    status = commands("Network card failed")[-1]
    for note in filter(ADDRESS_KEY.search, operator.type(status)["verdict"]["also"]):
        operator.enter_address(*ADDRESS_KEY.search(note).groups(), note)
    operator.obey(status)
    addresses = operator.pillar["nodes"][name]["addresses"]
    return lambda: addresses["public"] == NEW_ADDRESS and name in premises.list_quorate()


@task()
def give_up_ring(operator):
    """runbook.md, "The network will not return"."""
    premises = operator.premises
    premises.world.nodes.datacenter_cfg += "migration: secure,network=10.66.0.0/24\n"
    premises.gone.add(RING)
    premises.set_dead(RING)
    operator.obey("salt-run corosync.failover")
    operator.pillar["layouts"] = {"nominal": {"links": {0: {"network": "public"}}, "primary": "public"}}
    for row in operator.pillar["nodes"].values():
        del row["addresses"][RING]
    for line in commands("The network will not return"):
        operator.obey(line)
    return lambda: premises.list_links() == ["public"] and not premises.world.nodes.replaced


def harden(operator, *kinds):
    """firewall.md, "Hardened hosts": he locks down the network that the names are not on, and probes."""
    premises = operator.premises
    is_at_home = premises.sim.nets[premises.sim.daemons["pve1"].published] == RING
    for kind in kinds:
        setattr(premises.sim, kind, frozenset({"public" if is_at_home else RING}))
    operator.obey(commands("Hardened hosts", "firewall.md")[-1])
    return lambda: not premises.list_closed()


@task(clusters="2 3")
def forbid_root_login(operator):
    return harden(operator, "no_login")


@task(clusters="2 3")
def close_web_port(operator):
    return harden(operator, "no_web", "no_pveproxy")


@task(clusters="2 3")
def forbid_forwarding(operator):
    return harden(operator, "no_forwarding")


@task()
def uninstall(operator):
    operator.obey(UNINSTALL)
    return lambda: True
