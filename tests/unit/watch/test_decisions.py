"""When the watch fails over: the second look, each "no" with its code, and HA's watchdog."""

import pathlib
from dataclasses import replace

import pytest
from pve_corosync.findings import CODES
from pve_corosync.watch import decisions, followup
from pve_corosync.watch.state import State

from tests.support.builders.watch_world import CUT, Watch, as_watched, failed_over, failing_over, seen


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


@pytest.mark.parametrize(
    ("dead", "code"), [("vrack", "watch-second-look"), (("vrack", "pve2"), "watch-fresh")]
)
def test_a_node_that_has_just_booted_delays_no_failover_that_the_others_need(dead, code):
    nodes = ("pve1", "pve2", "pve3")
    found = seen(nodes=nodes, dead=[dead])
    found["nodes"]["pve2"]["age"] = 3.0
    assert Watch(nodes).code(found) == code


def test_what_the_nodes_saw_before_counts_for_the_hold_but_a_second_look_follows():
    made, found = Watch(), seen(**CUT)
    for here, there in (("pve1", "pve2"), ("pve2", "pve1")):
        found["nodes"][here]["dead_for"] = {there: {"0": 4.5 if here == "pve1" else 60}}
    assert made.look(found)["again_in"] == 1
    assert made.look(found, 1)["do"] == "failover"


@pytest.mark.parametrize(("seconds", "do"), [(6.9, "wait"), (7, "failover")])
def test_both_beacons_stand_for_the_first_check_once_the_hold_is_well_over(seconds, do):
    found = seen(**CUT)
    for here, there in (("pve1", "pve2"), ("pve2", "pve1")):
        found["nodes"][here]["dead_for"] = {there: {"0": seconds}}
    assert Watch().look(found)["do"] == do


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
        found["nodes"][here] |= {"dead_for": {there: {"0": 6}}, "interval": {"0": 2.4}}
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
    made = Watch(home="double", failover="other", at_most=0)
    made.layouts["other"] = replace(made.layouts["degraded"], name="other")
    made.look(seen(layout="double", **CUT))
    told = made.look(seen(layout="double", **CUT), 30)
    assert told["code"] == "watch-too-many"
    assert told["remedy"] == "salt-run corosync.failover other"


def test_a_layout_on_the_dead_network_is_no_help():
    made = Watch(failover="nominal", home="double")
    assert made.code(seen(layout="double", dead=["vrack"])) == "watch-same-network"


def test_one_card_of_three_nodes_moves_all():
    nodes = ("pve1", "pve2", "pve3")
    made, found = Watch(nodes), seen(nodes=nodes, dead=[("vrack", "pve3")])
    assert made.code(found) == "watch-second-look"
    decision = made.look(found, 5)
    assert decision["do"] == "failover" and "vrack is down on pve3" in decision["text"]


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


def test_ha_is_never_released_and_bears_no_longer_loss():
    found = seen(**CUT)
    found["nodes"]["pve1"]["armed"] = True
    now = 1000.0
    assert followup.ha_refuses(0, as_watched(found), State(lost=900.0), now) is None
    assert followup.ha_refuses(10, as_watched(found), State(lost=990.0), now) is None
    late = followup.ha_refuses(10, as_watched(found), State(lost=965.0), now)
    assert late["code"] == "watch-ha" and " 5 s" in late["text"]
    assert followup.ha_refuses(1, as_watched(found), State(lost=None), now)["code"] == "watch-ha"
    assert followup.ha_refuses(50, as_watched(seen(**CUT)), State(lost=None), now) is None, "nobody is armed"


def test_the_watchdog_is_counted_from_the_fault_and_not_from_the_check():
    """The nodes still report quorum, and the master was away for the first half minute."""
    found = seen(**CUT)
    for name, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        found["nodes"][name] |= {"armed": True, "quorate": True, "dead_for": {peer: {"0": 32}}}
    made = Watch()
    made.look(found)
    state = State.from_dict(made.state)
    assert followup.ha_refuses(8, as_watched(found), state, made.now) is None
    assert followup.ha_refuses(9, as_watched(found), state, made.now)["code"] == "watch-ha"
    made.look(seen(), 1)
    assert made.state["lost"] is None


def test_every_code_of_the_watch_can_be_given():
    code = "".join(path.read_text() for path in pathlib.Path(decisions.__file__).parent.glob("*.py"))
    names = {name for name, row in CODES.items() if row["subject"] == "Watch"}
    elsewhere = {"watch-value"}
    assert {name for name in names - elsewhere if f'"{name}"' not in code} == set()
