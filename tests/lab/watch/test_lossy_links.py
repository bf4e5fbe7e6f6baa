"""``leave_lossy_links`` and ``knet_mtu`` on real daemons: three nodes with two links."""

import json
import re
import time

import pytest

from lab.cluster import MASTER, Lab, wait_for
from lab.network import address
from lab.seed import MORE_PILLAR
from lab.stability import StabilityMonitor
from tests.lab.support.links import version
from tests.lab.support.phases import codes, heal, run
from tests.lab.support.watching import await_first_check

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

LINKS = {1: {"network": "third"}}


@pytest.fixture(scope="module")
def booted(lab_prefix):
    with Lab(f"{lab_prefix}-lossy", nodes=3, networks=3) as lab:
        yield lab


@pytest.fixture
def lab(booted):
    """All links are connected, and the key is on."""
    heal(booted)
    apply(booted)
    assert list_slow_links(booted) == {0}
    return booted


def write_pillar(lab, links=LINKS, **keys):
    pillar = {"layouts": {"nominal": {"links": links}}, "leave_lossy_links": True} | keys
    lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": pillar}))


def succeed(lab, *words):
    code, report = run(lab, *words)
    assert code == 0, report
    return report


def apply(lab, **keys):
    write_pillar(lab, **keys)
    return succeed(lab, "corosync.apply")


def read_cmap(lab, pattern, *words):
    """Return ``{(node, link): value}`` of the keys that match; the pattern's group is the link."""
    values = {}
    for node in lab.nodes:
        text = lab.exec(node, ["corosync-cmapctl", *words], check=True).stdout
        for link, value in re.findall(rf"^{pattern} \(\w+\) = (\d+)$", text, re.M):
            values.setdefault((node, int(link)), []).append(int(value))
    return values


def read_stats(lab, key):
    return read_cmap(lab, rf"stats\.knet\.node\d+\.link(\d)\.{key}", "-m", "stats")


def list_slow_links(lab):
    """Return the links that any daemon runs with the timers; it has all three of them, or none."""
    counts = read_cmap(lab, r"totem\.interface\.(\d)\.knet_pong_count")
    links = read_stats(lab, "enabled")  # the runtime keys of a removed link stay in cmap
    for key, value in (("interval", 200), ("timeout", 500)):
        running = read_cmap(lab, rf"runtime\.config\.totem\.interface\.(\d)\.knet_ping_{key}")
        assert {end for end in links if running[end] == [value]} == counts.keys()
    return {link for _node, link in counts}


def interrupt(lab, network, seconds):
    lab.cut(network)
    time.sleep(seconds)
    lab.heal(network)


def pause(lab, node, seconds):
    send = "systemctl kill --kill-whom=main corosync --signal"
    lab.exec(node, ["sh", "-c", f"{send} STOP; sleep {seconds}; {send} CONT"], check=True)


def test_the_keys_are_turned_off_and_on_without_dropping_a_link(lab):
    failures = read_stats(lab, "down_count")
    with StabilityMonitor(lab) as monitor:
        since = time.time()
        apply(lab, leave_lossy_links=False, knet_mtu=1280)
        assert not list_slow_links(lab) and read_stats(lab, "down_count") == failures
        wait_for(lambda: min(read_stats(lab, "mtu")["pve1", 1]) < 1280, 10, what="the smaller packets")
        assert monitor.list_problems(since) == []

        # knet has dropped the count too, which cmap would not show
        interrupt(lab, "vrack", 3)
        wait_for(lambda: all(map(lab.connected, lab.nodes)), 10, what="link 0 to return")
        failures, since = read_stats(lab, "down_count"), time.time()

        write_pillar(lab, knet_mtu=0)
        lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)
        lab.salt("-t", "120", "pve1", "state.apply", "corosync", timeout=200, check=True)
        assert list_slow_links(lab) == {0} and read_stats(lab, "down_count") == failures
        assert monitor.list_problems(since) == []
    wait_for(lambda: min(read_stats(lab, "mtu")["pve1", 1]) > 1280, 40, what="knet to find the size again")


def test_a_lossy_link_is_left_and_a_failover_and_failback_succeed(lab):
    lab.lose_packets("vrack", 30)
    time.sleep(5)
    status = run(lab, "corosync.status")[1]
    assert status["verdict"]["kind"] == "dead-link" and "link-lossy" in codes(status, "warning"), status
    assert "failover" in status["verdict"]["command"], "the names are on the vRack"
    succeed(lab, "corosync.failover")
    assert not list_slow_links(lab)
    heal(lab)
    succeed(lab, "corosync.failback")
    assert list_slow_links(lab) == {0}


def test_the_watch_leaves_a_short_fault_and_a_pause_alone(lab):
    write_pillar(lab, watch={"failover": "auto", "hold": 2, "primary_hold": 5, "boot_grace": 0})
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)
    lab.salt("-t", "200", "pve*", "state.apply", "corosync.watch", timeout=300, check=True)
    await_first_check(lab)
    before = version(lab, "pve1")
    for disturb in (lambda: interrupt(lab, "vrack", 2), lambda: pause(lab, "pve2", 1)):
        disturb()
        status = run(lab, "corosync.status")[1]
        assert (status["verdict"]["kind"], status["verdict"]["command"]) == ("link-counting", ""), status
        heal(lab)
    watch = succeed(lab, "corosync.watch")["watch"]
    assert watch["armed"] and watch["failovers"] == 0 and version(lab, "pve1") == before


@pytest.mark.parametrize("in_outage", [False, True])
def test_the_watch_lifts_the_timers_from_the_last_link_and_restores_them(lab, in_outage):
    def has_timers():
        return "knet_ping_interval" in lab.read("pve1", "/etc/pve/corosync.conf")

    write_pillar(lab, watch={"failover": "nominal", "healthy_for": 10, "boot_grace": 0})
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)
    lab.salt("-t", "200", "pve*", "state.apply", "corosync.watch", timeout=300, check=True)
    failures = read_stats(lab, "down_count")["pve1", 0]
    lab.cut("third")
    if in_outage:  # link 0 never reaches its count
        for _ in range(8):
            interrupt(lab, "vrack", 1)
            time.sleep(14)
            if not has_timers():
                break
        assert not has_timers()
    wait_for(lambda: not has_timers(), 60, every=1, what="the watch to lift the timers")
    lab.heal("third")
    wait_for(has_timers, 180, every=1, what="the watch to restore the timers")
    wait_for(lambda: run(lab, "corosync.status")[0] == 0, 90, every=5, what="a healthy cluster")
    assert list_slow_links(lab) == {0} and succeed(lab, "corosync.watch")["watch"]["failovers"] == 0
    assert in_outage or read_stats(lab, "down_count")["pve1", 0] == failures


def test_a_node_reports_its_route_to_the_master(lab):
    facts = run(lab, "corosync.status")[1]["observed"]["nodes"]["pve1"]
    assert facts["master_source"] == address("pve1", "public")


def test_a_node_with_the_timers_is_rebooted(lab):
    boot_id = lab.read("pve3", "/proc/sys/kernel/random/boot_id")
    succeed(lab, "corosync.reboot", "pve3")
    assert lab.read("pve3", "/proc/sys/kernel/random/boot_id") != boot_id
    assert all(map(lab.connected, lab.nodes))


def test_a_new_preferred_link_may_have_a_pong_count_of_its_own(lab):
    own = {"priority": 9, "ping_interval": 200, "ping_timeout": 500, "pong_count": 100}
    apply(lab, links=LINKS | {2: {"network": "public", **own}})
    assert list_slow_links(lab) == {0, 2} and all(map(lab.connected, lab.nodes))
