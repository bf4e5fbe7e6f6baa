"""Fail a cluster over whose master and nodes have code of different releases.

    python fleet.py FOLDER MASTER PVE1 PVE2 [force=CODE]

MASTER, PVE1 and PVE2 are checkouts. Prints the report of ``corosync.apply degraded`` as JSON.
"""

import importlib.util
import json
import pathlib
import sys


def main(folder, tree, *nodes, force=None):
    """Cut the only link, and have a runner of the master's release move the cluster."""
    if (tree / "_utils/pve_corosync/adapters").is_dir():
        from pve_corosync.adapters import master, salt_master
    else:  # before 0.4.0
        from pve_corosync.ports import master, salt_master
    from tests.compat.situations import Cluster

    cluster = Cluster(folder, dict(zip(("pve1", "pve2"), nodes)))
    cluster.lab.cut("vrack")
    names = set(cluster.pillar["nodes"])

    def publish(_master, ids, fun, kwarg, wait, optional=(), heard=None, *_args, on_response=None, **_kwargs):
        on_response = on_response or heard  # its name in earlier releases
        ends, events = {minion: cluster.begin(minion, [(fun, kwarg)]) for minion in ids}, {}
        for minion, end in ends.items():
            (events[minion],) = end()
            if on_response:
                on_response(minion, events[minion])
        # up to 4a41133 with the id of the job, and who was silent
        is_recent = hasattr(master, "ManagedCluster") or hasattr(master, "JobPublisher")
        return events if is_recent else ("1", events, [])

    offered = {
        "accepted": lambda target, kind: names,
        "pillar": lambda minion: {"corosync": cluster.pillar},
        "fire": lambda data, tag: None,
        "jid": "20261222000000000001",
        "code": {"core": "another", "modules": "release"},
    }
    master.Master.publish = publish
    salt_master.of = lambda runner: master.Master(runner["__opts__"], client=None, bus=None, **offered)
    spec = importlib.util.spec_from_file_location("runner", tree / "_runners/corosync.py")
    runner = importlib.util.module_from_spec(spec)
    runner.__opts__ = {"cachedir": str(folder / "master"), "conf_file": "/nosuch", "pve_corosync": {}}
    runner.__context__, runner.__salt__ = {}, {}
    spec.loader.exec_module(runner)
    report = runner.apply("degraded", progress=False, force=force)
    report["quorate"] = [cluster.lab.quorate(name) for name in sorted(names)]
    print(f"TOLD{json.dumps(report, default=str)}")


if __name__ == "__main__":
    *places, force = [*sys.argv[1:], None][:5]
    places = [pathlib.Path(place) for place in places]
    repo = pathlib.Path(__file__).resolve().parents[2]
    sys.path[:0] = [str(places[1] / "_utils"), str(repo)]
    main(*places, force=force and force.partition("=")[2])
