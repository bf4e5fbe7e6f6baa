"""diagnosis.verdict: nodes that are stopped, reinstalled or read-only."""

import pytest
from pve_corosync import commands
from pve_corosync.commands import Console
from pve_corosync.messages import format_message

from tests.support.builders.verdicts import THREE, TWO, judge, off, sim

pytestmark = pytest.mark.usefixtures("golden_verdicts")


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
    verdict = judge(world, THREE)
    assert (verdict["kind"], verdict["command"]) == ("stopped", f"salt pve2.site.example {call}")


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
    verdict = judge(None, nodes, observed=reinstalled(nodes))
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("fresh", False, REBUILD)
    about = {"quorum": format_message(quorum), "installed": format_message("installed", nodes=["pve2"])}
    assert verdict["text"] == format_message("fresh", cluster="prod", node="pve2", **about)
    with commands.for_cluster("prod"):
        named = judge(None, nodes, observed=reinstalled(nodes))["command"]
    assert named == f"{REBUILD} cluster=prod"


def test_a_reinstalled_node_shows_its_own_verdict():
    """Nobody lets its ssh in, and it has asked no master."""
    observed = reinstalled()
    observed = {"nodes": {"pve2": observed["nodes"]["pve2"]}, "silent": ["pve1"]}
    verdict = judge(None, observed=observed, on_node=Console())
    assert (verdict["kind"], verdict["command"]) == ("fresh", REBUILD)
    installed = format_message("installed", nodes=["pve2"])
    assert verdict["text"] == format_message("fresh/here", installed=installed, cluster="prod")


def test_a_cluster_that_does_not_exist_yet_is_reported():
    observed = reinstalled()
    observed["nodes"]["pve1"] = observed["nodes"]["pve2"]
    verdict = judge(None, observed=observed)
    assert verdict["text"] == format_message(
        "fresh/all", cluster="prod", installed=format_message("installed", nodes=TWO)
    )
    assert verdict["command"] == "salt pve1.site.example cmd.run 'pvecm create prod --link0 10.66.0.1'"


def test_the_quorum_comes_before_a_reinstalled_node():
    verdict = judge(None, THREE, observed=reinstalled(THREE, dead={"vrack"}))
    assert verdict["kind"] == "no-quorum"
    assert verdict["command"] == """salt-run corosync.failover skip=pve2"""
    assert (
        format_message("price", node="pve2", why=format_message("price/alone-not-member")) in verdict["text"]
    )
    assert verdict["also"] == [format_message("fresh/later", node="pve2"), f"  {REBUILD}"]


def test_a_node_asks_its_peers_and_no_master():
    verdict = judge(off("pve2"), THREE, on_node=Console())
    assert "master" not in verdict["text"]
    assert verdict["command"] == "ssh pve2 true"
    assert verdict["also"] == [format_message("silent/without", nodes=["pve2"], how="skip=pve2")]


def test_a_restart_is_named_if_all_daemons_are_stopped():
    observed = sim().observed()
    for row in observed["nodes"].values():
        row |= {"runtime": None, "links": {}, "quorum": None, "corosync": {"state": "inactive"}}
        row["pmxcfs"] = {"mounted": True, "writable": False}
    verdict = judge(None, observed=observed)
    assert verdict["kind"] == "no-quorum" and format_message("stopped", nodes=TWO) in verdict["text"]
    assert verdict["command"] == "salt-run corosync.restart nominal"


def test_a_read_only_etc_pve_despite_quorum_is_reported():
    observed = sim().observed()
    observed["nodes"]["pve2"]["pmxcfs"]["writable"] = False
    about = {"cluster": "prod", "nodes": ["pve2"]}
    verdict = judge(None, observed=observed)
    assert (verdict["kind"], verdict["text"]) == ("read-only", format_message("read-only", **about))
    observed["nodes"]["pve2"]["pmxcfs"] |= {"state": "hung", "mounted": False}
    verdict = judge(None, observed=observed)
    assert (verdict["kind"], verdict["text"]) == ("read-only", format_message("read-only/hangs", **about))
    observed["nodes"]["pve2"]["pmxcfs"] |= {"state": "not mounted"}
    verdict = judge(None, observed=observed)
    assert verdict["text"] == format_message("read-only/off", **about)
    assert verdict["command"] == "salt pve2.site.example service.start pve-cluster", (
        "it does not mend itself in some seconds"
    )
