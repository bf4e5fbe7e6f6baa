"""What a program gets of this project, in many situations: reports with exit codes, answers of nodes, events,
lines of journals, metrics. :class:`Got` keeps the keys; values, and names that come from a cluster, are none.

``modelled`` asks nodes that are a model, in seconds. ``played`` fails a cluster over whose nodes have
simulated programs (``lab.simulated_node``), with the real functions of a node, each in a process of its own.
"""

import json
import os
import pathlib
import re
import stat
import sys
import types
from functools import partial

from lab.patience import patient
from tests.compat import effects
from tests.compat.job_server import JobServer

HERE = pathlib.Path(__file__).resolve().parent
REPO = HERE.parents[1]
#: what the names in a cluster look like: nodes, cards, networks, layouts, jobs, numbers, addresses, paths.
NAME = re.compile(r"pve\d|vrack0?|public0?|nominal|degraded|\d+ \w+|[\d:.-]+|vm:\d+|.*[/.].*|localhost")
#: the records of a report whose keys docs/programs.md lists.
RECORDS = ("findings", "verdict", "state", "phases", "checklist", "protection")


def keys(value, at="", depth=1):
    """Yield the keys in a value, as ``outer.inner``.

    ``name[].key`` is a key in an item of a list, and ``*`` any name.
    """
    if isinstance(value, dict) and depth:
        for key, inner in value.items():
            here = f"{at}.{'*' if NAME.fullmatch(str(key)) else key}".lstrip(".")
            yield here
            yield from keys(inner, here, depth - 1)
    elif isinstance(value, (list, tuple)):
        for inner in value:
            yield from keys(inner, f"{at}[]", depth)


class Got:
    """``parts``: ``{part: {name: {key}}}``.

    :param whose: before each name.
    """

    def __init__(self, whose=""):
        self.parts, self.whose = {}, whose

    def add(self, part, name, found):
        self.parts.setdefault(part, {}).setdefault(self.whose + name, set()).update(found)

    def report(self, name, report):
        """A report: its keys and those of its records, its result and its exit code."""
        records = {key: report[key] for key in RECORDS if key in report}
        self.add("reports", name, [*report, *keys(records, depth=2)])
        if "result" in report:
            self.add("reports", name, [f"result={report['result']}"])
        if "retcode" in report:
            self.add("exit codes", name, [str(report["retcode"])])
            assert report.get("findings") or not report["retcode"], f"{name} fails, and no finding says why"

    def metrics(self, text):
        for name, labels in re.findall(r"^(\w+)(?:\{(.*)\})? ", text, re.M):
            self.add("labels of metrics", name, re.findall(r'(\w+)="', labels))

    def events(self, fired, names):
        """Events of the master; those of a run are the lines of its journal.

        :param names: of the events of a run that are no text for the reader.
        """
        for tag, data in fired:
            kind, last = tag.split("/")[2], tag.rpartition("/")[2]
            if kind == "run":
                name = re.sub(r"step \d+", "step N", data["event"])
                name = "PART ended" if name not in names and name.endswith(" ended") else name
                self.add("lines of journals", name if name in names else "any other", data)
            else:
                name = last if last == "ended" else "CODE"
                self.add("data of events", f"corosync/CLUSTER/{kind}/{name}", data)


# ---- a model -----------------------------------------------------------------------------------------------

HOME, AWAY, CUT = {0: "vrack"}, {0: "public", 1: "vrack"}, {"vrack"}
BOTH_CUT = {"vrack", "public"}
DEGRADED, QUIET = {"layout": "degraded"}, {"progress": False}
#: name -> the links that run, the networks that are down, the function of the runner, its arguments
MODELLED = {
    "status": (HOME, (), "status", {}),
    "status_cut": (HOME, CUT, "status", {}),
    "status_token": (HOME, (), "status", {}),
    "fleet_healthy": (HOME, (), "fleet", {}),
    "fleet_cut": (HOME, CUT, "fleet", {}),
    "fleet_token": (HOME, (), "fleet", {}),
    "plan": (HOME, (), "plan", DEGRADED),
    "plan_cut": (HOME, CUT, "plan", DEGRADED),
    "plan_diff": (HOME, (), "plan", DEGRADED | {"diff": True}),
    "restart": (HOME, (), "plan", DEGRADED | {"strategy": "restart"}),
    "apply_test": (HOME, (), "apply", DEGRADED | {"test": True}),
    "apply_planned": (HOME, (), "apply", DEGRADED | QUIET),
    "apply_cut": (HOME, CUT, "apply", DEGRADED | QUIET),
    "apply_again": (AWAY, (), "apply", DEGRADED | QUIET),
    "apply_back": (AWAY, (), "apply", QUIET),
    "refused": (AWAY, CUT, "apply", QUIET),
    "verify": (HOME, (), "verify", {}),
    "verify_cut": (HOME, CUT, "verify", {}),
    "journal": (HOME, (), "journal", {}),
    "unknown": (HOME, (), "status", {"nosuch": 1}),
    "bad_layout": (HOME, (), "plan", {"layout": "nosuch"}),
    "no_cluster": (HOME, (), "status", {"cluster": "nosuch"}),
    "no_node": (HOME, (), "rebuild", {}),
    "watch_healthy": (HOME, (), "watch_look", {"minion": "pve1.site.example"}),
    "watch_cut": (HOME, CUT, "watch_look", {"minion": "pve1.site.example"}),
    "watch": (HOME, (), "watch", {}),
    "watch_paused": (HOME, (), "watch", {"pause": 60}),
    "status_away": (AWAY, (), "status", {}),
    "status_away_cut": (AWAY, CUT, "status", {}),
    "status_both_cut": (HOME, BOTH_CUT, "status", {}),
    "failover": (HOME, (), "failover", {}),
    "failover_cut": (HOME, CUT, "failover", {}),
    "failover_both_cut": (HOME, BOTH_CUT, "failover", {}),
    "failover_test": (HOME, CUT, "failover", {"test": True}),
    "failover_skip": (HOME, CUT, "failover", {"skip": "pve2"}),
    "failover_until": (HOME, (), "failover", {"until": "3h", "why": "ticket 4711"}),
    "failover_bad_until": (HOME, (), "failover", {"until": "soon"}),
    "failover_derived": (HOME, CUT, "failover", {"layout": "avoid-vrack-via-public"}),
    "failover_check_by_hand": (HOME, CUT, "failover", {}),
    "failover_check_fails": (HOME, CUT, "failover", {}),
    "failback": (AWAY, (), "failback", {}),
    "failback_cut": (AWAY, CUT, "failback", {}),
    "failback_nothing": (HOME, (), "failback", {}),
    "probe": (HOME, (), "probe", DEGRADED | QUIET),
    "probe_active": (AWAY, (), "probe", DEGRADED | QUIET),
    "probe_cut": (HOME, CUT, "probe", DEGRADED | QUIET),
    "probe_dead": (HOME, {"public"}, "probe", DEGRADED | QUIET),
    "ready": (HOME, (), "ready", {"node": "pve2"}),
    "ready_all": (HOME, (), "ready", {}),
    "ready_cut": (HOME, CUT, "ready", {"node": "pve2"}),
    "ready_nosuch": (HOME, (), "ready", {"node": "nosuch"}),
    "reboot_none": (HOME, (), "reboot", {}),
    "reboot_test": (HOME, (), "reboot", {"nodes": "pve2", "test": True}),
    "reboot_test_forced": (HOME, (), "reboot", {"nodes": "pve2", "test": True, "force": "reboot-quorum"}),
    "reboot_refused": (HOME, (), "reboot", QUIET | {"nodes": "pve2"}),
    "reboot_forced": (HOME, (), "reboot", QUIET | {"nodes": "pve2", "force": "reboot-quorum"}),
}


def modelled(folder, _patch, _runners, names):
    """Return what the runner says of nodes that are a model.

    :param names: see :meth:`Got.events`.
    """
    from tests.support.incidents.world import open_plain_world
    from tests.support.simulator.simulated_minion import load_folder

    got = Got()
    for name, (links, dead, function, given) in MODELLED.items():
        with open_plain_world(links=links, dead=dead) as world:
            # as when the record was made, all situations write one journal, which status reads
            world.cache, world.master_fields["jid"] = str(folder), "20261126000000000000"
            for runner in load_folder("_runners")[0]:  # corosync.journal needs no master
                runner.__opts__["cachedir"] = world.cache
            _prepare(world, name, function)
            report = world.run(f"corosync.{function}", **given)
            assert world.context["retcode"] == report["retcode"], f"{name}: an orchestration goes by that"
        got.report(name, report)
        got.events(world.events, names)
    _members(got)
    _beacon(got)
    _network_metrics(got)
    _occasional_metrics(got)
    effects.play_programs(got)
    return got


def _prepare(world, name, function):
    if function.startswith("watch"):
        world.pillar["watch"] = {"failover": "degraded", "hold": 2, "home": "auto"}
    if name.endswith("_token"):  # the pillar has changed, and nothing was applied yet
        world.pillar["token"] = 5000
    if name in ("apply_again", "status_away", "status_away_cut"):  # a run has moved only the links
        hosts = {node: row["addresses"]["vrack"] for node, row in world.pillar["nodes"].items()}
        for node, daemon in world.sim.daemons.items():
            daemon.hosts, daemon.published = dict(hosts), hosts[node]
    if name == "failover_check_by_hand":  # a last check fails that no run can repair
        units = {"corosync": "disabled", "pve-cluster": "enabled", "networking": "enabled"}
        world.sim.daemons["pve2"].next_boot = {"units": units}
    if function == "verify" or name == "failover_check_fails":
        world.nodes.corosync_exit_facts = lambda name, primary: ...  # no answer


def _members(got):
    """Add the reports on a node that comes back, and on one that leaves for good."""
    from tests.support.simulator import joining_cluster as rebuilt
    from tests.support.simulator import leaving_cluster as removed

    joining = rebuilt.Joining("quorum")
    joining.sim.harm("pve1", "the key is missing")  # the checks fail after the join, as they did then
    got.report("rebuild", rebuilt.rebuild(joining))
    got.report("remove", removed.remove(removed.leaving()))


def _network_metrics(got):
    """Add the labels of a node's metrics where a network that is in use has no link."""
    from tests.support.incidents.sequence import Sequence
    from tests.support.incidents.world import build_world

    with build_world(Sequence.parse("recommended/3/generated")) as world:
        (text,) = world.type("salt-call corosync.metrics", ["pve1"])
    got.metrics(text)


def _occasional_metrics(got):
    """Add the labels of the metrics that need counters, a QDevice, a watch, or an earlier run."""
    from pve_corosync.fleet import metrics
    from pve_corosync.pillar.config import load_config

    from tests.support.incidents.world import open_plain_world

    with open_plain_world() as world:
        world.run("corosync.failover", until="3h")
        facts = world.nodes.report_facts("pve1")
    facts["quorum"]["qdevice_votes"] = 1
    facts["orphaned_imports"] = 0
    link = f"knet.node{world.pillar['nodes']['pve2']['nodeid']}.link0"
    stats = ["srp.mcast_retx", "srp.mtt_rx_token", f"{link}.latency_max"]
    stats += [f"srp.{state}_token_lost" for state in metrics.TOTEM_STATES]
    facts["links"]["pve2"][0] |= {"pings": 1, "pongs": 1}
    run = {"layout": "nominal", "ok": True, "time": world.now}
    text = metrics.text(
        facts,
        load_config(world.pillar).layouts,
        "nominal",
        last=run,
        now=world.now,
        watch={"armed": True, "blocked": False, "looked": world.now},
        rehearsed=run,
        counters={f"stats.{key}": 1 for key in stats},
    )
    got.metrics(text)


def _beacon(got):
    """Add what the beacon of a node sends."""
    from _beacons import corosync as beacon

    look = {"state": "running", "quorate": False, "members": [], "nodes": ["pve1"], "links": {}, "local": 1}
    beacon.__salt__ = {beacon.LOOK: lambda counts: look | {"version": 1}}
    (event,) = beacon.beacon([{"interval": 1}])
    beacon._SEEN.clear()
    got.add("data of events", "salt/beacon/MINION/corosync/KIND", event)


# ---- simulated nodes ---------------------------------------------------------------------------------------

CAPTURES = REPO / "tests/captures"
#: programs of Proxmox VE whose texts were recorded: program and verb -> capture
RECORDED = {
    ("pvecm", "status"): "pvecm-status-two-nodes",
    ("pvecm", "nodes"): "pvecm-nodes-quorate",
    ("ha-manager", "status"): "ha-status-active",
}
#: what is asked of a node alone, with arguments.
ANSWERED = {
    "corosync.status": {},
    "corosync.plan": {"layout": "degraded"},
    "corosync.apply": {"layout": "degraded", "test": True},
    "corosync.backups": {},
    "corosync.check": {"conf": "totem {"},
    "corosync.device": {},
    "corosync.links": {},
    "corosync.proved": {},
    "corosync.quorum": {},
    "ha_manager.armed": {},
    "ha_manager.status": {},
    "pmxcfs.conf": {},
    "pmxcfs.members": {},
    "pmxcfs.state": {},
    "pve_certs.facts": {},
    "pve_certs.update": {},
    "pve_firewall.apply": {"test": True},
    "pve_firewall.remove": {},
    "pve_firewall.state": {},
    "pve_guests.list": {},
    "pvecm.drop_key": {"fingerprint": "SHA256:" + "a" * 43},
    "pvecm.nodes": {},
    "pvecm.status": {},
    "pvecm.updatecerts": {},
    "pvesr.list": {},
    "pvesr.path": {"target": "pve2"},
    "pvesr.probe": {"target": "pve2"},
    "pvesr.run": {"job": "100-0"},
    "pvesr.status": {},
}
#: before the names of what simulated nodes give.
NODES = "nodes: "
TO_DEGRADED = DEGRADED | QUIET
#: name -> function of the runner and its arguments, one after the other, on the way of a failover
PLAYED = {
    "fleet": ("fleet", {}),
    "probe": ("probe", TO_DEGRADED),
    "apply_confirmed": ("apply", TO_DEGRADED | {"confirm": 600}),
    "confirm": ("confirm", {}),
    "move_primary": ("move_primary", TO_DEGRADED),
    "update_certs": ("update_certs", TO_DEGRADED),
    "reload_services": ("reload_services", TO_DEGRADED),
    "replicate": ("replicate", TO_DEGRADED),
    "verify_full": ("verify", DEGRADED | {"full": True}),
    "journal_run": ("journal", {"last": 1}),
    "report": ("report", {}),
    "restart_test": ("restart", QUIET | {"test": True}),
    "rebuild_refused": ("rebuild", QUIET | {"node": "nosuch"}),
    "remove_refused": ("remove", QUIET | {"node": "pve2"}),
    "device_none": ("device", QUIET),
    "many": ("many", QUIET | {"clusters": "prod", "orchestration": "failover"}),
    "pillar": ("pillar", {}),
    "about": ("about", {}),
    "ready": ("ready", {"node": "pve2"}),
    "reboot_test": ("reboot", {"nodes": "pve2", "test": True}),
}


class Cluster:
    """Two simulated nodes without a daemon of Salt's; each call is a process of its own.

    :param trees: ``{node: checkout of the release that it has}``, today's if it has none.
    """

    def __init__(self, folder, trees=()):
        from lab.simulated import Lab
        from lab.simulated_node import world

        lab = self.lab = Lab(python=sys.executable)
        lab.folder, lab._keeper = folder, types.SimpleNamespace(environment={})
        lab.world = world.ClusterState(str(folder))
        lab._configure()
        lab.begin()
        addresses = lab.world.read()["addresses"]
        self.pillar = {
            "cluster_name": "prod",
            "nodes": {
                node: {"nodeid": n, "addresses": addresses[node]} for n, node in enumerate(addresses, 1)
            },
            "layouts": {
                "nominal": {"links": {0: {"network": "vrack"}}, "primary": "vrack"},
                "degraded": {
                    "links": {0: {"network": "public"}, 1: {"network": "vrack"}},
                    "primary": "public",
                },
            },
            "layout": "nominal",
        }
        for node in lab.nodes:
            (folder / node / "root/etc/systemd/system").mkdir(parents=True, exist_ok=True)
        self.trees = dict(trees)
        self.servers = {node: JobServer(node, partial(self._load_functions, node)) for node in lab.nodes}

    def upgrade(self, node):
        """Give a node today's code."""
        del self.trees[node]
        self.servers[node] = JobServer(node, partial(self._load_functions, node))

    def record(self):
        """Have programs print what the real ones did."""
        for (program, verb), capture in RECORDED.items():
            text = (CAPTURES / f"{capture}.txt").read_text().split("--stdout--\n")[1].split("--stderr--")[0]
            path = self.lab.folder / "pve1/bin" / program
            if not path.with_suffix(".sim").exists():
                path.rename(path.with_suffix(".sim"))
                self._program("pve1", program, 'exec "$0.sim" "$@"')
            case = f"if [ \"$1\" = {verb} ]; then cat <<'END'\n{text}END\nexit 0\nfi"
            body = path.read_text().split("\n", 1)[1]
            self._program("pve1", program, f"{case}\n{body}")

    def _program(self, node, name, body):
        path = self.lab.folder / node / "bin" / name
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(path.stat().st_mode | stat.S_IXUSR)

    def begin(self, node, calls):
        """Begin to call functions on a node; return what waits for ``[return event]``."""
        return self.servers[node].start_job(calls)

    def _load_functions(self, name):
        """In the process of the node."""
        import salt.config
        import salt.loader

        from lab.simulated_node import network
        from lab.simulated_node.process import Node

        node = Node(self.lab.world, name)
        os.environ.update(node.environment())
        network.enter(node)
        sys.executable = f"{node.programs}/python3"
        tree = self.trees.get(name, REPO)
        sys.path = [path for path in sys.path if not path.endswith("_utils")]
        for module in [module for module in sys.modules if module.partition(".")[0] == "pve_corosync"]:
            del sys.modules[module]
        opts = dict(salt.config.DEFAULT_MINION_OPTS) | {
            "id": name,
            "cachedir": f"{node.root}/cache",
            "extension_modules": f"{node.root}/cache/extmods",
            "conf_file": f"{self.lab.folder}/{name}/minion",
            "module_dirs": [f"{tree}/_modules"],
            "utils_dirs": [f"{tree}/_utils"],
            "file_client": "local",
            "grains": {},
            "pillar": {"corosync": self.pillar},
            "pve_corosync": {"root": node.root},
        }
        return salt.loader.minion_mods(opts, utils=salt.loader.utils(opts))


def played(folder, patch, runners, names):
    """Return what the runner and the nodes say on the way of a failover."""
    from pve_corosync.adapters import master, salt_master
    from pve_corosync.api import settings
    from pve_corosync.fleet import parallel_runs
    from pve_corosync.node import files

    got, cluster, fired = Got(NODES), Cluster(folder), []
    nodes = set(cluster.pillar["nodes"])

    class Master(master.Master):
        def publish(self, ids, fun, kwarg, wait, optional=(), on_response=None, **_kwargs):
            ends, events = {minion: cluster.begin(minion, [(fun, kwarg)]) for minion in ids}, {}
            for minion, end in ends.items():
                (events[minion],) = end()
                got.add("answers", fun, keys(events[minion]["return"]))
                if on_response:
                    on_response(minion, events[minion])
            return events

    def of(runner):
        return Master(
            runner["__opts__"],
            client=None,
            bus=None,
            accepted=lambda target, kind: nodes & set(target) if kind == "list" else nodes,
            pillar=lambda minion: {"corosync": cluster.pillar},
            fire=lambda data, tag: fired.append((tag, json.loads(json.dumps(data, default=str)))),
            jid=f"{20261222000000000000 + len(fired)}",
            code=files.code(runner["__file__"]),
        )

    patch.setattr(salt_master, "of", of)
    patch.setattr(parallel_runs, "command", lambda *_words: ["true"])
    patch.setattr(settings, "FACTS_S", patient(10))
    for name, (function, given) in PLAYED.items():
        runner = next(runner for runner in runners if hasattr(runner, function))
        runner.__context__, runner.__salt__ = {}, {}
        runner.__opts__ = {
            "cachedir": str(folder / "master"),
            "conf_file": "/nosuch",
            "pve_corosync": {"gather_timeout": 60},
        }
        got.report(name, getattr(runner, function)(**given))
    got.events(fired, names)
    cluster.record()
    calls = [*ANSWERED.items(), ("corosync.metrics", {})]
    for (function, _given), event in zip(calls, cluster.begin("pve1", calls)()):
        assert event["success"], (function, event["return"])
        got.add("answers", function, keys(event["return"]))
    got.metrics(event["return"])
    return got
