"""diagnosis.verdict: the first line says what is true, and the command is one that a run would carry out."""

import itertools
import shlex
from dataclasses import replace
from unittest import mock

import pytest
from pve_corosync import commands, render, timespec
from pve_corosync.cluster.node import UNDER_WAY
from pve_corosync.commands import Console
from pve_corosync.diagnosis import verdict
from pve_corosync.findings import errors, finding
from pve_corosync.history import journal
from pve_corosync.messages import format_message
from pve_corosync.rules import every
from pve_corosync.run.apply import apply
from pve_corosync.run.plan_report import describe_plan
from pve_corosync.run.planning import plan_request
from pve_corosync.run.request import build_request

from tests.support import simulated_cluster, simulation
from tests.support.clusters import as_cluster, layouts_of, plan_to
from tests.support.simulated_cluster import pillar

TWO, THREE = ("pve1", "pve2"), ("pve1", "pve2", "pve3")
AT = 1763900000.0
LACKS = "'corosync.facts' is not available."


def all_layouts(nodes, more=None):
    given = pillar(nodes)
    given["layouts"] |= more or {}
    return layouts_of(given)


def judge(sim, nodes=TWO, more_layouts=None, observed=None, **more):
    known = all_layouts(nodes, more_layouts)
    observed = sim.observed() if observed is None else observed
    observed |= {"refusals": more.pop("refusals", {})}
    return verdict.verdict(as_cluster(observed), known, "nominal", **{"now": AT} | more)


def sim(links=None, nodes=TWO, **more):
    return simulation.Sim(links or {0: "vrack"}, nodes, **more)


def run(layout, result, hour=0.0, **more):
    end = AT - 3600 * hour
    row = {"jid": "7", "layout": layout, "result": result, "begun_at": end - 60, "ended_at": end, "codes": []}
    return row | more


def test_a_healthy_cluster_is_said_to_be_so():
    told = judge(sim())
    assert (told["kind"], told["ok"], told["command"]) == ("healthy", True, "")


def halves(names=("nominal", "degraded"), **more):
    """The vRack is cut, and `pvecm expected 1` was typed on both sides; the pillar has these layouts."""
    observed = sim(dead={"vrack"}).observed()
    for facts in observed["nodes"].values():
        facts["quorum"] |= {"quorate": True}
    known = {name: layout for name, layout in all_layouts(TWO).items() if name in names}
    findings = plan_to(known["nominal"], observed).findings
    return verdict.verdict(as_cluster(observed), known, "nominal", now=AT, findings=findings, **more)


def test_two_quorate_halves_are_not_told_to_repair_the_network():
    """The repair is what drops one side's /etc/pve: the copies come first."""
    told = halves()
    assert (told["kind"], told["ok"]) == ("halves", False)
    assert "failover" not in told  # it has to be forced: nothing for a list of clusters
    assert told["command"] == ("""salt-run corosync.failover force=quorate-halves""")
    assert told["also"][0] == format_message("split/repair", networks=["vrack"])
    on_node = halves(on_node=Console())
    assert on_node["text"].endswith(format_message("split/master")) and on_node["command"] == told["command"]


def test_a_derived_layout_joins_two_quorate_halves():
    told = halves(names=["nominal"])
    assert told["command"] == "salt-run corosync.failover avoid-vrack-via-public force=quorate-halves"


def test_two_quorate_halves_that_no_layout_joins():
    with mock.patch.object(simulation.Sim, "interfaces", {"vrack": "eth0", "public": "eth0"}):
        told = halves(names=["nominal"])
    assert told["kind"] == "halves" and not told["command"]
    assert told["text"].endswith(format_message("split/none"))


def test_two_clusters_with_one_pillar_are_no_split_brain():
    """Nothing is merged, and nothing under /etc/pve is lost: they have never been one."""
    second = {"pve4": {"nodeid": 1, "addresses": {0: "10.66.0.4"}}}
    observed = off("pve4", nodes=(*THREE, "pve4")).observed()
    seen = sim(nodes=(*THREE, "pve4")).observed()["nodes"]
    for name, facts in seen.items():
        own = second if name == "pve4" else {node: facts["runtime"]["nodes"][node] for node in THREE}
        facts["runtime"]["nodes"] = own
    seen["pve4"]["quorum"]["members"] = [1]
    told = judge(None, (*THREE, "pve4"), observed=observed | {"nodes": seen, "silent": []})
    assert (told["kind"], told["ok"], told["command"]) == ("wrong", False, "")
    assert told["text"] == format_message("two", cluster="prod", groups=[[*THREE], ["pve4"]])


def test_no_quorum_and_the_one_command_that_brings_it_back():
    told = judge(sim(dead={"vrack"}))
    assert (told["kind"], told["ok"]) == ("no-quorum", False)
    assert told["command"] == "salt-run corosync.failover"


def test_the_way_is_the_orchestration_that_the_layout_maps_to():
    only = {"spare": {"links": {0: {"network": "third"}}, "primary": "third"}}
    rows = pillar()
    for number, row in enumerate(rows["nodes"].values(), 1):
        row["addresses"]["third"] = simulation.address("third", number)
    rows["layouts"] = {"nominal": rows["layouts"]["nominal"]} | only
    known = layouts_of(rows)
    told = verdict.verdict(as_cluster(sim(dead={"vrack"}).observed()), known, "nominal")
    assert told["command"] == "salt-run corosync.failover spare"


def test_on_the_other_layout_the_way_out_may_be_home():
    told = judge(sim({0: "public"}, dead={"public"}))
    assert told["kind"] == "no-quorum"
    assert told["command"] == "salt-run corosync.failback"


def test_a_node_that_is_cut_off_is_named_first_and_with_whom():
    dead = {("vrack", "pve1", "pve3"), ("vrack", "pve2", "pve3")}
    told = judge(sim(nodes=THREE, dead=dead), THREE)
    cause = format_message("down/node", network="vrack", node="pve3")
    assert told["text"].startswith(
        format_message("cut-off", cluster="prod", lost=["pve3"], have=TWO, cause=cause)
    )
    assert told["command"] == "salt-run corosync.failover"


def returned(links, **more):
    """pve3 was off while the others changed their links, and runs its old file."""
    observed = off("pve3", links=links, version=9, **more).observed()
    alone = off("pve1", "pve2").observed()["nodes"]["pve3"]
    return {"nodes": observed["nodes"] | {"pve3": alone}, "silent": []}


def test_a_node_that_missed_a_change_takes_the_file_of_the_others():
    """Its links are alive, and nobody has them any more. The others change nothing for it."""
    told = judge(None, THREE, observed=returned({0: "public", 1: "vrack"}))
    assert told["text"] == format_message("behind", cluster="prod", lost=["pve3"], have=TWO)
    assert (told["kind"], told["command"]) == ("cut-off", "salt pve3 corosync.apply rejoin=True")


def test_the_files_of_those_with_quorum_come_first():
    """pve3 can take no file as long as they have two."""
    observed = returned({0: "public", 1: "vrack"})
    text = observed["nodes"]["pve2"]["local"]["text"].replace("debug: off", "debug: on")
    observed["nodes"]["pve2"]["local"] = simulation.file_facts(text)
    observed["nodes"]["pve3"] |= {"runtime": None, "quorum": None, "links": {}}
    observed["nodes"]["pve3"]["corosync"]["state"] = "inactive"
    told = judge(None, THREE, observed=observed)
    assert told["text"].endswith(format_message("blocked/differ", nodes=["pve1", "pve2"]))
    assert told["command"] == "salt-run corosync.apply degraded skip=pve3"


def test_a_daemon_that_hangs_on_one_of_two_nodes_is_restarted():
    """One with an older file would end when it meets the other: it is stopped, and then gets that file."""
    world = sim()
    world.harm("pve2", "corosync hangs")
    told = judge(world)
    assert told["text"].endswith(format_message("hung/restart", nodes=["pve2"]))
    assert (told["kind"], told["command"]) == ("no-quorum", "salt pve2 service.restart corosync")
    world.daemons["pve2"].local = simulation.conf({0: "vrack"}, TWO, 4)
    assert judge(world)["command"] == "salt pve2 service.stop corosync"


def test_the_restart_of_a_daemon_that_still_votes_says_what_it_costs():
    """It passes the token on, and answers nobody on its own node."""
    for nodes, key in ((TWO, "hung/needed"), (THREE, "hung/restart")):
        observed = sim(nodes=nodes).observed()
        observed["nodes"]["pve2"] |= {"runtime": None, "quorum": None, "links": {}}
        told = judge(None, nodes, observed=observed)
        assert told["text"].endswith(format_message(key, nodes=["pve2"]))
        assert told["command"] == "salt pve2 service.restart corosync"


def test_who_a_node_is_comes_before_what_it_does():
    """No run begins with a pillar that means other nodes, and a ping goes to another one."""
    item = finding("nodeid-mismatch", "pve3 has nodeid 3 and 4", data={"node": "pve3"}, remedy="correct it")
    told = judge(off("pve3"), THREE, findings=[item], past=[run("degraded", "failed")])
    assert (told["kind"], told["also"]) == ("wrong", ["correct it"])
    assert told["text"] == format_message("wrong", cluster="prod", why=item["text"])
    observed = returned({0: "vrack"})  # it was taken out, and is back with its old files
    assert judge(None, THREE, observed=observed, findings=[item])["also"] == ["correct it"]
    observed["nodes"]["pve3"] |= {"runtime": None, "quorum": None, "links": {}}
    assert judge(None, THREE, observed=observed, findings=[item])["also"] == ["correct it"]
    rows = pillar(THREE)
    assert judge(off("pve1", "pve2"), THREE, findings=[item])["kind"] == "no-quorum"
    rows["nodes"]["pve2"]["nodeid"] = 4
    known = layouts_of(rows)
    observed = sim(nodes=THREE, dead={"vrack"}).observed()
    findings = every.check(as_cluster(observed, known["nominal"]))
    told = verdict.verdict(as_cluster(observed), known, "nominal", findings=findings)
    (item,) = errors(findings)
    assert (item["code"], item["data"]["node"]) == ("nodeid-mismatch", "pve2")
    assert told["kind"] == "no-quorum" and told["text"].endswith(format_message("blocked", why=item["text"]))
    assert told["also"][0] == item["remedy"]


def test_no_quorum_and_no_way():
    told = judge(sim(dead={"vrack", "public"}, links={0: "public", 1: "vrack"}))
    assert told["kind"] == "no-quorum" and told["command"] == ""
    assert told["text"].endswith(format_message("repair/one", networks=["public", "vrack"]))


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


def test_a_silent_node_is_left_out_where_the_others_are_enough():
    told = judge(sim(nodes=THREE, dead={"vrack"}, silent=("pve3",)), THREE)
    assert told["command"] == "salt-run corosync.failover skip=pve3"
    assert format_message("price", node="pve3", why=format_message("price/node-silent")) in told["text"]


def test_a_minion_without_an_accepted_key_is_asked_nothing():
    """It is new, was reinstalled, or has another id now: a ping tells nothing."""
    item = finding("key-missing", "no key", severity="warning", data={"node": "pve2", "minion": "pve2"})
    told = judge(sim(nodes=THREE, silent=("pve2",)), THREE, findings=[item])
    keyless = format_message("unheard/key", nodes=["pve2"])
    assert told["text"] == format_message("silent", cluster="prod", unheard=keyless)
    assert (told["kind"], told["command"]) == ("silent", "salt-key -a pve2")
    assert format_message("accept", node="pve2") in told["also"]
    told = judge(off("pve2", nodes=TWO), findings=[item])
    assert told["text"].endswith(f"{keyless}. {format_message('blocked/key')}")
    assert (told["kind"], told["command"]) == ("no-quorum", "salt-key -a pve2")


def test_a_node_that_may_be_off_is_booted_before_anything_is_changed():
    """A higher config_version on those that run would end its Corosync when it starts."""
    told = judge(sim(dead={"vrack"}, silent=("pve2",)))
    assert told["text"].endswith(format_message("blocked/off", nodes=["pve2"])) and told["command"] == ""
    assert told["also"] == [format_message("blocked/runs", nodes=["pve2"])]
    told = judge(off("pve2", "pve3"), THREE, on_node=Console())
    assert (
        told["text"].endswith(format_message("blocked/off", nodes=["pve2", "pve3"])) and told["command"] == ""
    )
    assert told["also"] == [format_message("blocked/runs-all")]


def test_of_silent_nodes_nothing_is_concluded():
    world = sim(nodes=THREE, dead={"vrack"}, silent=("pve2", "pve3"))
    told = judge(world, THREE)
    assert told["text"].startswith(
        format_message("lost/seen", cluster="prod", seen=["pve1"], cause="").rstrip(" .")
    )
    nobody = {"nodes": {}, "silent": list(TWO)}
    told = judge(None, observed=nobody)
    assert (told["kind"], told["ok"]) == ("unreachable", False)
    assert told["text"] == format_message("unreachable", cluster="prod", nodes=TWO)
    assert told["command"] == "salt -L pve1,pve2 test.ping"
    assert told["also"] == [
        format_message("unreachable/ssh"),
        "  salt-ssh -L pve1,pve2 corosync.status",
        format_message("unreachable/console"),
        "  salt-call --local corosync.status",
    ]


def test_a_silent_node_is_left_out_only_where_the_rest_has_the_votes():
    told = judge(sim(silent=("pve2",)))
    assert (told["kind"], told["also"]) == ("silent", [])
    told = judge(sim(nodes=THREE, silent=("pve3",)), THREE)
    assert told["command"] == "salt pve3 test.ping" and "skip=pve3" in told["also"][0]


def off(*names, links=None, nodes=THREE, **more):
    """These nodes have no power: neither corosync nor a minion."""
    world = sim(links, nodes, silent=names, **more)
    for name in names:
        world.daemons[name].runs = False
    return world


@pytest.mark.parametrize("links", [{0: "vrack"}, {0: "vrack", 1: "public"}, {0: "public", 1: "vrack"}])
def test_a_node_that_is_off_is_no_dead_network(links):
    """Nothing is to be repaired, and a failover would change nothing."""
    told = judge(off("pve2", links=links), THREE)
    assert (told["kind"], told["ok"], told["command"]) == ("silent", False, "salt pve2 test.ping")
    unheard = format_message("unheard/off", nodes=["pve2"])
    assert told["text"] == format_message("silent/off", cluster="prod", unheard=unheard, nodes=["pve2"])
    assert told["also"] == [format_message("silent/without", nodes=["pve2"], how="skip=pve2")]


def test_a_dead_network_beside_a_node_that_is_off_is_told_with_it():
    both = {0: "vrack", 1: "public"}
    told = judge(off("pve3", links=both, dead={("public", "pve1", "pve2")}), THREE)
    assert told["kind"] == "dead-link" and format_message("down", network="public", nodes=TWO) in told["text"]
    assert format_message("besides", what=format_message("unheard/off", nodes=["pve3"])) in told["also"]


def test_a_silent_node_that_a_link_reaches_tells_of_a_dead_network():
    world = sim({0: "vrack", 1: "public"}, THREE, silent=("pve3",), dead={("vrack", "pve1", "pve3")})
    told = judge(world, THREE)
    assert told["kind"] == "dead-link"
    assert format_message("down", network="vrack", nodes=["pve1", "pve3"]) in told["text"]
    assert "failover skip=pve3" in told["command"], "without it a run is refused"


def test_of_two_nodes_one_is_off():
    told = judge(off("pve2", nodes=TWO))
    lost = format_message("lost", cluster="prod", cause=format_message("unheard/off", nodes=["pve2"]))
    assert told["text"] == f"{lost} {format_message('blocked/off', nodes=['pve2'])}"


def test_a_minion_without_the_code_is_not_silent():
    told = judge(None, observed={"nodes": {}, "silent": list(TWO)}, refusals={"pve2": LACKS})
    assert told["kind"] == "no-code"
    assert told["command"] == "salt pve2 saltutil.sync_all"


@pytest.mark.parametrize("silent", [TWO, ["pve2"]])
def test_a_node_that_is_being_upgraded_is_asked_again(silent):
    told = judge(sim(silent=silent), refusals=dict.fromkeys(silent, UNDER_WAY))
    assert (told["kind"], told["ok"], told["command"]) == ("upgrade", False, "salt-run corosync.status")
    assert told["text"] == format_message("upgrade", cluster="prod", nodes=silent)


def test_a_token_that_was_not_applied_yet_has_a_code_of_its_own():
    world, layouts = sim(), all_layouts(TWO)
    wanted = {name: replace(layout, totem={"token": "5000"}) for name, layout in layouts.items()}
    told = verdict.verdict(as_cluster(world.observed()), wanted, "nominal")
    assert (told["kind"], told["ok"]) == ("pillar-changed", False)
    assert told["command"] == "salt-run corosync.apply"


def test_one_node_without_the_code_answers_and_is_told_to_sync():
    told = judge(sim(silent=("pve2",)), refusals={"pve2": LACKS})
    assert (told["kind"], told["ok"], told["also"]) == ("lacks-code", False, [])
    assert told["text"] == format_message(
        "silent", cluster="prod", unheard=format_message("unheard/code", nodes=["pve2"])
    )
    assert told["command"] == "salt pve2 saltutil.sync_all"
    told = judge(sim(silent=("pve2",)), refusals={"pve2": "boom"})
    assert told["text"] == format_message(
        "silent", cluster="prod", unheard=format_message("unheard/facts", nodes=["pve2"])
    )
    assert told["command"] == "salt pve2 corosync.facts"


def test_silence_beside_a_node_without_the_code_is_told_apart():
    nodes = (*THREE, "pve4", "pve5")
    told = judge(
        sim(nodes=nodes, silent=("pve4", "pve5")),
        nodes,
        refusals={"pve5": LACKS},
        past=[run("gone from the pillar", "failed")],
    )
    assert told["kind"] == "silent" and told["command"] == "salt pve4 test.ping"
    unheard = format_message("unheard", nodes=["pve4"]), format_message("unheard/code", nodes=["pve5"])
    assert "; ".join(unheard) in told["text"]
    assert "  salt pve5 saltutil.sync_all" in told["also"]
    assert [text for text in told["also"] if text.endswith("salt-run corosync.journal 7")]
    world, lacks = sim({0: "vrack", 1: "public"}, THREE, dead={"public"}, silent=("pve3",)), LACKS
    dead = judge(world, THREE, refusals={"pve3": lacks})
    assert dead["kind"] == "dead-link" and "  salt pve3 saltutil.sync_all" in dead["also"]


def test_no_quorum_and_a_node_without_the_code_is_not_said_to_be_silent():
    told = judge(sim(dead={"vrack"}, silent=("pve2",)), refusals={"pve2": LACKS})
    assert told["kind"] == "no-quorum" and format_message("unheard", nodes=["pve2"]) not in told["text"]
    assert format_message("unheard/code", nodes=["pve2"]) in told["text"]
    assert told["command"] == "salt pve2 saltutil.sync_all"


def test_nodes_that_all_answer_with_an_error_are_not_out_of_reach():
    told = judge(None, observed={"nodes": {}, "silent": list(TWO)}, refusals={"pve1": "boom"})
    unheard = format_message("unheard", nodes=["pve2"]), format_message("unheard/facts", nodes=["pve1"])
    assert told["kind"] == "no-facts" and "; ".join(unheard) in told["text"]
    assert told["command"] == "salt pve1 corosync.facts"


def test_a_dead_link_with_quorum_is_an_alarm():
    told = judge(sim({0: "vrack", 1: "public"}, dead={"public"}))
    assert (told["kind"], told["ok"]) == ("dead-link", False)
    assert format_message("dead-link/risk") in told["text"] and told["command"] == ""
    told = judge(sim({0: "public", 1: "vrack"}, dead={"vrack"}), past=[run("degraded", "reached", 2)])
    assert told["command"] == "salt-run corosync.failback"
    since = format_message("since", time=timespec.format_short(AT - 7200, AT))
    assert format_message("place", layout="degraded", since=since) in told["text"] and "vrack" in told["text"]


def test_a_dead_primary_network_is_left_by_a_failover():
    both = {"nominal": {"links": {0: {"network": "vrack"}, 1: {"network": "public"}}, "primary": "vrack"}}
    told = judge(sim({0: "vrack", 1: "public"}, dead={"vrack"}), more_layouts=both)
    assert told["kind"] == "dead-link"
    assert told["also"] == [format_message("dead-link/repair", networks=["vrack"])]
    assert told["command"] == "salt-run corosync.failover"


def test_away_from_the_wanted_layout():
    told = judge(sim({0: "public", 1: "vrack"}), past=[run("degraded", "reached", 2)])
    assert (told["kind"], told["ok"]) == ("away", True)
    assert told["command"] == "salt-run corosync.failback" and "corosync.probe" not in told["text"]
    told = judge(sim({0: "public"}))
    assert format_message("place/none") in told["text"] and "corosync.probe nominal" in told["text"]


@pytest.mark.parametrize(
    ("seconds", "words"), [(59.4, "59 s"), (40 * 60 + 5, "40 min"), (7300, "2 h"), (400000, "4 days")]
)
def test_away_and_since_when_the_way_home_is_healthy(seconds, words):
    seen = sim({0: "public", 1: "vrack"}).observed()
    for name, peer in (TWO, TWO[::-1]):
        seen["nodes"][name]["alive_for"] = {peer: {0: 3.0, 1: seconds + (name == "pve2")}}
    told = judge(None, observed=seen)["text"]
    assert format_message("away/time", time=words) in told
    seen["nodes"]["pve2"]["alive_for"] = {}
    assert words not in judge(None, observed=seen)["text"], "one node cannot tell"


@pytest.mark.parametrize("result", ["failed", "interrupted", "broken off"])
def test_a_last_run_that_did_not_end_well(result):
    told = judge(sim(), past=[run("nominal", result)])
    assert (told["kind"], told["ok"]) == ("last-run", False)
    assert told["command"] == "salt-run corosync.failback"
    assert told["also"] == [format_message("run/show", show="salt-run corosync.journal 7")]
    told = judge(sim({0: "public", 1: "vrack"}, dead={"vrack"}), past=[run("degraded", result)])
    assert told["command"] == "salt-run corosync.failover", "names and certificates may be open"
    assert told["also"][1] == format_message(
        "besides", what=format_message("down", network="vrack", nodes=TWO)
    )
    told = judge(sim(), past=[run("gone from the pillar", result)])
    assert told["kind"] == "healthy" and "salt-run corosync.journal 7" in told["also"][0]


@pytest.mark.parametrize("links", [{0: "vrack", 2: "public"}, {0: "public", 1: "vrack"}])
def test_a_run_that_was_interrupted_on_a_healthy_cluster_has_two_ways(links):
    told = judge(sim(links), past=[run("degraded", "interrupted")])
    assert told["command"] == "salt-run corosync.failover"
    home = [format_message("run/home", layout="nominal"), "  salt-run corosync.failback"]
    assert told["also"][:2] == home
    told = judge(sim(links, dead={"vrack"}), past=[run("degraded", "interrupted")])
    assert home[0] not in told["also"], "what is dead leads nowhere"
    told = judge(sim(links), past=[run("nominal", "interrupted")])
    assert told["command"] == home[1].strip() and home[0] not in told["also"]


@pytest.mark.parametrize("result", ["failed", "interrupted", "broken off"])
def test_a_failover_that_left_the_cluster_at_home_is_not_gone_on_with(result):
    """A healthy cluster is not told to leave the network that carries it."""
    told = judge(sim(), past=[run("degraded", result)])
    assert (told["kind"], told["ok"], told["command"]) == ("healthy", True, "")
    assert format_message("ended/apply", layout="degraded") in told["also"][0]
    assert told["also"][0].endswith(": salt-run corosync.journal 7")


@pytest.mark.parametrize("links", [{0: "vrack"}, {0: "public", 1: "vrack"}])
def test_a_run_that_is_at_work_is_neither_broken_off_nor_turned_round(links):
    """Only the links hold locks on the nodes; certificates, replication and checklist follow for minutes."""
    told = judge(sim(links), past=[run("degraded", "under way"), run("nominal", "failed")])
    assert (told["kind"], told["also"]) == ("busy", [])
    since = format_message("since", time=timespec.format_short(AT - 60, AT))
    assert told["text"] == format_message(
        "busy", cluster="prod", quorum=format_message("quorum"), run="7", since=since
    )
    assert told["command"] == "salt-run corosync.journal 7"


@pytest.mark.parametrize(
    ("does", "node", "given"),
    [
        ("device", None, ""),
        ("rebuild", "pve2", " pve2"),
        ("remove", "pve9", " pve9"),
        ("restart", None, " nominal"),
    ],
)
def test_a_run_that_was_broken_off_is_gone_on_with_by_its_own_command(does, node, given):
    """A run to the layout would say "healthy", and the third vote or the node would still be missing."""
    told = judge(sim(), past=[run("nominal", "broken off", does=does, node=node)])
    assert (told["kind"], told["command"]) == ("last-run", f"salt-run corosync.{does}{given}")
    assert format_message("ended/broken-off") in told["text"]


#: what an operator typed, the first line of its journal, and what runs at the time.
TYPED = [
    ("salt-run corosync.failover skip=pve3", {"layout": "degraded"}, {0: "public", 1: "vrack"}),
    ("salt-run corosync.failback", {"layout": "nominal"}, None),
    ("salt-run corosync.apply nominal confirm=60", {"layout": "nominal", "strategy": "live"}, None),
    ("salt-run corosync.restart", {"layout": "nominal", "strategy": "restart"}, None),
    ("salt-run corosync.replicate timeout=600", {"layout": "nominal", "phase": "replication"}, None),
    ("salt-run corosync.rebuild pve2", {"layout": "nominal", "rebuild": "pve2"}, None),
    ("salt-run corosync.remove pve3 force=remove-guests", {"layout": "nominal", "remove": "pve3"}, None),
    ("salt-run corosync.device", {"layout": "nominal", "phase": "quorum device"}, None),
    (
        "salt-run corosync.reboot pve1,pve2 timeout=900",
        {"layout": "nominal", "phase": "reboot", "reboot": "pve1,pve2"},
        None,
    ),
    ("salt-run state.orchestrate orch.nominal", {"layout": "nominal"}, None),
]


@pytest.mark.parametrize(("typed", "first", "links"), TYPED)
def test_after_ctrl_c_the_command_that_goes_on_is_the_one_that_was_typed(typed, first, links):
    line = {"event": "begun", "jid": "7", "cluster": "prod", "time": AT - 60, "command": typed} | first
    ended = {"event": "ended", "result": "interrupted", "time": AT - 50}
    refused = run("nominal", "refused", does="apply", phases=[{"phase": "links"}])
    for lines in ([line], [line, ended]):
        past = [refused, journal.summarize_run(lines, has_ended=True)]
        told = judge(sim(links), past=past)
        assert (told["kind"], told["ok"], told["command"]) == ("last-run", False, typed)


def test_a_failover_that_was_interrupted_at_home_is_a_note():
    typed = "salt-run corosync.failover until=2h"
    told = judge(sim(), past=[run("degraded", "interrupted", command=typed)])
    assert (told["kind"], told["command"]) == ("healthy", "")
    assert told["also"][1:] == [format_message("run/again"), f"  {typed}"]


def test_a_reboot_that_stopped_waits_for_the_node_and_is_over_after_a_day():
    stopped = run("nominal", "failed", does="reboot", node="pve2")
    away = judge(sim(silent={"pve2"}), past=[stopped])
    assert away["kind"] == "silent" and "salt-run corosync.journal 7" in away["also"][0]
    assert judge(sim(), past=[stopped])["command"] == "salt-run corosync.reboot pve2"
    assert judge(sim(), past=[stopped | {"begun_at": AT - 90000}])["kind"] == "healthy"


def test_since_when_is_not_the_time_of_a_run_that_was_undone():
    """A failover was gone back from; later the nodes came to the layout by other means."""
    past = [run("nominal", "reached", 1), run("degraded", "reached", 5)]
    told = judge(sim({0: "public", 1: "vrack"}, dead={"vrack"}), past=past)
    assert "degraded" in told["text"] and format_message("since", time="") not in told["text"]


def test_a_probe_or_a_checklist_that_failed_has_left_nothing_open():
    asked = [run("degraded", "failed", phases=[{"phase": name}]) for name in ("probe", "exit checklist")]
    told = judge(sim(), past=asked)
    assert (told["kind"], told["also"]) == ("healthy", [])
    told = judge(sim(), past=[*asked, run("nominal", "failed", phases=[{"phase": "links"}])])
    assert told["kind"] == "last-run", "the run before them is what counts"


def test_released_ha_is_not_forgotten():
    observed = sim().observed()
    observed["nodes"]["pve1"]["ha"] = {"armed": False, "disarm": {"mode": "freeze"}}
    told = judge(None, observed=observed)
    assert (told["kind"], told["ok"]) == ("ha-released", False)
    assert told["command"] == "salt pve1 ha_manager.arm"
    observed["nodes"]["pve2"]["busy"] = {"txn": "7", "since": AT, "by": ""}
    assert judge(None, observed=observed)["kind"] == "busy"
    told = judge(sim(), past=[run("nominal", "failed", codes=["ha-not-in-service"])])
    assert told["command"] == "salt pve1 ha_manager.status"


def test_a_quorum_device_that_gives_no_vote():
    observed = sim().observed()
    for row in observed["nodes"].values():
        row["quorum"] |= {"expected": 3, "total": 2}
    item = finding("qdevice", "a quorum device votes too")
    told = judge(None, observed=observed, findings=[item])
    assert (told["kind"], told["ok"]) == ("qdevice", False)
    assert told["text"] == format_message("arbiter", cluster="prod", votes="2 of 3 votes", host="")
    assert told["command"] == "salt pve1 cmd.run 'corosync-qdevice-tool -s'"
    observed["nodes"]["pve2"]["quorum"]["qdevice_votes"] = None
    told = judge(None, observed=observed, findings=[item])
    assert told["text"] == format_message(
        "arbiter/idle", cluster="prod", votes="2 of 3 votes", nodes=["pve2"]
    )
    assert told["command"] == "salt pve2 service.start corosync-qdevice"


@pytest.mark.parametrize(
    "unit, call",
    [
        ("inactive", "corosync.apply rejoin=True"),  # which brings the newest file
        ("failed", "corosync.apply rejoin=True"),
        ("active", "service.restart corosync"),  # what hangs cannot be asked, and is never started there
    ],
)
def test_a_corosync_that_does_not_run_is_started(unit, call):
    world = sim(nodes=THREE)
    vars(world.daemons["pve2"]).update(runs=False, unit=unit)
    told = judge(world, THREE)
    assert (told["kind"], told["command"]) == ("stopped", f"salt pve2 {call}")


REBUILD = "salt-run corosync.rebuild pve2"


def reinstalled(nodes=TWO, **more):
    """pve2 has a new disk: no configuration, no key."""
    world = sim(nodes=nodes, **more)
    world.daemons["pve2"].runs = False
    observed = world.observed()
    observed["nodes"]["pve2"] |= {"local": None, "cluster_file": None, "authkey": None}
    return observed


@pytest.mark.parametrize("nodes, quorum", [(TWO, "quorum/none"), (THREE, "quorum")])
def test_a_reinstalled_node_joins_again(nodes, quorum):
    """It has no file to start with."""
    told = judge(None, nodes, observed=reinstalled(nodes))
    assert (told["kind"], told["ok"], told["command"]) == ("fresh", False, REBUILD)
    about = {"quorum": format_message(quorum), "installed": format_message("installed", nodes=["pve2"])}
    assert told["text"] == format_message("fresh", cluster="prod", node="pve2", **about)
    with commands.for_cluster("prod"):
        named = judge(None, nodes, observed=reinstalled(nodes))["command"]
    assert named == f"{REBUILD} cluster=prod"


def test_the_first_screen_of_a_reinstalled_node_itself():
    """Nobody lets its ssh in, and it has asked no master."""
    observed = reinstalled()
    observed = {"nodes": {"pve2": observed["nodes"]["pve2"]}, "silent": ["pve1"]}
    told = judge(None, observed=observed, on_node=Console())
    assert (told["kind"], told["command"]) == ("fresh", REBUILD)
    installed = format_message("installed", nodes=["pve2"])
    assert told["text"] == format_message("fresh/here", installed=installed, cluster="prod")


def test_a_cluster_that_is_still_to_be_made():
    observed = reinstalled()
    observed["nodes"]["pve1"] = observed["nodes"]["pve2"]
    told = judge(None, observed=observed)
    assert told["text"] == format_message(
        "fresh/all", cluster="prod", installed=format_message("installed", nodes=TWO)
    )
    assert told["command"] == "salt pve1 cmd.run 'pvecm create prod --link0 10.66.0.1'"


def test_the_quorum_comes_before_a_reinstalled_node():
    told = judge(None, THREE, observed=reinstalled(THREE, dead={"vrack"}))
    assert told["kind"] == "no-quorum"
    assert told["command"] == """salt-run corosync.failover skip=pve2"""
    assert format_message("price", node="pve2", why=format_message("price/alone-not-member")) in told["text"]
    assert told["also"] == [format_message("fresh/later", node="pve2"), f"  {REBUILD}"]


def test_a_node_asks_its_peers_and_no_master():
    told = judge(off("pve2"), THREE, on_node=Console())
    assert "master" not in told["text"]
    assert told["command"] == "ssh pve2 true"
    assert told["also"] == [format_message("silent/without", nodes=["pve2"], how="skip=pve2")]


def test_all_stopped_is_a_restart():
    observed = sim().observed()
    for row in observed["nodes"].values():
        row |= {"runtime": None, "links": {}, "quorum": None, "corosync": {"state": "inactive"}}
        row["pmxcfs"] = {"mounted": True, "writable": False}
    told = judge(None, observed=observed)
    assert told["kind"] == "no-quorum" and format_message("stopped", nodes=TWO) in told["text"]
    assert told["command"] == "salt-run corosync.restart nominal"


def test_no_writable_etc_pve_in_spite_of_quorum():
    observed = sim().observed()
    observed["nodes"]["pve2"]["pmxcfs"]["writable"] = False
    about = {"cluster": "prod", "nodes": ["pve2"]}
    told = judge(None, observed=observed)
    assert (told["kind"], told["text"]) == ("read-only", format_message("read-only", **about))
    observed["nodes"]["pve2"]["pmxcfs"] |= {"state": "hung", "mounted": False}
    told = judge(None, observed=observed)
    assert (told["kind"], told["text"]) == ("read-only", format_message("read-only/hangs", **about))
    observed["nodes"]["pve2"]["pmxcfs"] |= {"state": "not mounted"}
    told = judge(None, observed=observed)
    assert told["text"] == format_message("read-only/off", **about)
    assert told["command"] == "salt pve2 service.start pve-cluster", "it does not mend itself in some seconds"


def test_other_code_and_other_errors():
    item = finding("node-other-name", "the keys differ", remedy="copy the key")
    told = judge(sim(), findings=[item])
    assert (told["kind"], told["command"], told["also"]) == ("wrong", "", ["copy the key"]), "no command"
    item = finding("node-other-name", "the keys differ", command="salt pve1 corosync.facts")
    assert judge(sim(), findings=[item])["command"] == "salt pve1 corosync.facts"


def test_a_broken_pillar_does_not_hide_the_quorum():
    item = finding("network-unknown", "no such network", remedy="correct it")
    told = verdict.of_pillar("prod", [{"node": "pve1", "answers": True, "quorate": False}], [item, item])
    why = format_message("more", text=item["text"], count=1)
    assert told["text"] == format_message(
        "pillar", cluster="prod", quorum=format_message("quorum/none"), why=why
    )


LINKS = ({0: "vrack"}, {0: "public"}, {0: "public", 1: "vrack"}, {0: "vrack", 2: "public"})
DEAD = [set(), {"vrack"}, {"public"}, {("vrack", "pve1", "pve2")}, {("vrack", "pve1", "pve3"), "public"}]


@pytest.mark.parametrize("links, dead, silent", itertools.product(LINKS, DEAD, ((), ("pve3",))))
def test_what_a_verdict_names_is_what_a_run_would_go(links, dead, silent):
    """No quorum without a command, and no command that the plan refuses or that ends where it began."""
    world = sim(links, THREE, dead=dead, silent=silent)
    observed, known = world.observed(), all_layouts(THREE)
    findings = every.check(as_cluster(observed, known["nominal"]))
    told = judge(world, THREE, findings=findings)
    lost = not all(row["quorum"]["quorate"] for row in observed["nodes"].values())
    assert told["ok"] is False or not lost
    assert all(ord(letter) < 128 for letter in told["text"]) and "None" not in told["text"]
    if not lost or not told["command"].startswith(("salt-run corosync.fail", "salt-run corosync.restart")):
        return
    _, function, *words = shlex.split(told["command"])
    given = dict(word.split("=") for word in words if "=" in word)
    known_as = {"corosync.failover": commands.FAILOVER, "corosync.failback": "nominal"}
    name = words[0] if words and "=" not in words[0] else known_as[function]
    made = plan_to(known[name], observed, skip=list(filter(None, [given.get("skip")])))
    assert made.steps and not errors(made.findings)


def test_a_command_works_where_it_is_read():
    told = judge(sim(dead={"vrack"}), on_node=Console())
    assert told["command"] == "salt-call --local corosync.apply degraded degraded=True"
    assert told["also"] == [
        format_message("failover/master"),
        "  salt-run corosync.failover",
    ]
    told = judge(sim({0: "public", 1: "vrack"}), on_node=Console())
    assert told["command"] == "salt-call --local corosync.apply nominal"


def planned(request, seen):
    return describe_plan(request, plan_request(request, seen), seen)


def test_a_plan_that_does_not_help_fails_and_says_what_does():
    seen = as_cluster(sim(dead={"vrack"}).observed())
    request = build_request(pillar())
    report = verdict.attach(planned(request, seen), request, seen)
    assert (report["retcode"], report["result"]) == (1, "refused")
    assert report["verdict"]["command"] == "salt-run corosync.failover"
    lines = render.format_report({"do": "plan"} | report)
    assert report["verdict"]["text"].startswith(lines[0]) and "nothing to do" not in "\n".join(lines)
    request = build_request(pillar(), "degraded")
    report = verdict.attach(planned(request, seen), request, seen)
    assert report["retcode"] == 0 and "verdict" not in report
    assert report["next"] == [format_message("next-do-it", command="salt-run corosync.failover")]


def test_a_run_to_a_layout_that_cannot_help_is_short_and_names_the_way():
    request = build_request(pillar())
    world = simulated_cluster.SimulatedCluster(request, sim(dead={"vrack"}))
    report = apply(request, world, jid="1")
    assert report["retcode"] == 1 and world.clock < 5
    assert report["verdict"]["command"] == "salt-run corosync.failover"
    assert report["verdict"]["text"].startswith(render.format_report({"do": "apply"} | report)[0])


def test_who_is_left_out_and_what_is_forced_stays_in_the_headline():
    world = sim(nodes=THREE, silent=("pve3",))
    request = build_request(pillar(THREE), "degraded", skip=["pve3"], force=["clock-skew"])
    lines = render.format_report({"do": "plan"} | planned(request, as_cluster(world.observed())))
    assert lines[0].startswith("prod, layout degraded, WITHOUT pve3, forced clock-skew: ")
