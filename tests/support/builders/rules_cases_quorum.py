"""Faults of quorum and HA, each broken once."""

from pve_corosync.pillar.layout import QuorumDevice

from tests.support.builders.rules_cases import breaks, edit, everywhere, two
from tests.support.builders.rules_cases_links import lose_packets
from tests.support.builders.rules_world import PUBLIC, conf, rewrite


@breaks("warning expected-votes", data={"node": "pve2", "value": 1, "nodelist": 2})
def pvecm_expected(goal, world):
    world["nodes"]["pve2"]["quorum"] |= {"expected": 1, "total": 1}


@breaks("warning cluster-split", "warning no-quorum", data={"groups": [["pve1"], ["pve2"]]})
def split(goal, world):
    for number, row in enumerate(world["nodes"].values(), 1):
        row["quorum"] |= {"quorate": False, "ring_id": f"{number}.2a", "total": 1, "members": [number]}
        row["pmxcfs"]["writable"] = False


@breaks("warning no-quorum", data={"nodes": ["pve2"]})
def no_quorum(goal, world):
    world["nodes"]["pve2"]["quorum"]["quorate"] = False
    world["nodes"]["pve2"]["pmxcfs"]["writable"] = False


@breaks("warning two-node-odd", "info wait-for-all", nodes=3, data={"nodes": 3})
def two_node_of_three(goal, world):
    rewrite(world, edit(conf(nodes=3), "quorum {\n", "quorum {\n  two_node: 1\n"))


@breaks("info wait-for-all", data={"implied": True})
def two_node(goal, world):
    rewrite(world, edit(conf(), "quorum {\n", "quorum {\n  two_node: 1\n"))


@breaks(
    "warning wait-for-all",
    "warning node-skipped",
    nodes=3,
    strategy="restart",
    skip=["pve3"],
    data={"implied": False},
)
def wait_for_all_with_a_node_away(goal, world):
    rewrite(world, edit(conf(nodes=3), "quorum {\n", "quorum {\n  wait_for_all: 1\n"))
    del world["nodes"]["pve3"]


@breaks("info qdevice")
def qdevice(goal, world):
    rewrite(world, edit(conf(), "quorum {\n", "quorum {\n  device {\n    model: net\n  }\n"))
    for row in world["nodes"].values():
        row["quorum"]["expected"] = 3


@breaks("warning ha-armed-no-quorum", "warning no-quorum", data={"nodes": ["pve2"], "loss_s": 6.6})
def ha_armed_without_quorum(goal, world):
    no_quorum(goal, world)
    everywhere(world, "ha", {"armed": True, "configured": True})


@breaks("warning ha-restart", strategy="restart", data={"nodes": ["pve1", "pve2"], "outage_s": 13.2})
def ha_and_restart(goal, world):
    everywhere(world, "ha", {"armed": True, "configured": True})


@breaks("warning ha-restart", strategy="restart", data={"nodes": ["pve1", "pve2"], "outage_s": 158.4})
def ha_and_a_slow_restart(goal, world):
    """HA is released first, so that the time does not matter."""
    everywhere(world, "ha", {"armed": True, "configured": True})
    for row in world["nodes"].values():
        row["runtime"] |= {"token": 36000, "consensus": 43200}


@breaks(
    "warning ha-restart",
    "warning ha-armed-no-quorum",
    "warning no-quorum",
    strategy="restart",
    data={"nodes": ["pve1", "pve2"], "outage_s": 13.2},
)
def ha_and_a_restart_without_quorum(goal, world):
    ha_armed_without_quorum(goal, world)


@breaks("warning ha-slow-token", data={"loss_s": 49.5, "nodes": ["pve1", "pve2"]})
def ha_and_a_slow_token(goal, world):
    everywhere(world, "ha", {"armed": True, "configured": True})
    for row in world["nodes"].values():
        row["runtime"] |= {"token": 22500, "consensus": 27000}


def with_device(world, votes=1):
    rewrite(world, edit(conf(), "quorum {\n", "quorum {\n  device {\n    model: net\n  }\n"))
    for row in world["nodes"].values():
        row["quorum"] |= {"expected": 3, "total": 2 + (votes or 0), "quorum": 2, "qdevice_votes": votes}


@breaks("info qdevice", "warning qdevice-mute", data={"nodes": ["pve1", "pve2"], "not_running": []})
def a_device_that_casts_no_vote(goal, world):
    with_device(world, 0)


@breaks(
    "info qdevice", "warning qdevice-mute", data={"nodes": ["pve1", "pve2"], "not_running": ["pve1", "pve2"]}
)
def a_device_whose_service_does_not_run(goal, world):
    with_device(world, None)


@breaks("info qdevice", "warning qdevice-mute", data={"nodes": ["pve2"], "not_running": ["pve2"]})
def a_device_that_votes_for_one_of_two_that_see_each_other(goal, world):
    with_device(world)
    world["nodes"]["pve2"]["quorum"] |= {"total": 2, "qdevice_votes": None}


@breaks("info qdevice", "warning qdevice-mute", data={"nodes": ["pve2"], "not_running": ["pve2"]})
def a_device_that_a_reinstalled_node_lacks(goal, world):
    a_device_that_votes_for_one_of_two_that_see_each_other(goal, world)
    world["nodes"]["pve2"]["lacks_qdevice"] = True


@breaks("info qdevice", "warning cluster-split", "warning no-quorum", data={"groups": [["pve1"], ["pve2"]]})
def a_cut_in_which_the_device_votes_for_one_half(goal, world):
    """The other half is without it by design: nothing is broken there."""
    with_device(world)
    for number, row in enumerate(world["nodes"].values(), 1):
        row["quorum"] |= {"ring_id": f"{number}.2a", "total": 3 - number, "members": [number]}
    world["nodes"]["pve2"]["quorum"] |= {"quorate": False, "qdevice_votes": 0}
    world["nodes"]["pve2"]["pmxcfs"]["writable"] = False


@breaks("info qdevice", "warning cluster-split", "warning no-quorum", "error network-unstable")
def the_way_of_a_node_that_has_stepped_back_is_not_measured(goal, world):
    a_cut_in_which_the_device_votes_for_one_half(goal, world)
    world["nodes"]["pve2"]["stepped_back"] = True


@breaks("info qdevice", "warning cluster-split", "warning no-quorum", "error network-unstable")
def the_only_way_to_the_half_with_the_device_loses_packets(goal, world):
    a_cut_in_which_the_device_votes_for_one_half(goal, world)
    for node, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        world["nodes"][node]["links"][peer][0]["connected"] = False
    goal["links"][1] = {"network": "public", "addresses": two(PUBLIC), "options": {}}
    lose_packets(world, PUBLIC["pve2"], lost=50)


@breaks(
    "info qdevice",
    "warning qdevice-mute",
    "warning cluster-split",
    "warning no-quorum",
    data={"nodes": ["pve1", "pve2"], "not_running": []},
)
def a_cut_in_which_the_arbiter_is_dead(goal, world):
    a_cut_in_which_the_device_votes_for_one_half(goal, world)
    world["nodes"]["pve1"]["quorum"] |= {"quorate": False, "total": 1, "qdevice_votes": 0}
    world["nodes"]["pve1"]["pmxcfs"]["writable"] = False


@breaks("info qdevice", "warning qdevice-single-node", nodes=1, data={"node": "pve1"})
def a_device_beside_the_last_node(goal, world):
    section = "  device {\n    model: net\n    votes: 1\n  }\n"
    rewrite(world, edit(conf(nodes=1), "quorum {\n", "quorum {\n" + section))
    world["nodes"]["pve1"]["quorum"] |= {"expected": 2, "total": 2, "quorum": 2, "qdevice_votes": 1}


@breaks("warning qdevice-leftover", data={"nodes": ["pve1", "pve2"]})
def a_device_that_is_in_no_file(goal, world):
    for row in world["nodes"].values():
        row["quorum"] |= {"expected": 3, "total": 3, "quorum": 2, "qdevice_votes": 1}


@breaks("info qdevice", "warning node-skipped", skip=["pve2"])
def a_survivor_that_the_device_keeps_quorate(goal, world):
    with_device(world)
    del world["nodes"]["pve2"]
    world["nodes"]["pve1"]["quorum"] |= {"total": 2, "members": [1]}


@breaks("info wait-for-all", "warning node-skipped", skip=["pve2"], data={"node": "pve2"})
def a_survivor_of_two_node(goal, world):
    """two_node: 1 keeps it quorate, whatever the votes are."""
    two_node(goal, world)
    del world["nodes"]["pve2"]
    world["nodes"]["pve1"]["quorum"] |= {"total": 1, "quorum": 1, "members": [1]}


@breaks(
    "error quorate-halves",
    "warning cluster-split",
    "warning expected-votes",
    data={"groups": [["pve1"], ["pve2"]], "survivor": None, "lost": {}},
)
def two_quorate_halves(goal, world):
    split(goal, world)
    for number, row in enumerate(world["nodes"].values(), 1):
        row["quorum"] |= {"quorate": True, "expected": 1, "quorum": 1}
        row["pmxcfs"]["writable"] = True
        row["database"] = {"version": 7, "mtime": 1, "files": {}} if number == 1 else None


@breaks("warning device-differs")
def a_device_that_the_pillar_wants(goal, world):
    goal["device"] = QuorumDevice("203.0.113.9", "arbiter", None)


@breaks("warning device-differs", nodes=3)
def a_device_that_the_pillar_wants_for_three_nodes(goal, world):
    a_device_that_the_pillar_wants(goal, world)


@breaks("info qdevice", "warning device-differs")
def a_device_that_the_pillar_does_not_want(goal, world):
    goal["device"] = False
    with_device(world)


@breaks("warning expected-votes", nodes=3, data={"node": "pve2", "value": 2, "nodelist": 3})
def pvecm_expected_that_costs_nothing(goal, world):
    world["nodes"]["pve2"]["quorum"]["expected"] = 2


@breaks("error quorate-halves", "warning cluster-split", "warning expected-votes", data={"survivor": "pve1"})
def two_quorate_halves_that_differ(goal, world):
    two_quorate_halves(goal, world)
    world["nodes"]["pve2"]["database"] = {"version": 6, "mtime": 1, "files": {"qemu-server/100.conf": "a"}}


@breaks("error quorate-halves", "warning cluster-split", "warning expected-votes", data={"lost": {}})
def two_quorate_halves_that_are_equal(goal, world):
    two_quorate_halves(goal, world)
    world["nodes"]["pve2"]["database"] = {"version": 6, "mtime": 1, "files": {}}


@breaks("info qdevice", "warning device-differs")
def another_device_than_the_pillar_wants(goal, world):
    a_device_that_the_pillar_wants(goal, world)
    with_device(world)


@breaks(
    "warning two-node-odd", "warning next-start", "info wait-for-all", "info qdevice", data={"qdevice": True}
)
def two_node_with_qdevice(goal, world):
    rewrite(world, edit(conf(), "quorum {\n", "quorum {\n  device {\n    model: net\n  }\n  two_node: 1\n"))


@breaks(
    "error two-node-odd",
    "error next-start",
    "info wait-for-all",
    "info qdevice",
    strategy="restart",
    data={"qdevice": True},
)
def two_node_with_qdevice_before_a_restart(goal, world):
    two_node_with_qdevice(goal, world)


@breaks("warning quorum-conflict", "info quorum-option", nodes=3, data={"key": "auto_tie_breaker"})
def tie_breaker_of_three(goal, world):
    rewrite(world, edit(conf(nodes=3), "quorum {\n", "quorum {\n  auto_tie_breaker: 1\n"))


@breaks(
    "error quorum-conflict",
    "error next-start",
    "info quorum-option",
    nodes=3,
    strategy="restart",
    data={"key": "auto_tie_breaker"},
)
def tie_breaker_and_last_man_of_three(goal, world):
    switches = "quorum {\n  auto_tie_breaker: 1\n  last_man_standing: 1\n"
    rewrite(world, edit(conf(nodes=3), "quorum {\n", switches))


@breaks(
    "warning quorum-conflict",
    "warning next-start",
    "info quorum-option",
    "info qdevice",
    data={"key": "last_man_standing"},
)
def last_man_with_qdevice(goal, world):
    switches = "quorum {\n  device {\n    model: net\n  }\n  last_man_standing: 1\n"
    rewrite(world, edit(conf(), "quorum {\n", switches))


@breaks("warning quorum-conflict", "info quorum-option", data={"key": "last_man_standing_window"})
def window_of_nothing(goal, world):
    switches = "quorum {\n  last_man_standing: 1\n  last_man_standing_window: 0\n"
    rewrite(world, edit(conf(), "quorum {\n", switches))
