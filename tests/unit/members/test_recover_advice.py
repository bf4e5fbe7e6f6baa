"""Drawn guests, storages, copies, mounts and HA rules: an operator who follows the screens loses nothing.

The judge is the simulator's record of how new each copy really is, which no node reports.
"""

import collections
import random

import pytest
from pve_corosync.verification.receives import check_receives

from tests.support.simulator.guest_cluster import GuestCluster, disk, format_sections, get_storage
from tests.support.simulator.guest_commands import ATTACH, list_commands, type_command

NODES = ["pve1", "pve2", "pve5"]
REBUILT = "pve2"
STORAGES = list(ATTACH.values())
SURROUNDINGS = {"/srv/app": "mp0: /srv/app,mp=/app,shared=1\n", "vmbr7": "net0: name=eth0,bridge=vmbr7\n"}
NEWEST = 10**9


def draw_cluster(rng):
    """Return a cluster whose node pve2 was just reinstalled."""
    cluster = GuestCluster()
    for name in ("pve1", "pve5"):
        cluster.provided[name] = set(SURROUNDINGS)
    for vmid in ("200", "201", "202"):
        add_guest(cluster, rng, vmid)
    for storage in STORAGES:
        fate = rng.choice(["empty", "absent", "dormant", "dormant", "intact"])
        if fate in ("empty", "absent"):
            for volume in [name for name in cluster.pools[REBUILT] if get_storage(name) == storage]:
                cluster.delete(volume, REBUILT)
        if fate in ("absent", "dormant"):
            getattr(cluster, fate).add((REBUILT, storage))
    if rng.random() < 0.6 and not any(node == "pve5" for _vmid, node in cluster.running):
        cluster.dormant.add(("pve5", rng.choice(["tank", "tank", "thin", "bulk"])))
    return cluster


def add_guest(cluster, rng, vmid):
    """Add a guest that has run on one node. It may have replicas, and HA may have moved it since."""
    last = rng.choice([REBUILT, *NODES])
    folder = rng.choice(["lxc", "qemu-server"])
    disks = [disk(vmid, n, rng.choice(["tank"] * 4 + STORAGES)) for n in range(rng.randint(1, 2))]
    lines = [f"scsi{n}: {name}\n" for n, name in enumerate(disks)]
    lines += [line for line in SURROUNDINGS.values() if folder == "lxc" and rng.random() < 0.2]
    others = [name for name in NODES if name != last]
    ages = {name: rng.choice([60, 900, 10**7]) for name in others if rng.random() < 0.6}
    has_jobs = rng.random() < 0.8  # without them, the replicas were kept, and the source has no snapshot
    for volume in disks:
        replicas = ages if get_storage(volume) == "tank" else {}
        synced = cluster.begun - min(replicas.values()) if replicas and has_jobs else None
        cluster.pools[last][volume] = {"synced": synced, "is_written": get_storage(volume) == "tank"}
        cluster.versions[last, volume] = NEWEST
        for node, age in replicas.items():
            cluster.pools[node][volume] = {"synced": cluster.begun - age, "is_written": False}
            cluster.versions[node, volume] = NEWEST - age
            if age == 10**7 and rng.random() < 0.6:  # the guest ran there long ago
                cluster.pools[node][volume]["is_written"] = True
            elif last == REBUILT and rng.random() < 0.5:
                cluster.receives[node, volume] = rng.random() < 0.7
    is_managed = rng.random() < 0.7
    bare = [name for name in others if name not in ages]  # on a replica, HA would have started it
    home = rng.choice(bare) if is_managed and bare and rng.random() < 0.4 else last
    state = "error" if home != last else "freeze" if home == REBUILT else "started"
    cluster.add_guest(vmid, home, {}, folder, 0, state if is_managed else None, "".join(lines))
    for number, node in enumerate(ages if has_jobs else ()):
        cluster.replication[f"{vmid}-{number}"] = {"target": node, "source": home}
        if home == REBUILT and rng.random() < 0.15:
            cluster.replication[f"{vmid}-{number}"]["remove_job"] = "full"
    if is_managed and rng.random() < 0.7:
        add_rule(cluster, rng, [*cluster.resources][-1], home if state == "started" else rng.choice(NODES))


def add_rule(cluster, rng, service, second):
    """A running guest is on the best of the nodes that are online."""
    nodes = rng.choice([f"{REBUILT}:2,{second}:1", second]) if second != REBUILT else REBUILT
    name = service.replace(":", "")
    is_strict = int(rng.random() < 0.3)
    if rng.random() < 0.5:
        file, section = (
            "rules",
            {f"node-affinity:{name}": {"resources": service, "nodes": nodes, "strict": is_strict}},
        )
        if rng.random() < 0.3:
            avoided = ",".join(node for node in NODES if node not in nodes)
            section[f"node-affinity:{name}"] |= {"nodes": avoided, "affinity": "negative"}
    else:
        file, section = "groups", {f"group:{name}": {"nodes": nodes, "restricted": is_strict}}
        cluster.resources[service]["group"] = name
    cluster.texts[f"ha/{file}.cfg"] = cluster.texts.get(f"ha/{file}.cfg", "") + format_sections(section)


def follow(cluster, report, seen):
    """Type the commands for the first finding that has any; return whether there was one."""
    for item in report["findings"]:
        commands = list_commands(item["remedy"])
        if item["code"] == "rebuild-failback":
            commands = commands[:1]  # the other one is for the time when the node is ready
        key = (item["code"], item["data"].get("guest"), *commands)
        if commands and key not in seen:
            seen.append(key)
            for line, node in commands:
                type_line(cluster, line, node, seen)
            return True
    return False


def type_line(cluster, line, node, seen):
    if line.startswith("salt-run corosync.recover"):
        vmid, *words = line.split()[2:]
        recover(cluster, vmid, seen, **dict(word.split("=") for word in words))
    elif line in ATTACH:
        if type_command(cluster, line, node):  # it is gone, so it is created anew
            cluster.absent.discard((node, ATTACH[line]))
    elif not line.startswith("salt-run"):
        assert type_command(cluster, line, node) == "", line


def compare_copies(cluster, vmid):
    """Return the node that an operator chooses after a look into the guest's disks."""
    disks = cluster.list_disks(vmid)
    return max(NODES, key=lambda node: sum(cluster.versions.get((node, name), 0) for name in disks))


def recover(cluster, vmid, seen, force="", to=None):
    options = {"force": force.split(",") if force else [], "to": to}
    if to == "NODE":
        options["to"] = compare_copies(cluster, vmid)
    report = cluster.type("recover", vmid, test=True, **options)
    if not follow(cluster, report, seen) and not report["retcode"]:
        report = cluster.type("recover", vmid, **options)
        assert report["retcode"] or not cluster.list_receives(vmid, report["node"])
        for line, _node in list_commands(" ".join(report.get("next", ()))):
            type_command(cluster, line)


def play(seed):
    """Follow the screens in the manual's order: look and recover, then join. Return the codes acted on."""
    cluster = draw_cluster(random.Random(seed))
    volumes = {name for _node, name in cluster.versions}
    newest = {name: cluster.find_newest(name) for name in volumes}
    running = {vmid for vmid, _node in cluster.running}
    seen = []
    while follow(cluster, cluster.type("rebuild", test=True), seen):
        pass
    assert cluster.type("rebuild")["result"] == "rebuilt"
    for vmid in cluster.configs:
        recover(cluster, vmid, seen)
    cluster.wait(60)
    for item in check_receives(cluster.gather()[0]):  # status, after HA's own moves
        assert type_command(cluster, item["command"]) == ""
    cluster.expire_receives()

    assert not cluster.rolled_back
    assert {name: cluster.find_newest(name) for name in volumes} == newest, "the newest copy is gone"
    assert all(own == best for _vmid, _node, own, best in cluster.starts), "a start from an older copy"
    assert not cluster.interrupted and running <= {vmid for vmid, _node in cluster.running}
    return {code for code, *_rest in seen} | {"start" for _ in cluster.starts}


def test_following_the_screens_loses_no_data_and_stops_no_guest():
    reached = collections.Counter(code for seed in range(40) for code in play(seed))
    assert "recover-older" in reached
    assert {"start", "guest-disks-missing", "rebuild-failback", "rebuild-job-removal"} <= set(reached)


@pytest.mark.nightly
@pytest.mark.parametrize("first", range(40, 240, 100))
def test_following_the_screens_is_safe_in_more_clusters(first):
    for seed in range(first, first + 100):
        play(seed)
