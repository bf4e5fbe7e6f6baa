"""Clusters that people reported, and what status says of them: each command on the screen is typed."""

from pve_corosync.messages import format_message

from tests.support.incidents.outages import boot, majority
from tests.support.simulator import simulation

THREE = ["pve1", "pve2", "pve3"]
TWO = THREE[:2]
BOTH = {0: "vrack", 1: "public"}
FAILED_OVER = {0: "public", 1: "vrack"}
REJOIN = "salt pve3.site.example corosync.apply rejoin=True"


def with_third_network(world):
    """Give the pillar the layout ``spare`` on one more network."""
    for number, name in enumerate(world.sim.daemons, 1):
        world.pillar["nodes"][name]["addresses"]["third"] = simulation.address("third", number)
    world.pillar["layouts"]["spare"] = {"links": {0: {"network": "third"}}, "primary": "third"}
    return world


def mistype(world, name, network):
    """Give a node an address in the pillar that it does not have."""
    address = simulation.address(network, 99)
    world.pillar["nodes"][name]["addresses"][network] = address
    return address


def test_a_node_that_was_off_during_a_failover_comes_back_by_the_command_named_then(plain_world):
    """corosync#828: with its older file, its Corosync joins and ends in the same moment."""
    world = plain_world(THREE, dead={"vrack"})
    world.sim.harm("pve3", "it is off")
    night = world.ask_status()
    assert night["command"] == "salt-run corosync.failover skip=pve3"
    assert night["also"] == [format_message("failover/later", nodes=["pve3"]), f"  {REJOIN}"]
    world.follow(night["command"])
    files = [world.sim.daemons[name].local for name in TWO]

    world.sim.dead.clear()
    world.sim.silent.clear()
    boot(world.sim, "pve3")
    assert world.sim.partitions() == [TWO] and not world.sim.daemons["pve3"].runs
    assert world.ask_status()["command"] == REJOIN
    world.follow(REJOIN)
    assert majority(world.sim) == THREE
    assert [world.sim.daemons[name].local for name in TWO] == files


def test_no_failover_is_named_if_both_links_of_one_node_are_down(plain_world):
    """osm-fr/infrastructure#357: pve3 has lost one card, then the other network fails for all."""
    world = plain_world(THREE, BOTH, dead={"public", ("vrack", "pve1", "pve3"), ("vrack", "pve2", "pve3")})
    verdict = world.ask_status()
    assert majority(world.sim) == TWO
    assert (verdict["kind"], verdict["command"], verdict["also"]) == ("cut-off", "", [])
    assert verdict["text"].endswith(format_message("repair/one", networks=["public", "vrack"]))


def test_the_majority_gets_its_names_back_if_both_links_of_one_node_are_down(plain_world):
    world = plain_world(
        THREE, FAILED_OVER, dead={"public", ("vrack", "pve1", "pve3"), ("vrack", "pve2", "pve3")}
    )
    verdict = world.ask_status()
    assert (verdict["kind"], verdict["command"]) == ("cut-off", "salt-run corosync.failback skip=pve3")
    assert world.follow(verdict["command"])["retcode"] == 0
    assert majority(world.sim) == TWO


def test_no_start_is_named_that_the_node_would_refuse(plain_world):
    """pve4 cannot ask pve3 for its file, and the master can. Nobody has quorum to lose."""
    nodes = [*THREE, "pve4"]
    dead = {("vrack", "pve3", other) for other in nodes} | {("public", "pve3", "pve4")}
    dead |= {("public", "pve1", other) for other in nodes}
    world = plain_world(nodes, FAILED_OVER, dead=dead)
    world.sim.harm("pve4", "corosync has failed")
    assert world.follow("salt pve4.site.example corosync.apply rejoin=True")["result"] == "refused"
    world.follow(world.ask_status()["command"])
    assert majority(world.sim) == ["pve1", "pve2", "pve4"]


def test_a_console_names_the_master_for_a_start_that_the_node_would_refuse(plain_world):
    """pve3 is off, and not in the pillar: pve2 cannot know that it has no newer file."""
    world = plain_world(THREE)
    del world.pillar["nodes"]["pve3"]
    world.sim.unknown = frozenset({"pve3"})
    world.sim.harm("pve3", "it is off")
    world.sim.harm("pve2", "corosync is stopped")
    command = world.ask_status("pve1")["command"]
    assert command == world.ask_status()["command"]
    world.follow(command)
    assert majority(world.sim) == TWO


def test_the_cause_is_what_was_seen_if_no_link_is_down(plain_world):
    """Nobody knows why the nodes form no membership."""
    world = plain_world(TWO)
    for nodeid, name in enumerate(TWO, 1):
        facts = world.nodes.returns["corosync.facts", name] = world.nodes.report_facts(name)
        facts["quorum"] |= {"quorate": False, "members": [nodeid], "total": 1}
    cause = format_message("votes", votes="1 of 2 votes")
    assert world.ask_status()["text"].startswith(format_message("lost", cluster="prod", cause=cause))


def list_wrong_keys(world):
    findings = world.run("corosync.status")["findings"]
    return sorted(item["data"]["key"] for item in findings if item["code"] == "pillar-mismatch")


def test_wrong_addresses_are_named_and_rule_out_no_layout(plain_world):
    world = with_third_network(plain_world(TWO, dead={"vrack"}))
    mistype(world, "pve2", "public")
    mistype(world, "pve1", "third")
    assert list_wrong_keys(world) == [
        "corosync:nodes:pve1:addresses:third",
        "corosync:nodes:pve2:addresses:public",
    ]
    assert world.follow(world.ask_status()["command"])["result"] == "reached"


def test_with_quorum_a_layout_with_a_wrong_address_fails_over_to_the_real_one(plain_world):
    world = with_third_network(plain_world(TWO, BOTH, dead={"vrack"}))
    del world.pillar["layouts"]["degraded"]
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert world.ask_status()["command"] == "salt-run corosync.failover spare"
    wrong = mistype(world, "pve2", "third")
    assert world.ask_status()["command"] == "salt-run corosync.failover spare"
    assert world.follow("salt-run corosync.failover spare")["result"] == "reached"
    assert not any(wrong in daemon.text for daemon in world.sim.daemons.values())


def test_after_a_failover_the_next_failure_is_played_too(plain_world):
    world = plain_world(TWO, FAILED_OVER)
    coming = world.ask_status()["next"]
    assert (coming["ok"], coming["network"], coming["layout"]) == (True, "public", "nominal")
    world.sim.dead.add("vrack")
    coming = world.ask_status()["next"]
    assert (coming["ok"], coming["network"], coming["lost"]) == (None, "public", TWO)


def test_no_failback_is_named_that_would_be_refused(plain_world):
    """The failure of public is no reason to say so: there is another layout for that."""
    world = with_third_network(plain_world(TWO, {0: "public"}))
    del world.pillar["layouts"]["degraded"]["links"][1]
    assert world.ask_status()["command"] == "salt-run corosync.failback"
    vrack = mistype(world, "pve2", "vrack")
    assert world.follow("salt-run corosync.failback")["result"] == "refused"
    verdict = world.ask_status()
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("wrong", False, "")
    assert vrack in verdict["text"] and list_wrong_keys(world) == ["corosync:nodes:pve2:addresses:vrack"]
