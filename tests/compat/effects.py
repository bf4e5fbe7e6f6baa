"""What the calls of a program do to a cluster. Names and exit codes can stay while that changes.

Each program is played on a simulated cluster, and the cluster itself is read after every call.
"""

import copy
import re

import yaml

SINGLE_PHASES = "; ".join(
    f"salt-run corosync.{name}" for name in ("move_primary", "update_certs", "reload_services", "verify")
)
#: name -> the cluster, as ``tests.support.incidents.sequence`` writes it, and what happens to it
PROGRAMS = {
    "failover and failback": (
        "guide, migration network/2/generated",
        "cut private; salt-run corosync.failover; repair; salt-run corosync.failback",
    ),
    "apply moves only the links": (
        "guide/2/generated",
        "salt-run corosync.apply degraded; salt-run corosync.apply nominal",
    ),
    "previews": (
        "guide/2/generated",
        "salt-run corosync.plan degraded; salt-run corosync.failover test=True; salt-run corosync.probe",
    ),
    "a failback is refused while the network is down": (
        "guide/2/generated",
        "cut private; salt-run corosync.failover degraded; salt-run corosync.failback",
    ),
    "a failover chooses its layout": (
        "recommended/3/generated",
        "cut lan; salt-run corosync.failover; repair; salt-run corosync.failback",
    ),
    "degraded beside a second ring": (
        "recommended/3/generated",
        "salt-run corosync.failover degraded; salt-run corosync.failback",
    ),
    "the consoles fail over and return": (
        "guide, migration network/2/generated",
        "cut private; salt-call --local corosync.apply degraded degraded=True; repair;"
        " salt-call --local corosync.apply nominal",
    ),
    "the consoles return without a layout": (
        "guide/2/generated",
        "cut private; salt-call --local corosync.apply degraded degraded=True; repair;"
        " salt-call --local corosync.apply degraded=True; salt-call --local corosync.apply degraded=True;"
        " salt-call --local corosync.apply; salt-call --local corosync.failback",
    ),
    "the consoles follow the pillar's layout": (
        "guide/2/generated",
        "cut private; layout degraded; salt-call --local corosync.apply degraded=True; repair;"
        " layout nominal; salt-call --local corosync.apply",
    ),
    "salt-ssh fails over on all nodes, and returns on one": (
        "guide/2/generated",
        "cut private; salt-ssh -L pve1,pve2 corosync.apply degraded degraded=True;"
        " repair; salt-ssh pve1 corosync.apply nominal",
    ),
    "an unrelated pillar file does not compile": (
        "guide/2/generated",
        "salt-run corosync.status; break another file; salt-run corosync.status; salt-run corosync.plan;"
        " salt-run corosync.failover degraded; salt-run corosync.failback force=pillar-render",
    ),
    "the pillar does not compile": (
        "guide/2/generated",
        "salt-run corosync.status; break the pillar; salt-run corosync.failover degraded; cut private;"
        " salt-run corosync.failover",
    ),
    "one node has a firewall key of its own": (
        "guide/2/generated",
        "override pve2 firewall:ssh open; salt-run corosync.failover until=2h;"
        " salt-run corosync.failback test=True; salt-run corosync.failback",
    ),
    "one node's highstate would undo a run": (
        "guide/2/generated",
        "override pve2 layout degraded; salt-run corosync.plan; salt-run corosync.apply;"
        " salt-run corosync.apply force=pillar-conflict",
    ),
    "a storage server is off": (
        "guide/2/generated",
        "inactive backup,iso; salt-run corosync.status; inactive backup,images; salt-run corosync.status",
    ),
    "highstate adds a ring during a derived failover": (
        "recommended/3/generated",
        "cut lan; salt-run corosync.failover; ring bulk; highstate",
    ),
    "failback: auto ends a failover": (
        "guide/2/generated",
        "set failback auto; cut private; salt-run corosync.failover; highstate; repair; highstate",
    ),
    "failback: auto ends a failover that got its reason in the outage": (
        "guide/2/generated",
        "set failback auto; cut private; salt-run corosync.failover why=outage; repair; highstate",
    ),
    "failback: auto leaves announced work": (
        "guide/2/generated",
        "set failback auto; salt-run corosync.failover why=work; highstate; cut private; repair; highstate;"
        " salt-run corosync.failback",
    ),
    "the watch ends its failover although a reason was added": (
        "guide/2/generated",
        "set failback auto; set watch {failover: auto, home: auto, healthy_for: 10}; cut private;"
        " salt-run corosync.watch_look; salt-run corosync.failover why=ticket; repair;"
        " salt-run corosync.watch_look",
    ),
    "highstate returns on one node, and single phases do the rest": (
        "guide/2/generated",
        f"salt-run corosync.failover; set failback auto; highstate pve1; {SINGLE_PHASES}",
    ),
    "salt-ssh returns on one node, and single phases do the rest": (
        "guide/2/generated",
        f"salt-run corosync.failover; salt-ssh pve1 corosync.apply nominal names=True; {SINGLE_PHASES}",
    ),
    "a failback from a link of priority 0 keeps a backup link": (
        "guide/2/generated",
        "priority degraded 1 0; salt-run corosync.failover; set failback auto; highstate pve1;"
        " highstate pve2",
    ),
    "highstate keeps a failover, and follows the pillar": (
        "guide/2/generated",
        "cut private; salt-run corosync.failover; repair; highstate; layout degraded; highstate;"
        " layout nominal; highstate",
    ),
    "a rebuild goes on although a container's device is not confirmed": (
        "guide/3/generated",
        "reinstall pve3; container prefers nas dev0:/dev/net/tun; salt-run corosync.rebuild pve3",
    ),
    "a rebuild is refused for a container's local disk, and not for shared LVM": (
        "guide/3/generated",
        "reinstall pve3; container prefers tank; salt-run corosync.rebuild pve3; container balanced san;"
        " salt-run corosync.rebuild pve3",
    ),
    "highstate fails for an invalid pillar once the failover is finished": (
        "guide/2/generated",
        "keep; set failback Auto; cut private; salt-run corosync.apply degraded; highstate; repair;"
        " highstate",
    ),
    "the master and the consoles fail over although the pillar is invalid": (
        "guide/2/generated",
        "keep; set token soon; cut private; salt-call --local corosync.apply degraded=True;"
        " salt-run corosync.failover; repair; salt-run corosync.failback",
    ),
    "an invalid pillar stops the watch only if it turns it off": (
        "guide/2/generated",
        "set watch {failover: auto}; keep; cut private; set watch {failover: off};"
        " salt-run corosync.watch_look; set watch false; set token soon; salt-run corosync.watch_look;"
        " set watch {failover: auto}; salt-run corosync.watch_look",
    ),
}
DIFF = re.compile(r"^@@ ", re.M)


def play_programs(got):
    """Add the effects of all programs to a ``situations.Got``, with their reports and the states' changes."""
    from tests.support.incidents.sequence import Sequence
    from tests.support.incidents.world import build_world

    for name, (cluster, lines) in PROGRAMS.items():
        with build_world(Sequence.parse(cluster)) as world:
            for number, line in enumerate(map(str.strip, lines.split(";")), 1):
                if line.startswith(("salt-", "highstate")):
                    outcome = _call(world, line, got, name)
                    got.add("effects", f"{name}, {number}: {line}", [outcome, *describe_cluster(world.sim)])
                else:
                    _happen(world, *line.split())


def describe_cluster(sim):
    """Yield who has quorum, the networks of the links, and those of names, migration and replication."""
    from tests.support.incidents import rules

    quorate = rules.list_quorate(sim)
    yield f"quorum on {', '.join(sorted(quorate)) or 'no node'}"
    for daemon in sim.daemons.values():
        for number, addresses in daemon.links.items():
            yield from (f"link {number} on {sim.nets[address]}" for address in addresses.values())
    for (user, *_pair), network in rules.find_routes(sim, quorate).items():
        yield f"{user} on {network}"


def _call(world, line, got, program):
    """Type a line, on all nodes unless it names some; return how the last call ended."""
    from tests.support.simulator.salt_ssh import type_over_ssh

    nodes = list(world.sim.daemons)
    if not line.startswith("highstate"):
        report = (type_over_ssh(world, line) if line.startswith("salt-ssh") else world.type(line, nodes))[-1]
        if "choice" in report:
            got.add("reports", program, ["choice"])
        return f"exit code {report['retcode']}"
    results = [row for node in line.split()[1:] or nodes for row in world.highstate(node).items()]
    for state, result in results:
        diffs = result["changes"].get("diff", {}) if state.startswith("corosync.") else {}
        assert all(map(DIFF.search, diffs.values())), f"every key of changes:diff holds a diff: {diffs}"
        got.add("changes of states", state, [*result["changes"], *["diff.cluster"] * ("cluster" in diffs)])
    return "failed" if any(not result["result"] for _state, result in results) else "succeeded"


def _happen(world, event, *words):
    from pve_corosync.node import last_pillar
    from pve_corosync.pillar.digest import compute_digest

    from tests.support.incidents.ha_container import add_container
    from tests.support.incidents.pillar_edits import add_ring
    from tests.support.incidents.reinstallation import reinstall
    from tests.support.simulator.node_pillars import override_pillar

    if event == "layout":
        world.pillar["layout"] = words[0]
    elif event == "set":
        world.pillar[words[0]] = yaml.safe_load(" ".join(words[1:]))
    elif event == "priority":
        layout, link, priority = words
        world.pillar["layouts"][layout]["links"][int(link)]["priority"] = int(priority)
    elif event == "ring":
        add_ring(world, words[0])
    elif event == "override":
        override_pillar(world, *words)
    elif event == "keep":  # the nodes store the pillar as their last good one
        for name in world.sim.daemons:
            world.nodes.run_on_node(name, last_pillar.save, world.pillar, compute_digest(world.pillar))
    elif event == "reinstall":
        reinstall(world, words[0])
    elif event == "guest":
        vmid, node = words
        world.nodes.guests = world.nodes.guests | {f"{node}/qemu-server/{vmid}.conf": "0"}
    elif event == "container":
        add_container(world, *words)
    elif event == "inactive":
        world.sim.storage_cfg = f"nfs: nas\n\tserver 192.0.2.50\n\tcontent {words[0]}\n"
        usual = world.nodes.corosync_exit_facts
        world.nodes.corosync_exit_facts = lambda name, primary: (
            usual(name, primary) | {"storages": {"nas": False}}
        )
    elif event == "break":
        left = {"corosync": world.pillar} if words[0] == "another" else {}
        world.master_fields["pillar"] = lambda minion: copy.deepcopy(left) | {"_errors": ["no such SLS"]}
    else:
        world.sim.dead = set(words)
        world.settle()
