"""Clusters that people reported, and what status says of them: each command on the screen is typed."""

from pve_corosync.messages import format_message

from tests.support import simulation
from tests.support.random_outages import Site, boot, majority, play

THREE = ["pve1", "pve2", "pve3"]
TWO = THREE[:2]
BOTH = {0: "vrack", 1: "public"}
FAILED_OVER = {0: "public", 1: "vrack"}
REJOIN = "salt pve3.site.example corosync.apply rejoin=True"


def with_third_network(site):
    """Give the pillar the layout ``spare`` on one more network."""
    for number, name in enumerate(site.nodes, 1):
        site.pillar["nodes"][name]["addresses"]["third"] = simulation.address("third", number)
    site.pillar["layouts"]["spare"] = {"links": {0: {"network": "third"}}, "primary": "third"}
    return site


def mistype(site, name, network):
    """Give a node an address in the pillar that it does not have."""
    address = simulation.address(network, 99)
    site.pillar["nodes"][name]["addresses"][network] = address
    return address


def test_a_node_that_was_off_during_a_failover_comes_back_by_the_command_named_then():
    """corosync#828: with its older file, its Corosync joins and ends in the same moment."""
    site = Site(THREE, dead={"vrack"})
    site.sim.harm("pve3", "it is off")
    night = site.verdict()
    assert night["command"] == "salt-run corosync.failover skip=pve3"
    assert night["also"] == [format_message("failover/later", nodes=["pve3"]), f"  {REJOIN}"]
    play(site, night["command"])
    files = [site.sim.daemons[name].local for name in TWO]

    site.sim.dead.clear()
    site.sim.silent.clear()
    boot(site.sim, "pve3")
    assert site.sim.partitions() == [TWO] and not site.sim.daemons["pve3"].runs
    assert site.verdict()["command"] == REJOIN
    play(site, REJOIN)
    assert majority(site.sim) == THREE
    assert [site.sim.daemons[name].local for name in TWO] == files


def test_no_failover_is_named_if_both_links_of_one_node_are_down():
    """osm-fr/infrastructure#357: pve3 has lost one card, then the other network fails for all."""
    site = Site(THREE, BOTH, dead={"public", ("vrack", "pve1", "pve3"), ("vrack", "pve2", "pve3")})
    verdict = site.verdict()
    assert majority(site.sim) == TWO
    assert (verdict["kind"], verdict["command"], verdict["also"]) == ("cut-off", "", [])
    assert verdict["text"].endswith(format_message("repair/one", networks=["public", "vrack"]))


def test_the_majority_gets_its_names_back_if_both_links_of_one_node_are_down():
    site = Site(THREE, FAILED_OVER, dead={"public", ("vrack", "pve1", "pve3"), ("vrack", "pve2", "pve3")})
    verdict = site.verdict()
    assert (verdict["kind"], verdict["command"]) == ("cut-off", "salt-run corosync.failback skip=pve3")
    assert play(site, verdict["command"])["retcode"] == 0
    assert majority(site.sim) == TWO


def test_no_start_is_named_that_the_node_would_refuse():
    """pve4 cannot ask pve3 for its file, and the master can. Nobody has quorum to lose."""
    nodes = [*THREE, "pve4"]
    dead = {("vrack", "pve3", other) for other in nodes} | {("public", "pve3", "pve4")}
    dead |= {("public", "pve1", other) for other in nodes}
    site = Site(nodes, FAILED_OVER, dead=dead)
    site.sim.harm("pve4", "corosync has failed")
    assert play(site, "salt pve4.site.example corosync.apply rejoin=True")["result"] == "refused"
    play(site, site.verdict()["command"])
    assert majority(site.sim) == ["pve1", "pve2", "pve4"]


def test_a_console_names_the_master_for_a_start_that_the_node_would_refuse():
    """pve3 is off, and not in the pillar: pve2 cannot know that it has no newer file."""
    site = Site(THREE)
    del site.pillar["nodes"]["pve3"]
    site.sim.unknown = frozenset({"pve3"})
    site.sim.harm("pve3", "it is off")
    site.sim.harm("pve2", "corosync is stopped")
    command = site.status_on("pve1")["command"]
    assert command == site.verdict()["command"]
    play(site, command)
    assert majority(site.sim) == TWO


def test_the_cause_is_what_was_seen_if_no_link_is_down():
    """Nobody knows why the nodes form no membership."""
    site = Site(TWO)
    seen = site.sim.observed()
    for nodeid, facts in enumerate(seen["nodes"].values(), 1):
        facts["quorum"] |= {"quorate": False, "members": [nodeid], "total": 1}
    cause = format_message("votes", votes="1 of 2 votes")
    assert site.verdict(seen)["text"].startswith(format_message("lost", cluster="prod", cause=cause))


def test_each_layout_that_is_ruled_out_has_its_reason():
    site = with_third_network(Site(TWO, dead={"vrack"}))
    public = mistype(site, "pve2", "public")
    third = mistype(site, "pve1", "third")
    verdict = site.verdict()
    assert public in verdict["text"] and "corosync:nodes:pve2:addresses:public" in verdict["also"][0]
    assert third in verdict["also"][1] and "corosync:nodes:pve1:addresses:third" in verdict["also"][2]


def test_with_quorum_a_derived_layout_replaces_one_with_a_wrong_address():
    site = with_third_network(Site(TWO, BOTH, dead={"vrack"}))
    del site.pillar["layouts"]["degraded"]
    site.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert site.verdict()["command"] == "salt-run corosync.failover spare"
    mistype(site, "pve2", "third")
    assert site.verdict()["command"] == "salt-run corosync.failover avoid-vrack-via-public"


def test_after_a_failover_the_next_failure_is_played_too():
    site = Site(TWO, FAILED_OVER)
    coming = site.verdict()["next"]
    assert (coming["ok"], coming["network"], coming["layout"]) == (True, "public", "nominal")
    site.sim.dead.add("vrack")
    coming = site.verdict()["next"]
    assert (coming["ok"], coming["network"], coming["lost"]) == (None, "public", TWO)


def test_no_failback_is_named_that_would_be_refused():
    """The failure of public is no reason to say so: there is another layout for that."""
    site = with_third_network(Site(TWO, {0: "public"}))
    del site.pillar["layouts"]["degraded"]["links"][1]
    assert site.verdict()["command"] == "salt-run corosync.failback"
    vrack = mistype(site, "pve2", "vrack")
    assert play(site, "salt-run corosync.failback")["result"] == "refused"
    verdict = site.verdict()
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("away", True, "")
    assert vrack in verdict["text"] and "corosync:nodes:pve2:addresses:vrack" in verdict["also"][0]
