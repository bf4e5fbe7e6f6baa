"""The master asks minions only for what it lacks to compile their pillars."""

import time

import pytest
from pve_corosync.adapters import pillar_inputs

BASE = {"saltenv": None, "pillarenv": "base"}
PROD = {"saltenv": "prod", "pillarenv": "prod"}
GRAINS = {"os": "Debian"}
MINIONS = ["pve0", "pve1", "pve2"]


class Minions:
    """pve0 is retired; the others answer."""

    def __init__(self, folder):
        self.folder = str(folder)
        self.environments = {"pve1": BASE, "pve2": BASE}
        self.cache = dict.fromkeys(MINIONS, GRAINS)
        self.requests = {}
        self.awaited = []

    def publish(self, ids, function, kwarg, wait, optional, grace):  # noqa: PLR0913
        self.awaited.append((function, sorted(set(ids) - set(optional))))
        online = {name: row for name, row in self.environments.items() if name in ids}
        return {
            name: {"return": GRAINS if function == "grains.items" else row} for name, row in online.items()
        }

    def begin_command(self, asks_environments=True):
        self.awaited.clear()
        readers = self.cache.get, self.requests.get
        return pillar_inputs.PillarInputs(self.publish, *readers, self.folder, asks_environments)


@pytest.fixture
def minions(tmp_path):
    return Minions(tmp_path)


@pytest.mark.parametrize(
    "opts, expected",
    [
        ({"pillar_roots": {"base": []}, "ext_pillar": []}, False),
        ({"pillar_roots": {"base": [], "dev": []}}, True),
        ({"pillar_roots": {"__env__": []}}, True),
        ({"pillar_roots": {"base": []}, "ext_pillar": [{"git": []}]}, True),
    ],
)
def test_environments_matter_unless_base_is_the_only_source(opts, expected):
    assert pillar_inputs.has_environments(opts) is expected


def test_a_master_with_one_environment_and_cached_grains_asks_nothing(minions):
    assert minions.begin_command(asks_environments=False).collect(MINIONS) == MINIONS
    assert not minions.awaited


def test_a_change_of_the_environment_counts_at_once(minions):
    minions.begin_command().collect(MINIONS)
    minions.environments["pve1"] = PROD
    inputs = minions.begin_command()
    assert inputs.collect(MINIONS, one_is_enough=True)[0] == "pve1"
    assert inputs.get_environments("pve1") == PROD


@pytest.mark.parametrize("one_is_enough", [False, True])
@pytest.mark.parametrize("online", [["pve1", "pve2"], ["pve2"]])
def test_an_answer_holds_until_a_minion_requests_its_pillar_again(minions, one_is_enough, online):
    nodes = ["pve1", "pve2"]
    minions.requests = dict.fromkeys(nodes, time.time() - 60)
    minions.begin_command().collect(nodes)
    inputs = minions.begin_command()
    assert inputs.get_environments(inputs.collect(nodes, one_is_enough)[0]) == BASE
    assert not minions.awaited

    minions.environments = dict.fromkeys(online, PROD)
    minions.requests |= dict.fromkeys(online, int(time.time()))
    inputs = minions.begin_command()
    assert inputs.get_environments(inputs.collect(nodes, one_is_enough)[0]) == PROD


def test_a_minion_is_asked_once_for_each_command(minions):
    minions.cache.clear()
    inputs = minions.begin_command()
    assert inputs.collect(MINIONS) == ["pve1", "pve2", "pve0"]
    for name in MINIONS:
        inputs.collect([name])
    assert minions.awaited == [("config.option", MINIONS), ("grains.items", ["pve1", "pve2"])]
    assert [inputs.get_grains(name) for name in MINIONS] == [{}, GRAINS, GRAINS]


def test_an_offline_minion_is_waited_for_only_once(minions):
    minions.begin_command().collect(MINIONS)
    del minions.environments["pve1"]
    for awaited in ("pve1", "pve2"):
        assert minions.begin_command().collect(MINIONS, one_is_enough=True)[0] == "pve2"
        assert minions.awaited == [("config.option", [awaited])]


def test_offline_minions_keep_their_environment_or_get_that_of_the_others(minions):
    minions.begin_command().collect(MINIONS)
    minions.environments.clear()
    inputs = minions.begin_command()
    inputs.collect(MINIONS)
    assert [inputs.get_environments(name) for name in MINIONS] == [BASE] * 3


@pytest.mark.parametrize("answer", ["an error", {"pillarenv": ["base"]}, None])
def test_an_unusable_answer_is_ignored(minions, answer):
    minions.environments["pve1"] = answer
    inputs = minions.begin_command()
    assert inputs.collect(MINIONS)[0] == "pve2"
    assert inputs.get_environments("pve1") == BASE
