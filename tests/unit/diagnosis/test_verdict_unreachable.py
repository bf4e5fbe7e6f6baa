"""diagnosis.verdict: nodes that are offline, or report no facts."""

import pytest
from pve_corosync.commands import Console
from pve_corosync.findings import finding
from pve_corosync.messages import format_message
from pve_corosync.node.upgrade import UNDER_WAY

from tests.support.builders.verdicts import THREE, TWO, judge, off, run, sim

pytestmark = pytest.mark.usefixtures("golden_verdicts")


LACKS = "'corosync.facts' is not available."


def test_an_unreachable_node_is_skipped_if_the_others_are_enough():
    told = judge(sim(nodes=THREE, dead={"vrack"}, silent=("pve3",)), THREE)
    assert told["command"] == "salt-run corosync.failover skip=pve3"
    assert format_message("price", node="pve3", why=format_message("price/node-silent")) in told["text"]


def test_a_minion_without_an_accepted_key_is_asked_nothing():
    """It is new, was reinstalled, or has another id now: a ping tells nothing."""
    item = finding("key-missing", "no key", severity="warning", data={"node": "pve2", "minion": "pve2"})
    told = judge(sim(nodes=THREE, silent=("pve2",)), THREE, findings=[item])
    keyless = format_message("unheard/key", nodes=["pve2"])
    assert told["text"] == format_message("silent", cluster="prod", unheard=keyless)
    assert (told["kind"], told["command"]) == ("silent", "salt-key -a pve2.site.example")
    assert format_message("accept", node="pve2") in told["also"]
    told = judge(off("pve2", nodes=TWO), findings=[item])
    assert told["text"].endswith(f"{keyless}. {format_message('blocked/key')}")
    assert (told["kind"], told["command"]) == ("no-quorum", "salt-key -a pve2.site.example")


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


def test_nothing_is_concluded_about_unreachable_nodes():
    world = sim(nodes=THREE, dead={"vrack"}, silent=("pve2", "pve3"))
    told = judge(world, THREE)
    assert told["text"].startswith(
        format_message("lost/seen", cluster="prod", seen=["pve1"], cause="").rstrip(" .")
    )
    nobody = {"nodes": {}, "silent": list(TWO)}
    told = judge(None, observed=nobody)
    assert (told["kind"], told["ok"]) == ("unreachable", False)
    assert told["text"] == format_message("unreachable", cluster="prod", nodes=TWO)
    assert told["command"] == "salt -L pve1.site.example,pve2.site.example test.ping"
    assert told["also"] == [
        format_message("unreachable/ssh"),
        "  salt-ssh -L pve1.site.example,pve2.site.example corosync.status",
        format_message("unreachable/console"),
        "  salt-call --local corosync.status",
    ]


def test_an_unreachable_node_is_skipped_only_if_the_rest_has_the_votes():
    told = judge(sim(silent=("pve2",)))
    assert (told["kind"], told["also"]) == ("silent", [format_message("silent/member", nodes=["pve2"])])
    told = judge(sim(nodes=THREE, silent=("pve3",)), THREE)
    assert told["command"] == "salt pve3.site.example test.ping" and "skip=pve3" in told["also"][0]


@pytest.mark.parametrize("links", [{0: "vrack"}, {0: "vrack", 1: "public"}, {0: "public", 1: "vrack"}])
def test_an_offline_node_is_no_network_failure(links):
    """Nothing is to be repaired, and a failover would change nothing."""
    told = judge(off("pve2", links=links), THREE)
    assert (told["kind"], told["ok"], told["command"]) == (
        "silent",
        False,
        "salt pve2.site.example test.ping",
    )
    unheard = format_message("unheard/off", nodes=["pve2"])
    assert told["text"] == format_message("silent/off", cluster="prod", unheard=unheard, nodes=["pve2"])
    assert told["also"] == [format_message("silent/without", nodes=["pve2"], how="skip=pve2")]


def test_a_network_failure_is_reported_together_with_an_offline_node():
    both = {0: "vrack", 1: "public"}
    told = judge(off("pve3", links=both, dead={("public", "pve1", "pve2")}), THREE)
    assert (
        told["kind"] == "dead-link" and format_message("down", networks=["public"], nodes=TWO) in told["text"]
    )
    assert format_message("besides", what=format_message("unheard/off", nodes=["pve3"])) in told["also"]


def test_an_unreachable_node_that_a_link_reaches_shows_a_network_failure():
    world = sim({0: "vrack", 1: "public"}, THREE, silent=("pve3",), dead={("vrack", "pve1", "pve3")})
    told = judge(world, THREE)
    assert told["kind"] == "dead-link"
    assert format_message("down", networks=["vrack"], nodes=["pve1", "pve3"]) in told["text"]
    assert told["on"] == ["pve3"] and "corosync.apply degraded" in told["command"]


def test_one_offline_node_of_two_is_reported():
    told = judge(off("pve2", nodes=TWO))
    lost = format_message("lost", cluster="prod", cause=format_message("unheard/off", nodes=["pve2"]))
    assert told["text"] == f"{lost} {format_message('blocked/off', nodes=['pve2'])}"


def test_a_minion_without_the_code_is_not_unreachable():
    told = judge(None, observed={"nodes": {}, "silent": list(TWO)}, refusals={"pve2": LACKS})
    assert told["kind"] == "no-code"
    assert told["command"] == "salt pve2.site.example saltutil.sync_all"


@pytest.mark.parametrize("silent", [TWO, ["pve2"]])
def test_a_node_that_is_being_upgraded_is_asked_again(silent):
    told = judge(sim(silent=silent), refusals=dict.fromkeys(silent, UNDER_WAY))
    assert (told["kind"], told["ok"], told["command"]) == ("upgrade", False, "salt-run corosync.status")
    assert told["text"] == format_message("upgrade", cluster="prod", nodes=silent)


def test_a_node_without_the_code_is_advised_to_sync():
    told = judge(sim(silent=("pve2",)), refusals={"pve2": LACKS})
    assert (told["kind"], told["ok"], told["also"]) == ("lacks-code", False, [])
    assert told["text"] == format_message(
        "silent", cluster="prod", unheard=format_message("unheard/code", nodes=["pve2"])
    )
    assert told["command"] == "salt pve2.site.example saltutil.sync_all"
    told = judge(sim(silent=("pve2",)), refusals={"pve2": "boom"})
    assert told["text"] == format_message(
        "silent", cluster="prod", unheard=format_message("unheard/facts", nodes=["pve2"])
    )
    assert told["command"] == "salt pve2.site.example corosync.facts"


def test_an_unreachable_node_is_distinguished_from_one_without_the_code():
    nodes = (*THREE, "pve4", "pve5")
    told = judge(
        sim(nodes=nodes, silent=("pve4", "pve5")),
        nodes,
        refusals={"pve5": LACKS},
        past=[run("gone from the pillar", "failed")],
    )
    assert told["kind"] == "silent" and told["command"] == "salt pve4.site.example test.ping"
    unheard = format_message("unheard", nodes=["pve4"]), format_message("unheard/code", nodes=["pve5"])
    assert "; ".join(unheard) in told["text"]
    assert "  salt pve5.site.example saltutil.sync_all" in told["also"]
    assert [text for text in told["also"] if text.endswith("salt-run corosync.journal 7")]
    world, lacks = sim({0: "vrack", 1: "public"}, THREE, dead={"public"}, silent=("pve3",)), LACKS
    dead = judge(world, THREE, refusals={"pve3": lacks})
    assert dead["kind"] == "dead-link" and "  salt pve3.site.example saltutil.sync_all" in dead["also"]


def test_without_quorum_a_node_without_the_code_is_not_called_unreachable():
    told = judge(sim(dead={"vrack"}, silent=("pve2",)), refusals={"pve2": LACKS})
    assert told["kind"] == "no-quorum" and format_message("unheard", nodes=["pve2"]) not in told["text"]
    assert format_message("unheard/code", nodes=["pve2"]) in told["text"]
    assert told["command"] == "salt pve2.site.example saltutil.sync_all"


def test_nodes_that_all_answer_with_an_error_are_not_out_of_reach():
    told = judge(None, observed={"nodes": {}, "silent": list(TWO)}, refusals={"pve1": "boom"})
    unheard = format_message("unheard", nodes=["pve2"]), format_message("unheard/facts", nodes=["pve1"])
    assert told["kind"] == "no-facts" and "; ".join(unheard) in told["text"]
    assert told["command"] == "salt pve1.site.example corosync.facts"
