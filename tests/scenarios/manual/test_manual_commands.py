"""Every command of the operators' pages is run as the page gives it, in the situation that it describes.

If you add a command to one of :data:`PAGES`, type it in the situation of its section. A new section needs a
new function with ``@situation``. A command that the simulator cannot run goes into :data:`RUN_ELSEWHERE` or
:data:`NOT_RUN`.
"""

import contextlib
import copy
import json
import re

import pytest
from pve_corosync import render

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import Interrupted, build_world
from tests.support.manual_commands import read_commands
from tests.support.package_layout import REPO
from tests.support.remedies.premises import open_premises
from tests.support.simulator import simulation

README, RUNBOOK, LINKS, PLANNED = PAGES = (
    "README.md",
    "docs/runbook.md",
    "docs/links.md",
    "docs/planned-work.md",
)
SECTIONS = {(page, name): lines for page in PAGES for name, lines in read_commands(page).items()}

#: commands that need Salt's own daemons or real programs: ``{command: (test that runs it, words in it)}``
RUN_ELSEWHERE = {
    "salt-run state.orchestrate orch.failover": (
        "tests/integration/test_orchestrations.py",
        '"orch.failover"',
    ),
    "salt-run corosync.rebuild pve2": ("tests/lab/members/test_rebuild.py", '"One node unreachable"'),
    "salt pve2 saltutil.sync_all": ("tests/lab/failover/test_failover.py", '"Code differs", 0'),
    "salt-run saltutil.sync_all": ("tests/lab/failover/test_failover.py", '"Code differs", 1'),
    "salt 'pve*' saltutil.refresh_pillar wait=True": (
        "tests/lab/failover/test_networks.py",
        "saltutil.refresh_pillar",
    ),
    "salt 'pve*' state.apply corosync.firewall": (
        "tests/lab/failback/test_link_edits.py",
        '"corosync.firewall"',
    ),
    "salt pve1 ha_manager.disarm": ("tests/lab/failover/test_ha.py", "disarmed(cluster)"),
    "salt pve1 ha_manager.arm": ("tests/lab/failover/test_ha.py", "disarmed(cluster, False)"),
    "salt pve1 pvesr.end_receives 100": ("tests/lab/failover/test_transfers.py", '"pvesr.end_receives"'),
    "salt 'pve2*' state.apply": ("tests/lab/setup/test_recommended.py", '"Rebuild a node"'),
    "lab/demo": ("tests/lab/failover/test_story.py", "Story"),
} | dict.fromkeys(
    read_commands("docs/install.md")["Four commands"][:3],
    ("tests/lab/support/installed.py", '"Four commands"'),
)
#: ``{command: why no test runs it}``
NOT_RUN = {
    "tests/run": "it runs these tests",
    "salt-key -L": "it only lists Salt's keys",
    "salt-key -d pve2": "it is interactive",
    "salt-key -a pve2": "it is interactive",
    "pvecm expected 1": "the page forbids it",
    "systemctl stop corosync": "the operator's own work on a node; a simulated old file hangs no pmxcfs",
    "ifreload -a": "the operator's own work on a node; the situation changes the simulated addresses instead",
    "ip -br link": "the operator's own work on a node",
    "nano /etc/network/interfaces": "it is interactive",
    "pve-network-interface-pinning generate": "only Proxmox VE has this program",
}
SITUATIONS = {}


def situation(page, section):
    """Register the function that plays a section of a page."""
    return lambda function: SITUATIONS.setdefault((page, section), function)


class Operator:
    """Someone who types the commands of one section on simulated clusters."""

    def __init__(self, lines, stack):
        self.lines = lines
        self.typed = set()
        self.stack = stack
        self.world = None

    def start(self, setup="guide/3/generated"):
        """Begin with a new healthy cluster, in the notation of ``incidents.sequence``; return its world."""
        self.stack.close()
        self.world = self.stack.enter_context(build_world(Sequence.parse(setup)))
        return self.world

    def cut(self, *networks):
        """Let exactly these networks be down."""
        self.world.sim.dead = set(networks)
        self.world.settle()

    def type(self, line, expect, on=(), instead=None):
        """Type a command of the section, check the result of its last report, and return that report.

        :param on: the consoles, for ``salt-call``.
        :param instead: ``(example of the page, actual value)``.
        """
        assert line in self.lines, f"the section has no command {line!r}"
        self.typed.add(line)
        report = self.run(line.replace(*instead) if instead else line, on)
        assert report.get("result") == expect, "\n".join(render.format_report(report))
        return report

    def run(self, line, on=()):
        """Run any command line up to its first pipe. The pages call a node's minion by the node's name."""
        minions = {name: minion for minion, name in self.world.node_of.items()}
        line = re.sub(r"^salt (pve\d)\b", lambda match: f"salt {minions[match[1]]}", line.partition(" | ")[0])
        return self.world.type(line, on)[-1]

    def read_links(self):
        """Return the networks of the links that all nodes run, by link number."""
        sim = self.world.sim
        running = {
            tuple(sim.nets[daemon.links[number][name]] for number in sorted(daemon.links))
            for name, daemon in sim.daemons.items()
        }
        assert len(running) == 1 and len(sim.partitions()) == 1
        return list(running.pop())

    def edit_links(self, layout, *networks):
        links = {number: {"network": network} for number, network in enumerate(networks)}
        self.world.pillar["layouts"][layout]["links"] = links


# ---- README ------------------------------------------------------------------------------------------------


@situation(README, "Install")
def play_installation(operator):
    operator.start()
    operator.type("salt-run corosync.probe", "done")


@situation(README, "The three main uses")
def play_main_uses(operator):
    operator.start()
    operator.cut("private")
    operator.type("salt-run corosync.failover", "reached")
    operator.cut()
    operator.type("salt-run corosync.failback", "reached")


@situation(README, "Every day")
def play_overview(operator):
    operator.start()
    operator.type("salt-run corosync.status", "ok")
    operator.edit_links("nominal", "private", "public")
    operator.type("salt-run corosync.apply", "reached")
    assert operator.read_links() == ["private", "public"]


# ---- the runbook -------------------------------------------------------------------------------------------


@situation(RUNBOOK, "In an outage")
def play_first_check(operator):
    operator.start()
    operator.cut("private")
    verdict = operator.type("salt-run corosync.status", "errors")["verdict"]
    assert (verdict["kind"], verdict["command"]) == ("no-quorum", "salt-run corosync.failover")


@situation(RUNBOOK, "Quorum lost")
def play_lost_quorum(operator):
    operator.start()
    operator.cut("private")
    assert operator.type("salt-run corosync.failover", "reached")["layout"] == "degraded"
    assert operator.read_links() == ["public", "private"]
    operator.cut()
    operator.type("salt-run corosync.failback", "reached")
    assert operator.read_links() == ["private"]


@situation(RUNBOOK, "Network down with quorum")
def play_link_down(operator):
    operator.start("minimum/3/generated")
    operator.cut("lan")
    command = operator.type("salt-run corosync.status", "errors")["verdict"]["command"]
    assert operator.run(command)["result"] == "reached"
    operator.type("salt-run corosync.failback", "refused")
    operator.cut()
    operator.type("salt-run corosync.failback", "reached")


@situation(RUNBOOK, "Network loses packets")
def play_packet_loss(operator):
    world = operator.start()
    world.sim.lose("private", 20)
    assert world.ask_status()["kind"] == "unstable"
    operator.type("salt-run corosync.failover", "reached")
    assert not world.sim.is_disturbed("pve1")
    operator.type("salt-run corosync.failback", "refused")
    world.sim.repair("private")
    operator.type("salt-run corosync.failback", "reached")
    assert operator.read_links() == ["private"]


@situation(RUNBOOK, "Network slow or full")
def play_full_network(operator):
    world = operator.start("home lab/2/generated")
    world.nodes.start_task("pve1", "qmigrate")
    world.sim.lose("cable", 10)
    assert not operator.type("salt-run corosync.status", "errors")["verdict"]["command"]


@situation(RUNBOOK, "Master cut off")
def play_master_cut_off(operator):
    world = operator.start()
    world.has_master = False
    operator.cut("private")
    failover = "salt-call --local corosync.failover"
    operator.type(failover, "waiting", on=["pve1"])
    assert operator.run(failover, on=["pve2", "pve3"])["retcode"] == 0
    assert operator.read_links() == ["public", "private"]
    world.sim.dead.clear()
    operator.type("salt-call --local corosync.failback", "reached", on=["pve2"])
    assert operator.read_links() == ["private"]

    world = operator.start()
    world.has_master = False
    world.power_off("pve3")
    operator.cut("private")
    status = operator.type("salt-call --local corosync.status", "errors", on=["pve1"])
    assert "skip=pve3" in status["verdict"]["command"]
    operator.run(f"{failover} skip=pve3", on=["pve1", "pve2"])
    world.boot("pve3")
    operator.type("salt-call --local corosync.apply rejoin=True", "reached", on=["pve3"])
    assert world.sim.has_quorum("pve3")

    world = operator.start("recommended/3/generated")
    world.has_master = False
    operator.cut("lan")
    operator.type("salt-call --local corosync.status", "errors", on=["pve1"])
    assert operator.type(failover, "reached", on=["pve1"])["layout"] == "avoid-lan-via-bulk"
    assert {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()} == {"bulk"}
    world.has_master = True
    operator.cut()
    operator.type("salt-run corosync.failback", "reached")

    world.pillar["leave_lossy_links"] = True
    operator.run("salt-run corosync.apply")
    assert "pong_count" in world.sim.daemons["pve2"].text
    world.has_master = False
    operator.cut("ring1")
    operator.type("salt-call --local corosync.apply", "reached", on=["pve1"])
    assert "pong_count" not in world.sim.daemons["pve2"].text


@situation(RUNBOOK, "One node unreachable")
def play_node_unreachable(operator):
    world = operator.start()
    world.power_off("pve3")
    operator.cut("private")
    assert "skip=pve3" in operator.type("salt-run corosync.status", "errors")["verdict"]["command"]
    operator.type("salt-run corosync.failover skip=pve3", "reached")
    world.boot("pve3")
    operator.type("salt pve3 corosync.apply rejoin=True", "reached")
    assert world.sim.has_quorum("pve3")

    lose_node_with_guests(operator, "3")
    (item,) = operator.type("salt-run corosync.recover 101", "refused")["findings"]
    assert "/etc/pve/nodes/pve1/qemu-server/101.conf" in item["remedy"]


@situation(RUNBOOK, "One of two nodes is gone for good")
def play_lost_node(operator):
    world = operator.start("guide/2/generated")
    world.power_off("pve2")
    operator.type("salt-run corosync.status", "errors")
    assert not world.sim.has_quorum("pve1")


def lose_node_with_guests(operator, cluster):
    """Destroy pve2, which has the HA guest 100 and the guest 101; return the premises."""
    operator.stack.close()
    premises = operator.stack.enter_context(open_premises(cluster, "plain"))
    operator.world = premises.world
    guests = premises.guests
    guests.add("100", "pve2", replica="pve1", has_ha=True)
    guests.add("101", "pve2", replica="pve1")
    premises.lose("pve2")
    return premises


def recover_guests(operator, guests):
    (item,) = operator.type("salt-run corosync.recover 101", "refused")["findings"]
    assert "/etc/pve/nodes/pve1/qemu-server/101.conf" in item["remedy"]
    guests.move("101", "pve1")
    assert guests.is_recovered("100", "pve1")


def delete_jobs(operator, guests):
    for job in ("100-0", "101-0"):
        guests.delete_job(job, "--keep")
    operator.typed.add("pvesr delete 100-0 --keep")
    guests.run_scheduler()
    assert not guests.jobs


@situation(RUNBOOK, "The survivor has no quorum")
def play_survivor_without_quorum(operator):
    premises = lose_node_with_guests(operator, "2")
    assert premises.list_quorate() == []
    operator.type("salt-run corosync.remove pve2 force=remove-no-quorum", "removed")
    assert premises.list_quorate() == ["pve1"]
    recover_guests(operator, premises.guests)
    delete_jobs(operator, premises.guests)
    premises.forget("pve2")
    assert premises.world.ask_status()["kind"] == "healthy"


@situation(RUNBOOK, "The survivor has quorum")
def play_survivor_with_quorum(operator):
    premises = lose_node_with_guests(operator, "2Q")
    guests = premises.guests
    recover_guests(operator, guests)
    delete_jobs(operator, guests)
    premises.pillar["device"] = False
    operator.type("salt-run corosync.remove pve2", "removed")
    premises.forget("pve2")
    assert premises.world.ask_status()["kind"] == "healthy"


@situation(RUNBOOK, "After a repair by hand")
def play_lowered_votes(operator):
    world = operator.start("guide/2/generated")
    operator.cut("private")
    world.sim.expect_votes("pve1", 1)
    command = operator.type("salt-run corosync.status", "errors")["verdict"]["command"]
    assert operator.run(command)["result"] == "reached"
    assert operator.read_links() == ["public", "private"]

    world = operator.start("guide/2/generated")
    world.power_off("pve2")
    world.settle()
    world.sim.expect_votes("pve1", 1)
    assert operator.run("salt-run corosync.remove pve2")["result"] == "removed"
    assert world.sim.has_quorum("pve1")


@situation(RUNBOOK, "Split brain")
def play_split_brain(operator):
    world = operator.start("guide/2/generated")
    for daemon in world.sim.daemons.values():
        daemon.cluster = daemon.local = daemon.local.replace("provider:", "two_node: 1\n  provider:")
        daemon.start(daemon.local)
    world.settle()
    operator.cut("private")
    command = operator.type("salt-run corosync.status", "errors")["verdict"]["command"]
    assert command.endswith(" force=quorate-halves")


@situation(RUNBOOK, "A transfer was cut off")
def play_cut_transfer(operator):
    nodes = operator.start("guide/2/generated").nodes
    report_facts = nodes.report_facts
    nodes.report_facts = lambda name: report_facts(name) | {"receiving_guests": ["100"] * (name == "pve1")}
    first, *_ = operator.type("salt-run corosync.status", "errors")["findings"]
    assert first["command"].endswith(" pvesr.end_receives 100")


@situation(RUNBOOK, "pve-cluster does not start")
def play_bare_entries(operator):
    daemon = operator.start("guide/2/generated").sim.daemons["pve2"]
    daemon.mounted, daemon.has_bare_entries = False, True
    command = operator.type("salt-run corosync.status", "errors")["verdict"]["command"]
    assert "mv -T /etc/pve /etc/pve.bare && mkdir /etc/pve" in command


@situation(RUNBOOK, "After a power cut")
def play_power_cut(operator):
    world = operator.start()
    for name in world.running:
        world.power_off(name)
    operator.cut("private")
    for name in world.sim.daemons:
        world.boot(name)
    world.nodes.sleep(30)
    command = operator.type("salt-run corosync.status", "errors")["verdict"]["command"]
    assert operator.run(command)["result"] == "reached"


@situation(RUNBOOK, "Network card failed")
def play_failed_card(operator):
    world = operator.start("guide/2/generated")
    world.sim.gone.add(("private", "pve2"))
    world.settle()
    operator.type("salt-run corosync.failover", "reached")
    assert world.sim.has_quorum("pve2")
    world.sim.gone.clear()
    world.settle()
    operator.type("salt-run corosync.failback", "reached")
    assert operator.read_links() == ["private"]


@situation(RUNBOOK, "The server has another address")
def play_swapped_server(operator):
    world = operator.start("guide/2/generated")
    world.sim.renumber("private", "pve2", "10.66.0.23")
    world.settle()
    assert "10.66.0.23" in str(operator.type("salt-run corosync.status", "errors")["verdict"]["also"])
    world.pillar["nodes"]["pve2"]["addresses"]["private"] = "10.66.0.23"
    command = operator.type("salt-run corosync.status", "errors")["verdict"]["command"]
    assert operator.run(command)["result"] == "reached"
    assert world.nodes.published()["pve2"] == "10.66.0.23"


@situation(RUNBOOK, "The network will not return")
def play_permanent_failover(operator):
    world = operator.start("guide/2/generated")
    operator.cut("private")
    operator.run("salt-run corosync.failover")
    world.pillar["layouts"] = {"nominal": {"links": {0: {"network": "public"}}, "primary": "public"}}
    for row in world.pillar["nodes"].values():
        del row["addresses"]["private"]
    operator.type("salt-run corosync.failback", "reached")
    assert operator.type("salt-run corosync.status", "ok")["verdict"]["kind"] == "healthy"
    assert operator.read_links() == ["public"]


@situation(RUNBOOK, "Addresses have changed")
def play_new_addresses(operator):
    for line in ("salt-run corosync.failback", "salt-call --local corosync.failback"):
        world = operator.start()
        world.has_master = line.startswith("salt-run")
        new = {name: f"10.99.0.{name[-1]}" for name in world.running}
        for name, address in new.items():
            world.sim.renumber("private", name, address)
            world.pillar["nodes"][name]["addresses"]["private"] = address
        world.settle()
        operator.type(line, "reached", on=world.running)
        assert operator.read_links() == ["private"]
        assert world.nodes.published() == new


@situation(RUNBOOK, "Run interrupted")
def play_interrupted_run(operator):
    def press_ctrl_c():
        world.on_change = lambda: None
        raise Interrupted

    world = operator.start()
    operator.cut("private")
    world.on_change = press_ctrl_c
    assert operator.run("salt-run corosync.failover")["result"] == "interrupted"
    command = operator.type("salt-run corosync.status", "errors")["verdict"]["command"]
    (run,) = operator.type("salt-run corosync.journal", "ok")["runs"]
    example = "20261126031200000000"
    shown = operator.type(f"salt-run corosync.journal {example}", "ok", instead=(example, run["jid"]))
    assert shown["runs"][0]["result"] == "interrupted" and shown["runs"][0]["notes"]
    assert operator.run(command)["result"] == "reached"


# ---- links -------------------------------------------------------------------------------------------------


@situation(LINKS, "Edit, preview, apply")
def play_link_edits(operator):
    operator.start("guide, migration network/3/generated")
    for networks in (
        ["private", "public"],
        ["public"],
        ["private", "public"],
        ["private", "bulk"],
        ["private"],
    ):
        before = operator.read_links()
        operator.edit_links("nominal", *networks)
        assert operator.type("salt-run corosync.status", "errors")["verdict"]["kind"] == "pillar-changed"
        assert operator.type("salt-run corosync.apply test=True", "test")["diffs"]
        assert operator.read_links() == before
        operator.type("salt-run corosync.apply", "reached")
        assert operator.read_links() == networks
        operator.type("salt-run corosync.status", "ok")


@situation(LINKS, "Apply with a time limit")
def play_confirmation(operator):
    world = operator.start()
    operator.edit_links("nominal", "private", "public")
    operator.type("salt-run corosync.apply confirm=120", "reached")
    assert [record["due"] for record in world.nodes.ready.values()] == [120] * 3
    assert set(operator.type("salt-run corosync.confirm", "done")["nodes"].values()) == {"nominal"}
    assert not any(world.nodes.ready.values()) and operator.read_links() == ["private", "public"]


@situation(LINKS, "The risk when only one link is left")
def play_last_link(operator):
    for line in ("salt-run corosync.apply", "salt-call --local corosync.apply"):
        world = operator.start("recommended/2/generated")
        world.pillar["leave_lossy_links"] = True
        operator.run("salt-run corosync.apply")
        operator.cut("ring1")
        operator.type(line, "reached", on=["pve1"])
        assert not any("pong_count" in daemon.text for daemon in world.sim.daemons.values())


@situation(LINKS, "Other cases")
def play_other_edits(operator):
    world = operator.start()
    operator.edit_links("nominal", "private", "public")
    world.pillar["layouts"]["nominal"]["primary"] = "public"
    operator.type("salt-run corosync.failback", "reached")
    assert {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()} == {"public"}

    operator.start()
    operator.cut("private")
    operator.run("salt-run corosync.failover")
    operator.edit_links("degraded", "public")
    operator.run("salt-run corosync.apply")
    assert operator.read_links() == ["public"]


# ---- planned work ------------------------------------------------------------------------------------------


@situation(PLANNED, "Reboots")
def play_reboots(operator):
    def read_boots():
        return {name: daemon.boot for name, daemon in world.sim.daemons.items()}

    world = operator.start()
    before = read_boots()
    operator.type("salt-run corosync.ready pve2", "ready")
    script = (
        """salt-run corosync.ready pve2 --out=json | grep '"result": "ready"' && salt pve2 system.reboot"""
    )
    assert '"result": "ready"' in json.dumps(operator.type(script, "ready"), indent=4)
    operator.type("salt-run corosync.reboot pve1,pve2 test=True", "test")
    assert read_boots() == before
    operator.type("salt-run corosync.reboot pve1,pve2", "done")
    assert [name for name, boot in read_boots().items() if boot != before[name]] == ["pve1", "pve2"]


@situation(PLANNED, "Upgrade or restore a node")
def play_restore(operator):
    world = operator.start()
    daemon = world.sim.daemons["pve2"]
    world.pillar["watch"] = {"failover": "auto"}
    world.nodes.service_stop("pve2", "corosync")  # as its package does
    world.settle()
    operator.run("salt-run corosync.watch_look")
    world.nodes.service_start("pve2", "corosync")
    world.settle()
    operator.run("salt-run corosync.watch_look")
    assert not world.watch_runs
    backup = copy.deepcopy({key: getattr(daemon, key) for key in ("local", "cluster", "hosts", "disk")})
    assert operator.run("salt-run corosync.failover")["retcode"] == 0
    world.power_off("pve2")
    vars(daemon).update(backup)
    del world.nodes.reached["pve2"]
    world.boot("pve2")
    world.settle()
    assert not world.sim.has_quorum("pve2")
    operator.type("salt pve2 corosync.apply rejoin=True", "reached")
    verdict = operator.type("salt-run corosync.status", "errors")["verdict"]
    assert operator.run(verdict["command"])["retcode"] == 0
    assert len({world.sim.nets[row.published] for row in world.sim.daemons.values()}) == 1
    assert operator.read_links()


@situation(PLANNED, "Announced network work")
def play_announced_work(operator):
    failover = "salt-run corosync.failover degraded until=01:30 why='ticket 4711'"
    for setup, layout, primary in (
        ("guide/2/generated", "degraded", "private"),
        ("recommended/3/generated", "avoid-lan-via-bulk", "lan"),
    ):
        world = operator.start(setup)
        assert layout in operator.type("salt-run corosync.probe", "done")["summary"]
        operator.type(failover, "reached", instead=("degraded", layout))
        assert operator.run("salt-run corosync.status")["planned"]["why"] == "ticket 4711"
        operator.type("salt-run corosync.failback", "reached")
        assert {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()} == {primary}


@situation(PLANNED, "New addresses")
def play_new_subnet(operator):
    world = operator.start()
    simulation.NETS["new"] = "10.77.0.{}"  # the world restores it
    for name, node in world.pillar["nodes"].items():
        node["addresses"]["new"] = simulation.address("new", world.sim.daemons[name].number)
        world.sim.nets[node["addresses"]["new"]] = "new"
    world.pillar["layouts"]["moved"] = {"primary": "new"}
    operator.edit_links("moved", "new", "public")
    operator.type("salt-run corosync.probe moved", "done")
    operator.type("salt-run corosync.failover moved", "reached")
    operator.type("salt-run corosync.verify moved", "true")
    world.pillar["layout"] = "moved"
    operator.edit_links("degraded", "public", "new")
    operator.type("salt-run corosync.failback", "reached")  # it releases the old subnet in cluster.fw
    assert operator.read_links() == ["new", "public"] and world.nodes.certified != world.nodes.published()
    operator.type("salt-run corosync.update_certs renew=True", "done")
    assert world.nodes.certified == world.nodes.published()


@situation(PLANNED, "One node gets a new address")
def play_new_address(operator):
    world = operator.start()
    operator.type("salt-run corosync.failover", "reached")
    address = world.pillar["nodes"]["pve2"]["addresses"]["private"] = "10.66.0.22"
    world.sim.renumber("private", "pve2", address)
    world.settle()
    operator.type("salt-run corosync.failback", "reached")
    assert world.sim.daemons["pve1"].links[0]["pve2"] == world.sim.daemons["pve2"].published == address


# ---- the tests ---------------------------------------------------------------------------------------------


def list_simulated(section):
    return [line for line in SECTIONS.get(section, ()) if line not in RUN_ELSEWHERE | NOT_RUN]


@pytest.mark.parametrize("section", dict.fromkeys([*SECTIONS, *SITUATIONS]), ids=": ".join)
def test_every_command_works_in_its_situation(section):
    with contextlib.ExitStack() as stack:
        operator = Operator(SECTIONS.get(section, ()), stack)
        if section in SITUATIONS:
            SITUATIONS[section](operator)
    assert [line for line in list_simulated(section) if line not in operator.typed] == [], (
        "no situation has it"
    )


def test_every_exception_is_a_command_of_the_manual():
    known = {line for lines in SECTIONS.values() for line in lines}
    assert sorted({*RUN_ELSEWHERE, *NOT_RUN} - known) == []


@pytest.mark.parametrize("command", RUN_ELSEWHERE)
def test_the_other_test_of_a_command_exists(command):
    path, words = RUN_ELSEWHERE[command]
    assert words in (REPO / path).read_text()
