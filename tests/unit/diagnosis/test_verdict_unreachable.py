"""diagnosis.verdict: nodes that are offline, or report no facts."""

import pytest
from pve_corosync.commands import Console
from pve_corosync.messages import format_message
from pve_corosync.node.upgrade import UNDER_WAY

from tests.support.builders.plain_findings import finding
from tests.support.builders.verdicts import THREE, TWO, judge, off, run, sim

pytestmark = pytest.mark.usefixtures("golden_verdicts")


LACKS = "'corosync.facts' is not available."


def test_an_unreachable_node_is_skipped_if_the_others_are_enough():
    verdict = judge(sim(nodes=THREE, dead={"vrack"}, silent=("pve3",)), THREE)
    assert verdict["command"] == "salt-run corosync.failover skip=pve3"
    assert format_message("price", node="pve3", why=format_message("price/node-silent")) in verdict["text"]


def test_a_minion_without_an_accepted_key_is_asked_nothing():
    """It is new, was reinstalled, or has another id now: a ping tells nothing."""
    item = finding("key-missing", "no key", severity="warning", data={"node": "pve2", "minion": "pve2"})
    verdict = judge(sim(nodes=THREE, silent=("pve2",)), THREE, findings=[item])
    keyless = format_message("unheard/key", nodes=["pve2"])
    assert verdict["text"] == format_message("silent", cluster="prod", unheard=keyless)
    assert (verdict["kind"], verdict["command"]) == ("silent", "salt-key -a pve2.site.example")
    assert format_message("accept", node="pve2") in verdict["also"]
    verdict = judge(off("pve2", nodes=TWO), findings=[item])
    assert verdict["text"].endswith(f"{keyless}. {format_message('blocked/key')}")
    assert (verdict["kind"], verdict["command"]) == ("no-quorum", "salt-key -a pve2.site.example")


def test_a_node_that_may_be_off_is_booted_before_anything_is_changed():
    """A higher config_version on those that run would end its Corosync when it starts."""
    verdict = judge(sim(dead={"vrack"}, silent=("pve2",)))
    assert (
        verdict["text"].endswith(format_message("blocked/off", nodes=["pve2"])) and verdict["command"] == ""
    )
    assert verdict["also"] == [format_message("blocked/runs", nodes=["pve2"])]
    verdict = judge(off("pve2", "pve3"), THREE, on_node=Console())
    assert (
        verdict["text"].endswith(format_message("blocked/off", nodes=["pve2", "pve3"]))
        and verdict["command"] == ""
    )
    assert verdict["also"] == [format_message("blocked/runs-all")]


def test_nothing_is_concluded_about_unreachable_nodes():
    world = sim(nodes=THREE, dead={"vrack"}, silent=("pve2", "pve3"))
    verdict = judge(world, THREE)
    assert verdict["text"].startswith(
        format_message("lost/seen", cluster="prod", seen=["pve1"], cause="").rstrip(" .")
    )
    nobody = {"nodes": {}, "silent": list(TWO)}
    verdict = judge(None, observed=nobody)
    assert (verdict["kind"], verdict["ok"]) == ("unreachable", False)
    assert verdict["text"] == format_message("unreachable", cluster="prod", nodes=TWO)
    assert verdict["command"] == "salt -L pve1.site.example,pve2.site.example test.ping"
    assert verdict["also"] == [
        format_message("unreachable/ssh"),
        "  salt-ssh -L pve1.site.example,pve2.site.example corosync.status",
        format_message("unreachable/console"),
        "  salt-call --local corosync.status",
    ]


def test_an_unreachable_node_is_skipped_only_if_the_rest_has_the_votes():
    verdict = judge(sim(silent=("pve2",)))
    assert (verdict["kind"], verdict["also"]) == ("silent", [format_message("silent/member", nodes=["pve2"])])
    verdict = judge(sim(nodes=THREE, silent=("pve3",)), THREE)
    assert verdict["command"] == "salt pve3.site.example test.ping" and "skip=pve3" in verdict["also"][0]


@pytest.mark.parametrize("links", [{0: "vrack"}, {0: "vrack", 1: "public"}, {0: "public", 1: "vrack"}])
def test_an_offline_node_is_no_network_failure(links):
    """Nothing is to be repaired, and a failover would change nothing."""
    verdict = judge(off("pve2", links=links), THREE)
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == (
        "silent",
        False,
        "salt pve2.site.example test.ping",
    )
    unheard = format_message("unheard/off", nodes=["pve2"])
    assert verdict["text"] == format_message("silent/off", cluster="prod", unheard=unheard, nodes=["pve2"])
    skip, removal = verdict["also"]
    assert skip == format_message("silent/without", nodes=["pve2"], how="skip=pve2")
    assert removal.endswith("salt-run corosync.remove pve2")


def test_a_network_failure_is_reported_together_with_an_offline_node():
    both = {0: "vrack", 1: "public"}
    verdict = judge(off("pve3", links=both, dead={("public", "pve1", "pve2")}), THREE)
    assert (
        verdict["kind"] == "dead-link"
        and format_message("down", networks=["public"], nodes=TWO) in verdict["text"]
    )
    assert format_message("besides", what=format_message("unheard/off", nodes=["pve3"])) in verdict["also"]


def test_an_unreachable_node_that_a_link_reaches_shows_a_network_failure():
    world = sim({0: "vrack", 1: "public"}, THREE, silent=("pve3",), dead={("vrack", "pve1", "pve3")})
    verdict = judge(world, THREE)
    assert verdict["kind"] == "dead-link"
    assert format_message("down", networks=["vrack"], nodes=["pve1", "pve3"]) in verdict["text"]
    assert verdict["on"] == ["pve3"] and "corosync.failover degraded" in verdict["command"]


def test_one_offline_node_of_two_is_reported():
    verdict = judge(off("pve2", nodes=TWO))
    lost = format_message("lost", cluster="prod", cause=format_message("unheard/off", nodes=["pve2"]))
    assert verdict["text"] == f"{lost} {format_message('blocked/off', nodes=['pve2'])}"


def test_a_minion_without_the_code_is_not_unreachable():
    verdict = judge(None, observed={"nodes": {}, "silent": list(TWO)}, refusals={"pve2": LACKS})
    assert verdict["kind"] == "no-code"
    assert verdict["command"] == "salt pve2.site.example saltutil.sync_all"


@pytest.mark.parametrize("silent", [TWO, ["pve2"]])
def test_a_node_that_is_being_upgraded_is_asked_again(silent):
    verdict = judge(sim(silent=silent), refusals=dict.fromkeys(silent, UNDER_WAY))
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == (
        "upgrade",
        False,
        "salt-run corosync.status",
    )
    assert verdict["text"] == format_message("upgrade", cluster="prod", nodes=silent)


def test_a_node_without_the_code_is_advised_to_sync():
    verdict = judge(sim(silent=("pve2",)), refusals={"pve2": LACKS})
    assert (verdict["kind"], verdict["ok"], verdict["also"]) == ("lacks-code", False, [])
    assert verdict["text"] == format_message(
        "silent", cluster="prod", unheard=format_message("unheard/code", nodes=["pve2"])
    )
    assert verdict["command"] == "salt pve2.site.example saltutil.sync_all"
    verdict = judge(sim(silent=("pve2",)), refusals={"pve2": "boom"})
    assert verdict["text"] == format_message(
        "silent", cluster="prod", unheard=format_message("unheard/facts", nodes=["pve2"])
    )
    assert verdict["command"] == "salt pve2.site.example corosync.facts"


def test_an_unreachable_node_is_distinguished_from_one_without_the_code():
    nodes = (*THREE, "pve4", "pve5")
    verdict = judge(
        sim(nodes=nodes, silent=("pve4", "pve5")),
        nodes,
        refusals={"pve5": LACKS},
        past=[run("gone from the pillar", "failed")],
    )
    assert verdict["kind"] == "silent" and verdict["command"] == "salt pve4.site.example test.ping"
    unheard = format_message("unheard", nodes=["pve4"]), format_message("unheard/code", nodes=["pve5"])
    assert "; ".join(unheard) in verdict["text"]
    assert "  salt pve5.site.example saltutil.sync_all" in verdict["also"]
    assert [text for text in verdict["also"] if text.endswith("salt-run corosync.journal 7")]
    world, lacks = sim({0: "vrack", 1: "public"}, THREE, dead={"public"}, silent=("pve3",)), LACKS
    dead = judge(world, THREE, refusals={"pve3": lacks})
    assert dead["kind"] == "dead-link" and "  salt pve3.site.example saltutil.sync_all" in dead["also"]


def test_without_quorum_a_node_without_the_code_is_not_called_unreachable():
    verdict = judge(sim(dead={"vrack"}, silent=("pve2",)), refusals={"pve2": LACKS})
    assert verdict["kind"] == "no-quorum" and format_message("unheard", nodes=["pve2"]) not in verdict["text"]
    assert format_message("unheard/code", nodes=["pve2"]) in verdict["text"]
    assert verdict["command"] == "salt pve2.site.example saltutil.sync_all"


def test_nodes_that_all_answer_with_an_error_are_not_out_of_reach():
    verdict = judge(None, observed={"nodes": {}, "silent": list(TWO)}, refusals={"pve1": "boom"})
    unheard = format_message("unheard", nodes=["pve2"]), format_message("unheard/facts", nodes=["pve1"])
    assert verdict["kind"] == "no-facts" and "; ".join(unheard) in verdict["text"]
    assert verdict["command"] == "salt pve1.site.example corosync.facts"
