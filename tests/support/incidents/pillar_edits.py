"""Edits of a world's pillar, as an administrator makes them. One that does not fit does nothing."""

from tests.support.simulator import simulation

PREPARED = "10.77.0.{}"


def find_name(world, network):
    """Return the pillar's name of a network of the simulation, None if it has none."""
    name, row = next(iter(world.pillar["nodes"].items()))
    address = simulation.address(network, world.sim.daemons[name].number)
    return next((key for key, value in row["addresses"].items() if value == address), None)


def list_links(layout):
    return [link["network"] for link in layout["links"].values()]


def add_ring(world, network):
    name = find_name(world, network)
    layout = world.pillar["layouts"]["nominal"]
    if name and name not in list_links(layout):
        layout["links"][max(layout["links"]) + 1] = {"network": name}


def drop_ring(world, network, layout="nominal"):
    """Remove a network's link, unless it is link 0; the network stays in the pillar."""
    name = find_name(world, network)
    links = world.pillar["layouts"][layout]["links"]
    for number in [number for number, link in links.items() if number and link["network"] == name]:
        del links[number]


def drop_backup(world, network):
    if "degraded" in world.pillar["layouts"]:
        drop_ring(world, network, "degraded")


def move_names(world, network):
    if name := find_name(world, network):
        world.pillar["layouts"]["nominal"]["primary"] = name


def prepare_ring(world, network):
    """Add a link on a new network, whose addresses the nodes get with :func:`install_prepared`."""
    if any(network in row["addresses"] for row in world.pillar["nodes"].values()):
        return
    for node, row in world.pillar["nodes"].items():
        row["addresses"][network] = PREPARED.format(world.sim.daemons[node].number)
        world.sim.nets[row["addresses"][network]] = network
    world.sim.dead.add(network)
    links = world.pillar["layouts"]["nominal"]["links"]
    links[max(links) + 1] = {"network": network}


def install_prepared(world):
    if network := world.sim.nets.get(PREPARED.format(1)):
        simulation.NETS[network] = PREPARED


def choose_layout(world, layout):
    if layout in world.pillar["layouts"]:
        world.pillar["layout"] = layout


def rename(world, network):
    old = find_name(world, network)
    if not old:
        return
    new = f"{old}x"
    for row in world.pillar["nodes"].values():
        row["addresses"][new] = row["addresses"].pop(old)
    for layout in world.pillar["layouts"].values():
        layout["primary"] = new if layout["primary"] == old else layout["primary"]
        for link in layout["links"].values():
            link["network"] = new if link["network"] == old else link["network"]


def renumber(world, network):
    """Give the nodes a new subnet, and the network's name to it. The old addresses stay on the nodes."""
    name = find_name(world, network)
    if not name or network in (world.design.migration, world.design.replication):
        return
    new = f"{network}2"
    simulation.NETS[new] = f"172.16.{len(simulation.NETS)}.{{}}"
    for node, row in world.pillar["nodes"].items():
        row["addresses"][name] = simulation.address(new, world.sim.daemons[node].number)
        world.sim.nets[row["addresses"][name]] = new


def remove(world, network):
    """Remove a network that only Corosync uses, its link, and the other layouts that use it."""
    name = find_name(world, network)
    layouts = world.pillar["layouts"]
    nominal = layouts["nominal"]
    is_needed = name == nominal["primary"] or list_links(nominal) == [name]
    if not name or is_needed or network in (world.design.migration, world.design.replication):
        return
    nominal["links"] = {number: link for number, link in nominal["links"].items() if link["network"] != name}
    if 0 not in nominal["links"]:  # a layout needs link 0
        nominal["links"][0] = nominal["links"].pop(min(nominal["links"]))
    for key in [key for key, layout in layouts.items() if name in (layout["primary"], *list_links(layout))]:
        del layouts[key]
    if world.pillar["layout"] not in layouts:
        world.pillar["layout"] = "nominal"
    for row in world.pillar["nodes"].values():
        del row["addresses"][name]
