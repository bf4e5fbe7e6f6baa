"""From the answers of a living cluster's minions to its pillar, or to what is in the way."""

import copy

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pve_corosync import pillar_generator
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import load_config
from pve_corosync.rules import all_rules
from pve_corosync.verification import checklist

from tests.support.builders import node_answers as door
from tests.support.builders import reported
from tests.support.builders.adoption import adopted, answers
from tests.support.builders.clusters import as_cluster, plan_to
from tests.support.builders.rules_world import PUBLIC, VRACK, changed, conf, observed, problems, rewrite


@pytest.fixture
def responses():
    return answers(copy.deepcopy(observed()))


def refusal(responses, target="*"):
    """``{code: finding}`` of an adoption that is refused."""
    with pytest.raises(RunError) as error:
        pillar_generator.adopt(responses, target)
    return {item["code"]: item for item in error.value.findings}


def test_a_whole_cluster_gives_a_pillar(responses):
    pillar, head, *_ = pillar_generator.adopt(responses, "pve*")
    assert set(pillar["nodes"]) == {facts["node"] for facts in responses.values()}
    assert pillar["layout"] == "nominal"
    assert f"# {format_message('first-plan/empty')}" in head and all(line.startswith("# ") for line in head)


# ---- the layout to fail over to ----------------------------------------------------------------------------


def failover(cards=None, text=None, gateway=None):
    """The layout `degraded` that is made, and what the head says of it."""
    seen = observed(text=text) if text else observed()
    for name, rows in (cards or {}).items():
        seen["nodes"][name] |= {"addresses": rows, "gateway": (gateway or {}).get(name, "")}
    pillar, head = adopted(seen)
    return pillar["layouts"].get("degraded"), head


def test_the_second_network_takes_over_and_the_first_stays_as_a_backup():
    layout, head = failover()
    assert layout == {
        "links": {0: {"network": "eno1"}, 1: {"network": "eno2"}},
        "primary": "eno1",
    }
    assert format_message("adopted-failover", layout="degraded", first="eno2", second="eno1") in head


def test_without_a_second_network_there_is_no_such_layout():
    layout, head = failover({name: {"eno2": [f"{VRACK[name]}/24"]} for name in ("pve1", "pve2")})
    assert layout is None and format_message("adopted-failover/none", first="eno2") in head


def test_of_several_networks_a_public_one_is_taken_and_the_others_are_named():
    cards = {
        name: {"eno2": [f"{VRACK[name]}/24"], "eno3": [f"10.9.0.{n}/24"], "vmbr0": [f"{PUBLIC[name]}/24"]}
        for n, name in enumerate(("pve1", "pve2"), 1)
    }
    layout, head = failover(cards)
    assert layout["primary"] == "vmbr0"
    about = {"layout": "degraded", "first": "eno2", "second": "vmbr0", "more": ["eno3"]}
    assert format_message("adopted-failover/more", **about) in head


def test_a_network_on_the_same_card_is_the_last_choice():
    cards = {
        name: {"eno2": [f"{VRACK[name]}/24"], "eno3": [f"10.9.0.{n}/24"], "eno2.7": [f"{PUBLIC[name]}/24"]}
        for n, name in enumerate(("pve1", "pve2"), 1)
    }
    assert failover(cards)[0]["primary"] == "eno3"


def test_nodes_without_a_common_subnet_meet_by_their_default_routes():
    names = {"pve1": "enp8s0", "pve2": "eno1"}
    cards = {
        name: {"eno2": [f"{VRACK[name]}/24"], card: [f"{PUBLIC[name]}/24"]} for name, card in names.items()
    }
    assert failover(cards)[0] is None
    assert failover(cards, gateway=names)[0]["primary"] == "public"


def test_a_cluster_with_two_links_changes_their_order():
    both = {0: {"addresses": two(VRACK), "options": {}}, 1: {"addresses": two(PUBLIC), "options": {}}}
    layout, _head = failover(text=conf(links=both))
    assert [link["network"] for link in layout["links"].values()] == ["eno1", "eno2"]
    assert layout["primary"] == "eno1"


BLOCK = "  interface {\n    linknumber: 0\n  }\n"
SAID = {
    "no block": ("", None),
    "of PVE 5": ("  interface {\n    bindnetaddr: 10.66.0.1\n    ringnumber: 0\n  }\n", None),
    "ping alone": (BLOCK.replace("  }", "    knet_ping_interval: 300\n  }"), "knet_ping_interval 300"),
    "ping too fast": (
        BLOCK.replace("  }", "    knet_ping_interval: 100\n    knet_ping_timeout: 500\n  }"),
        "knet_ping_timeout 500",
    ),
}


@pytest.mark.parametrize("kind", SAID)
def test_the_header_describes_the_first_plan(kind):
    block, said = SAID[kind]
    assert BLOCK in conf()
    pillar, text = adopted(observed(text=conf().replace(BLOCK, block)))
    assert problems(pillar) == []
    assert set(pillar["layouts"]["nominal"]["links"][0]) == {"network"}
    if said is None:
        assert format_message("first-plan/empty") in text
    else:
        keys = ["step/options-first", "step/options"] if kind == "ping too fast" else ["step/options"]
        steps = [format_message(key, links=[0]) for key in keys]
        assert format_message("first-plan", steps=steps) in text and said in text


def test_a_host_name_in_the_active_layout_is_reported():
    text = conf().replace("ring0_addr: 10.66.0.1", "ring0_addr: pve1")
    assert "ring0_addr: pve1" in text
    said = adopted(observed(text=text))[1]
    assert format_message("first-plan", steps=[format_message("step/options", links=[0])]) in said
    assert format_message("ring-host-name", where="corosync.conf", link=0, node="pve1", value="pve1") in said


def test_a_node_that_is_missing_is_named(responses):
    del responses["pve2"]
    assert refusal(responses)["adopt-silent"]["data"] == {"node": "pve2"}


def test_nodes_that_are_in_no_cluster_have_nothing_to_look_for_in_its_service(responses):
    nothing = dict.fromkeys(("runtime", "quorum", "links", "local", "cluster_file", "authkey"))
    responses = {
        name: facts | nothing | {"corosync": {"state": "inactive"}} for name, facts in responses.items()
    }
    (item,) = refusal(responses).values()
    assert (
        item["text"] == format_message("adopt-stopped/fresh", node="pve2")
        and "pvecm create" in item["remedy"]
    )


def test_all_obstacles_are_reported_at_once(responses):
    stopped = {name: dict(facts, runtime=None, local=None) for name, facts in responses.items()}
    assert [*refusal(stopped)] == ["adopt-stopped"]
    responses["web1"] = "'corosync.facts' is not available."
    responses["copy"] = dict(responses["pve1"], minion="copy")
    responses["pve2"]["runtime"]["cluster_name"] = "other"
    assert [*refusal(responses)] == ["adopt-error", "adopt-twice", "adopt-several"]
    assert "salt 'xx*' saltutil.sync_all" in refusal({}, "xx*")["adopt-none"]["remedy"]


def clusters(*sites, addresses=True):
    """Answers of clusters of two that are called alike, nodes and all, as `pvecm create` was typed alike."""
    found = {}
    for number, site in enumerate(sites, 1):
        text = conf().replace("10.66.0.", f"10.{number}.0." if addresses else "10.66.0.")
        for name, facts in observed(text=text)["nodes"].items():
            facts["authkey"]["sha256"] = f"{number:064d}"
            facts["quorum"]["ring_id"] = f"1.{number}"
            found[f"{site}-{name}"] = facts | {"minion": f"{site}-{name}"}
    return found


@pytest.mark.parametrize("addresses", [True, False], ids=["in one network", "in networks of their own"])
def test_two_clusters_with_one_name_are_not_merged(addresses):
    """Nodes of one cluster know each other's addresses; where even these are alike, the key tells."""
    (item,) = refusal(clusters("paris", "lyon", addresses=addresses)).values()
    assert item["code"] == "adopt-several"
    which = ["prod: lyon-pve1, lyon-pve2", "prod: paris-pve1, paris-pve2"]
    assert item["text"] == format_message("adopt-several", which=which)
    assert "salt-run corosync.pillar 'lyon-pve1,lyon-pve2' tgt_type=list" in item["remedy"]
    assert len(set(item["data"]["clusters"])) == 1


@pytest.mark.parametrize("is_connected", [True, False])
def test_one_node_each_of_two_clusters_with_one_name_are_not_merged(is_connected):
    """Either a node is connected to the real one of that name, or the other has neither key nor address."""
    both = clusters("paris", "lyon", addresses=not is_connected)
    halves = {minion: both[minion] for minion in ("paris-pve1", "lyon-pve2")}
    if not is_connected:
        halves = {minion: facts | {"links": {}} for minion, facts in halves.items()}
    assert [*refusal(halves)] == ["adopt-several"]


def test_a_key_that_differs_makes_no_second_cluster(responses):
    """One node's key was replaced on the disk; its daemon is still a member."""
    responses[sorted(responses)[0]]["authkey"] = {"sha256": "cd" * 32}
    pillar_generator.adopt(responses, "*")


def test_nodes_that_are_cut_off_are_one_cluster(responses):
    for number, facts in enumerate(responses.values(), 1):
        facts["quorum"] |= {"ring_id": f"{number}.9", "members": [number], "quorate": False}
    pillar_generator.adopt(responses, "*")


# ---- clusters that people have: their first plan is no refusal ---------------------------------------------


CARDS = {
    "pve1": {"eno2": "10.66.0.1/24", "eno1": "198.51.100.10/24"},
    "pve2": {"eno2": "10.66.0.2/24", "eno1": "203.0.113.20/24"},
}


@pytest.mark.parametrize("who", ["the runtime", "the hosts file"])
def test_ring_addresses_may_be_host_names(who):
    seen = reported.world(reported.text("ring-addresses-are-names"), CARDS)
    for facts in seen["nodes"].values():
        facts["names"] = {} if who == "the runtime" else facts["names"]
        if who == "the runtime":
            facts["runtime"]["members"] = {1: ["10.66.0.1"], 2: ["10.66.0.2"]}
        else:
            facts["names"] = {"pve1": ["10.66.0.1"], "pve2": ["10.66.0.2"]}
    pillar, head = adopted(seen)
    assert {name: node["addresses"]["eno2"] for name, node in pillar["nodes"].items()} == {
        "pve1": "10.66.0.1",
        "pve2": "10.66.0.2",
    }
    assert "refused" not in head


def test_a_stale_list_of_members_is_not_believed():
    facts = {"runtime": {"members": {1: ["198.51.100.10", "10.66.0.9"]}}, "names": {}}
    row = {"nodeid": 1, "addresses": {0: "pve1", 1: "10.66.0.1"}}
    assert Node("pve1", facts).address(row, 0) == "pve1"
    facts["runtime"]["members"][1][1] = "10.66.0.1"
    assert Node("pve1", facts).address(row, 0) == "198.51.100.10"


def test_both_links_may_have_one_address():
    cards = {
        "pve1": {"eno2": "192.168.100.30/24", "eno1": "100.64.240.43/16"},
        "pve2": {"eno2": "192.168.100.20/24", "eno1": "100.64.125.0/16"},
        "pve3": {"eno1": "100.64.202.8/16"},
    }
    pillar, head = adopted(reported.world(reported.text("same-address-on-both-links"), cards))
    assert len(set(pillar["nodes"]["pve3"]["addresses"].values())) == 1
    assert set(pillar["layouts"]["nominal"]["links"]) == {0, 1} and "refused" not in head


def test_a_second_address_does_not_hide_a_network():
    """A failover address on the public card of one node."""
    text = reported.text("ring-addresses-are-names").replace("_addr: pve", "_addr: 10.66.0.")
    cards = {name: dict(rows) for name, rows in CARDS.items()}
    cards["pve1"]["eno1"] = ["192.0.2.77/32", "198.51.100.10/24"]
    pillar, head = adopted(reported.world(text, cards))
    assert pillar["nodes"]["pve1"]["addresses"]["eno1"] == "198.51.100.10"
    about = {"network": "eno1", "node": "pve1", "address": "198.51.100.10", "others": ["192.0.2.77"]}
    assert format_message("note-addresses", **about) in head


def test_two_links_may_share_a_port_on_different_addresses():
    text = reported.text("two-rings-of-pve5").replace(
        "    bindnetaddr: 198.51.101.0\n", "    mcastport: 5405\n"
    )
    text = text.replace("ringnumber", "linknumber").replace("    bindnetaddr: 10.66.0.0\n", "")
    cards = {
        "pve1": {"eno2": "10.66.0.1/24", "eno1": "198.51.101.10/24"},
        "pve2": {"eno2": "10.66.0.2/24", "eno1": "198.51.102.10/24"},
    }
    pillar, head = adopted(reported.world(text, cards))
    assert pillar["layouts"]["nominal"]["links"][1]["port"] == 5405 and "refused" not in head


# ---- a bad value is told, and is no traceback --------------------------------------------------------------


#: every so many of the changes is tried: a prime, so that each place and each value comes up.
STEP = 7


@pytest.mark.parametrize("part", [None, *sorted(door.world()["pve2"])])
@pytest.mark.slow
def test_no_changed_value_causes_a_traceback(part):
    responses = door.world()
    tries = [
        (path, value)
        for path in door.places(responses["pve2"])
        for value in door.VALUES
        if (path[0] if path else None) == part
    ]
    for path, value in tries[:: 1 if len(tries) < 60 else STEP]:
        try:
            pillar_generator.adopt(responses | {"pve2": door.changed(responses["pve2"], path, value)}, "*")
        except (RunError, reader.LayoutError) as exc:
            assert exc.findings, (path, value)


@pytest.mark.parametrize(
    ("bad", "text"),
    [
        ({"runtime": [1]}, "its answer cannot be used: runtime: [1]; allowed: a mapping"),
        ({"pmxcfs": 5}, "pmxcfs: 5; allowed: a mapping"),
        ({"names": 7}, "names: 7; allowed: a mapping"),
        ({"local": {"version": 5}}, "local.text: None; allowed: a value, which is missing"),
        ({"node": None}, format_message("adopt-error/nameless", minion="pve2")),
    ],
)
def test_malformed_facts_are_reported_with_the_place(bad, text):
    responses = door.world()
    responses["pve2"] |= bad
    (item,) = refusal(responses).values()
    assert (item["code"], item["data"]["minion"]) == ("adopt-error", "pve2") and item["text"].endswith(text)


def test_an_error_has_no_control_characters():
    assert refusal(door.world() | {"pve2": "Traceback\na\x1b[2Jb"})["adopt-error"]["text"] == "pve2: ab"


# ---- the pillar alone --------------------------------------------------------------------------------------


def two(addresses):
    return {name: addresses[name] for name in ("pve1", "pve2")}


def links(**options):
    return {0: {"addresses": two(PUBLIC), "options": {}}, 3: {"addresses": two(VRACK), "options": options}}


@pytest.mark.parametrize("nodes", [2, 3])
def test_an_exported_pillar_gives_an_empty_plan(nodes):
    world = observed(nodes)
    goal = load_config(pillar_generator.export(as_cluster(world))).get_layout()
    assert all_rules.check(as_cluster(world, goal)) == []
    assert checklist.passed(checklist.checklist(as_cluster(world, goal)))
    plan = plan_to(goal, world)
    assert (plan.path, plan.steps) == ("none", [])


def test_the_export_describes_the_running_cluster():
    assert pillar_generator.export(as_cluster(observed())) == {
        "cluster_name": "prod",
        "nodes": {
            "pve1": {"nodeid": 1, "addresses": {"eno2": VRACK["pve1"], "eno1": PUBLIC["pve1"]}},
            "pve2": {"nodeid": 2, "addresses": {"eno2": VRACK["pve2"], "eno1": PUBLIC["pve2"]}},
        },
        "layouts": {"nominal": {"links": {0: {"network": "eno2"}}, "primary": "eno2"}},
        "layout": "nominal",
    }


def test_options_links_and_minions_are_kept():
    text = conf(links=links(knet_link_priority="10", knet_ping_interval="200", knet_ping_timeout="400"))
    world = changed(observed(text=text), "nodes.pve2.minion", "b.example")
    pillar = pillar_generator.export(as_cluster(world))
    assert pillar["layouts"]["nominal"]["links"] == {
        0: {"network": "eno1"},
        3: {"network": "eno2", "priority": 10, "ping_interval": 200, "ping_timeout": 400},
    }
    assert pillar["layouts"]["nominal"]["primary"] == "eno2"
    assert "minion" not in pillar["nodes"]["pve1"] and pillar["nodes"]["pve2"]["minion"] == "b.example"


def test_the_runtime_counts_not_the_file():
    world = rewrite(observed(), conf(links=links(), version=6))
    assert pillar_generator.export(as_cluster(world))["layouts"]["nominal"]["links"] == {
        0: {"network": "eno2"}
    }


def test_without_a_runtime_the_file_counts():
    world = observed(text=conf(links=links()))
    for row in world["nodes"].values():
        row["runtime"] = None
    assert set(pillar_generator.export(as_cluster(world))["layouts"]["nominal"]["links"]) == {0, 3}


def test_interfaces_of_different_names_give_a_network_after_the_link():
    world = observed()
    world["nodes"]["pve2"]["addresses"]["enp5s0"] = world["nodes"]["pve2"]["addresses"].pop("eno2")
    pillar = pillar_generator.export(as_cluster(world))
    assert pillar["layouts"]["nominal"]["links"] == {0: {"network": "net0"}}


def test_a_network_keeps_its_name_if_one_node_has_lost_the_card():
    world = observed()
    del world["nodes"]["pve2"]["addresses"]["eno2"]
    pillar = pillar_generator.export(as_cluster(world))
    assert pillar["layouts"]["nominal"]["links"] == {0: {"network": "eno2"}}


def test_two_links_on_one_interface_have_two_networks():
    world = observed(text=conf(links=links()))
    for name, row in world["nodes"].items():
        row["addresses"] = {"eno1": [PUBLIC[name] + "/24", VRACK[name] + "/24"]}
    assert pillar_generator.export(as_cluster(world))["layouts"]["nominal"]["links"] == {
        0: {"network": "eno1"},
        3: {"network": "net3"},
    }


def test_primary_on_no_link_is_a_network_of_its_own():
    world = observed()
    for row in world["nodes"].values():
        for name, entry in row["pmxcfs"]["members"]["nodelist"].items():
            entry["ip"] = PUBLIC[name]
    pillar = pillar_generator.export(as_cluster(world))
    assert pillar["layouts"]["nominal"]["primary"] == "eno1"
    assert pillar["nodes"]["pve2"]["addresses"]["eno1"] == PUBLIC["pve2"]


@pytest.mark.parametrize(
    "names, primary",
    [
        ({"pve1": [VRACK["pve1"]], "pve2": [VRACK["pve2"]]}, "eno2"),
        ({"pve1": ["127.0.1.1", PUBLIC["pve1"]], "pve2": [PUBLIC["pve2"]]}, "eno1"),
        ({}, "eno2"),
    ],
)
def test_without_members_the_names_count(names, primary):
    world = observed()
    for row in world["nodes"].values():
        row["pmxcfs"] = {"mounted": False, "writable": False, "members": None}
        row["names"] = names
    assert pillar_generator.export(as_cluster(world))["layouts"]["nominal"]["primary"] == primary


def test_an_unreachable_node_is_still_exported():
    world = observed(3)
    del world["nodes"]["pve3"]
    pillar = pillar_generator.export(as_cluster(world))
    assert pillar["nodes"]["pve3"] == {"nodeid": 3, "addresses": {"eno2": VRACK["pve3"]}}


def test_addresses_that_every_node_has_alike_are_no_network():
    world = observed()
    for row in world["nodes"].values():
        row["addresses"]["docker0"] = ["172.17.0.1/16"]
        row["addresses"]["lo"] = ["127.0.0.1/8"]
    assert set(pillar_generator.export(as_cluster(world))["nodes"]["pve1"]["addresses"]) == {"eno1", "eno2"}


def test_a_host_name_that_does_not_resolve_is_reported():
    text = conf().replace("ring0_addr: 10.66.0.2", "ring0_addr: nohost")
    with pytest.raises(reader.LayoutError, match="nohost"):
        pillar_generator.export(as_cluster(observed(text=text)))


def test_a_cluster_without_a_readable_file_is_reported():
    world = rewrite(observed(), "totem {\n")
    with pytest.raises(reader.LayoutError, match=format_message("conf-none/adopt")):
        pillar_generator.export(as_cluster(world))
    with pytest.raises(reader.LayoutError, match=format_message("conf-none/adopt")):
        pillar_generator.export(as_cluster({"nodes": {}, "silent": ["pve1"]}))


@given(st.dictionaries(st.integers(1, 7), st.sampled_from(["10", "200"]), max_size=3))
def test_whatever_the_links_the_pillar_loads_and_describes_them(extra):
    wanted = {0: {"addresses": two(VRACK), "options": {}}}
    for number, priority in extra.items():
        wanted[number] = {
            "addresses": {"pve1": f"10.{number}.0.1", "pve2": f"10.{number}.0.2"},
            "options": {"knet_link_priority": priority},
        }
    goal = load_config(pillar_generator.export(as_cluster(observed(text=conf(links=wanted))))).get_layout()
    assert {n: (link.addresses, link.options) for n, link in goal.links.items()} == {
        n: (link["addresses"], link["options"]) for n, link in wanted.items()
    }
