"""Outages with a slow network: the watch spends no job in vain, and takes a sound network first."""

import contextlib

import pytest

pytest.importorskip("salt")

from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.plan.escape import BLOCK_AFTER_S
from pve_corosync.run.exchange import WINDOW_S

from tests.support.simulator.protected_cluster import get_version, open_cluster, run, succeed

pytestmark = pytest.mark.slow

FACTS, EXCHANGE, WRITE = "corosync.watch_facts", "pve_probe.links", "corosync.time_write"
#: what these jobs take on a slow network on which writes hang.
SECONDS = {FACTS: 0.7, EXCHANGE: WINDOW_S, WRITE: HANGING_S}
SOUND_LAYOUT = "avoid-ring0+ring1-via-lan"


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


@contextlib.contextmanager
def open_watched(setup, protect=False, **policy):
    with open_cluster(setup, protect) as world:
        world.pillar["watch"] = {"failover": "auto", "boot_grace": 0} | policy
        yield world


def delay(world, network, ms):
    world.sim.delay(network, ms)
    world.settle()


def show_links_down(world, *nodes):
    """After a sudden delay, each node finds its links down for some seconds, and not all at once."""
    world.sim.is_shown_down = lambda _network, node, _peer: node in nodes


def cut(world, *networks):
    world.sim.dead = set(networks)
    world.settle()


def get_carrier(world):
    return world.sim.rank_connected("pve1", "pve2")[0]


def check(world, *changes):
    """Have the watch check; return what it does, and its slow jobs up to its first change.

    :param changes: functions, of which one is called before each repeated check.
    """
    publish = world.publish
    pending = [lambda: None, *changes]
    jobs = []

    def publish_slowly(minions, function, kwarg, on_response=None):
        if function == FACTS and pending:
            pending.pop(0)()
        events = publish(minions, function, kwarg, on_response)
        is_port_test = function == EXCHANGE and world.sim.delays.keys().isdisjoint(kwarg["links"])
        if function in SECONDS and not is_port_test and "corosync.stage" not in world.called:
            jobs.append(function)
            world.nodes.sleep(SECONDS[function])
        return events

    world.calls.clear()
    world.publish = publish_slowly
    try:
        return succeed(world, "watch_look")["decision"]["do"], jobs
    finally:
        del world.publish


# -- a sudden delay on the only link


def test_a_confirmation_repeats_only_the_write():
    with open_watched("guide/3") as world:
        delay(world, "private", 1400)
        assert check(world) == ("failover", [FACTS, EXCHANGE, WRITE, FACTS, WRITE])
        assert get_carrier(world) == "public"


def test_the_check_that_finds_the_slow_link_down_is_the_first_of_two():
    with open_watched("guide/3") as world:
        del world.pillar["layouts"]["degraded"]
        delay(world, "private", 1400)
        show_links_down(world, "pve1")
        assert check(world, lambda: show_links_down(world)) == ("failover", [FACTS, EXCHANGE, FACTS, WRITE])


@pytest.mark.nightly
def test_a_write_that_ends_with_its_membership_does_not_restart_the_hold():
    with open_watched("guide/3") as world:
        delay(world, "private", 1400)
        ended = {(WRITE, "pve2"): {"write_hangs": False}}
        assert check(world, lambda: world.nodes.returns.update(ended))[0] == "nothing"
        world.nodes.returns.clear()
        world.sim.without_mtu = frozenset([("private", "pve2")])
        world.settle()
        assert check(world) == ("failover", [FACTS, EXCHANGE])


@pytest.mark.parametrize(
    "have_others_quorum, first", [(False, ["pve1", "pve2", "pve3"]), nightly(True, ["pve2"])]
)
def test_the_first_node_to_leave_a_slow_ring_is_not_taken_for_a_bad_cable(have_others_quorum, first):
    with open_cluster("guide/3", protect=False) as world:
        if have_others_quorum:
            world.sim.without_mtu = frozenset([("private", "pve2")])
        else:  # they still report their last membership
            world.sim.show_group = lambda name, group: [name] if name == "pve2" else group
        delay(world, "private", 800)
        after_s = run(world, "plan degraded")["steps"][0]["block"]["after_s"]
        assert [name for name in after_s if after_s[name] == BLOCK_AFTER_S] == first


@pytest.mark.nightly
def test_a_long_hold_is_kept_and_the_delay_is_measured_again():
    with open_watched("guide/2", hold=40) as world:
        delay(world, "private", 1400)
        times = [world.now]
        do, jobs = check(world, *[lambda: times.append(world.now)] * 10)
        assert do == "failover" and times[-1] - times[0] >= 40
        assert 1 < jobs.count(EXCHANGE) < jobs.count(FACTS)


@pytest.mark.parametrize("down_on", [[], nightly(["pve1"])])
@pytest.mark.parametrize(
    "sequel", ["slow disks", nightly("slow disks, no echoes"), nightly("pause"), nightly("writes pass")]
)
def test_a_suspicion_of_a_delay_is_confirmed_by_no_other_fault(down_on, sequel):
    def change():
        show_links_down(world)
        if sequel == "pause":
            world.sim.keep_pausing("pve2", lambda: world.nodes.clock)
            delay(world, "private", 600)
        elif sequel == "writes pass":
            delay(world, "private", 600)
        else:
            world.sim.slow_down(*world.running)
            world.sim.repair("private")
            world.settle()

    with open_watched("guide/2") as world:
        if sequel == "slow disks, no echoes":
            world.sim.no_echo = frozenset(["private", "public"])
        version = get_version(world)
        delay(world, "private", 1400)
        show_links_down(world, *down_on)
        do, jobs = check(world, change)
        assert do in ("nothing", "wait") and jobs.count(FACTS) > 1
        assert get_version(world) == version


# -- Corosync has left link 0 for its delay, and then link 1 is cut


@pytest.mark.parametrize("hold", [5, nightly(10)])
def test_forecast_status_and_watch_take_a_sound_network_before_a_slow_link(hold):
    with open_watched("recommended/3", protect=True, hold=hold) as world:
        delay(world, "ring0", 800)
        forecast = run(world, "status")["verdict"]["next"]
        assert (forecast["ok"], forecast["layout"]) == (True, SOUND_LAYOUT)
        assert "ring0" not in forecast["text"]
        cut(world, "ring1")
        assert run(world, "status")["verdict"]["failover"] == {"layout": SOUND_LAYOUT}
        do, jobs = check(world)
        assert (do, jobs.count(EXCHANGE), get_carrier(world)) == ("failover", 1, "lan")
        assert check(world)[0] == "nothing"


@pytest.mark.nightly
@pytest.mark.parametrize("has_echoes", [True, False])
@pytest.mark.parametrize(
    "call, carrier", [("failover", "lan"), ("failover avoid-ring1", "ring0"), ("failover degraded", "ring0")]
)
def test_a_typed_failover_chooses_alike_and_a_named_layout_is_obeyed(call, carrier, has_echoes):
    with open_cluster("recommended/3") as world:
        if not has_echoes:
            world.sim.no_echo = frozenset(world.sim.nets.values())
        delay(world, "ring0", 800)
        assert run(world, "status")["verdict"]["next"]["layout"] == SOUND_LAYOUT
        cut(world, "ring1")
        succeed(world, call)
        assert get_carrier(world) == carrier
        world.sim.repair("ring0")
        cut(world)
        world.nodes.sleep(60)
        succeed(world, "failback")


@pytest.mark.nightly
def test_the_watch_obeys_a_named_layout_with_the_slow_link():
    with open_watched("recommended/3", protect=True, failover="degraded") as world:
        delay(world, "ring0", 800)
        cut(world, "ring1")
        assert (check(world)[0], get_carrier(world)) == ("failover", "ring0")


@pytest.mark.nightly
def test_a_sound_network_comes_first_while_a_node_is_off():
    with open_watched("recommended/3", protect=True) as world:
        world.power_off("pve3")
        delay(world, "ring0", 800)
        cut(world, "ring1")
        assert (check(world)[0], get_carrier(world)) == ("failover", "lan")


@pytest.mark.nightly
def test_a_lossy_link_is_left_for_a_sound_network_and_not_for_a_slow_fallback():
    with open_watched("recommended/3") as world:
        world.sim.lose("ring0", 30)
        delay(world, "ring1", 800)
        assert (check(world)[0], get_carrier(world)) == ("failover", "lan")


@pytest.mark.parametrize("is_typed", [False, nightly(True)])
def test_a_slow_link_is_taken_at_the_first_try_if_no_other_network_is_left(is_typed):
    with open_watched("guide/2", protect=True) as world:
        delay(world, "private", 800)
        assert run(world, "status")["verdict"]["next"]["layout"] == "nominal"
        cut(world, "public")
        if is_typed:
            world.follow(world.ask_status()["command"])
        else:
            assert check(world)[0] == "timers"
        assert (world.sim.partitions(), get_carrier(world)) == ([["pve1", "pve2"]], "private")
