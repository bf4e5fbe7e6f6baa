"""A rescue without its pillar goes by the newest good one, although nobody has refreshed the minions."""

import copy
import errno
import math
import pathlib
import shutil

import pytest
from pve_corosync.adapters import kept_pillar
from pve_corosync.node import files
from pve_corosync.pillar.digest import compute_digest

from tests.support.package_layout import REPO
from tests.support.simulator.failback_site import list_links
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def line():
    with open_watched_cluster("guide/2") as line:
        line.world.pillars.freeze()
        yield line


def delay_pillar(world, seconds):
    def compile_pillar(_minion):
        world.nodes.sleep(seconds)
        return {"corosync": copy.deepcopy(world.pillar), "vault": "a secret"}

    world.master_fields["pillar"] = compile_pillar


def check(world):
    return world.run("corosync.watch_look", minion="pve1.site.example")


def refresh(world):
    world.nodes.sleep(1)  # Salt dates a pillar in whole seconds
    for name in world.running:
        world.pillars.refresh(name)


def drop_backup_link(world):
    return world.pillar["layouts"]["degraded"]["links"].pop(1)


def fail_over(line):
    """Return the links after a typed failover in an outage."""
    line.cut_network("private")
    assert line.world.run("corosync.failover", "degraded")["retcode"] == 0
    return list_links(line.world)


def find_file(world):
    (path,) = pathlib.Path(world.cache).rglob(kept_pillar.FILE)
    return path


@pytest.mark.parametrize("watch", [{}, False], ids=["reports", "off"])
def test_a_watch_that_a_check_has_seen_disarmed_does_not_fail_over(line, watch):
    world = line.world
    world.pillar["watch"] = watch
    delay_pillar(world, 30)
    check(world)
    line.cut_network("private")
    check(world)
    assert line.is_unchanged


def test_a_pillar_that_arrives_during_the_hold_disarms_the_watch(line):
    line.world.pillar["watch"] = {}
    delay_pillar(line.world, 4)
    line.cut_network("private")
    check(line.world)
    assert line.is_unchanged


@pytest.mark.parametrize("command", ["watch_look", "watch", "status"])
def test_a_watch_that_was_seen_armed_fails_over_while_the_pillar_hangs(line, command):
    world = line.world
    policy = world.pillar.pop("watch")
    refresh(world)
    world.run("corosync.status")
    world.pillar["watch"] = policy
    world.run(f"corosync.{command}")
    assert "watch" not in world.pillars.get_own("pve1"), "a refresh would publish every pending edit"
    delay_pillar(world, math.inf)
    line.cut_network("private")
    check(world)
    assert not line.outsiders and line.now < 60


def test_a_skip_that_status_has_seen_counts():
    with open_watched_cluster("guide/3") as line:
        world = line.world
        world.pillars.freeze()
        world.power_off("pve3")
        world.pillar["skip"] = ["pve3"]
        delay_pillar(world, 3)
        world.run("corosync.status")
        delay_pillar(world, math.inf)
        assert fail_over(line)[0] == "public"


@pytest.mark.parametrize("fault", ["slow", "broken", "invalid"])
def test_an_edit_that_status_has_seen_counts(line, fault):
    world = line.world
    drop_backup_link(world)
    delay_pillar(world, 30 if fault == "slow" else 0)
    world.run("corosync.status")
    if fault == "broken":
        world.master_fields["pillar"] = lambda _minion: {"_errors": ["a tab in line 5"]}
    elif fault == "invalid":
        world.pillar["token"] = "soon"
    world.run("corosync.status")
    assert fail_over(line) == ["public"]


def test_a_refresh_outranks_the_masters_copy_also_if_it_reverts_an_edit(line):
    world = line.world
    link = drop_backup_link(world)
    assert world.run("corosync.apply")["retcode"] == 0
    world.pillar["layouts"]["degraded"]["links"][1] = link
    refresh(world)
    delay_pillar(world, math.inf)
    assert fail_over(line) == ["public", "private"]


def test_a_skip_that_was_previewed_taken_back_and_refreshed_leaves_no_node_out():
    with open_watched_cluster("guide/3") as line:
        world = line.world
        world.pillars.freeze()
        world.pillar["skip"] = ["pve3"]
        world.run("corosync.plan")
        del world.pillar["skip"]
        refresh(world)
        delay_pillar(world, 10)
        fail_over(line)
        assert not line.outsiders


def test_a_watch_that_was_armed_again_by_a_refresh_fails_over(line):
    world = line.world
    policy = world.pillar["watch"]
    world.pillar["watch"] = {}
    check(world)
    world.pillar["watch"] = policy
    refresh(world)
    delay_pillar(world, math.inf)
    line.cut_network("private")
    check(world)
    assert not line.outsiders


def test_a_highstate_does_not_make_the_nodes_old_copy_win(line):
    world = line.world
    drop_backup_link(world)
    world.run("corosync.status")
    world.nodes.sleep(5)
    world.highstate("pve1")
    delay_pillar(world, math.inf)
    assert fail_over(line) == ["public"]


def test_an_edit_counts_that_is_made_again_after_it_was_taken_back(line):
    world = line.world
    link = drop_backup_link(world)
    world.run("corosync.status")
    world.pillar["layouts"]["degraded"]["links"][1] = link
    refresh(world)
    drop_backup_link(world)
    world.run("corosync.status")
    delay_pillar(world, math.inf)
    assert fail_over(line) == ["public"]


@pytest.mark.parametrize(
    ("had", "answer", "is_newer"),
    [
        pytest.param("same", {"since": 2000}, False, id="its clock is ahead"),
        pytest.param("invalid", {"since": 500}, False, id="its old file stands in"),
        pytest.param("other", {"since": None, "is_good": False}, False, id="half compiled"),
        pytest.param("other", {"since": 2000}, True, id="from another master"),
    ],
)
def test_whose_copy_is_newer(had, answer, is_newer):
    kept = {"since": 1000, "digests": {"pve1": compute_digest(had)}, "pillar": "edited"}
    assert (
        kept_pillar.is_outdated(
            kept, "pve1", {"is_good": True} | answer | {"pillar": "same"}, lambda *_: None
        )
        is is_newer
    )


@pytest.mark.parametrize("slip", ["name", "node", "minions", "key"])
def test_a_pillar_that_does_not_fit_is_not_kept(line, slip):
    world, nodes = line.world, line.world.pillar["nodes"]
    before = find_file(world).read_text()
    if slip == "node":
        del nodes["pve2"]
    elif slip == "minions":
        nodes["pve1"]["minion"] = "pve2.site.example"
        nodes["pve2"]["minion"] = "pve1.site.example"
    else:
        world.pillar["cluster_name" if slip == "name" else "password"] = "other"
    world.run("corosync.status")
    assert find_file(world).read_text() == before


def test_the_file_is_private_has_no_other_key_and_is_written_once(line):
    world, path = line.world, find_file(line.world)
    path.unlink()
    delay_pillar(world, 1)
    check(world)
    text = path.read_text()
    check(world)
    assert path.read_text() == text and "secret" not in text and path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("text", ["{", '{"since": 1, "digests": {}, "pillar": {"nodes": 1}}'])
def test_the_nodes_copy_replaces_a_damaged_file(line, text):
    find_file(line.world).write_text(text)
    delay_pillar(line.world, math.inf)
    assert fail_over(line) == ["public", "private"]


def test_the_copy_that_0_13_0_has_kept_counts(line):
    folder = find_file(line.world).parents[1]
    shutil.copytree(REPO / "tests/compat/stored/16b393c2-pillar-master", folder, dirs_exist_ok=True)
    del line.world.pillar["watch"]  # as the nodes had it then
    line.world.pillars.cached = {}
    delay_pillar(line.world, math.inf)
    fail_over(line)
    assert "token: 5000" in line.sim.daemons["pve1"].cluster


def test_a_file_that_cannot_be_written_stops_no_rescue(line, monkeypatch):
    write, kept = files.write_json, str(find_file(line.world))

    def write_others(path, record):
        if path == kept:
            raise OSError(errno.ENOSPC, "No space left on device")
        write(path, record)

    monkeypatch.setattr(files, "write_json", write_others)
    drop_backup_link(line.world)
    assert fail_over(line) == ["public"]
