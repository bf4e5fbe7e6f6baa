"""What earlier releases stored opens with today's code."""

import fcntl
import itertools
import json
import os
import pathlib
import shutil
import time
import types

import pytest
from pve_corosync import conf
from pve_corosync.adapters import cluster_store, lookup
from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.highstate.enforced_layout import select_enforced_layout
from pve_corosync.masterless.node_request import build_node_request
from pve_corosync.messages import format_message
from pve_corosync.node import beacon_note, carrier_check, cluster_file, files, subprocesses, systemd_timer
from pve_corosync.plan import planner

from tests.support.builders import rules_world
from tests.support.builders.clusters import as_cluster
from tests.support.fakes._pve_world import REPO, put
from tests.support.fakes._two_nodes import members
from tests.support.incidents.world import COMMAND_S, Master
from tests.support.simulator.guest_cluster import GuestCluster

STORED = REPO / "tests/compat/stored"
RUNS = {
    "f11903f": {
        "20261218150904034750": ("degraded", "reached"),
        "20261218150928265522": ("degraded", "already"),
        "20261218150939007412": ("nominal", "reached"),
        "20261218151018898481": ("degraded", "reached"),
        "20261218151106852894": ("nominal", "refused"),
        "20261218151146105694": ("nominal", "reached"),
        "20261218151212851074": ("nominal", "refused"),
        "20261218151332952187": ("degraded", "broken off"),
    },
    "4a41133": {
        "20261218174603778913": ("nominal", "refused"),
        "20261218174617269105": ("degraded", "failed"),
        "20261218174633364773": ("degraded", "broken off"),
        "20261218175719598174": ("degraded", "reached"),
    },
    "06d0202": {
        "20261222045951522596": ("degraded", "reached"),
        "20261222050030373595": ("nominal", "refused"),
        "20261222050039119492": ("nominal", "reached"),
        "20261222050130789668": ("degraded", "broken off"),
    },
    "d549978": {
        "20261222073044611154": ("degraded", "reached"),
        "20261222073120691338": ("nominal", "reached"),
        "20261222073141763902": ("degraded", "broken off"),
    },
    "196f9fa": {
        "20261222150801336791": ("degraded", "reached"),
        "20261222150904437715": ("degraded", "reached"),
        "20261222151355545630": ("nominal", "refused"),
        "20261222151655754638": ("nominal", "reached"),
    },
    "00eaaa4f": {
        "20261225220035679667": ("nominal", "test"),
        "20261225220039637111": ("degraded", "done"),
        "20261225220101155320": ("degraded", "reached"),
        "20261225220121484134": ("nominal", "reached"),
        "20261225220201323404": ("degraded", "reached"),
        "20261225220220265339": ("degraded", "not true"),
        "20261225220302112868": ("degraded", "already"),
        "20261225220305993843": ("degraded", "not true"),
        "20261225220402375572": ("degraded", "already"),
    },
    "05c8d87c": {
        "20261225221154910720": ("degraded", "done"),
        "20261225221211051525": ("degraded", "reached"),
        "20261225221303193234": ("degraded", "already"),
    },
    "666b6ccf": {
        "20261226101610139801": ("degraded", "done"),
        "20261226101630342200": ("degraded", "reached"),
        "20261226101811315162": ("nominal", "reached"),
        "20261226101937169302": ("avoid-vrack-via-public", "reached"),
    },
    "de1d39f4": {
        "20261227233240715575": ("nominal", "reached"),
        "20261227234831000000": ("avoid-vrack-via-public", "reached"),
        "20261227235210000000": ("avoid-vrack-via-public", "reached"),
    },
    "e3d8b12a": {"20261229062120000000": ("avoid-vrack-via-public", "reached")},
    "e0095b53": {"20261230003234000000": ("avoid-vrack-via-public", "reached")},
    "e0095b53-later": {
        "20261230003234000000": ("avoid-vrack-via-public", "reached"),
        "20261230003405000000": ("avoid-vrack-via-public", "already"),
        "20261230003857000000": ("nominal", "reached"),
    },
    "e0095b53-rollback": {"20261218000000000002": ("nominal", "failed")},
    "6e979758": {"20261230171624000000": ("avoid-vrack-via-public", "reached")},
    "6e979758-later": {
        "20261230171624000000": ("avoid-vrack-via-public", "reached"),
        "20261230172045000000": ("avoid-vrack-via-public", "already"),
        "20261230173042000000": ("nominal", "broken off"),
        "20261230173324000000": ("nominal", "already"),
    },
    "6e979758-rollback": {"20261218000000000002": ("nominal", "failed")},
    "6e979758-outage": {"20261218000000000001": ("avoid-bulk+private-via-public", "reached")},
    "6e979758-recover": {"20261218000000000002": ("nominal", "broken off")},
    "9ce340a1": {
        "20261231114744000000": ("nominal", "reached"),
        "20261231114812000000": ("avoid-vrack-via-public", "reached"),
    },
    "9ce340a1-rollback": {"20261218000000000002": ("nominal", "failed")},
    "9ce340a1-displaced": {
        "20261218000000000001": ("nominal", "failed"),
        "20261218000000000003": ("degraded", "reached"),
    },
    "b0a412d9-timers": {"20261218000000000003": ("nominal", "done")},
    "b0a412d9-switch": {"20261218000000000001": ("avoid-bulk+private-via-public", "reached")},
    "b0a412d9-transfers": {"20261218000000000001": ("degraded", "reached")},
    "7ea02e5b-rejoin": {"20261218000000000003": ("nominal", "done")},
    "7ea02e5b-tasks": {"20261218000000000001": ("degraded", "failed")},
    "d35676fc-tasks": {"20261218000000000001": ("degraded", "refused")},
    "caf790a4-probe": {"20261218000000000001": ("nominal", "failed")},
    "caf790a4-pings": {"20261218000000000001": ("degraded", "reached")},
    "48aed272-ssh": {"20261218000000000001": ("degraded", "not true")},
}
#: the releases that have stored a guard, a stable period and journals on the nodes.
SINCE_0_7_0 = ["e0095b53", "6e979758"]
#: what the watch of a release had done, a moment after its last look.
WATCHED = {
    "4a41133": (1797616045.0, 1, 53, "degraded", "watch-paused"),
    "196f9fa": (1797952653.0, 1, 0, None, "watch-healthy"),
    "00eaaa4f": (1798236756.5, 1, 60, "degraded", "watch-paused"),
    "05c8d87c": (1798236800.0, 1, 0, None, "watch-run-under-way"),
    "666b6ccf": (1798280320.0, 2, 0, None, "watch-run-under-way"),
}


@pytest.fixture(params=RUNS)
def master(request, plain_world):
    """A master with the files that a release left; ``runs`` has what its journals tell."""
    world = plain_world()
    world.pillar["watch"] = {"failover": "degraded", "home": "auto"}
    state = pathlib.Path(world.cache, "pve-corosync")
    shutil.copytree(STORED / f"{request.param}-master", state)
    return types.SimpleNamespace(world=world, release=request.param, runs=RUNS[request.param], state=state)


def test_the_runs_of_an_earlier_release_are_in_the_journal(master):
    rows = master.world.run("corosync.journal", last=99)["runs"]
    assert {row["jid"]: (row["layout"], row["result"]) for row in rows} == master.runs
    for run in master.runs:
        lines = (master.state / f"prod/{run}.jsonl").read_text().splitlines()
        assert master.world.run("corosync.journal", jid=run)["runs"][0]["notes"] == [
            json.loads(line) for line in lines
        ]
        assert master.world.run("corosync.report", run)["text"].startswith("#")
        page = master.state / "page.html"
        assert master.world.run("corosync.report", run, str(page))["retcode"] == 0 and run in page.read_text()
    assert master.world.run("corosync.status")["cluster"] == "prod"


def test_the_watch_goes_on_with_what_an_earlier_release_knew(master):
    now, failovers, paused, goal, code = WATCHED.get(master.release, (1.8e9, 0, 0, None, None))
    master.world.nodes.sleep(now - master.world.now - COMMAND_S)
    index = lookup.read(master.state)
    result = master.world.run("corosync.watch")["watch"]
    assert (result["failovers"], result["paused_s"]) == (failovers, paused)
    assert (result["goal"] or {}).get("layout") == goal and (result["said"] or {}).get("code") == code
    if master.release in WATCHED:
        assert result["last"]["do"] in ("failover", "go-on") and result["last"]["time"] < now
        assert index == {"pve1": "prod", "pve2": "prod"}
    if (master.state / lookup.FLEET).exists() and master.release in WATCHED:
        assert (
            lookup.get(master.state, lookup.FLEET)
            == json.loads((master.state / lookup.FLEET).read_text())["clusters"]
            != {}
        )


NOW = "since", "until", "time", "started", "asked", "due"


def lay(node, release):
    """Put the files of a release below a node's root, as if it had written them a moment ago."""
    shutil.copytree(STORED / f"{release}-node", node.root, dirs_exist_ok=True)
    for path in node.root.glob("**/pve-corosync/**/*.json"):
        record = json.loads(path.read_text())
        times = [record[key] for key in NOW if record.get(key)]
        record |= {key: record[key] - times[0] + time.time() for key in NOW if record.get(key)}
        path.write_text(json.dumps(record))


def test_a_run_that_began_before_the_upgrade_is_seen_and_goes_on(pair, monkeypatch):
    run = "20261218150000000001"
    lay(pair.one, "4a41133")
    facts = pair.call("corosync.facts")
    assert (facts["busy"]["txn"], facts["busy"]["by"]) == (run, "root")
    assert facts["undo"]["undo"][0]["function"] == "ha_manager.arm"
    done = pair.call("corosync.outcome", run, 1)
    assert done["ok"] and done["seen"]["connected"] == {0: {"pve2": True}, 2: {"pve2": True}}
    assert [row["version"] for row in pair.call("corosync.backups")["corosync.conf.local"]] == [5]
    assert pair.call("corosync.rebuild_heard")["result"] == "begun"
    wanted = pair.call("corosync.rebuild_wanted", "aae654cb3be43646188ad66580b79bef")
    assert "not freshly installed" in wanted["text"], "it did ask"
    monkeypatch.setattr(files, "root", lambda: str(pair.one.root))
    assert beacon_note.read_note(377)["alive_for"] == {"pve2": {"2": 0.8}}
    pair.one.tool("systemctl", "exit 0")
    assert pair.call("corosync.disarm_back", run) == "nominal"
    assert pair.call("corosync.finish", run) is True


def test_what_196f9fa_left_on_a_node_is_seen_and_ended(pair):
    """A run, its way back and a firewall table, the last two waiting for a confirmation."""
    run, kept = "20261222150000000001", "20261222151655754638"
    lay(pair.one, "196f9fa")
    pair.one.tool("systemctl", "exit 0")
    pair.one.tool("nft", "exit 0")
    (pair.one.root / "etc/systemd/system").mkdir(parents=True)
    facts = pair.call("corosync.facts")
    assert (facts["busy"]["txn"], facts["back"]["txn"], facts["back"]["layout"]) == (run, kept, "degraded")
    assert (facts["undo"]["txn"], facts["undo"]["undo"][0]["function"]) == ("run9", "ha_manager.arm")
    assert pair.call("corosync.outcome", kept, 3)["seen"]["version"] == 36
    copies = pair.call("corosync.backups")
    assert [row["version"] for name in copies for row in copies[name]] == [35, 35]
    assert pair.call("corosync.rebuild_heard")["result"] == "begun"
    assert (
        "not freshly installed"
        in pair.call("corosync.rebuild_wanted", "257c7c4720861e29fa3e372b6f74e162")["text"]
    )
    table = pair.one.root / "etc/pve-corosync/firewall.nft"
    waiting = table.with_suffix(".nft.new").read_text()
    assert table.read_text() != waiting and pair.call("pve_firewall.confirm") is True
    assert table.read_text() == waiting
    assert pair.call("corosync.disarm_back", kept) == "degraded"
    assert pair.call("corosync.facts")["back"] is None and pair.call("corosync.finish", run) is True


def test_backups_of_the_first_release_come_first(pair):
    """Their names have no number."""
    name = "var/lib/pve-corosync/backups/corosync.conf.local"
    old = [str(pair.one.file(f"{name}.{year}0101T000000000000Z.0badcafe", "x")) for year in (2025, 2099)]
    pair.call("corosync.stage", "run1", [])
    copies = pair.call("corosync.backups")["corosync.conf.local"]
    assert [row["path"] for row in copies[:2]] == old and copies[2]["version"] == 5


def test_a_check_that_an_earlier_release_stored_is_not_repeated(pair):
    lay(pair.one, "4a41133")
    shutil.rmtree(pair.one.root / "run/pve-corosync")  # the run is over
    (pair.one.root / "var/lib/pve-corosync/undo.json").unlink()
    put(pair.one.pve / ".members", members())
    note = pair.one.root / "var/lib/pve-corosync/proof.json"  # it is of the same file without encryption
    digest = pair.call("corosync.facts")["local"]["sha256"]
    note.write_text(json.dumps(json.loads(note.read_text()) | {"sha256": digest}))
    assert pair.state("corosync.ring_layout", "links")["result"] is True
    assert pair.one.calls("ssh ") == [], "without the note, all nodes are asked"


def test_a_lock_that_a_process_left_before_the_upgrade_is_taken_over(pair):
    lay(pair.one, "4a41133")
    lock = pair.one.pve / "priv/lock/file-corosync_conf"
    lock.mkdir(parents=True)
    os.utime(lock, (time.time() - 30, time.time() - 30))
    text = (pair.one.pve / "corosync.conf").read_text()
    version = conf.parse(text).version
    newer = text.replace(f"config_version: {version}", f"config_version: {version + 1}")
    assert pair.one.salt.run(cluster_file.write, newer, timeout=60)["changed"]
    assert (pair.one.pve / "corosync.conf").read_text() == newer
    assert not lock.exists()


def test_a_rollback_pending_from_before_the_upgrade_is_reported_and_can_be_confirmed(pair):
    lay(pair.one, "cbbb383")
    pair.one.tool("systemctl", "exit 0")
    facts = pair.call("corosync.facts")["back"]
    assert (facts["txn"], facts["layout"]) == ("run1", "nominal")
    assert "back-awaited" in [item["code"] for item in pair.call("corosync.status")["findings"]]
    assert pair.call("corosync.disarm_back") == "nominal"
    assert pair.one.calls("systemctl stop pve-corosync-back.timer")
    assert pair.call("corosync.facts")["back"] is None and pair.call("corosync.disarm_back") is None


def test_a_rollback_pending_from_before_the_upgrade_is_carried_out(pair):
    """The timer of before starts today's code."""
    lay(pair.one, "cbbb383")
    ret = pair.call("corosync.go_back", "run1")
    assert (ret["result"], ret["layout"]) == ("already", "nominal"), ret
    assert pair.call("corosync.go_back", "run1") is None


def test_a_killed_run_with_a_pending_rollback_is_rolled_back_after_the_upgrade(pair):
    """The record of the way back has the pillar in it."""
    run = "20261222073141763902"
    lay(pair.one, "d549978")
    pair.one.tool("systemctl", "exit 0")
    facts = pair.call("corosync.facts")
    assert (facts["busy"]["txn"], facts["back"]) == (run, None), "it waits for no confirmation"
    assert pair.call("corosync.outcome", "20261222073120691338", 1)["ok"]
    path = pair.one.root / "run/pve-corosync/back.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | {"due": time.time() - 1}))
    pair.pillar = None  # what the timer starts compiles none
    ret = pair.call("corosync.go_back", run)
    assert (ret["result"], ret["layout"]) == ("already", "nominal"), ret


def test_a_rollback_whose_timer_a_reboot_has_ended_is_not_pending(pair):
    lay(pair.one, "cbbb383")
    before = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) - 60
    os.utime(pair.one.root / "var/lib/pve-corosync/back.json", (before, before))
    assert pair.call("corosync.facts")["back"] is None and pair.call("corosync.disarm_back") is None


@pytest.mark.parametrize(
    ("release", "layout"),
    [
        ("00eaaa4f", "degraded"),
        ("05c8d87c", "degraded"),
        ("e3d8b12a", "avoid-vrack-via-public"),
        *((release, "avoid-vrack-via-public") for release in SINCE_0_7_0),
        ("9ce340a1", "avoid-vrack-via-public"),
    ],
)
def test_a_planned_failover_of_an_earlier_release_is_known(pair, release, layout):
    lay(pair.one, release)
    reached = pair.call("corosync.facts")["reached"]
    assert (reached["layout"], reached["wanted"], reached["why"]) == (layout, "nominal", "ticket 4711")
    outcomes = sorted(pair.one.root.glob("var/lib/pve-corosync/outcomes/*.json"))
    assert outcomes
    for path in outcomes:
        run, number = path.stem.split("-")
        assert pair.call("corosync.outcome", run, int(number))["number"] == int(number)


@pytest.mark.parametrize(("release", "count"), [("e0095b53", 6), ("6e979758", 8), ("9ce340a1", 4)])
def test_every_field_of_a_stored_record_is_read(release, count):
    paths = sorted(STORED.glob(f"{release}-*/**/reached.json"))
    assert len(paths) >= count
    for path in paths:
        stored = json.loads(path.read_text())
        assert stored.items() <= LayoutRecord.read(stored).to_dict().items(), path


@pytest.mark.parametrize("release", SINCE_0_7_0)
def test_a_stored_change_is_seen_whole_and_its_guard_is_ended(pair, release, monkeypatch):
    for folder in ("run", "var"):
        shutil.copytree(
            STORED / f"{release}-node-midway" / folder, pair.one.root / folder, dirs_exist_ok=True
        )
    guard, stable = (
        json.loads((pair.one.root / path).read_text())
        for path in ("run/pve-corosync/guard.json", "var/lib/pve-corosync/stable.json")
    )
    facts = pair.call("corosync.facts")
    assert (facts["stable"], facts["damaged"]) == (stable, [])
    assert all(facts["guard"][key] == guard[key] for key in ("txn", "layout", "network", "address", "back"))
    monkeypatch.setattr(files, "root", lambda: str(pair.one.root))
    assert systemd_timer.GUARD.read_record() == guard
    assert pair.call("corosync.outcome", guard["txn"], 1)["ok"]
    assert [row["version"] for row in pair.call("corosync.backups")["corosync.conf.local"]] == [1, 2]
    pair.one.tool("systemctl", "exit 0")
    pair.one.tool("nft", "exit 0")
    pair.call("corosync.disarm_back")
    assert not pair.call("corosync.facts")["guard"]


@pytest.mark.parametrize("release", SINCE_0_7_0)
def test_the_stored_doubt_about_the_disks_of_a_rebuilt_node_lasts(pair, release):
    assert not pair.call("corosync.facts").get("disks_in_doubt")
    shutil.copytree(STORED / f"{release}-node-rebuilt", pair.one.root, dirs_exist_ok=True)
    assert pair.call("corosync.facts")["disks_in_doubt"]


def test_the_reload_that_0_8_0_has_left_open_is_still_due(pair):
    shutil.copytree(STORED / "6e979758-node-rebuilt", pair.one.root, dirs_exist_ok=True)
    assert pair.call("pve_node.services_due") == format_message("services-due/marked")


def test_the_notes_of_9ce340a1_are_read(pair, monkeypatch):
    shutil.copytree(STORED / "9ce340a1-node-notes", pair.one.root, dirs_exist_ok=True)
    assert [*pair.call("corosync.facts")["sent"].values()] == [10]
    monkeypatch.setattr(files, "root", lambda: str(pair.one.root))
    note = beacon_note.read_note(1024)
    assert (note["lost_pings"]["pve2"]["0"]["lost"], note["dead_for"]) == (20, {"pve2": {"1": 24}})


def test_the_note_of_b0a412d9_gives_up_its_step_and_no_other(monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(STORED / "b0a412d9-node-notes"))
    with carrier_check.watching_carrier("pve1", {}, "20261218000000000002", 2):
        subprocesses.run(["sleep", "1"])
    with carrier_check.watching_carrier("pve1", {}, "20261218000000000002", 1):
        with pytest.raises(carrier_check.CarrierFailed):
            subprocesses.run(["sleep", "20"])


def test_the_lock_of_a_recovery_of_9ce340a1_yields_to_a_failover(tmp_path):
    with open(shutil.copy(STORED / "9ce340a1-displaced-lock/lock", tmp_path)) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert cluster_store.yields_to_outage(cluster_store.read_lock_holder(str(tmp_path)))


@pytest.mark.parametrize("master", ["9ce340a1-displaced"], indirect=True)
def test_status_names_a_stored_recovery_that_was_displaced(master):
    assert "salt-run corosync.recover 200" in str(master.world.ask_status())


@pytest.mark.parametrize("folder", ["6e979758-recover-master", "9ce340a1-displaced-master"])
def test_the_recovery_that_an_earlier_release_has_begun_gives_ha_its_state_back(plain_world, folder):
    world = plain_world()
    world.jids = itertools.count(20261219000000000001)  # after those of the stored runs
    shutil.copytree(STORED / folder, pathlib.Path(world.cache, "pve-corosync"))
    cluster = GuestCluster()
    cluster.add_guest("200", "pve1", {"pve1": 60}, ha="stopped", state="disabled")
    managed = ManagedCluster(Master(world, ""), None)
    cluster.earlier = managed.read_unfinished_attempts("recover", "200")
    assert cluster.type("recover", "200")["result"] == "done"
    assert (cluster.resources["vm:200"]["state"], cluster.running) == ("started", {("200", "pve1")})


@pytest.mark.parametrize(
    "folder",
    [
        *(f"{release}-console/journals" for release in (*SINCE_0_7_0, "9ce340a1")),
        *(f"{release}-node-midway/var/lib/pve-corosync/journals" for release in SINCE_0_7_0),
    ],
)
def test_the_stored_journals_of_the_nodes_open_whole(plain_world, folder):
    world = plain_world()
    paths = sorted((STORED / folder).glob("*.jsonl"))
    for path in paths:
        own = pathlib.Path(world.cache, "nodes", path.stem.rpartition("-")[2])
        own.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, own)
    world.run("corosync.status")  # the master learns which minions are nodes
    listed = world.run("corosync.journal")["node_runs"]
    assert paths and sorted(row["jid"] for row in listed) == [path.stem for path in paths]
    for path in paths:
        (run,) = world.run("corosync.journal", jid=path.stem)["runs"]
        assert run["notes"] == [json.loads(line) for line in path.read_text().splitlines()]
        assert world.run("corosync.report", path.stem)["text"].startswith("#")


def test_highstate_leaves_the_derived_layout_of_666b6ccf_as_it_is(pair):
    lay(pair.one, "666b6ccf")
    pillar = json.loads((pair.one.root / "var/lib/pve-corosync/pillar.json").read_text())["pillar"]
    observed = rules_world.observed(text=(pair.one.pve / "corosync.conf").read_text())
    reached = pair.call("corosync.facts")["reached"]
    for name, facts in observed["nodes"].items():
        own = pillar["nodes"][name]["addresses"]
        facts |= {"reached": reached, "addresses": {net: [f"{address}/24"] for net, address in own.items()}}
    cluster = as_cluster(observed)
    request, record = select_enforced_layout(build_node_request(pillar, "pve1", "pve1"), cluster)
    assert (request.layout.name, record["why"]) == ("avoid-vrack-via-public", "ticket 4711")
    plan = planner.plan(cluster.toward(request.layout))
    assert plan.complete and not plan.steps


def test_a_failback_restores_the_datacenter_cfg_that_666b6ccf_changed(pair):
    lay(pair.one, "666b6ccf")
    (backup,) = pair.one.root.glob("var/lib/pve-corosync/backups/datacenter.cfg.*")
    answer = pair.call("pve_node.data_network", "nominal", "nominal", [], force=["primary-dead"])
    assert (pair.one.pve / "datacenter.cfg").read_bytes() == backup.read_bytes()
    assert "WORDproxy" not in json.dumps([answer, pair.call("corosync.facts"), pair.call("corosync.status")])


def test_the_noout_that_666b6ccf_set_is_reported_and_removed(pair):
    lay(pair.one, "666b6ccf")
    pair.one.tool("ceph", "exit 0")
    assert "ceph-noout" in [item["code"] for item in pair.call("corosync.status")["findings"]]
    assert pair.call("corosync.ceph_noout") == {"noout": []}
    (call,) = pair.one.calls("ceph ")
    assert "osd unset-group noout osd.0 osd.1" in call
