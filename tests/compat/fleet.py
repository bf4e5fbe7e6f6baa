"""Fail a cluster over whose pve2 has the code of another release, from today's master.

    python fleet.py FOLDER CHECKOUT syncs|fails

The last word says what becomes of a sync. Prints the report of ``corosync.failover degraded`` as JSON, with
the nodes' quorum and published addresses, and the functions that were called on pve2 before its sync.
"""

import hashlib
import importlib.util
import json
import pathlib
import sys

REPO = pathlib.Path(__file__).resolve().parents[2]


def main(folder, release, can_sync):
    """Cut the only link, and have the runner move the cluster."""
    from pve_corosync.adapters import master, salt_master
    from pve_corosync.node import files

    from tests.compat.situations import Cluster

    cluster = Cluster(folder, {"pve2": release})
    cluster.lab.cut("vrack")
    names = set(cluster.pillar["nodes"])

    called = []

    def begin(minion, fun, kwarg):
        """Salt's own functions for a sync need its file server, so they are played here."""
        called.extend([fun] if minion in cluster.trees else [])
        if fun == "cp.hash_file":
            served = (REPO / kwarg["path"].removeprefix("salt://")).read_bytes()
            value = {"hsum": hashlib.sha256(served).hexdigest(), "hash_type": "sha256"}
        elif fun == "state.show_top":
            value = {"base": ["corosync"]}
        elif fun == "saltutil.sync_all":
            value = {} if can_sync else "No space left on device"
        elif fun == "saltutil.refresh_modules":
            cluster.upgrade(minion)
            value = True
        else:
            return cluster.begin(minion, [(fun, kwarg)])
        return lambda: [{"return": value, "retcode": 0, "success": True}]

    def publish(_master, ids, fun, kwarg, wait, optional=(), on_response=None, **_kwargs):
        ends, events = {minion: begin(minion, fun, kwarg) for minion in ids}, {}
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
        "code": files.code(str(REPO / "_runners/corosync.py")),
    }
    master.Master.publish = publish
    salt_master.of = lambda runner: master.Master(runner["__opts__"], client=None, bus=None, **offered)
    spec = importlib.util.spec_from_file_location("runner", REPO / "_runners/corosync.py")
    runner = importlib.util.module_from_spec(spec)
    runner.__opts__ = {
        "cachedir": str(folder / "master"),
        "conf_file": "/nosuch",
        "pve_corosync": {"gather_timeout": 60},
    }
    runner.__context__, runner.__salt__ = {}, {}
    spec.loader.exec_module(runner)
    report = runner.failover("degraded")
    report["quorate"] = [cluster.lab.quorate(name) for name in sorted(names)]
    (members,) = cluster.begin("pve1", [("pmxcfs.members", {})])()
    report["published"] = {name: row["ip"] for name, row in members["return"]["nodelist"].items()}
    report["public"] = {name: row["addresses"]["public"] for name, row in cluster.pillar["nodes"].items()}
    report["called"] = called
    print(f"TOLD{json.dumps(report, default=str)}")


if __name__ == "__main__":
    sys.path[:0] = [str(REPO / "_utils"), str(REPO)]
    main(*map(pathlib.Path, sys.argv[1:3]), sys.argv[3] == "syncs")
