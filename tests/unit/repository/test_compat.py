"""The code offers what the snapshot of the documented interface has; see tests/compat."""

import re

import pytest

from tests.support.builders.clusters import as_cluster

pytest.importorskip("salt")

import pve_corosync
from pve_corosync.api import arguments
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run import probe

from tests.compat import interface, record, releases
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import pillar

PROMISED = record.load()
#: kinds of files that only commands load, which end.
SHORT_LIVED = ("_output", "_wrapper")
TODAY = interface.today()


def test_main_has_a_version_of_its_own():
    """`pip list` tells it from the last release."""
    sections = re.findall(r"^## (\S+)", (interface.REPO / "docs/changelog.md").read_text(), re.M)
    if sections[0] == "Unreleased":
        number, development = pve_corosync.__version__.split(".dev")
        assert [*map(int, number.split("."))] > [*map(int, sections[1].split("."))] and development == "0"
    else:
        assert pve_corosync.__version__ == sections[0]


@pytest.mark.parametrize("part", TODAY)
def test_nothing_that_is_promised_is_lost(part):
    assert record.find_lost({part: PROMISED[part]}, TODAY) == {}, f"{record.ADVICE} --quick"


def test_an_internal_function_is_not_promised():
    assert "execution:corosync.facts" in TODAY["functions"]
    assert "execution:corosync.step" in {*interface.offered()} - {*TODAY["functions"]}


def test_without_the_history_a_test_says_how_to_get_it(monkeypatch, tmp_path):
    monkeypatch.setattr(releases, "REPO", tmp_path)
    with pytest.raises(RuntimeError, match="git fetch --unshallow"):
        releases.archive(releases.PREVIOUS)


def test_the_labels_of_every_metric_are_recorded():
    assert set(TODAY["names"]["metrics"]) - set(PROMISED["labels of metrics"]) == set()


@pytest.mark.parametrize(
    "part, old, new",
    [
        ("functions", ["a", "b=1"], ["b=1", "a"]),
        ("functions", ["a=1"], ["a=2"]),
        ("functions", ["a"], ["a", "b"]),
        ("ranges", ["1", "9"], ["2", "9"]),
        ("exit codes", ["0"], ["1"]),
        ("reports", ["result"], ["outcome"]),
    ],
)
def test_a_break_is_noticed(part, old, new):
    before, broken = {part: {"name": old}}, {part: {"name": new}}
    assert [*record.find_lost(before, broken)] == [*record.find_lost(before, {})] == [f"{part}, name"]
    assert record.find_lost(before, before) == {}


def test_each_file_that_salt_loads_looks_for_an_upgrade_first():
    """One that has nothing of the core is right in any process."""
    for path in [path for kind in interface.KINDS for path in (interface.REPO / kind).glob("[!_]*.py")]:
        used = re.search(r"^from pve_corosync.*|^import pve_corosync.*", path.read_text(), re.M)
        first = "from pve_corosync.node.upgrade import renew"
        assert not used or used[0] == first or path.parent.name in SHORT_LIVED, path
        assert not used or path.parent.name in SHORT_LIVED or "\nrenew(globals())\n" in path.read_text()


def test_the_page_of_the_promised_interface_matches_the_code():
    pages = interface.loaded(interface.REPO / "scripts/make_reference.py")
    page = pages.PAGE.read_text()
    assert page == pages.promise(page), "run: python3 scripts/make_reference.py"


@pytest.mark.parametrize("tag", [tag for tag in PROMISED["names"]["events"] if tag.startswith("corosync/")])
def test_every_tag_is_still_sent(tag):
    assert any(re.fullmatch(pattern, tag) for pattern in interface.tags())


@pytest.mark.parametrize(
    "kind, given, taken",
    [
        (arguments.SomeNames, "", []),
        (arguments.SomeNames, False, []),
        (arguments.Flag, 1, True),
        (arguments.Flag, 0, False),
    ],
)
def test_earlier_spellings_of_none_and_true_are_still_accepted(kind, given, taken):
    assert arguments.get_argument_type(kind)[0].parse(given) == taken


@pytest.mark.parametrize("function", ["rebuild", "remove"])
def test_a_command_without_its_node_ends_with_exit_code_2(function):
    runner = interface.loaded(interface.REPO / "_runners/corosync_members.py")
    runner.__context__, runner.__opts__ = {}, {}
    report = getattr(runner, function)()
    assert (report["retcode"], report["findings"][0]["code"]) == (2, "argument-bad")


def test_a_confirm_of_none_arms_no_rollback():
    runner = interface.loaded(interface.REPO / "_runners/corosync.py")
    kind, none = arguments.get_argument_type(runner.apply.__annotations__["confirm"])
    assert none and kind.parse(0) == 0


def test_a_pillar_that_was_taken_is_not_refused():
    """Its odd values are warnings; a port of other services is not tested."""
    own = pillar()
    own["nodes"]["pve1"]["minion"] = "pve(1)"
    own["layouts"]["degraded"]["links"][0]["port"] = 700
    findings, _values = reader.check(own)
    assert [(item["code"], item["severity"]) for item in findings] == [
        ("pillar-type", "warning"),
        ("option-range", "warning"),
    ]
    assert load_config(own).nodes["pve1"].minion == "pve(1)" and "'pve(1)'" in findings[0]["remedy"]
    observed = simulation.Sim({0: "vrack"}, ("pve1", "pve2")).observed()
    tested = probe.fresh(build_request(load_config(own), "degraded").layout, as_cluster(observed))
    assert list(tested) == ["1 vrack"]


@pytest.mark.parametrize(
    "key, refused", [("ticket", False), ("backup", False), ("skpi", True), ("test", True)]
)
def test_an_orchestration_leaves_keys_of_the_operators_own_alone(key, refused):
    """States of his own read them; a key that is nearly one of ours, or means a test run, does not pass."""
    state = interface.loaded(interface.REPO / "_states/corosync_orch.py")
    state.__opts__, state.__context__ = {"test": False}, {"corosync_run.given": {key: "x", "layout": "spare"}}
    state._called = lambda function, call: {
        "retcode": 0,
        "result": "already",
        "report": call["__run"]["command"],
    }
    result = state.phase("links", "apply", "failover")
    assert result["result"] is not refused and key in result["comment"]
