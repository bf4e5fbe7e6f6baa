"""May a node join again, over which links, and how its old entry goes."""

from dataclasses import replace

import pytest
from pve_corosync import conf
from pve_corosync.members import join, nodelist_entry
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.layout import QuorumDevice

from tests.support.builders.clusters import as_cluster
from tests.support.simulator.simulated_cluster import pillar
from tests.support.simulator.simulation import Sim, file_facts, fresh

NODES = ["pve1", "pve2", "pve3"]
LAYOUT = load_config(pillar(NODES)).get_layout()
#: of pve3
LINKS = {0: "10.66.0.3", 2: "198.51.100.3"}
EMPTY = {"name": "pve3", "reasons": []}


def observed(links=None, quorate=True, listed=True):
    """pve3 was installed anew; the others have no quorum if it had two votes."""
    votes = None if quorate else {"pve3": 2}
    sim = Sim(links or {0: "vrack", 2: "public"}, NODES if listed else NODES[:2], version=7, votes=votes)
    if listed:
        sim.daemons["pve3"].wipe()
    else:
        sim.planned = {"pve3": fresh("pve3", 3)}
    return sim.observed()


def against(seen, layout=LAYOUT, **how):
    return join.check_join(layout, "pve3", as_cluster(seen), EMPTY, **how)


def codes(found):
    return [item["code"] for item in found]


@pytest.mark.parametrize("listed", [True, False])
def test_the_links_are_those_in_force_not_those_of_the_pillars_layout(listed):
    seen = observed(listed=listed)
    assert against(seen) == []
    assert join.resolve_links(LAYOUT, "pve3", as_cluster(seen)) == (LINKS, [])
    assert nodelist_entry.is_listed(as_cluster(seen), "pve3") is listed


def test_a_link_on_an_unknown_network_is_refused():
    found = against(observed({5: "third"}))
    assert codes(found) == ["rebuild-link"] and "192.0.2.1" in found[0]["text"]


def test_everything_in_the_way_is_told_at_once():
    seen = observed()
    del seen["nodes"]["pve1"]
    seen["nodes"]["pve2"]["runtime"] = None
    found = join.check_join(LAYOUT, "pve3", as_cluster(seen), {"name": "pve3", "reasons": ["corosync runs"]})
    assert codes(found) == ["rebuild-not-empty", "rebuild-silent", "rebuild-not-level"]
    assert codes(join.check_join(LAYOUT, "pve9", as_cluster(seen), None)) == ["rebuild-unknown"]
    assert codes(join.check_join(LAYOUT, "pve3", as_cluster(observed()), None)) == ["rebuild-silent"]


@pytest.mark.parametrize("quorate", [True, False])
def test_a_node_may_join_while_a_skipped_one_is_offline(quorate):
    """`pvecm add` needs quorum, and nothing else of the others."""
    seen = observed(quorate=quorate)
    del seen["nodes"]["pve1"]
    assert codes(against(seen)) == ["rebuild-silent"]
    found = against(seen, skip=["pve1"])
    assert codes(found) == ([] if quorate else ["rebuild-silent"])


@pytest.mark.parametrize("kind", ["local", "cluster_file"])
def test_nodes_that_differ_are_brought_in_order_first(kind):
    seen = observed()
    text = seen["nodes"]["pve2"][kind]["text"].replace("10.66.0.1", "10.66.0.99")
    seen["nodes"]["pve2"][kind] = file_facts(text)
    found = against(seen)
    assert codes(found) == ["rebuild-not-level"] and "salt-run corosync.apply skip=pve3" in found[0]["remedy"]


def test_without_quorum_the_others_drop_the_node_locally_and_publish_the_same_bytes():
    seen = observed(quorate=False)
    assert join.choose_entry_action(LAYOUT, "pve3", as_cluster(seen), LINKS) == "local"
    assert join.choose_entry_action(LAYOUT, "pve3", as_cluster(observed()), LINKS) == "keep"
    local, publish = nodelist_entry.plan_removal(LAYOUT, "pve3", as_cluster(seen))
    assert (local.act, publish.act, local.version) == ("local", "publish", 8)
    assert local.conf == publish.conf and local.nodes == ["pve1", "pve2"]
    doc = conf.parse(local.conf)
    assert sorted(doc.nodes()) == ["pve1", "pve2"] and doc.version == 8 and sorted(doc.links()) == [0, 2]


def test_a_quorum_device_is_told_before_a_node_joins():
    seen = observed()
    seen["nodes"]["pve2"]["quorum"]["qdevice_votes"] = 1
    (item,) = against(seen)
    assert (item["code"], item["severity"]) == ("rebuild-qdevice", "warning")
    assert item["data"] == {"nodes": ["pve2"]} and "corosync.device" in item["remedy"]
    known = replace(LAYOUT, device=QuorumDevice("192.0.2.7", "arbiter", None))
    assert against(seen, known) == []  # the rebuild has it take part


def test_a_quorum_device_goes_before_a_new_node_comes():
    seen = observed(listed=False)
    seen["nodes"]["pve2"]["quorum"]["qdevice_votes"] = 1
    assert codes(against(seen)) == ["add-qdevice"]


@pytest.mark.parametrize("only_publish", [False, True])
def test_the_steps_that_drop_a_node_replace_only_what_was_seen(only_publish):
    seen = observed(quorate=False)
    hand = seen["nodes"]["pve2"]["cluster_file"]["sha256"] = "f" * 64
    made = nodelist_entry.plan_removal(LAYOUT, "pve3", as_cluster(seen), only_publish)
    known = sorted([seen["nodes"]["pve1"]["local"]["sha256"], hand])
    assert [step.starts_from for step in made] == [known] * len(made)


def test_a_guest_that_ha_moved_is_the_same_guest():
    """PVE 9.2 moves guests by itself, and a node that joins gives it a reason to."""
    before = {"pve1/qemu-server/100.conf": "a", "pve1/lxc/101.conf": "b"}
    after = {"pve3/qemu-server/100.conf": "a", "pve2/lxc/101.conf": "b"}
    assert join.check_vanished_guests(before, after, "pve3") == []


def test_only_a_guest_that_is_gone_is_named():
    before = {"pve1/lxc/1.conf": "a", "pve1/lxc/2.conf": "b"}
    after = {"pve1/lxc/1.conf": "x", "pve2/lxc/3.conf": "c"}
    (item,) = join.check_vanished_guests(before, after, "pve3")
    assert item["data"]["paths"] == ["pve1/lxc/2.conf"]
