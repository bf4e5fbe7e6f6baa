"""The rule of truth: what a screen calls healthy, up, down or writable is so in the simulated cluster.

It judges status, fleet, the watch and the last screen of a run. A verdict is read by the key and the data of
its message, so the wording is free.
"""

import itertools

from tests.support.incidents.preference import check_active_layouts
from tests.support.incidents.rules import BrokenRule, find_routes

#: the messages that call their ``networks`` up, between all members unless they name some nodes.
SAY_UP = ("healthy", "healthy/without", "away", "away/some", "away/missed", "away/needless", "on-purpose")


def check_truth(world, report):
    """Judge a report at the moment when it is shown."""
    # the rows have the pillar's names, and a screen says so if these belong to other nodes
    is_misnamed = any(item["code"] == "node-misnamed" for item in report.get("findings") or ())
    falsehoods = [] if is_misnamed else [*_check_tables(world, report)]
    for verdict in [report.get("verdict") or {}, *report.get("clusters", ())]:
        falsehoods += _check_verdict(world, verdict)
    for row in () if is_misnamed else [report, *report.get("clusters", ())]:
        falsehoods += check_active_layouts(world, row.get("in_force") or ())
    if report.get("result") == "watch-healthy":
        falsehoods += _check_health(world, world.pillar.get("skip", ()))
    if falsehoods:
        raise BrokenRule("truth", falsehoods[0])


def _check_tables(world, report):
    sim = world.sim
    for row in report.get("state") or ():
        if (row["quorate"] or row["writable"]) and not sim.has_quorum(row["node"]):
            yield f"{row['node']} is shown as quorate or writable, and has no quorum"
        if row["writable"] and sim.is_disturbed(row["node"]):
            yield f"{row['node']} is shown as writable, and its writes stall"
    for name, peers in (report.get("matrix") or {}).items():
        for peer, links in (peers or {}).items():
            if shown := {number for number, state in links.items() if state == "connected"} - sim.up(
                name, peer
            ):
                yield f"link {min(shown)} is shown as connected between {name} and {peer}"
    for name, states in (report.get("networks") or {}).items():
        peers = [peer for peer in world.running if peer != name]
        for network in [network for network, state in states.items() if state == "up"]:
            if not find_network(world, network):  # one that the pillar has lost
                continue
            if peers and not any(sim.alive(find_network(world, network), name, peer) for peer in peers):
                yield f"{network} is shown as up on {name}, which reaches no node there"
        for network in [network for network, state in states.items() if state in ("DOWN", "UNSTABLE")]:
            if _is_faultless(world, network):
                yield f"{network} is shown as {states[network]} on {name}, and has no fault"


def _is_faultless(world, name):
    """Return whether a network of the pillar is sound between all running nodes, and none blocks it."""
    sim, network = world.sim, find_network(world, name)
    pairs = [*itertools.combinations(world.running, 2)]
    if not network or not pairs or any(muted == network for muted, _node in sim.muted | sim.shunned):
        return False
    return all(sim.is_steady(network, *pair) and not sim.loss(network, *pair) for pair in pairs)


def _check_verdict(world, verdict):
    key, data, skip = world.messages.get(verdict.get("text"), ("", {}, ()))
    members = max(
        world.sim.partitions(), key=lambda group: (world.sim.quorate(group), len(group)), default=[]
    )
    for network in verdict.get("after_repair", ()) if verdict.get("kind") == "dead-link" else ():
        if _is_faultless(world, network):
            yield f"{network} is to be repaired, and has no fault"
    if verdict.get("kind") == "healthy":
        yield from _check_health(world, skip)
        if data["count"] > len(members):
            yield f"{data['count']} nodes are called healthy, and {len(members)} are members"
    for network in data["networks"] if key in SAY_UP else ():
        for pair in itertools.combinations(
            data["between"] if key.endswith(("/without", "/some")) else members, 2
        ):
            if not world.sim.alive(find_network(world, network), *pair):
                yield f"{network} is called up, and is down between {' and '.join(pair)}"


def _check_health(world, skip):
    """All members but the skipped ones have quorum, and their links and their traffic work."""
    sim = world.sim
    listed = max(sim.daemons.values(), key=lambda daemon: daemon.version).votes
    nodes = [name for name in sim.daemons if name in listed and name not in skip]
    for name in nodes:
        if not sim.has_quorum(name):
            yield f"it is called healthy, and {name} has no quorum"
        if sim.is_disturbed(name):
            yield f"it is called healthy, and the writes of {name} stall"
    for (user, *pair), network in find_routes(sim, nodes).items():
        if not sim.seems_sound(network, *pair):
            yield f"it is called healthy, and {user} of {'-'.join(pair)} is on {network}, which fails"
    layout = world.pillar["layouts"][world.pillar["layout"]]
    needed = {link["network"] for link in layout["links"].values() if not link.get("optional")}
    for network, pair in itertools.product(sorted(needed), itertools.combinations(nodes, 2)):
        if not sim.alive(find_network(world, network), *pair):
            yield f"it is called healthy, and the link on {network} is down between {' and '.join(pair)}"


def find_network(world, name):
    """Return the simulator's name of a network of the pillar."""
    rows = [row["addresses"] for row in world.pillar["nodes"].values()]
    return next((world.sim.nets[addresses[name]] for addresses in rows if name in addresses), None)
