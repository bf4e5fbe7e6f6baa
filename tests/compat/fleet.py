"""Fail a cluster over whose nodes have code of different releases, from today's master.

    python fleet.py FOLDER PVE1 PVE2

PVE1 and PVE2 are checkouts. Prints the report of ``corosync.apply degraded`` as JSON.
"""

import importlib.util
import json
import pathlib
import sys

REPO = pathlib.Path(__file__).resolve().parents[2]


def main(folder, *nodes):
    """Cut the only link, and have the runner move the cluster."""
    from pve_corosync.adapters import master, salt_master

    from tests.compat.situations import Cluster

    cluster = Cluster(folder, dict(zip(("pve1", "pve2"), nodes)))
    cluster.lab.cut("vrack")
    names = set(cluster.pillar["nodes"])

    def publish(_master, ids, fun, kwarg, wait, optional=(), on_response=None, **_kwargs):
        ends, events = {minion: cluster.begin(minion, [(fun, kwarg)]) for minion in ids}, {}
        for minion, end in ends.items():
            (events[minion],) = end()
            if on_response:
                on_response(minion, events[minion])
        return events

    offered = {
        "accepted": lambda target, kind: names,
        "pillar": lambda minion: {"corosync": cluster.pillar},
        "fire": lambda data, tag: None,
        "jid": "20261222000000000001",
        "code": {"core": "another", "modules": "release"},
    }
    master.Master.publish = publish
    salt_master.of = lambda runner: master.Master(runner["__opts__"], client=None, bus=None, **offered)
    spec = importlib.util.spec_from_file_location("runner", REPO / "_runners/corosync.py")
    runner = importlib.util.module_from_spec(spec)
    runner.__opts__ = {"cachedir": str(folder / "master"), "conf_file": "/nosuch", "pve_corosync": {}}
    runner.__context__, runner.__salt__ = {}, {}
    spec.loader.exec_module(runner)
    report = runner.apply("degraded", progress=False)
    report["quorate"] = [cluster.lab.quorate(name) for name in sorted(names)]
    print(f"TOLD{json.dumps(report, default=str)}")


if __name__ == "__main__":
    sys.path[:0] = [str(REPO / "_utils"), str(REPO)]
    main(*map(pathlib.Path, sys.argv[1:]))
