"""What the watch does after a failover: the daily limit, the failback, and runs that stopped half-way."""

import pytest
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.watch import followup, summary
from pve_corosync.watch.state import State

from tests.support.builders.clusters import with_link
from tests.support.builders.watch_world import CUT, Watch, failed_over, failing_over, seen

#: the network of the node names is down, and the second link keeps quorum.
NAMES_DOWN = {"layout": "double", "dead": ["vrack"]}


def test_the_failovers_of_one_day_are_limited_while_writes_work():
    made = Watch(home="double", at_most=2)
    made.state["failovers"] = [made.now - 3600, made.now]
    made.look(seen(**NAMES_DOWN))
    assert made.code(seen(**NAMES_DOWN), 30) == "watch-too-many"
    made.now += 86400
    made.look(seen(**NAMES_DOWN))
    made.look(seen(**NAMES_DOWN), 15)
    assert made.look(seen(**NAMES_DOWN), 15)["do"] == "failover"


def test_no_limit_withholds_a_failover_in_an_outage():
    made = Watch(at_most=1)
    for _ in range(3):
        failed_over(made)
        made.look(seen(), 3600)
    assert len(made.state["failovers"]) == 3


def test_an_automatic_failback_needs_a_time_without_a_flap():
    made = failed_over()
    assert made.code(seen(layout="degraded", dead=["vrack"]), 10) == "watch-healing"
    assert made.look(seen(layout="degraded"), 10)["again_in"] == 600
    flapped = seen(layout="degraded")
    flapped["nodes"]["pve2"]["downs"]["pve1"]["1"] = 7
    assert made.look(flapped, 599)["again_in"] == 600, "a flap that no look has seen"
    decision = made.look(flapped, 600)
    assert (decision["do"], decision["layout"]) == ("home", "nominal")
    made.after()
    assert made.code(seen()) == "watch-healthy" and made.state["away"] is None


@pytest.mark.parametrize("why", ["pause", "silent", "run", "hung"])
def test_a_brief_obstacle_does_not_end_the_failback(why):
    """A healthy cluster sends signs of life only, and these start a look where one is due."""
    made, found = failed_over(), seen(layout="degraded")
    assert made.look(found)["again_in"] == 600
    if why == "pause":
        made.state["paused_until"] = made.now + 900
    rows = {"silent": None, "run": found["nodes"]["pve2"] | {"busy": "20261126"}}
    rows["hung"] = found["nodes"]["pve2"] | {"state": "hung"}
    found["nodes"]["pve2"] = rows.get(why, found["nodes"]["pve2"])
    decision = made.look(found, 600)
    assert decision["do"] == "nothing", decision
    assert 0 <= made.due() <= (300 if why == "pause" else 60)
    assert made.look(seen(layout="degraded"), 900)["do"] == "home"


def test_if_no_action_is_allowed_the_watch_checks_rarely_and_repeats_its_decision():
    made = Watch(home="double", at_most=0)
    made.look(seen(**NAMES_DOWN))
    entries = [made.look(seen(**NAMES_DOWN), 30)]
    for _ in range(3):
        assert made.due() == 15
        entries.append(made.look(seen(**NAMES_DOWN), 25))
    assert {decision["code"] for decision in entries} == {"watch-too-many"}, "one event in 5 minutes"


def test_a_cluster_that_needs_no_action_is_checked_within_an_hour():
    made = Watch()
    made.look(seen())
    assert made.due() == 3300
    made = failed_over()
    made.policy["home"] = "ask"
    made.look(seen(layout="degraded"))
    made.look(seen(layout="degraded"), 600)
    assert made.due() == 3300, "it was told, and waits for someone"


def test_with_home_ask_the_watch_names_the_failback_command():
    made = failed_over()
    made.policy["home"] = "ask"
    made.look(seen(layout="degraded"))
    decision = made.look(seen(layout="degraded"), 600)
    assert (decision["do"], decision["code"]) == ("nothing", "watch-home-ready")
    assert decision["remedy"] == "salt-run corosync.failback"
    kept = State.from_dict(made.state | {"said": decision | {"time": 7}})
    result = summary.build_watch_status(WatchPolicy(**made.policy), kept, 10)["last_check"]
    assert result.endswith(f"{decision['text']} -> salt-run corosync.failback"), result


def test_a_layout_without_the_network_shows_nothing_of_it():
    made = failed_over()
    assert made.code(seen(layout="degraded", links={0: "public"})) == "watch-unseen"


def test_an_optional_link_that_is_down_is_no_warning_and_blocks_no_failback():
    made = Watch(home="double")
    made.layouts["double"] = with_link(made.layouts["double"], 1, optional=True)
    assert made.code(seen(layout="double", dead=["public"])) == "watch-healthy"
    failed_over(made)
    found = seen(layout="degraded", dead=["public"])
    made.look(found)
    decision = made.look(found, 600)
    assert (decision["do"], decision["layout"]) == ("home", "double")
    assert "public" not in decision["text"]


def test_only_a_network_that_was_seen_down_is_named_as_down():
    made = failed_over(Watch(home="double"))
    assert made.look(seen(layout="degraded", dead=["vrack"]))["text"].startswith("vrack is ")
    assert "public and vrack are " in made.look(seen(layout="degraded"))["text"]
    assert "public" not in made.look(seen(layout="degraded", links={0: "public"}))["text"]


def test_a_layout_that_an_operator_chose_stays():
    made = Watch()
    assert made.code(seen(layout="degraded")) == "watch-by-hand"
    assert made.code(seen(layout="degraded"), 6000) == "watch-by-hand"


def test_a_move_that_ended_half_way_is_resumed_and_backs_off():
    made = failing_over()
    made.after(ok=False)
    between = seen(layout=None, links={0: "vrack", 2: "public"}, dead=["vrack"])
    assert made.code(between, 1) == "watch-back-off"
    decision = made.look(between, 10)
    assert (decision["do"], decision["layout"], decision["code"]) == ("go-on", "degraded", "watch-go-on")
    made.after(ok=False)
    assert made.look(between, 1)["again_in"] == 19, "the next wait is longer"
    decision = made.look(between, 19)
    made.after()
    assert made.state["goal"] is None and len(made.state["failovers"]) == 1
    assert made.code(seen(layout="degraded", dead=["vrack"])) == "watch-healing"


def test_a_fault_that_returns_after_a_failed_move_does_not_wait_for_the_pause():
    made = failing_over()
    made.after(ok=False)
    made.state["goal"]["next"] += 300
    made.look(seen(**CUT))
    assert made.code(seen(**CUT), 5) == "watch-back-off"
    between = {"layout": None, "links": {0: "vrack", 2: "public"}}
    assert made.code(seen(**between), 1) == "watch-back-off"
    made.look(seen(**CUT))
    assert made.code(seen(**CUT), 5) == "watch-go-on"


def test_the_phases_after_the_links_have_limited_tries():
    made = failing_over()
    for _ in range(followup.REST_TRIES):
        made.after(ok=False, links_ok=True)
        decision = made.look(seen(layout="degraded", dead=["vrack"]), 600)
    assert decision["code"] == "watch-healing" and made.state["away"]


def test_the_phases_after_the_links_have_tries_of_their_own():
    """The public network was dead, too, for some minutes: five tries of the links had failed by then."""
    made = failing_over()
    for _ in range(followup.REST_TRIES):
        made.after(ok=False)
    made.after(ok=False, links_ok=True)
    assert made.look(seen(layout="degraded", dead=["vrack"]), 10)["do"] == "go-on"


def test_a_refused_failover_is_forgotten_when_the_network_is_back():
    made = failing_over()
    made.after(ok=False)
    assert made.code(seen()) == "watch-healthy" and made.state["goal"] is None


def test_a_failover_without_effect_is_not_counted():
    """Three that HA refused, each healed by itself, must not use up the limit."""
    made = Watch(at_most=1)
    for _ in range(3):
        made.look(seen(**CUT), 60)
        decision = made.look(seen(**CUT), 5)
        assert decision["do"] == "failover"
        made.after(ok=False)
        assert made.code(seen()) == "watch-healthy" and made.state["failovers"] == []
    failed_over(made)
    assert len(made.state["failovers"]) == 1


def test_a_failover_that_brought_the_links_stays_counted():
    """Also where what follows failed and someone went home by hand; nor does a second one give it back."""
    made = failing_over(Watch(at_most=1))
    made.after(ok=False, links_ok=True)
    assert made.code(seen(), 60) == "watch-healthy" and len(made.state["failovers"]) == 1
    made = failed_over(Watch(at_most=1))
    between = seen(layout=None, links={0: "vrack"}, dead=["vrack"])
    made.look(between, 60)
    made.look(between, 5)
    made.after(ok=False)
    assert made.code(seen(), 60) == "watch-healthy" and len(made.state["failovers"]) == 1


def test_a_failover_that_was_half_undone_is_applied_again():
    """A node that was fenced comes back with its old file: no layout is in force, and no number is used."""
    made = failed_over(Watch(at_most=1))
    between = seen(layout=None, links={0: "vrack"}, dead=["vrack"])
    assert made.code(between, 60) == "watch-second-look"
    assert made.look(between, 5)["do"] == "failover" and len(made.state["failovers"]) == 1


def test_the_network_fails_again_during_the_failback():
    made = failed_over(Watch(at_most=1))
    made.look(seen(layout="degraded"))
    decision = made.look(seen(layout="degraded"), 600)
    made.after(ok=False)
    between = seen(layout=None, links={0: "vrack"}, dead=["vrack"])
    assert made.code(between) == "watch-second-look"
    decision = made.look(between, 5)
    assert (decision["do"], decision["layout"]) == ("failover", "degraded"), "its own way home is not counted"


def test_a_process_that_died_during_a_move_leaves_its_goal():
    made = failing_over()  # nothing is told to `after`: the master lost its power
    between = seen(layout=None, links={0: "vrack", 2: "public"}, dead=["vrack"])
    assert made.look(between, 60)["do"] == "go-on"


@pytest.mark.parametrize("policy", [{"failover": None}, {"failover": "double"}])
def test_a_move_to_a_layout_that_the_pillar_has_dropped_is_not_resumed(policy):
    """The layout may not even be there any more: each look would end in an error that nobody reads."""
    made = failing_over()
    made.after(ok=False)
    made.policy |= policy
    between = seen(layout=None, links={0: "vrack", 2: "public"})
    assert made.code(between, 60) == "watch-between" and made.state["goal"] is None


def test_a_failed_failback_is_resumed_to_the_pillars_current_layout():
    made = failed_over()
    made.look(seen(layout="degraded"))
    made.look(seen(layout="degraded"), 600)
    made.after(ok=False)
    made.home = "double"
    made.look(seen(layout="degraded"), 60)
    decision = made.look(seen(layout="degraded"), 600)
    assert (decision["do"], decision["layout"]) == ("home", "double")
