"""Corosync's traffic has all of /etc/pve/priv, so it enters no public network unencrypted, unless forced."""

import pytest
from pve_corosync.diagnosis import next_outage

from tests.support.simulator import simulation
from tests.support.simulator.protected_cluster import generate_pillar

pytestmark = pytest.mark.slow

FAILOVER = "salt-run corosync.failover"
FORCE = "force=crypto-off"


@pytest.fixture
def open_cluster(design_world, monkeypatch):
    """Return a function that opens an unencrypted cluster, whose status predicts the next outage."""

    def open_unencrypted(design="guide/2/generated", totem="secauth: off", has_layout=True):
        monkeypatch.setattr(simulation, "TEMPLATE", simulation.TEMPLATE.replace("secauth: on", totem))
        predict = next_outage.predict_outage
        world = design_world(design)
        undo.append(next_outage.predict_outage)
        next_outage.predict_outage = predict
        if not has_layout:
            del world.pillar["layouts"]["degraded"]
        world.nodes.sleep(600)
        return world

    undo = []
    yield open_unencrypted
    next_outage.predict_outage = undo[0]


def type_line(world, line):
    return world.type(line, [*world.sim.daemons])[-1]


def list_linked(world):
    return {
        world.sim.nets[row[name]] for name, node in world.sim.daemons.items() for row in node.links.values()
    }


def has_quorum(world):
    return all(map(world.sim.has_quorum, world.sim.daemons))


def set_down(world, *networks):
    world.sim.dead = {*networks}
    world.settle()
    world.nodes.sleep(60)


def let_watch(world, checks, pause_s):
    for _ in range(checks):
        world.run("corosync.watch_look")
        world.nodes.sleep(pause_s)


def read_last_mail(world):
    return world.nodes.mails[-1][1].get_content()


def find_forced_command(lines):
    (command,) = [line.strip() for line in lines if line.strip().startswith("salt") and FORCE in line]
    return command


@pytest.mark.parametrize("has_layout", [True, False])
@pytest.mark.parametrize("console", [None, "pve1"])
def test_a_failover_is_refused_and_status_prints_how_to_force_it(open_cluster, console, has_layout):
    world = open_cluster(has_layout=has_layout)
    set_down(world, "private")
    report = type_line(world, "salt-call --local corosync.apply degraded=True" if console else FAILOVER)
    assert report["retcode"] and list_linked(world) == {"private"}
    verdict = world.ask_status(console)
    assert verdict["command"] == ""
    type_line(world, find_forced_command(verdict["also"]))
    assert has_quorum(world)
    set_down(world)
    world.nodes.sleep(900)
    assert type_line(world, "salt-run corosync.failback")["retcode"] == 0
    assert list_linked(world) == {"private"}


@pytest.mark.parametrize("has_layout", [True, False])
def test_the_force_needs_no_layout(open_cluster, has_layout):
    world = open_cluster(has_layout=has_layout)
    set_down(world, "private")
    assert type_line(world, f"{FAILOVER} {FORCE}")["retcode"] == 0
    assert has_quorum(world)


@pytest.mark.parametrize("totem", ["secauth: off", "secauth: on\n  crypto_cipher: none"])
def test_an_edit_adds_no_public_link_by_a_run_or_by_highstate(open_cluster, totem):
    world = open_cluster(totem=totem)
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert type_line(world, "salt-run corosync.apply")["result"] == "refused"
    assert not all(row["result"] for row in world.highstate("pve1").values())
    assert list_linked(world) == {"private"}


@pytest.mark.parametrize("has_layout", [True, False])
@pytest.mark.parametrize(("totem", "retcode"), [("secauth: off", 1), ("secauth: on", 0)])
def test_status_and_the_probe_fail_before_the_outage(open_cluster, totem, retcode, has_layout):
    world = open_cluster(totem=totem, has_layout=has_layout)
    status = type_line(world, "salt-run corosync.status")
    assert (status["retcode"], type_line(world, "salt-run corosync.probe")["retcode"]) == (retcode, retcode)
    assert ("secauth: on" in " ".join(status["verdict"]["also"])) == bool(retcode)


@pytest.mark.parametrize("failover", ["auto", "degraded"])
def test_the_watch_mails_the_steps_to_encrypt_and_the_force_before_ha_resets(open_cluster, failover):
    world = open_cluster()
    if failover == "auto":
        world.pillar.update(generate_pillar(world, protect=True))
    world.pillar["watch"] = {"failover": failover}
    world.highstate("pve1"), world.highstate("pve2")
    let_watch(world, 3, 1900)
    assert "secauth: on" in read_last_mail(world)
    mailed, cut_at = len(world.nodes.mails), world.nodes.clock
    world.sim.dead = {"private"}
    world.settle()
    let_watch(world, 1, 10)
    assert len(world.nodes.mails) == mailed, "a fault that is shorter than the hold is worth no mail"
    let_watch(world, 1, 0)
    command = find_forced_command(read_last_mail(world).splitlines())
    assert world.nodes.clock - cut_at < 30
    let_watch(world, 6, 60)
    assert list_linked(world) == {"private"} and len(world.nodes.mails) == mailed + 1
    type_line(world, command)
    assert has_quorum(world)


def test_a_private_spare_network_needs_no_force(open_cluster):
    world = open_cluster("home lab/2/generated")
    set_down(world, *list_linked(world))
    assert type_line(world, FAILOVER)["retcode"] == 0
    assert has_quorum(world)


def add_public_link(world):
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert type_line(world, f"salt-run corosync.apply {FORCE}")["retcode"] == 0
    return world


@pytest.mark.parametrize(("totem", "retcode"), [("secauth: off", 1), ("secauth: on", 0)])
def test_a_public_link_that_runs_unencrypted_fails_status_and_is_mailed_once(open_cluster, totem, retcode):
    world = add_public_link(open_cluster(totem=totem))
    world.pillar["watch"] = {"failover": "auto"}
    world.highstate("pve1"), world.highstate("pve2")
    let_watch(world, 5, 1900)
    assert ["secauth: on" in mail.get_content() for _node, mail in world.nodes.mails] == [True] * retcode
    status = type_line(world, "salt-run corosync.status")
    assert (status["retcode"], "secauth: on" in status["verdict"]["text"]) == (retcode, bool(retcode))
    assert list_linked(world) == {"private", "public"}


def test_a_public_link_that_runs_already_hinders_no_failover(open_cluster):
    world = add_public_link(open_cluster())
    set_down(world, "private")
    assert type_line(world, FAILOVER)["retcode"] == 0
