"""A task on a cluster in some state, and how it ends.

The notation is ``TASK/CLUSTER/PILLAR/HA/STATE/FIREWALL``.
"""

import functools
import itertools
import re
from typing import NamedTuple

from tests.support.incidents.rules import BrokenRule
from tests.support.package_layout import REPO
from tests.support.remedies.operator import Operator, Stuck
from tests.support.remedies.premises import STATES, open_premises
from tests.support.remedies.readings import STATUS
from tests.support.remedies.ring_cuts import try_cut
from tests.support.remedies.tasks import TASKS


class Situation(NamedTuple):
    task: str
    cluster: str  #: the number of nodes, and Q for a QDevice
    pillar: str = "protect"  #: or ``plain``
    ha: str = "ha"  #: or ``no-ha``
    state: str = "sound"
    firewall: str = "firewall"  #: Proxmox's, on from the start; or ``open``

    @classmethod
    def parse(cls, text):
        return cls(*text.split("/"))

    def __str__(self):
        return "/".join(self)


def list_situations():
    situations = []
    for name, task in TASKS.items():
        choices = task.clusters, ("protect", "plain"), ("ha", "no-ha"), STATES, ("firewall", "open")
        for values in itertools.product(*choices):
            situation = Situation(name, *values)
            has_no_node_to_be_off = task.takes_last and situation.cluster[0] == "2"
            has_no_ring_to_remove = (name, situation.pillar) == ("remove_ring", "plain")
            if not (has_no_ring_to_remove or (has_no_node_to_be_off and situation.state == "off")):
                situations.append(situation)
    return situations


@functools.cache
def list_documented_forces():
    """Return the codes that the manual tells to force; the table of all findings does not count."""
    pages = [page for page in (REPO / "docs").glob("*.md") if page.name not in ("rules.md", "changelog.md")]
    return {code for page in pages for code in re.findall(r"force=([a-z-]+)", page.read_text())}


def play(situation, cuts_ring=True):
    """Have the operator carry out the task, and then obey status. Return what has gone wrong, and him."""
    has_ha, has_firewall = situation.ha == "ha", situation.firewall == "firewall"
    with open_premises(
        situation.cluster, situation.pillar, has_ha, situation.state, has_firewall
    ) as premises:
        operator = Operator(premises)
        problems = []

        def cut_ring(line):
            if problem := try_cut(premises):
                problems.append(f"after {line}: {problem}")

        if cuts_ring:
            operator.on_effect = cut_ring
        try:
            is_done = TASKS[situation.task].carry_out(operator)
            operator.on_effect("the last step")
            operator.obey(STATUS)
            premises.world.screen_judge.judge_advice()
            if not is_done():
                problems.append("dead end: status is content, and the task is not done")
        except Stuck as stuck:
            problems.append(f"{stuck.end}: {', '.join(stuck.keys)}")
        except BrokenRule as error:
            problems.append(str(error))
    problems += [f"harm: {text}" for text in operator.terminal.harm]
    problems += [
        f"force={code} is not in the manual" for code in {*operator.forced} - list_documented_forces()
    ]
    return problems, operator
