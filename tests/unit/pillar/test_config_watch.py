"""The pillar `corosync:watch`: defaults, and every problem at once with its place."""

import pytest
from pve_corosync.pillar.config import WatchPolicy, load_config

from tests.support.builders.rules_world import problems
from tests.support.simulator.simulated_cluster import pillar

DEFAULTS = {
    "failover": None,
    "home": "ask",
    "hold": 5,
    "primary_hold": 30,
    "healthy_for": 600,
    "at_most": 3,
    "boot_grace": 300,
}


def load_policy(watch):
    return load_config(pillar() | {"watch": watch}).watch


@pytest.mark.parametrize("off", [None, False])
def test_without_the_key_nothing_is_watched(off):
    assert load_policy(off) is None and load_config(pillar()).watch is None


def test_an_empty_watch_only_reports():
    assert load_policy({}) == WatchPolicy(**DEFAULTS)


def test_given_values_replace_the_defaults():
    given = {"failover": "degraded", "home": "auto", "hold": "7", "at_most": 1}
    assert load_policy(given) == WatchPolicy(**DEFAULTS | given | {"hold": 7})


@pytest.mark.parametrize(
    ("watch", "place", "code", "allowed"),
    [
        ({"failover": "degarded"}, "failover", "watch-value", "auto, degraded, nominal"),
        ({"failover": 3}, "failover", "watch-value", "degraded, nominal"),
        ({"home": "soon"}, "home", "watch-value", "ask, auto"),
        ({"hold": 0}, "hold", "watch-value", "1 to 40"),
        ({"hold": True}, "hold", "watch-value", "1 to 40"),
        ({"at_most": "often"}, "at_most", "watch-value", "1 to 100"),
        ({"healthy_for": 1.5}, "healthy_for", "watch-value", "10 to 604800"),
        ({"faliover": "degraded"}, "faliover", "pillar-unknown-key", "failover, home, hold"),
        (True, "", "pillar-type", "failover, home, hold"),
        ([], "", "pillar-type", "failover, home, hold"),
    ],
)
def test_a_problem_has_its_place(watch, place, code, allowed):
    (item,) = problems(pillar() | {"watch": watch})
    assert (item["code"], item["data"]["place"]) == (code, f"corosync:watch:{place}".rstrip(":"))
    assert allowed in item["data"]["allowed"]
    assert code == "pillar-unknown-key" or repr(watch[place] if place else watch) in item["text"]


def test_every_problem_is_reported_at_once():
    found = problems(pillar() | {"watch": {"hold": 99, "home": "no", "at_most": 0}})
    assert [item["data"]["place"].rpartition(":")[2] for item in found] == ["home", "hold", "at_most"]
