"""An armed watch rehearses the failovers once a day, and status promises only what was seen to work."""

import os

import pytest
from pve_corosync.adapters import cluster_store
from pve_corosync.adapters.master_backend import PORT_TEST_S
from pve_corosync.messages import format_message

from tests.support.simulator.simulated_firewall import FIREWALL_ON
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

HOUR_S = 3600
DAY_S = 86400
PUBLIC = frozenset({"public"})


@pytest.fixture
def line():
    with open_watched_cluster("guide/2", protect=True) as line:
        yield line


def check(world, times=1, after=HOUR_S):
    """Have the watch check at intervals; return how many of these checks have probed."""
    probes = 0
    for _ in range(times):
        world.nodes.sleep(after)
        before = len(world.calls)
        world.run("corosync.watch_look")
        probes += any(call[0] == "corosync.stage" and "rehearsal" in call[2] for call in world.calls[before:])
    return probes


def predict(world):
    """Return the key of the message in which status predicts the next failover."""
    text = world.run("corosync.status")["verdict"]["next"]["text"]
    keys = [f"network-fails/{name}" for name in ("untested", "tested", "failed")] + ["network-fails"]
    words = {"network": "private", "networks": ["public"], "ago": "VALUE", "why": "VALUE"}
    return next(key for key in keys if text.startswith(format_message(key, **words).partition("VALUE")[0]))


def read_mails(world):
    return [" ".join(mail.get_content().split()) for _node, mail in world.nodes.mails]


def get_folder(world):
    return f"{world.cache}/pve-corosync/prod"


def test_the_watch_probes_once_a_day_from_its_second_day_on_and_leaves_no_run(line):
    world = line.world
    runs, events = world.run("corosync.journal")["runs"], len(world.events)

    assert [check(world, after=9 * HOUR_S) for _ in range(6)] == [0, 0, 1, 0, 0, 1]

    assert predict(world) == "network-fails/tested"
    assert world.run("corosync.journal")["runs"] == runs
    assert not [tag for tag, _data in world.events[events:] if "/run/" in tag]
    assert not read_mails(world)


def test_status_promises_a_failover_only_for_a_week_after_a_probe(line):
    world = line.world
    assert predict(world) == "network-fails/untested"
    assert world.run("corosync.probe")["retcode"] == 0
    world.nodes.sleep(6 * DAY_S)
    assert predict(world) == "network-fails/tested"
    world.nodes.sleep(2 * DAY_S)
    assert predict(world) == "network-fails/untested"


def test_status_promises_no_failover_before_a_peer_has_reached_port_8006():
    with open_watched_cluster("guide/2") as line:
        world = line.world
        world.nodes.cluster_fw = f"{FIREWALL_ON}[RULES]\nIN ACCEPT -p tcp -dport 22\n"
        report = world.run("corosync.probe")
        assert report["retcode"] == 0 and predict(world) == "network-fails"
        (item,) = [item for item in report["findings"] if item["code"] == "web-untested"]

        world.type(item["remedy"].rpartition(": ")[2])

        assert predict(world) == "network-fails", "the new rule is not tested yet"
        assert world.run("corosync.probe")["retcode"] == 0
        assert predict(world) == "network-fails/tested"


def test_a_refused_login_is_mailed_once_and_not_repeated_until_a_typed_probe_has_passed(line):
    world = line.world
    assert world.run("corosync.probe")["retcode"] == 0
    world.sim.no_login = PUBLIC

    assert check(world, after=DAY_S) == 1 and world.next_check <= world.now
    assert check(world, 3) == check(world, 4, 10 * DAY_S) == 0

    assert len(world.sim.refused_logins) == 2, "one for each direction"
    (mail,) = read_mails(world)
    assert "PermitRootLogin" in mail and "salt-run corosync.probe" in mail
    assert predict(world) == "network-fails/failed"
    world.sim.no_login = frozenset()
    assert check(world, after=DAY_S) == 0
    assert world.run("corosync.probe")["retcode"] == 0
    assert predict(world) == "network-fails/tested"
    assert check(world, after=DAY_S) == 1


def test_the_watch_does_not_repeat_the_refused_login_of_a_typed_probe(line):
    world = line.world
    world.sim.no_login = PUBLIC
    assert world.run("corosync.probe")["retcode"] == 1
    assert check(world, 2, DAY_S) == 0


def test_a_typed_probe_that_meets_a_ban_does_not_let_the_watch_log_in_again(line):
    world = line.world
    world.sim.no_login = PUBLIC
    assert check(world, after=DAY_S) == 1
    world.nodes.sleep(60)
    world.sim.no_ssh = PUBLIC
    (item, *_others) = world.run("corosync.probe")["findings"]
    assert item["code"] == "ssh-refused" and not item["data"]["can_earn_ban"]
    world.sim.no_ssh = frozenset()
    assert check(world, after=DAY_S) == 0


def test_a_failure_that_passes_is_neither_mailed_nor_shown(line):
    world = line.world
    assert check(world, after=DAY_S) == 1
    world.sim.no_ssh = PUBLIC
    assert check(world, after=DAY_S) == 1
    assert predict(world) == "network-fails/tested"
    assert all(row["ok"] for row in world.nodes.rehearsed.values())
    world.sim.no_ssh = frozenset()
    assert check(world, 3) == 1
    assert not read_mails(world)


def test_a_repeated_failure_is_mailed_once_and_again_after_a_repair(line):
    world = line.world
    for count in (1, 2):
        world.sim.no_ssh = PUBLIC
        assert check(world, after=DAY_S) + check(world, 4) == 2
        assert predict(world) == "network-fails/failed"
        assert check(world, after=DAY_S) + check(world, 2) == 2
        assert len(read_mails(world)) == count
        world.sim.no_ssh = frozenset()
        assert check(world, after=DAY_S) + check(world) == 1
        assert predict(world) == "network-fails/tested"


def test_a_refusal_that_returns_after_a_typed_probe_has_passed_is_mailed_again(line):
    world = line.world
    for count in (1, 2):
        world.sim.no_login = PUBLIC
        assert check(world, after=DAY_S) + check(world, 2) == 1
        assert ["PermitRootLogin" in mail for mail in read_mails(world)] == [True] * count
        world.sim.no_login = frozenset()
        assert world.run("corosync.probe")["retcode"] == 0


def test_two_passing_failures_that_are_days_apart_are_not_mailed(line):
    world = line.world
    for _ in range(2):
        world.sim.no_ssh = PUBLIC
        assert check(world, after=3 * DAY_S) == 1
        world.sim.no_ssh = frozenset()
    check(world, 2)
    assert not read_mails(world)


def assert_failover(line):
    line.cut_network("private")
    assert line.outsiders
    line.watch(60)
    assert not line.outsiders


def test_a_journal_that_cannot_be_read_withholds_no_failover():
    with open_watched_cluster("guide/2") as line:
        os.mkdir(cluster_store.locate_daily_probe(get_folder(line.world)))
        assert_failover(line)


@pytest.mark.parametrize("fault", ["no_login", "no_pveproxy", "no_forwarding"])
def test_a_failed_probe_withholds_no_failover(fault):
    with open_watched_cluster("guide/2") as line:
        setattr(line.sim, fault, PUBLIC)
        assert check(line.world, after=DAY_S) + check(line.world, 2) > 0
        assert predict(line.world) == "network-fails/failed"
        (mail,) = read_mails(line.world)
        assert format_message("watch-blocked", why="VALUE").partition("VALUE")[0] not in mail
        line._note_beacons()
        for function in ("corosync.watch", "corosync.status"):
            assert line.world.run(function)["watch"]["state"] == "armed"
        assert_failover(line)


def test_a_failed_test_of_a_links_port_blocks_the_watch_even_after_a_failed_login():
    with open_watched_cluster("guide/2") as line:
        world = line.world
        world.sim.no_ssh = PUBLIC
        assert world.run("corosync.probe")["retcode"] == 1
        assert world.run("corosync.watch_look")["result"] == "watch-healthy"
        line.cut_network("public")
        assert world.run("corosync.probe", "degraded")["retcode"] == 1
        line.bring_up("public")
        assert world.run("corosync.watch_look")["result"] == "watch-blocked"


DISTURBANCES = {
    "a pause": lambda world: world.run("corosync.watch", pause=3 * DAY_S),
    "a failover": lambda world: world.run("corosync.failover"),
    "a node that is off": lambda world: world.power_off("pve3"),
    "a skipped node": lambda world: world.pillar.update(skip=["pve3"]),
    "a backup": lambda world: world.nodes.start_task("pve2"),
    "a watch that only reports": lambda world: world.pillar.update(watch={}),
}


@pytest.mark.parametrize("name", DISTURBANCES)
def test_the_probe_rests_during(name):
    with open_watched_cluster("guide/3") as line:
        DISTURBANCES[name](line.world)
        line.settle()
        assert check(line.world, 2, DAY_S) == 0


def interrupt(world, function, act):
    """Do something once, when the probe has called a function on the nodes; return a list for its result."""
    publish, results = world.publish, []

    def publish_and_act(minions, called, *args):
        events = publish(minions, called, *args)
        if called == function:
            world.publish = publish
            results.append(act())
        return events

    world.publish = publish_and_act
    return results


def test_status_and_the_next_check_do_not_notice_the_probe(line):
    world = line.world

    def ask():
        return world.run("corosync.status")["verdict"]["ok"], world.run("corosync.watch_look")["result"]

    answers = interrupt(world, "corosync.stage", ask)
    assert check(world, after=DAY_S) == 1
    assert answers == [(True, "watch-healthy")]


def test_a_beacons_report_ends_the_probe_without_a_result(line):
    world = line.world
    world.sim.no_ssh = PUBLIC
    assert check(world, after=DAY_S) == 1
    interrupt(world, "corosync.stage", lambda: os.utime(f"{get_folder(world)}/watch.lock", (1, 1)))

    assert check(world) == 1

    assert world.calls[-1][0] == "corosync.stage"
    assert not os.path.exists(cluster_store.locate_daily_probe(get_folder(world)))


def test_the_probe_displaces_no_preview(line):
    world = line.world
    with cluster_store.locked(get_folder(world), {"jid": "1", "gives_way": True}, bool):
        assert check(world, after=DAY_S) == 0
    assert check(world) == 1


def test_a_node_that_dies_in_the_port_test_holds_the_probe_only_until_the_ports_are_free():
    with open_watched_cluster("guide/3") as line:
        world, publish, begun = line.world, line.world.publish, []

        def lose_node(minions, function, *args):
            events = publish(minions, function, *args)
            if function == "corosync.facts":
                world.power_off("pve3")
            if function == "pve_probe.links":
                os.utime(f"{get_folder(world)}/watch.lock", (1, 1))
                begun.append(world.now)
            return events

        world.publish = lose_node
        check(world, after=DAY_S)

        assert PORT_TEST_S - 1 < world.now - begun[0] < PORT_TEST_S + 2
