"""diagnosis.verdict: a lost quorum, a node that is cut off, and a split brain."""

from unittest import mock

import pytest
from pve_corosync.commands import Console
from pve_corosync.diagnosis import verdict
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.rules import all_rules

from tests.support.builders.clusters import as_cluster, layouts_of, plan_to
from tests.support.builders.plain_findings import finding
from tests.support.builders.verdicts import AT, THREE, TWO, all_layouts, judge, off, run, sim
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import pillar

pytestmark = pytest.mark.usefixtures("golden_verdicts")


def halves(names=("nominal", "degraded"), **more):
    """The vRack is cut, and `pvecm expected 1` was typed on both sides; the pillar has these layouts."""
    observed = sim(dead={"vrack"}).observed()
    for facts in observed["nodes"].values():
        facts["quorum"] |= {"quorate": True}
    known = {name: layout for name, layout in all_layouts(TWO).items() if name in names}
    findings = plan_to(known["nominal"], observed).findings
    return verdict.verdict(as_cluster(observed), known, "nominal", now=AT, findings=findings, **more)


def test_a_split_brain_is_not_advised_to_repair_the_network():
    """The repair is what drops one side's /etc/pve: the copies come first."""
    verdict = halves()
    assert (verdict["kind"], verdict["ok"]) == ("halves", False)
    assert "failover" not in verdict  # it has to be forced: nothing for a list of clusters
    assert verdict["command"] == ("""salt-run corosync.failover force=quorate-halves""")
    assert verdict["also"][0] == format_message("split/repair", networks=["vrack"])
    on_node = halves(on_node=Console())
    assert (
        on_node["text"].endswith(format_message("split/master")) and on_node["command"] == verdict["command"]
    )


def test_a_derived_layout_ends_a_split_brain():
    verdict = halves(names=["nominal"])
    assert verdict["command"] == "salt-run corosync.failover avoid-vrack-via-public force=quorate-halves"


def test_a_split_brain_that_no_layout_ends_is_reported():
    with mock.patch.object(simulation.Sim, "interfaces", {"vrack": "eth0", "public": "eth0"}):
        verdict = halves(names=["nominal"])
    assert verdict["kind"] == "halves" and not verdict["command"]
    assert verdict["text"].endswith(format_message("split/none"))


def test_two_clusters_with_one_pillar_are_no_split_brain():
    """Nothing is merged, and nothing under /etc/pve is lost: they have never been one."""
    second = {"pve4": {"nodeid": 1, "addresses": {0: "10.66.0.4"}}}
    observed = off("pve4", nodes=(*THREE, "pve4")).observed()
    seen = sim(nodes=(*THREE, "pve4")).observed()["nodes"]
    for name, facts in seen.items():
        own = second if name == "pve4" else {node: facts["runtime"]["nodes"][node] for node in THREE}
        facts["runtime"]["nodes"] = own
    seen["pve4"]["quorum"]["members"] = [1]
    verdict = judge(None, (*THREE, "pve4"), observed=observed | {"nodes": seen, "silent": []})
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("wrong", False, "")
    assert verdict["text"] == format_message("two", cluster="prod", groups=[[*THREE], ["pve4"]])


def test_without_quorum_one_command_that_restores_it_is_named():
    verdict = judge(sim(dead={"vrack"}))
    assert (verdict["kind"], verdict["ok"]) == ("no-quorum", False)
    assert verdict["command"] == "salt-run corosync.failover"


def test_the_named_orchestration_is_the_one_that_the_layout_maps_to():
    only = {"spare": {"links": {0: {"network": "third"}}, "primary": "third"}}
    rows = pillar()
    for number, row in enumerate(rows["nodes"].values(), 1):
        row["addresses"]["third"] = simulation.address("third", number)
    rows["layouts"] = {"nominal": rows["layouts"]["nominal"]} | only
    known = layouts_of(rows)
    judgment = verdict.verdict(as_cluster(sim(dead={"vrack"}).observed()), known, "nominal")
    assert judgment["command"] == "salt-run corosync.failover spare"


def test_links_without_a_layout_are_the_base_of_the_failover():
    verdict = judge(sim({0: "public"}, dead={"public"}))
    assert verdict["kind"] == "no-quorum"
    assert verdict["command"] == "salt-run corosync.failover avoid-public-via-vrack"


def test_a_node_that_is_cut_off_is_named_first_with_the_peers_that_it_lacks():
    dead = {("vrack", "pve1", "pve3"), ("vrack", "pve2", "pve3")}
    verdict = judge(sim(nodes=THREE, dead=dead), THREE)
    cause = format_message("down/node", networks=["vrack"], node="pve3")
    assert verdict["text"].startswith(
        format_message("cut-off", cluster="prod", lost=["pve3"], have=TWO, cause=cause)
    )
    assert verdict["command"] == "salt-run corosync.failover"


def returned(links, **more):
    """pve3 was off while the others changed their links, and runs its old file."""
    observed = off("pve3", links=links, version=9, **more).observed()
    alone = off("pve1", "pve2").observed()["nodes"]["pve3"]
    return {"nodes": observed["nodes"] | {"pve3": alone}, "silent": []}


def test_a_node_that_missed_a_change_takes_the_file_of_the_others():
    """Its links are alive, and nobody has them any more. The others change nothing for it."""
    verdict = judge(None, THREE, observed=returned({0: "public", 1: "vrack"}))
    assert verdict["text"] == format_message("behind", cluster="prod", lost=["pve3"], have=TWO)
    assert (verdict["kind"], verdict["command"]) == (
        "cut-off",
        "salt pve3.site.example corosync.apply rejoin=True",
    )


def test_the_files_of_the_nodes_with_quorum_come_first():
    """pve3 can take no file as long as they have two."""
    observed = returned({0: "public", 1: "vrack"})
    text = observed["nodes"]["pve2"]["local"]["text"].replace("debug: off", "debug: on")
    observed["nodes"]["pve2"]["local"] = simulation.file_facts(text)
    observed["nodes"]["pve3"] |= {"runtime": None, "quorum": None, "links": {}}
    observed["nodes"]["pve3"]["corosync"]["state"] = "inactive"
    verdict = judge(None, THREE, observed=observed)
    assert verdict["text"].endswith(format_message("blocked/differ", nodes=["pve1", "pve2"]))
    assert verdict["command"] == "salt-run corosync.apply degraded skip=pve3"


def test_a_daemon_that_hangs_on_one_of_two_nodes_is_restarted():
    """One with an older file would end when it meets the other: it is stopped, and then gets that file."""
    world = sim()
    world.harm("pve2", "corosync hangs")
    verdict = judge(world)
    assert verdict["text"].endswith(format_message("hung/restart", nodes=["pve2"]))
    assert (verdict["kind"], verdict["command"]) == (
        "no-quorum",
        "salt pve2.site.example service.restart corosync",
    )
    world.daemons["pve2"].local = simulation.conf({0: "vrack"}, TWO, 4)
    assert judge(world)["command"] == "salt pve2.site.example service.stop corosync"


def test_the_restart_of_a_daemon_that_still_votes_says_what_it_costs():
    """It passes the token on, and answers nobody on its own node."""
    for nodes, key in ((TWO, "hung/needed"), (THREE, "hung/restart")):
        observed = sim(nodes=nodes).observed()
        observed["nodes"]["pve2"] |= {"runtime": None, "quorum": None, "links": {}}
        verdict = judge(None, nodes, observed=observed)
        assert verdict["text"].endswith(format_message(key, nodes=["pve2"]))
        assert verdict["command"] == "salt pve2.site.example service.restart corosync"


def test_a_wrong_identity_is_reported_before_other_faults_of_a_node():
    """No run begins with a pillar that means other nodes, and a ping goes to another one."""
    item = finding("nodeid-mismatch", "pve3 has nodeid 3 and 4", data={"node": "pve3"}, remedy="correct it")
    judgment = judge(off("pve3"), THREE, findings=[item], past=[run("degraded", "failed")])
    assert (judgment["kind"], judgment["also"][0]) == ("wrong", "correct it")
    assert judgment["text"] == format_message("wrong", cluster="prod", why=item["text"])
    observed = returned({0: "vrack"})  # it was taken out, and is back with its old files
    assert judge(None, THREE, observed=observed, findings=[item])["also"] == ["correct it"]
    observed["nodes"]["pve3"] |= {"runtime": None, "quorum": None, "links": {}}
    assert judge(None, THREE, observed=observed, findings=[item])["also"] == ["correct it"]
    rows = pillar(THREE)
    assert judge(off("pve1", "pve2"), THREE, findings=[item])["kind"] == "no-quorum"
    rows["nodes"]["pve2"]["nodeid"] = 4
    known = layouts_of(rows)
    observed = sim(nodes=THREE, dead={"vrack"}).observed()
    findings = all_rules.check(as_cluster(observed, known["nominal"]))
    judgment = verdict.verdict(as_cluster(observed), known, "nominal", findings=findings)
    (item,) = errors(findings)
    assert (item["code"], item["data"]["node"]) == ("nodeid-mismatch", "pve2")
    assert judgment["kind"] == "no-quorum" and judgment["text"].endswith(
        format_message("blocked", why=item["text"])
    )
    assert judgment["also"][0] == item["remedy"]


def test_no_failover_is_named_if_none_restores_quorum():
    verdict = judge(sim(dead={"vrack", "public"}, links={0: "public", 1: "vrack"}))
    assert verdict["kind"] == "no-quorum" and verdict["command"] == ""
    assert verdict["text"].endswith(format_message("repair/one", networks=["public", "vrack"]))


def test_a_network_is_enough_only_if_it_connects_all_nodes():
    """An interrupted change has left them with different links."""
    nodes = (*THREE, "pve4")
    links = {0: "vrack", 1: "public"}
    world = sim(links, nodes, dead={"vrack", "public", "third"})
    world.daemons["pve1"].start(simulation.conf({0: "vrack"}, nodes, 5))
    assert judge(world, nodes)["text"].endswith(format_message("repair", networks=["vrack"]))
    world.daemons["pve2"].start(simulation.conf({1: "public"}, nodes, 5))
    world.daemons["pve4"].start(simulation.conf(links | {2: "third"}, nodes, 5))
    assert judge(world, nodes)["text"].endswith(format_message("repair", networks=["vrack", "public"]))
