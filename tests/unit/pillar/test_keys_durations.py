"""Whatever is in seconds also takes a duration: pillar keys, the master's settings and arguments."""

import copy

import pytest
from pve_corosync import timespec
from pve_corosync.api.arguments import Seconds, get_argument_type, up_to
from pve_corosync.api.errors import RunError
from pve_corosync.api.settings import SETTINGS, parse_settings
from pve_corosync.pillar import keys
from pve_corosync.pillar.config import load_config

from tests.support.builders.rules_world import problems
from tests.support.simulator.simulated_cluster import pillar

TYPED = {
    "failback_after": "1d",
    "watch": {"hold": "8s", "primary_hold": "2 m", "healthy_for": "2h", "boot_grace": "4m"},
}
SECONDS = {
    "failback_after": 86400,
    "watch": {"hold": 8, "primary_hold": 120, "healthy_for": 7200, "boot_grace": 240},
}
NO_DURATIONS = ["10min", "10M", "1.5h", "-5s", "1h30m", "m", "10ms", "٣s"]


def test_every_key_in_seconds_takes_a_duration():
    in_seconds = {key.name for rows in keys.TABLE.values() for key in rows.values() if key.is_in_seconds}
    assert in_seconds == {"failback_after", *TYPED["watch"]}
    assert load_config(pillar() | TYPED) == load_config(pillar() | SECONDS)


def test_the_pillar_that_nodes_are_sent_is_the_one_that_they_have():
    given = pillar() | copy.deepcopy(TYPED)
    assert load_config(given).raw_pillar == pillar() | TYPED
    assert given == pillar() | TYPED


@pytest.mark.parametrize("value", ["8d", *NO_DURATIONS])
def test_a_bad_duration_is_named_as_it_was_typed(value):
    given = pillar() | {"failback_after": value}
    (item,) = problems(given)
    assert (item["data"]["place"], item["data"]["value"]) == ("corosync:failback_after", value)
    assert timespec.OR_DURATION in item["data"]["allowed"]


@pytest.mark.parametrize(
    "more",
    [{"token": "3000s"}, {"watch": {"at_most": "3s"}}, {"fast_ping": {"ping_interval": "200s"}}],
)
def test_milliseconds_and_counts_take_none(more):
    assert problems(pillar() | more)


@pytest.mark.parametrize("name", sorted(SETTINGS.keys() - {"minions"}))
def test_every_setting_in_seconds_takes_a_duration(name):
    assert parse_settings({name: "2m", "minions": "10s"}) == SETTINGS | {name: 120, "minions": "10s"}
    with pytest.raises(RunError, match="'11m'"):
        parse_settings({name: "11m"})


@pytest.mark.parametrize("kind", [get_argument_type(Seconds)[0], up_to(7200)])
def test_an_argument_in_seconds_takes_a_duration(kind):
    assert [kind.parse(value) for value in ("90s", "10m", "2h", "1.5", 7)] == [90, 600, 7200, 1.5, 7]
    for value in NO_DURATIONS:
        with pytest.raises(ValueError, match=r"convert"):
            kind.parse(value)


def test_the_limit_of_an_argument_holds_for_a_duration():
    with pytest.raises(ValueError, match="2h"):
        up_to(3600).parse("2h")


def test_until_takes_the_same_durations():
    assert [timespec.parse(value, now=1000) for value in ("90s", "10m")] == [1090, 1600]
