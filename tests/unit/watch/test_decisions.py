"""What the watch decides: each rule, each "no" with its code, and the state between two looks."""

import json
import pathlib

import pytest
from pve_corosync import render
from pve_corosync.diagnosis import status
from pve_corosync.findings import CODES
from pve_corosync.fleet import fleet
from pve_corosync.pillar.config import WatchPolicy, load_config, parse_pillar
from pve_corosync.render import wrapping
from pve_corosync.watch import decisions, summary
from pve_corosync.watch.state import State

from tests.support.clusters import as_cluster, with_link
from tests.support.rules_world import observed, pillar
from tests.support.watch_world import Watch, as_watched, seen

CUT = {"dead": ["vrack"]}


def failing_over(made=None):
    """A watch that has just decided to fail over."""
    made = made or Watch()
    made.look(seen(**CUT))
    decision = made.look(seen(**CUT), 5)
    assert decision["do"] == "failover", decision
    return made


def failed_over(made=None):
    """A watch whose failover was carried out."""
    made = failing_over(made)
    made.after()
    return made


def test_dead_links_are_looked_at_twice_and_then_the_layout_is_changed():
    made = Watch()
    first = made.look(seen(**CUT))
    assert (first["do"], first["code"], first["again_in"]) == ("wait", "watch-second-look", 1)
    soon = made.look(seen(**CUT), 1)
    assert (soon["code"], soon["again_in"]) == ("watch-second-look", 4)
    assert made.code(seen(**CUT), 2) == "watch-second-look"
    second = made.look(seen(**CUT), 2)
    assert (second["do"], second["layout"], second["code"]) == ("failover", "degraded", "watch-failover")
    assert "vrack" in second["text"]


def test_what_the_nodes_saw_before_counts_for_the_hold_but_a_second_look_follows():
    made, found = Watch(), seen(**CUT)
    for here, there in (("pve1", "pve2"), ("pve2", "pve1")):
        found["nodes"][here]["dead_for"] = {there: {"0": 4.5 if here == "pve1" else 60}}
    assert made.look(found)["again_in"] == 1
    assert made.look(found, 1)["do"] == "failover"


def test_what_a_node_knows_of_the_time_before_counts_when_it_is_told_at_a_later_look():
    """The beacons of two nodes look up to a second apart: the first look comes before one of them knew."""
    made, found = Watch(), seen(**CUT)
    found["nodes"]["pve1"]["dead_for"] = {"pve2": {"0": 1.5}}
    assert made.look(found)["again_in"] == 1, "pve2 knows in a second"
    found["nodes"]["pve1"]["dead_for"], found["nodes"]["pve2"]["dead_for"] = (
        {"pve2": {"0": 2.5}},
        {"pve1": {"0": 3.0}},
    )
    assert made.look(found, 1)["again_in"] == 2, "of the two ends the one that knows longer"
    assert made.look(seen(**CUT), 2)["do"] == "failover", "what was told once is not forgotten"


def test_of_several_dead_links_the_one_that_died_last_counts():
    names = ("pve1", "pve2", "pve3")
    made, found = Watch(), seen(nodes=names, **CUT)
    for name in names:
        found["nodes"][name]["dead_for"] = {peer: {"0": 9.0} for peer in names if peer != name}
    found["nodes"]["pve1"]["dead_for"]["pve3"] = {"0": 1.5}
    found["nodes"]["pve3"]["dead_for"]["pve1"] = {"0": 2.0}
    assert made.look(found)["again_in"] == 3


def test_a_second_look_leaves_time_for_a_ping_to_be_answered():
    """With a long token knet pings less often: a look before the next ping proves nothing."""
    made, found = Watch(), seen(**CUT)
    for here, there in (("pve1", "pve2"), ("pve2", "pve1")):
        found["nodes"][here] |= {"dead_for": {there: {"0": 60}}, "interval": {"0": 2.4}}
    assert made.look(found)["again_in"] == 3
    assert made.code(found, 1) == "watch-second-look"
    assert made.look(found, 2)["do"] == "failover"


def test_a_flap_of_four_seconds_changes_nothing():
    made = Watch()
    made.look(seen(**CUT))
    assert made.code(seen(), 4) == "watch-healthy"
    assert made.code(seen(**CUT), 1) == "watch-second-look", "what died again is a new suspicion"
    assert made.code(seen(**CUT), 4) == "watch-second-look"


def test_a_flap_between_two_looks_is_seen_by_the_counters():
    made = Watch()
    made.look(seen(**CUT))
    again = seen(**CUT)
    again["nodes"]["pve1"]["downs"]["pve2"]["0"] = 2
    assert made.look(again, 5)["code"] == "watch-second-look"


def test_one_answered_ping_is_a_sign_of_life():
    """knet calls a link alive again a second or two late: a flap that is over must not be acted upon."""
    made, found = Watch(), seen(**CUT)
    for name, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        found["nodes"][name]["pongs"] = {peer: {"0": 40}}
    assert made.code(found) == "watch-second-look"
    again = seen(**CUT)
    for name, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        again["nodes"][name]["pongs"] = {peer: {"0": 41 if name == "pve1" else 40}}
    assert made.code(again, 5) == "watch-second-look", "a new suspicion"
    assert made.look(again, 4)["again_in"] == 1, "with a hold of its own"
    assert made.look(again, 1)["do"] == "failover"


def test_a_daemon_that_is_busy_at_the_second_look_is_asked_again():
    """Around a new membership corosync answers nobody for a second: that is no reason to begin anew."""
    made = Watch()
    made.look(seen(**CUT))
    decision = made.look(broken(pve1={"state": "busy"}), 5)
    assert (decision["do"], decision["code"]) == ("wait", "watch-busy") and decision["again_in"] < 1
    assert made.look(seen(**CUT), 0.3)["do"] == "failover"


@pytest.mark.parametrize("later", [3600, -3600])
def test_a_suspicion_of_another_time_is_none(later):
    """The master was away for an hour, or its clock went back: what it saw before is worth nothing."""
    made = Watch()
    made.look(seen(**CUT))
    assert made.code(seen(**CUT), later) == "watch-second-look"


@pytest.mark.parametrize(("dead_for", "do"), [(2, "wait"), (60, "nothing")])
def test_beside_a_silent_node_the_others_are_looked_at_until_their_quorum_is_gone(dead_for, do):
    """Only then are they known to need a failover without it, and no event comes in between."""
    nodes = ("pve1", "pve2", "pve3")
    found = seen(nodes=nodes, dead={"vrack"})
    for name, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        found["nodes"][name] |= {"quorate": True, "dead_for": {peer: {"0": dead_for}}}
    found["nodes"]["pve3"] = None
    decision = Watch(nodes).look(found)
    assert (decision["do"], decision["code"]) == (do, "watch-silent")


def test_a_clock_that_went_back_holds_nothing_up():
    """A master that was two hours ahead, as one that took its local time for UTC, until NTP put it right."""
    made = failing_over()
    made.after(ok=False)
    decision = made.look(seen(layout=None, links={0: "vrack", 2: "public"}, dead=["vrack"]), -7200)
    assert decision["do"] == "go-on", "not in two hours"
    made.after()
    assert len(made.state["failovers"]) == 1, "it counts all the same"
    made.look(seen(layout="degraded"))
    assert made.look(seen(layout="degraded"), -7200)["again_in"] == 600
    assert made.look(seen(layout="degraded"), 600)["do"] == "home"


def broken(**rows):
    found = seen(**CUT)
    for name, row in rows.items():
        found["nodes"][name] = None if row is None else found["nodes"][name] | row
    return found


@pytest.mark.parametrize(
    ("found", "code"),
    [
        (broken(pve2=None), "watch-silent"),
        (broken(pve2={"state": "stopped"}), "watch-daemon"),
        (broken(pve1={"state": "hung"}), "watch-daemon"),
        (broken(pve2={"state": "busy"}), "watch-busy"),
        (broken(pve2={"age": 3.0}), "watch-fresh"),
        (broken(pve2={"age": None}), "watch-fresh"),
        (broken(pve1={"busy": "20261126"}), "watch-run-under-way"),
        (seen(locked=True, **CUT), "watch-run-under-way"),
        (seen(dead=["vrack", "public"]), "watch-second-look"),
        (seen(layout="degraded", dead=["vrack", "public"]), "watch-nothing-left"),
        (seen(layout="degraded"), "watch-by-hand"),
        (seen(layout=None, links={0: "vrack", 2: "public"}), "watch-between"),
        (seen(layout="double", dead=["public"]), "watch-backup-dead"),
        (seen(), "watch-healthy"),
    ],
)
def test_each_no_has_its_code(found, code):
    assert Watch().code(found) == code


@pytest.mark.parametrize(
    ("made", "found"),
    [
        (Watch(), broken(pve2={"state": "stopped"})),
        (Watch(), broken(pve2={"age": None})),
        (Watch(failover="nominal", home="double"), seen(layout="double", dead=["vrack"])),
        (failed_over(), seen(layout="degraded", links={0: "public"}, dead=["public"])),
        (Watch(home="degraded"), seen(layout="degraded", dead=["vrack", "public"])),
    ],
)
def test_where_the_watch_cannot_help_it_names_what_tells_the_way_out(made, found):
    """Another layout may carry still: `corosync.status` plans each of them, and names the command."""
    decision = made.look(found)
    assert (decision["do"], decision["remedy"]) == ("nothing", "salt-run corosync.status"), decision


def test_a_cluster_without_quorum_whose_links_live_is_not_called_fine():
    """As with one of two nodes that the pillar skips: no layout helps."""
    found = seen()
    for row in found["nodes"].values():
        row["quorate"] = False
    assert "quorum" not in Watch().look(found)["text"]


@pytest.mark.parametrize("bad", [{"pve2": None}, {"pve2": {"state": "hung"}}, {"pve2": {"age": 2.0}}])
def test_what_proves_nothing_at_the_second_look_stops_it(bad):
    made = Watch()
    made.look(seen(**CUT))
    assert made.look(broken(**bad), 5)["do"] in ("nothing", "wait")
    assert made.code(seen(**CUT), 1) == "watch-second-look", "and the suspicion begins anew"


def test_two_ends_that_disagree_are_looked_at_again():
    found = seen(**CUT)
    found["nodes"]["pve1"]["links"]["pve2"]["0"] = True
    decision = Watch().look(found)
    assert (decision["do"], decision["code"]) == ("wait", "watch-disagree")


def test_a_failover_to_type_leads_to_a_layout_that_the_pillar_has():
    """`orch.failover` alone goes to `degraded`."""
    made = Watch(failover="double", at_most=0)
    made.look(seen(**CUT))
    told = made.look(seen(**CUT), 5)
    assert told["code"] == "watch-too-many"
    assert told["remedy"] == "salt-run corosync.failover double"


def test_a_layout_on_the_dead_network_is_no_help():
    made = Watch(failover="nominal", home="double")
    assert made.code(seen(layout="double", dead=["vrack"])) == "watch-same-network"


def test_one_card_of_three_nodes_moves_all():
    nodes = ("pve1", "pve2", "pve3")
    made, found = Watch(nodes), seen(nodes=nodes, dead=[("vrack", "pve3")])
    assert made.code(found) == "watch-second-look"
    decision = made.look(found, 5)
    assert decision["do"] == "failover" and "pve1-pve3" in decision["text"]
    assert "pve1-pve2" not in decision["text"]


def test_with_two_links_the_primary_network_moves_after_a_hold_of_its_own():
    made, found = Watch(home="double"), seen(layout="double", dead=["vrack"])
    assert made.code(found) == "watch-second-look"
    assert made.look(found, 1)["again_in"] == 29
    assert made.code(found, 19) == "watch-second-look"
    assert made.look(found, 10)["do"] == "failover"


def test_a_pause_goes_before_everything():
    made = Watch()
    made.state["paused_until"] = made.now + 3600
    assert made.code(seen(**CUT)) == "watch-paused"
    assert made.code(seen(**CUT), 3601) == "watch-second-look"


def test_only_so_many_failovers_in_a_day():
    made = Watch(at_most=2)
    for _ in range(2):
        failed_over(made)
        made.now += 3600
    made.look(seen(**CUT))
    assert made.code(seen(**CUT), 5) == "watch-too-many"
    made.now += 86400
    made.look(seen(**CUT))
    assert made.look(seen(**CUT), 5)["do"] == "failover"


def test_home_by_itself_only_after_a_time_without_a_flap():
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
def test_what_stands_in_the_way_home_for_a_moment_does_not_end_it(why):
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


def test_where_nothing_may_be_done_it_looks_rarely_and_says_the_same():
    made = Watch(at_most=0)
    made.look(seen(**CUT))
    told = [made.look(seen(**CUT), 5)]
    for _ in range(3):
        assert made.due() == 15
        told.append(made.look(seen(**CUT), 25))
    assert {decision["code"] for decision in told} == {"watch-too-many"}, "one event in 5 minutes"


def test_a_cluster_that_nothing_is_to_be_done_for_is_looked_at_once_a_day():
    made = Watch()
    made.look(seen())
    assert made.due() == 86400
    made = failed_over()
    made.policy["home"] = "ask"
    made.look(seen(layout="degraded"))
    made.look(seen(layout="degraded"), 600)
    assert made.due() == 86400, "it was told, and waits for someone"


def test_home_may_be_asked_for_with_the_command():
    made = failed_over()
    made.policy["home"] = "ask"
    made.look(seen(layout="degraded"))
    decision = made.look(seen(layout="degraded"), 600)
    assert (decision["do"], decision["code"]) == ("nothing", "watch-home-ready")
    assert decision["remedy"] == "salt-run corosync.failback"
    kept = State.from_dict(made.state | {"said": decision | {"time": 7}})
    told = summary.build_watch_status(WatchPolicy(**made.policy), kept, 10)["last_check"]
    assert told.endswith(f"{decision['text']} -> salt-run corosync.failback"), told


def test_a_layout_without_the_network_shows_nothing_of_it():
    made = failed_over()
    assert made.code(seen(layout="degraded", links={0: "public"})) == "watch-unseen"


def test_a_link_that_may_be_down_is_no_warning_and_keeps_nobody_from_home():
    made = Watch(home="double")
    made.layouts["double"] = with_link(made.layouts["double"], 1, optional=True)
    assert made.code(seen(layout="double", dead=["public"])) == "watch-healthy"
    failed_over(made)
    found = seen(layout="degraded", dead=["public"])
    made.look(found)
    decision = made.look(found, 600)
    assert (decision["do"], decision["layout"]) == ("home", "double")
    assert "public" not in decision["text"]


def test_what_is_named_as_dead_is_dead_and_what_is_not_seen_is_not():
    made = failed_over(Watch(home="double"))
    assert made.look(seen(layout="degraded", dead=["vrack"]))["text"].startswith("vrack is ")
    assert "public and vrack are " in made.look(seen(layout="degraded"))["text"]
    assert "public" not in made.look(seen(layout="degraded", links={0: "public"}))["text"]


def test_a_layout_that_somebody_else_chose_stays():
    made = Watch()
    assert made.code(seen(layout="degraded")) == "watch-by-hand"
    assert made.code(seen(layout="degraded"), 6000) == "watch-by-hand"


def test_a_move_that_ended_half_way_is_gone_on_with_and_backs_off():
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


def test_what_follows_the_links_is_tried_some_times_only():
    made = failing_over()
    for _ in range(decisions.REST_TRIES):
        made.after(ok=False, links_ok=True)
        decision = made.look(seen(layout="degraded", dead=["vrack"]), 600)
    assert decision["code"] == "watch-healing" and made.state["away"]


def test_what_follows_the_links_has_tries_of_its_own():
    """The public network was dead, too, for some minutes: five tries of the links had failed by then."""
    made = failing_over()
    for _ in range(decisions.REST_TRIES):
        made.after(ok=False)
    made.after(ok=False, links_ok=True)
    assert made.look(seen(layout="degraded", dead=["vrack"]), 10)["do"] == "go-on"


def test_a_refused_failover_is_forgotten_when_the_network_is_back():
    made = failing_over()
    made.after(ok=False)
    assert made.code(seen()) == "watch-healthy" and made.state["goal"] is None


def test_a_failover_of_which_nothing_came_is_not_counted():
    """Three that HA refused, each healed by itself, must not take the night's last one."""
    made = Watch(at_most=1)
    for _ in range(3):
        made.look(seen(**CUT), 60)
        decision = made.look(seen(**CUT), 5)
        assert decision["do"] == "failover"
        made.after(ok=False)
        assert made.code(seen()) == "watch-healthy" and made.state["failovers"] == []
    failed_over(made)
    assert len(made.state["failovers"]) == 1
    made.look(seen(**CUT), 60)
    assert made.code(seen(**CUT), 5) == "watch-too-many"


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


def test_what_it_brought_and_something_half_undid_is_brought_again():
    """A node that was fenced comes back with its old file: no layout is in force, and no number is used."""
    made = failed_over(Watch(at_most=1))
    between = seen(layout=None, links={0: "vrack"}, dead=["vrack"])
    assert made.code(between, 60) == "watch-second-look"
    assert made.look(between, 5)["do"] == "failover" and len(made.state["failovers"]) == 1


def test_the_network_dies_again_on_the_way_home():
    made = failed_over(Watch(at_most=1))
    made.look(seen(layout="degraded"))
    decision = made.look(seen(layout="degraded"), 600)
    made.after(ok=False)
    between = seen(layout=None, links={0: "vrack"}, dead=["vrack"])
    assert made.code(between) == "watch-second-look"
    decision = made.look(between, 5)
    assert (decision["do"], decision["layout"]) == ("failover", "degraded"), "its own way home is not counted"


def test_a_process_that_died_in_an_act_leaves_a_goal():
    made = failing_over()  # nothing is told to `after`: the master lost its power
    between = seen(layout=None, links={0: "vrack", 2: "public"}, dead=["vrack"])
    assert made.look(between, 60)["do"] == "go-on"


@pytest.mark.parametrize("policy", [{"failover": None}, {"failover": "double"}])
def test_a_move_to_a_layout_that_the_pillar_no_longer_wants_is_not_gone_on_with(policy):
    """The layout may not even be there any more: each look would end in an error that nobody reads."""
    made = failing_over()
    made.after(ok=False)
    made.policy |= policy
    between = seen(layout=None, links={0: "vrack", 2: "public"})
    assert made.code(between, 60) == "watch-between" and made.state["goal"] is None


def test_a_way_home_that_failed_leads_to_the_layout_that_is_home_now():
    made = failed_over()
    made.look(seen(layout="degraded"))
    made.look(seen(layout="degraded"), 600)
    made.after(ok=False)
    made.home = "double"
    made.look(seen(layout="degraded"), 60)
    decision = made.look(seen(layout="degraded"), 600)
    assert (decision["do"], decision["layout"]) == ("home", "double")


def test_ha_is_never_released_and_bears_no_longer_loss():
    found = seen(**CUT)
    found["nodes"]["pve1"]["armed"] = True
    now = 1000.0
    assert decisions.ha_refuses(0, as_watched(found), State(lost=900.0), now) is None
    assert decisions.ha_refuses(10, as_watched(found), State(lost=990.0), now) is None
    late = decisions.ha_refuses(10, as_watched(found), State(lost=965.0), now)
    assert late["code"] == "watch-ha" and " 5 s" in late["text"]
    assert decisions.ha_refuses(1, as_watched(found), State(lost=None), now)["code"] == "watch-ha"
    assert decisions.ha_refuses(50, as_watched(seen(**CUT)), State(lost=None), now) is None, "nobody is armed"


def test_the_watchdog_is_counted_from_the_fault_and_not_from_the_check():
    """The nodes still report quorum, and the master was away for the first half minute."""
    found = seen(**CUT)
    for name, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        found["nodes"][name] |= {"armed": True, "quorate": True, "dead_for": {peer: {"0": 32}}}
    made = Watch()
    made.look(found)
    state = State.from_dict(made.state)
    assert decisions.ha_refuses(8, as_watched(found), state, made.now) is None
    assert decisions.ha_refuses(9, as_watched(found), state, made.now)["code"] == "watch-ha"
    made.look(seen(), 1)
    assert made.state["lost"] is None


def test_every_code_of_the_watch_can_be_given():
    code = pathlib.Path(decisions.__file__).read_text()
    names = {name for name, row in CODES.items() if row["subject"] == "Watch"}
    elsewhere = {"watch-value", "watch-refused", "watch-pillar"}
    assert {name for name in names - elsewhere if f'"{name}"' not in code} == set()


# ---- a watch that hears no node is found by day: in the status, in the fleet, and on their screens

NOW = 1_800_000_000.0
NODES = ("pve1", "pve2")
POLICY = {"failover": "degraded"}


def kept(*ages, **state):
    heard = {node: NOW - age for node, age in zip(NODES, ages, strict=True)}
    return {"state": State(**state), "heard": heard, "minions": {node: node for node in NODES}, "now": NOW}


def status_of(known, world=None, policy=POLICY):
    given = pillar() | {"watch": policy}
    cluster = as_cluster(world or observed())
    report = summary.add_watch_status(
        status.build_status("prod", parse_pillar(given), cluster, []), load_config(given), known, cluster
    )
    found = {item["code"]: item for item in report["findings"]}
    return report, found.get("watch-unheard")


def test_a_watch_that_hears_its_nodes():
    report, item = status_of(kept(50, 110))
    assert (report["watch"]["state"], item) == ("armed", None)
    assert status_of(kept(50, 110), policy={})[0]["watch"]["state"] == "reports"
    assert status_of(kept(50, 110, paused_until=NOW + 60))[0]["watch"]["state"] == "paused"
    assert status_of(kept(9999, 9999), policy=None)[0]["watch"]["state"] == "off"


def test_a_watch_that_hears_nobody_is_a_warning_on_top_and_no_error():
    report, item = status_of(kept(4000, 9000, paused_until=NOW + 60))
    assert (report["watch"]["state"], item["severity"], report["retcode"]) == ("silent", "warning", 0)
    assert item["data"] == {"nodes": ["pve1", "pve2"], "since": NOW - 4000}
    lines = render.format_report({"do": "status"} | report)
    text = " ".join(" ".join(lines).split())
    assert text.count(item["text"]) == 1 and "reactor" in text
    assert next(at for at, line in enumerate(lines) if line.startswith("watch: ")) < 8


def test_one_beacon_that_is_missing_is_advice():
    report, item = status_of(kept(50, 9000))
    assert (report["watch"]["state"], item["severity"]) == ("armed", "info")
    assert item["remedy"].endswith(" salt -L pve2 state.apply corosync.watch")


def test_nodes_that_do_not_answer_say_nothing_of_the_reactor():
    world = observed()
    del world["nodes"]["pve2"]
    world["silent"] = ["pve2"]
    assert status_of(kept(50, 9000), world)[0]["watch"]["state"] == "armed"


def test_in_the_night_the_line_says_it_and_no_finding_does():
    world = observed()
    for row in world["nodes"].values():
        row["quorum"] |= {"quorate": False, "total": 1}
    report, item = status_of(kept(4000, 4000), world)
    assert (report["watch"]["state"], item) == ("silent", None)


@pytest.mark.parametrize(
    ("known", "cell"),
    [
        (kept(50, 50), "armed"),
        (kept(4000, 4000), "SILENT"),
        (kept(50, 50, paused_until=NOW + 60), "until "),
        (None, None),
    ],
)
def test_the_fleet_has_a_column_for_it(known, cell):
    given = json.loads(json.dumps(pillar() | {"watch": POLICY}))
    answers = {
        name: {"return": {"facts": facts, "pillar": given}, "retcode": 0, "success": True}
        for name, facts in observed()["nodes"].items()
    }
    clusters, _moved = fleet.sort(dict.fromkeys(NODES, "prod"), answers)
    row = fleet.judge("prod", clusters["prod"], set(NODES), kept=known)
    report = fleet.report([row], {}, NOW)
    lines = render.format_report({"do": "fleet"} | report)
    assert report["retcode"] == 0 and max(map(len, lines)) <= wrapping.WIDTH
    assert ("watch" in lines[2]) == bool(cell) and (not cell or cell in lines[4])
    assert any(line.startswith("The watch of prod is ") for line in lines) == (cell == "SILENT")
    assert lines[-1] == "corosync.status has recommendations for prod"
