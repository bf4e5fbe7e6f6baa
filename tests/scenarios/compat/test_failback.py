"""A cluster that an earlier release left failed over stays so, and fails back whole."""

import contextlib
import functools
import json
import pathlib
import shutil
from unittest import mock

import pytest
from pve_corosync.masterless import rollback_timer
from pve_corosync.node import last_pillar, runs
from pve_corosync.tools import datacenter

from tests.support.incidents import rules
from tests.support.incidents.pillar_edits import add_ring
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world, open_world
from tests.support.simulator import simulation
from tests.support.simulator.simulated_daemon import NODEIDS
from tests.support.simulator.simulated_machine import HOSTS, Machine

pytestmark = pytest.mark.slow

STORED = pathlib.Path(__file__).resolve().parents[2] / "compat/stored"
NETS = {"vrack": "10.66.0.{}", "public": "198.51.10{}.10"}
LAYOUT = "avoid-vrack-via-public"
#: the releases that have ``failback: auto``
SINCE_0_7_0 = ["e0095b53", "6e979758", "9ce340a1"]
#: those of which a return under way is stored
WITH_RETURN = SINCE_0_7_0[:2]


def read_backup(node, name):
    return min(node.glob(f"var/lib/pve-corosync/backups/{name}.2*")).read_text()


def read_pillar(release):
    if release != "de1d39f4":
        return json.loads((STORED / f"{release}-pillar.json").read_text())
    pillar = json.loads((STORED / "de1d39f4-node/run/pve-corosync/back.json").read_text())["pillar"]
    del pillar["layouts"][LAYOUT]  # the target of a rollback, which the operator's pillar lacks
    return pillar


@pytest.fixture(params=["de1d39f4", "e3d8b12a", *SINCE_0_7_0])
def release(request):
    return request.param


@pytest.fixture
def node(request, release):
    """The folder with the files of pve1."""
    return STORED / f"{release}-{getattr(request, 'param', 'node')}"


@pytest.fixture
def world(release, node):
    """Both nodes have the stored files of pve1, and the master has its journals."""
    pillar = read_pillar(release)
    with mock.patch.dict(simulation.NETS, NETS, clear=True), mock.patch.dict(NODEIDS, {1: 1, 2: 2}):
        sim = simulation.Sim({0: "vrack"}, ["pve1", "pve2"])
        hosts = {name: row["addresses"]["public"] for name, row in pillar["nodes"].items()}
        for name, daemon in sim.daemons.items():
            pillar["nodes"][name]["minion"] = simulation.minion(name)
            daemon.cluster = (node / "etc/pve/corosync.conf").read_text()
            daemon.start(daemon.cluster)
            daemon.hosts, daemon.published = dict(hosts), hosts[name]
        with open_world(sim, pillar) as world:
            for name in ("datacenter.cfg", datacenter.RECORD, "firewall/cluster.fw"):
                sim.write_etc_pve("pve1", name, (node / "etc/pve" / name).read_text())
            for name in sim.daemons:
                world.nodes.reached[name] = json.loads(
                    (node / "var/lib/pve-corosync/reached.json").read_text()
                )
            shutil.copytree(STORED / f"{release}-master", pathlib.Path(world.cache, "pve-corosync"))
            world.nodes.sleep(world.nodes.reached["pve1"]["time"] + 600 - world.now)
            yield world


@pytest.fixture
def hosts_file(node, monkeypatch):
    """The bytes of /etc/hosts on pve1, of which the simulator keeps only the addresses."""
    file = bytearray((node / "etc/hosts").read_bytes())
    read, replace = Machine.read, Machine.replace

    def is_the_file(machine, path):
        return machine.name == "pve1" and path.removeprefix(machine.root) == HOSTS

    def read_bytes(machine, path, *more, **options):
        return bytes(file) if is_the_file(machine, path) else read(machine, path, *more, **options)

    def replace_bytes(machine, path, data, *more, **options):
        if is_the_file(machine, path):
            file[:] = data
            data = b"".join(line for line in data.splitlines(True) if b" pve" in line and b":" not in line)
            data = data.replace(b"pve1.lab.internal", b"").replace(b"pve2.lab.internal", b"")
        replace(machine, path, data, *more, **options)

    monkeypatch.setattr(Machine, "read", read_bytes)
    monkeypatch.setattr(Machine, "replace", replace_bytes)
    return file


def test_status_highstate_and_a_repeat_keep_the_failover(world, release):
    file = world.sim.daemons["pve1"].text
    report = world.run("corosync.status")
    assert report["in_force"] == [LAYOUT]
    if release not in SINCE_0_7_0:  # its work has no end
        assert report["planned"]["why"] == "ticket 4711"
    assert all(row["result"] for name in world.running for row in world.highstate(name).values())
    assert world.run("corosync.failover")["layout"] == LAYOUT
    assert (world.sim.daemons["pve1"].text, world.sim.daemons["pve1"].published) == (file, "198.51.101.10")


@pytest.mark.parametrize(
    "line", ["salt-run corosync.failback", "salt-call --local corosync.apply nominal names=True"]
)
def test_the_failback_restores_every_file(world, node, hosts_file, line):
    (report,) = world.type(line, ["pve1"])
    assert report["retcode"] == 0, report["summary"]
    files = world.sim.read_etc_pve("pve1")
    assert files["datacenter.cfg"] == read_backup(node, "datacenter.cfg") and datacenter.RECORD not in files
    assert files["firewall/cluster.fw"] == read_backup(node, "cluster.fw")
    assert hosts_file.decode() == read_backup(node, "hosts")
    for daemon in world.sim.daemons.values():
        assert daemon.links[0] == {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
        assert len(daemon.links) == len(world.pillar["layouts"]["nominal"]["links"])
        assert daemon.published == daemon.links[0][daemon.name]
    assert world.run("corosync.status")["in_force"] == ["nominal"]


@pytest.mark.parametrize("release", ["e3d8b12a", *SINCE_0_7_0])
def test_a_repeat_derives_the_layout_from_the_recorded_base(world):
    file = world.sim.daemons["pve1"].text
    world.pillar["layouts"]["nominal"]["links"]["0"]["pong_count"] = 3
    report = world.run("corosync.failover")
    assert (report["retcode"], report["layout"], world.sim.daemons["pve1"].text) == (0, LAYOUT, file)


def list_networks(world):
    """Return the networks that names, migration and replication use."""
    return set(rules.find_routes(world.sim, world.running).values())


def run_highstate(world):
    """Apply it on all nodes, and return the networks that are in use then."""
    assert all(row["result"] for name in world.running for row in world.highstate(name).values())
    return list_networks(world)


@pytest.mark.parametrize("release", SINCE_0_7_0)
def test_no_highstate_ends_stored_announced_work(world):
    for _day in range(2):
        assert run_highstate(world) == {"public"}
        world.nodes.sleep(86400)


@pytest.mark.parametrize("release", WITH_RETURN)
@pytest.mark.parametrize(("seconds", "network"), [(500, "public"), (600, "vrack")])
def test_the_wait_that_an_earlier_release_has_begun_counts(world, release, seconds, network):
    folder = STORED / f"{release}-node-waiting/var/lib/pve-corosync"
    stable = (folder / "stable.json").read_bytes()
    for name, daemon in world.sim.daemons.items():
        world.nodes.reached[name] = json.loads((folder / "reached.json").read_text())
        daemon.disk[runs.STABLE] = stable
    world.nodes.sleep(json.loads(stable)["since"] + seconds - world.now)
    assert run_highstate(world) == {network}


@pytest.mark.parametrize("release", WITH_RETURN)
@pytest.mark.parametrize("node", ["node-midway"], indirect=True)
@pytest.mark.parametrize("line", ["salt-run corosync.failback", "salt-call state.apply"])
def test_a_failback_that_an_earlier_release_began_is_finished(world, line):
    assert all(report["result"] == "reached" for report in world.type(line, ["pve1", "pve2"]))
    assert list_networks(world) == {"vrack"}
    assert [[*daemon.links] for daemon in world.sim.daemons.values()] == [[0], [0]]


@pytest.mark.parametrize("release", WITH_RETURN)
@pytest.mark.parametrize("node", ["node-midway"], indirect=True)
def test_a_failback_that_an_earlier_release_began_is_rolled_back_by_the_record_of_its_guard(world, node):
    guard = json.loads((node / "run/pve-corosync/guard.json").read_text())
    world.sim.dead = {guard["network"]}
    for name in world.running:
        functions = {"corosync.apply": functools.partial(world._get_minion(name).call, "corosync.apply")}
        assert not rollback_timer._roll_back(functions, guard["back"] | {"txn": guard["txn"]}, OSError)[
            "retcode"
        ]
    assert (world.run("corosync.status")["in_force"], list_networks(world)) == ([LAYOUT], {"public"})


@pytest.mark.parametrize("release", WITH_RETURN)
@pytest.mark.parametrize(
    ("folder", "design", "network"), [("relapse", "guide", "private"), ("unfinished", "recommended", "lan")]
)
def test_highstate_waits_ten_minutes_for_a_stored_record(release, folder, design, network):
    record = json.loads((STORED / f"{release}-{folder}/reached.json").read_text())
    with build_world(Sequence.parse(f"{design}/3/generated")) as world:
        world.pillar["failback"] = "auto"
        before = list_networks(world)
        world.run("corosync.failover", record["layout"])
        for name, own in world.nodes.reached.items():
            world.nodes.reached[name] = record | {"version": own["version"]}
        world.nodes.sleep(max(0, record["time"] - world.now))
        for _check in range(2):
            assert network not in run_highstate(world)
            world.nodes.sleep(400)
        assert run_highstate(world) == before


@pytest.mark.parametrize("release", ["e3d8b12a", *SINCE_0_7_0])
def test_the_failover_of_the_consoles_stays_until_the_failback(release):
    record = json.loads((STORED / f"{release}-console/reached.json").read_text())
    with build_world(Sequence.parse("guide/2/generated")) as world:
        world.run("corosync.failover")
        for name, own in world.nodes.reached.items():
            world.nodes.reached[name] = record | {"version": own["version"]}
        for words, network in (("degraded=True", "public"), ("nominal", "private")):
            (report,) = world.type(f"salt-call --local corosync.apply {words}", ["pve1"])
            assert (report["retcode"], list_networks(world)) == (0, {network})


@pytest.mark.parametrize("release", ["e3d8b12a", *SINCE_0_7_0])
def test_the_watch_fails_back_from_its_stored_state(release):
    stored = STORED / f"{release}-watch/watch.json"
    with build_world(Sequence.parse("guide/3/generated")) as world:
        world.pillar["watch"] = {"failover": "degraded", "home": "auto", "healthy_for": 60}
        world.run("corosync.failover")
        shutil.copy(stored, pathlib.Path(world.cache, "pve-corosync/prod"))
        world.nodes.sleep(json.loads(stored.read_text())["healthy"]["since"] - world.now)
        assert world.run("corosync.watch")["watch"]["failovers"] == 1
        for _check in range(4):
            world.run("corosync.watch_look")
            world.nodes.sleep(35)
        assert (world.watch_runs[0], list_networks(world)) == (("nominal", []), {"private"})


def replace_records(world, folder):
    """Give all nodes a record of 0.8.0 in place of their own."""
    record = json.loads((STORED / f"6e979758-{folder}/reached.json").read_text())
    for name, own in world.nodes.reached.items():
        world.nodes.reached[name] = record | {"version": own["version"]}


def test_a_stored_reason_of_an_outage_does_not_hold_the_failover():
    with build_world(Sequence.parse("guide/3/generated")) as world:
        world.pillar["failback"] = "auto"
        world.run("corosync.failover", why="work")
        assert run_highstate(world) == {"public"}
        replace_records(world, "reason")
        assert run_highstate(world) == {"private"}


def test_a_link_that_the_stored_record_lists_as_lowest_is_no_backup_link():
    with build_world(Sequence.parse("guide/3/generated")) as world:
        add_ring(world, "public")
        world.pillar["layouts"]["nominal"]["links"][1]["priority"] = 0
        assert world.run("corosync.apply")["result"] == "reached"
        replace_records(world, "lowest")
        del world.pillar["layouts"]["nominal"]["links"][1]
        assert world.run("corosync.status")["in_force"] == []
        for record in world.nodes.reached.values():
            record["lowest"] = []
        assert world.run("corosync.status")["in_force"] == ["nominal"]


def test_the_stored_last_good_pillar_with_durations_stands_in_during_an_outage():
    stored = (STORED / "6e979758-node-last-good" / last_pillar.PATH.lstrip("/")).read_bytes()
    with build_world(Sequence.parse("guide/2/generated")) as world:
        for daemon in world.sim.daemons.values():
            daemon.disk[last_pillar.PATH] = stored
        assert world.nodes.run_on_node("pve1", last_pillar.load) == json.loads(stored)
        world.pillar |= {"watch": {"failover": "auto"}, "token": "soon"}
        world.sim.dead = {"private"}
        policy = world.run("corosync.watch")["watch"]["policy"]
        assert (policy["hold"], policy["healthy_for"]) == (5, 7200)
        assert (world.run("corosync.failover")["retcode"], list_networks(world)) == (0, {"public"})


def list_slow_links(world):
    """Return the links that have the timers of ``leave_lossy_links``."""
    return [number for number, row in world.sim.daemons["pve1"].options.items() if "knet_pong_count" in row]


@pytest.mark.parametrize("release", ["9ce340a1"])
def test_the_failback_brings_the_timers_back_and_keeps_the_packet_size(world):
    assert world.run("corosync.failback")["retcode"] == 0
    assert list_slow_links(world) == [0] and "knet_mtu: 1280" in world.sim.daemons["pve1"].text


@contextlib.contextmanager
def open_two_rings(folder):
    """Yield a cluster with ``leave_lossy_links`` that runs a stored file, and has its record."""
    record = json.loads((STORED / folder / "reached.json").read_text())
    with build_world(Sequence.parse("recommended/3/generated")) as world:
        if record["derived"]:
            world.run("corosync.failover", record["layout"])
        world.pillar |= {"leave_lossy_links": True, "knet_mtu": 1280}
        for name, daemon in world.sim.daemons.items():
            daemon.cluster = (STORED / folder / "corosync.conf").read_text()
            daemon.start(daemon.cluster)
            world.nodes.reached[name] = record
        world.nodes.sleep(600)
        world.settle()
        yield world


def test_the_stored_timers_count_as_those_of_the_key():
    with open_two_rings("9ce340a1-timers") as world:
        file = world.sim.daemons["pve1"].text
        run_highstate(world)
        assert (world.sim.daemons["pve1"].text, list_slow_links(world)) == (file, [0])
        world.sim.dead = {"lan", "ring0", "ring1"}
        world.settle()
        assert (world.run("corosync.failover")["retcode"], list_slow_links(world)) == (0, [])


def test_a_stored_last_link_gets_its_timers_after_the_repair():
    with open_two_rings("9ce340a1-last-link") as world:
        assert list_slow_links(world) == []
        run_highstate(world)
        assert list_slow_links(world) == [0]


def test_the_stored_last_good_pillar_with_timers_stands_in_during_an_outage():
    stored = (STORED / "9ce340a1-node-last-good" / last_pillar.PATH.lstrip("/")).read_bytes()
    with open_two_rings("9ce340a1-last-link") as world:
        for daemon in world.sim.daemons.values():
            daemon.disk[last_pillar.PATH] = stored
        assert world.nodes.run_on_node("pve1", last_pillar.load) == json.loads(stored)
        world.pillar["token"] = "soon"
        world.sim.dead = {"ring0", "ring1"}
        world.settle()
        assert (world.run("corosync.failover")["retcode"], len(world.sim.partitions())) == (0, 1)


@pytest.mark.parametrize(("folder", "wait_s"), [("b0a412d9-lifted", 60), ("b0a412d9-waiting", 120)])
def test_the_watch_restores_the_timers_that_an_earlier_release_has_lifted(folder, wait_s):
    stored = json.loads((STORED / folder / "watch.json").read_text())
    with open_two_rings(folder) as world:
        world.pillar["watch"] = json.loads((STORED / folder / "pillar.json").read_text())["watch"]
        shutil.copy(STORED / folder / "watch.json", make_cluster_folder(world))
        assert world.now > stored["checked"]["time"]
        decision = world.run("corosync.watch_look")["decision"]
        assert (decision["code"], list_slow_links(world)) == ("watch-timers-wait", [])
        assert decision["again_in"] == pytest.approx(wait_s, abs=5)
        world.nodes.sleep(wait_s)
        assert world.run("corosync.watch_look")["result"] == "watch-restore-timers"
        assert list_slow_links(world) == [0]


def make_cluster_folder(world):
    folder = pathlib.Path(world.cache, "pve-corosync/prod")
    folder.mkdir(parents=True, exist_ok=True)
    return folder
