"""The screen in docs/commands.md is what the command prints, and the tables leave nothing out."""

import re

from pve_corosync import render
from pve_corosync.diagnosis import next_outage
from pve_corosync.render.master_screens import TASKS
from pve_corosync.render.tables import CHECK_LABELS
from pve_corosync.verification.checklist import ITEMS

from tests.support import golden
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.package_layout import REPO
from tests.support.simulator.simulated_machine import replaced

PAGE = REPO / "docs/commands.md"
EXAMPLE = re.compile(r"^```console\n\$ ([^\n]+)\n.*?^```$", re.M | re.S)


def test_the_examples_show_what_the_commands_print():
    def play(match):
        command = match[1]
        (report,) = world.type(command)
        return "\n".join(["```console", f"$ {command}", *render.format_report(report), "```"])

    forecast = [(next_outage, "predict_outage", next_outage.predict_outage)]  # the world leaves it out
    with build_world(Sequence.parse("recommended/3/generated")) as world, replaced(forecast):
        world.settle()
        golden.same(PAGE, EXAMPLE.sub(play, PAGE.read_text(encoding="utf-8")))


def test_the_table_has_every_command():
    table = PAGE.read_text(encoding="utf-8").split("\n\n")[2]
    listed = {name for row in table.splitlines() for name in re.findall(r"`(\w+)`", row.split(" | ")[0])}
    assert listed == {"about", *" ".join(TASKS.values()).split()}


def test_every_check_is_explained_in_its_order():
    section = (
        (REPO / "docs/commands.md").read_text(encoding="utf-8").split("## The checklist")[1].split("\n## ")[0]
    )
    assert re.findall(r"^\| (.+?) \|", section, re.M)[2:] == [CHECK_LABELS.get(item, item) for item in ITEMS]
