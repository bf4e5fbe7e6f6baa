"""The screens, mails and files in the newcomer's pages are what the product makes on the example cluster.

A fenced block below ``<!-- example: NAME -->`` belongs to this test, and ``GOLDEN=write`` rewrites it. Then
read the sentences around it, which may explain its lines.
"""

import contextlib
import difflib
import io
import os
import re
import time
from unittest import mock

import pytest
import yaml
from pve_corosync import render
from pve_corosync.watch import check

from lab.runbook import commands
from tests.support import golden
from tests.support.package_layout import REPO
from tests.support.simulator import simulated_daemon, simulation
from tests.support.simulator.network_designs import ADDRESSES, Design, build_site
from tests.support.simulator.simulated_machine import replaced
from tests.support.simulator.timeline import Timeline

BLOCK = re.compile(r"^(<!-- example: ([\w-]+) -->\n```\w+\n).*?^```$", re.M | re.S)
NETWORKS = {"vrack": "10.66.0.{}", "public": "198.51.10{}.10"}
STATUS = "salt-run corosync.status"
FAILOVER = "salt-run corosync.failover"
FAILBACK = "salt-run corosync.failback"


@pytest.fixture(autouse=True)
def _use_utc():
    with mock.patch.dict(os.environ, TZ="UTC"):
        time.tzset()
        yield
    time.tzset()


@contextlib.contextmanager
def open_example(count=2):
    """Yield the world of the example cluster after setup without protection: its only link is on vrack."""
    design = Design(("vrack",), "vrack", unused=("public",))
    nodeids = [(module, "nodeid", lambda number: number) for module in (simulation, simulated_daemon)]
    with mock.patch.dict(ADDRESSES, NETWORKS), replaced(nodeids), build_site(design, count) as site:
        site.world.settle()
        yield site.world


def write_pillar(world):
    """Give the master the pillar of ``protect=True``, and return its text."""
    text = world.run("corosync.pillar", "pve*", protect=True)["data"]
    world.pillar.update(yaml.safe_load(text)["corosync"])
    return text


def run_highstate(world):
    for name in world.running:
        assert all(state["result"] for state in world.highstate(name).values())


def cut_vrack(world):
    world.sim.dead.add("vrack")
    world.settle()


def read_screen(world, command, result, console=None):
    """Return what a command prints: its progress, and then its report."""
    with contextlib.redirect_stderr(io.StringIO()) as progress:
        (report,) = world.type(command, [console])
    screen = "\n".join([progress.getvalue().removesuffix("\n"), *render.format_report(report)]).strip("\n")
    assert report["result"] == result, screen
    return screen


def read_verdict(world, kind):
    """Return the first paragraph of status."""
    (report,) = world.type(STATUS)
    screen = "\n".join(render.format_report(report))
    assert report["verdict"]["kind"] == kind, screen
    return screen.partition("\n\n")[0]


def read_verdict_while_the_watch_waits(line):
    """The simulator has one thread, so this check returns instead of sleeping through its hold."""
    with replaced([(check, "WAIT_S", 0)]):
        line.watch(1)
    return read_verdict(line.world, "dead-link")


def take_mail(world):
    """Return the only mail since the last call."""
    ((_node, message),) = world.nodes.mails
    world.nodes.mails.clear()
    return f"Subject: {message['Subject'].strip()}\n\n{message.get_content()}"


def check_page(name, examples):
    page = REPO / name
    text = page.read_text(encoding="utf-8")
    assert sorted(match[2] for match in BLOCK.finditer(text)) == sorted(examples)
    golden.same(page, BLOCK.sub(lambda match: f"{match[1]}{examples[match[2]].rstrip()}\n```", text))


def test_the_first_failover_shows_what_happens():
    with open_example() as world:
        daemon = world.sim.daemons["pve1"]
        pillar = write_pillar(world)
        run_highstate(world)
        examples = {"pillar": pillar[pillar.index("\ncorosync:") + 1 :]}
        line = Timeline(world)
        line.watch(700)
        examples["healthy"] = read_screen(world, STATUS, "ok")
        before = daemon.text

        line.cut_network("vrack")
        examples["down"] = read_verdict_while_the_watch_waits(line)
        line.watch(300)
        examples["mail"] = take_mail(world)
        _old, _new, _range, *diff = difflib.unified_diff(before.splitlines(), daemon.text.splitlines(), n=99)
        examples["conf"] = "\n".join(row.rstrip() for row in diff[diff.index(" nodelist {") :])
        assert daemon.published == "198.51.101.10"

        line.bring_up("vrack")
        line.watch(1100)
        assert FAILBACK in take_mail(world)
        examples["repaired"] = read_verdict(world, "away")
        examples["failback"] = read_screen(world, FAILBACK, "reached")
        version = re.compile(r"config_version: \d+")
        assert version.sub("", daemon.text) == version.sub("", before)
        assert not world.sim.lost
    check_page("docs/first-failover.md", examples)


def test_the_steps_of_an_installation_in_an_outage_end_with_a_healthy_cluster():
    pip, setup, failover, highstate, failback, probe = commands(
        "If the cluster is down right now", "install.md"
    )
    assert [pip, setup, highstate, probe] == commands("Four commands", "install.md")
    with open_example() as world:
        cut_vrack(world)
        write_pillar(world)
        read_screen(world, failover, "reached")
        run_highstate(world)
        assert world.sim.has_quorum("pve1")
        assert world.sim.daemons["pve1"].published == "198.51.101.10"
        world.sim.dead.clear()
        world.settle()
        read_screen(world, failback, "reached")
        read_screen(world, probe, "done")
        assert world.ask_status()["kind"] == "healthy"


def test_a_failover_on_a_healthy_cluster_keeps_quorum_and_the_failback_undoes_it():
    (failback,) = commands("I typed a failover on a healthy cluster: what now?", "questions.md")
    with open_example() as world:
        write_pillar(world)
        run_highstate(world)
        read_screen(world, FAILOVER, "reached")
        assert world.sim.daemons["pve1"].published == "198.51.101.10"
        read_screen(world, failback, "reached")
        assert world.sim.daemons["pve1"].published == "10.66.0.1"
        assert world.ask_status()["kind"] == "healthy"
        assert not world.sim.lost


def test_the_runbook_shows_the_screen_of_each_common_fault():
    examples = {}
    with open_example() as world:
        cut_vrack(world)
        examples["no-quorum"] = read_verdict(world, "no-quorum")
        world.has_master = False
        examples["no-master"] = read_verdict(world, "unreachable")
    with open_example() as world:
        write_pillar(world)
        run_highstate(world)
        del world.pillar["watch"]
        cut_vrack(world)
        examples["network-down"] = read_verdict(world, "dead-link")
    with open_example() as world:
        world.sim.lose("vrack", 20)
        examples["loss"] = read_verdict(world, "unstable")
    with open_example(3) as world:
        world.power_off("pve3")
        world.settle()
        examples["node-off"] = read_verdict(world, "silent")
    with open_example() as world:
        world.power_off("pve2")
        world.settle()
        examples["one-of-two"] = read_verdict(world, "no-quorum")
    check_page("docs/runbook.md", examples)
