"""A damaged corosync.conf costs little, and its first problems are told with their number."""

import random
import resource

import pytest
from pve_corosync import conf, render
from pve_corosync.cluster import conf_copies, facts
from pve_corosync.diagnosis import status
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.watch import summary
from pve_corosync.watch.state import State

from tests.support.builders import rules_world
from tests.support.builders.clusters import as_cluster

RANDOM = random.Random(29)
GOOD = rules_world.conf()
DAMAGED = {
    "nested braces": GOOD + "a {\n" * 100_000,
    "more braces": GOOD + "a { b\n" * 100_000,
    "binary data": RANDOM.randbytes(conf.MAX_FILE - 9).decode("latin-1"),
    "a log": ("Dec 22 16:22:12.143 error   [MAIN  ] key is too short\n" * 40_000)[: conf.MAX_FILE + 1],
}
ODD = {
    "comments that are not UTF-8": GOOD + "# \xe4\n" * 20_000,
    "values of two words": GOOD + "".join(f"word{n}: a b\n" for n in range(20_000)),
}


def screen(text):
    """The lines of corosync.status where a node has this file."""
    seen = rules_world.observed()
    seen["nodes"]["pve1"]["local"] = facts.described(text, "local file", [])
    kept = {"state": State(), "heard": {}, "minions": {}, "now": 0}
    report = status.build_status("prod", parse_pillar(rules_world.pillar()), as_cluster(seen), [])
    report = summary.add_watch_status(report, load_config(rules_world.pillar()), kept, as_cluster(seen))
    return render.format_report({"do": "status"} | report)


@pytest.mark.parametrize("name", [*DAMAGED, *ODD])
def test_a_screen_has_the_first_problems_and_their_number(name):
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    lines = screen((DAMAGED | ODD)[name])
    assert len(lines) < 90 and max(map(len, lines)) < 300
    assert resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before < 300_000, "KiB"


def test_problems_that_are_not_shown_are_counted():
    with pytest.raises(conf.ConfError) as caught:
        conf.parse("no line of it\n" * 2300)
    assert len(caught.value.problems) == 11
    assert caught.value.problems[-1] == conf.problem(11, "and 2290 more problems from here")
    assert len(conf.first_few(caught.value.problems)) == 11


def test_a_problem_that_cannot_be_forced_is_not_hidden_behind_those_that_can():
    rows = [conf.problem(n, "x", "PVE") for n in range(20)] + [conf.problem(20, "y", "corosync")]
    assert conf.first_few(rows)[-1]["reader"] == "corosync"


def test_a_file_that_pmxcfs_would_not_take_is_not_read():
    with pytest.raises(conf.ConfError, match="pmxcfs takes 1 MiB"):
        conf.parse(GOOD + "#" * conf.MAX_FILE)
    assert conf.parse(GOOD + "# x\n" * 1000).nodes()


def test_the_difference_of_a_copy_is_reported_briefly():
    text = conf_copies.difference(ODD["values of two words"], GOOD)
    assert len(text) == 11 and text[-1] == "19990 more"
