"""``tests/bench moves``: the seconds from Enter to the end, of a planned move and of three failovers.

One failover moves the node names; the other two need not, and are compared with it.
"""

import json
import os
import statistics
import time

from lab.cluster import MASTER, Lab, LabError, wait_for
from lab.seed import MORE_PILLAR

NEWEST_JOURNAL = "cat $(ls -t /var/cache/salt/master/pve-corosync/*/*.jsonl | head -1)"
WITH_NAMES = "failover: link and names"


def time_command(lab, *words):
    """Return the seconds that a command takes, and its journal with the seconds since Enter."""
    typed = time.time()
    result = lab.salt_run(*words)
    seconds = time.time() - typed
    if result.returncode:
        raise LabError(f"{words} failed: {result.stdout}{result.stderr}")
    rows = map(json.loads, lab.exec(MASTER, ["sh", "-c", NEWEST_JOURNAL]).stdout.splitlines())
    return seconds, [row | {"at": row["time"] - typed} for row in rows]


def set_pillar(lab, pillar):
    lab.write(MASTER, MORE_PILLAR, json.dumps(pillar))
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)


def cut_only_link(lab, network):
    lab.cut(network)
    wait_for(lambda: not any(lab.quorate(node) or lab.writable(node) for node in lab.nodes), 30)


def move_as_planned(lab):
    return time_command(lab, "corosync.apply", "degraded")


def lose_link_and_names(lab):
    cut_only_link(lab, "vrack")
    return time_command(lab, "corosync.failover")


def lose_migration(lab):
    lab.write("pve1", "/etc/pve/datacenter.cfg", "migration: secure,network=10.67.0.0/24\n")
    lab.cut("third")
    return time_command(lab, "corosync.failover", "avoid-third")


def lose_dedicated_link(lab):
    layout = {"links": {0: {"network": "third"}}, "primary": "vrack"}
    set_pillar(lab, {"corosync": {"layout": "dedicated", "layouts": {"dedicated": layout}}})
    lab.salt_run("corosync.apply", check=True)
    cut_only_link(lab, "third")
    timed = time_command(lab, "corosync.failover", "avoid-third-via-vrack")
    set_pillar(lab, {})
    return timed


CASES = {
    "planned move": move_as_planned,
    WITH_NAMES: lose_link_and_names,
    "failover: migration only": lose_migration,
    "failover: link only": lose_dedicated_link,
}


def print_profile(name, seconds, journal):
    print(f"\n{name}: {seconds:.2f} s")
    for row in journal:
        print(f"  {row['at']:6.2f}  {row['event']} {row.get('phase') or row.get('act') or ''}")
        for node, outcome in (row.get("outcomes") or {}).items():
            print(f"            {node}: {outcome.get('seconds')}")


def print_table(suite, runs, profile):
    """:param profile: also print the journal of each command."""
    times = {name: [] for name in CASES}
    with Lab(f"bench{os.getpid()}", suite=suite, networks=3) as lab:
        for _run in range(runs):
            for name, case in CASES.items():
                lab.reset()
                lab.wait_minions()
                seconds, journal = case(lab)
                times[name].append(seconds)
                if profile:
                    print_profile(name, seconds, journal)
    medians = {name: statistics.median(seconds) for name, seconds in times.items()}
    print(f"\n{suite}, {runs} runs, medians; two nodes; ratios to the failover that moves the names")
    for name, seconds in medians.items():
        print(f"{name:<26} {seconds:>6.1f} s {seconds / medians[WITH_NAMES]:>6.2f}")
