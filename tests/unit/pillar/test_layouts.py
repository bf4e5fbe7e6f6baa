"""Plain copies, loading and resolving."""

import json

import pytest
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import FirewallPolicy, load_config
from pve_corosync.pillar.layout import Link, Member

from tests.support.builders.clusters import as_layout
from tests.support.builders.rules_world import PUBLIC, VRACK, layout, pillar


class Masked(dict):
    """Like Salt 3008's: a dict whose text form is asterisks, with masked values inside."""

    def __repr__(self):
        return "**********"

    __str__ = __repr__


class MaskedList(list):
    def __repr__(self):
        return "**********"


class Text(str):
    def __repr__(self):
        return "**********"

    __str__ = __repr__


class Number(int):
    def __repr__(self):
        return "**********"


def masked(obj):
    if isinstance(obj, dict):
        return Masked({key: masked(value) for key, value in obj.items()})
    if isinstance(obj, list):
        return MaskedList(masked(item) for item in obj)
    return Text(obj) if isinstance(obj, str) else Number(obj) if isinstance(obj, int) else obj


def types(obj):
    found = {type(obj)}
    for item in [*obj, *obj.values()] if isinstance(obj, dict) else obj if isinstance(obj, list) else ():
        found |= types(item)
    return found


def test_plain_takes_every_mask_off():
    data = pillar() | {"skip": ["pve1"], "extra": (True, None, 1.5, {"a"})}
    bare = reader.plain(masked(data))
    assert types(bare) <= {dict, list, str, int, float, bool, type(None)}
    assert bare == data | {"extra": [True, None, 1.5, ["a"]]}
    assert "***" not in json.dumps(bare) + repr(bare)


def test_plain_copies():
    data = pillar()
    reader.plain(data)["nodes"]["pve1"]["addresses"]["vrack"] = "x"
    assert data == pillar()


def test_load_takes_a_masked_pillar():
    assert load_config(masked(pillar())) == load_config(pillar())


def test_load():
    data = pillar() | {"skip": ["pve2"], "fast_ping": {"ping_interval": "300", "ping_timeout": 600}}
    data["nodes"]["pve1"] |= {"nodeid": "1", "minion": "a.example"}
    data["layouts"]["degraded"]["links"] = {
        "0": {"network": "public"},
        1: {
            "network": "vrack",
            "priority": "010",
            "ping_interval": 200,
            "ping_timeout": 400,
            "ping_precision": 1,
            "pong_count": 1,
            "transport": "udp",
            "port": 6000,
        },
    }
    config = load_config(data)
    assert config.nodes == {"pve1": Member(1, "a.example"), "pve2": Member(2, "pve2")}
    assert {name: addresses["pve1"] for name, addresses in config.networks.items()} == {
        "vrack": VRACK["pve1"],
        "public": PUBLIC["pve1"],
    }
    options = {
        "knet_link_priority": "10",
        "knet_ping_interval": "200",
        "knet_ping_timeout": "400",
        "knet_ping_precision": "1",
        "knet_pong_count": "1",
        "knet_transport": "udp",
        "mcastport": "6000",
    }
    assert config.layouts["degraded"].links == {
        0: Link("public", config.networks["public"]),
        1: Link("vrack", config.networks["vrack"], options),
    }
    assert config.skip == ("pve2",)
    assert config.fast_ping == {"ping_interval": 300, "ping_timeout": 600}
    assert config.firewall == FirewallPolicy(None, "peers")


def test_another_minion_id_is_in_every_layout_of_a_copy():
    config = load_config(pillar())
    changed = config.with_minion("pve1", "a.example")
    for name in ("nominal", "degraded", "avoid-vrack-via-public"):
        assert changed.get_layout(name).minion("pve1") == "a.example"
        assert config.get_layout(name).minion("pve1") == "pve1"
    assert changed.raw_pillar == pillar()


def test_load_of_the_firewall():
    given = {"management": ["192.0.2.9/24", "2001:db8::7/128", "203.0.113.5"]}
    firewall = load_config(masked(pillar() | {"firewall": given})).firewall
    assert firewall == FirewallPolicy(["192.0.2.0/24", "2001:db8::7", "203.0.113.5"], "peers")
    assert load_config(pillar() | {"firewall": {"ssh": "open"}}).firewall == FirewallPolicy(None, "open")


@pytest.mark.parametrize(
    "given, timers", [(None, {"ping_interval": 200, "ping_timeout": 400}), (False, {}), ({}, {})]
)
def test_fast_ping_has_a_default_and_can_be_turned_off(given, timers):
    data = pillar() if given is None else pillar() | {"fast_ping": given}
    assert load_config(data).fast_ping == timers


def test_resolve_takes_the_wanted_layout():
    assert layout(None)["name"] == "nominal"


def test_resolve():
    two = {"pve1", "pve2"}
    vrack = {name: VRACK[name] for name in two}
    public = {name: PUBLIC[name] for name in two}
    assert as_layout(layout("degraded")) == as_layout(
        {
            "name": "degraded",
            "cluster_name": "prod",
            "nodes": {"pve1": {"nodeid": 1, "minion": "pve1"}, "pve2": {"nodeid": 2, "minion": "pve2"}},
            "links": {
                0: {"network": "public", "addresses": public},
                1: {"network": "vrack", "addresses": vrack, "options": {"knet_link_priority": "10"}},
            },
            "primary": "public",
            "networks": {"public": public, "vrack": vrack},
            "abandoned_addresses": [VRACK["pve1"], VRACK["pve2"]],
        }
    )


@pytest.mark.parametrize(
    ("links", "primary", "left"),
    [
        ({0: "public", 1: "vrack", 2: "storage"}, "public", {"vrack"}),  # storage stays a second link
        ({0: "public"}, "public", {"vrack", "storage"}),
        ({0: "storage", 1: "public"}, "storage", {"vrack", "public"}),
    ],
)
def test_resolve_names_the_networks_that_a_layout_leaves(links, primary, left):
    """The pillar's layout has the vRack first, storage second, and public names."""

    def row(links, primary):
        return {"links": {n: {"network": network} for n, network in links.items()}, "primary": primary}

    data = pillar()
    for number, name in enumerate(data["nodes"], 1):
        data["nodes"][name]["addresses"]["storage"] = f"10.77.0.{number}"
    data["layouts"] = {"nominal": row({0: "vrack", 1: "storage"}, "public"), "other": row(links, primary)}
    config = load_config(data)
    addresses = config.networks
    found = config.get_layout("other").abandoned_addresses
    assert {name for name, rows in addresses.items() if {*rows.values()} & {*found}} == left
    assert config.get_layout().abandoned_addresses == []


@pytest.mark.parametrize(
    ("links", "preferred", "left"),
    [
        ({0: "storage", 1: "vrack"}, "storage", {"vrack"}),
        ({0: "storage", 1: "vrack"}, "vrack", {"storage"}),
        ({0: "vrack", 1: "storage"}, "vrack", {"storage"}),
        ({0: "vrack", 1: "storage"}, "storage", set()),
        ({0: "public", 1: "vrack", 2: "storage"}, "public", {"vrack", "storage"}),
    ],
)
def test_a_layout_leaves_a_lowest_link_that_it_renumbers_and_never_its_preferred_one(links, preferred, left):
    """The pillar's layout has the vRack as link 0, and prefers storage."""

    def row(links, preferred):
        rows = {n: {"network": name, "priority": 5 if name == preferred else 1} for n, name in links.items()}
        return {"links": rows, "primary": "public"}

    data = pillar()
    for number, name in enumerate(data["nodes"], 1):
        data["nodes"][name]["addresses"]["storage"] = f"10.77.0.{number}"
    data["layouts"] = {"nominal": row({0: "vrack", 1: "storage"}, "storage"), "other": row(links, preferred)}
    layout = load_config(data).get_layout("other")
    assert {link.network for link in layout.links.values() if layout.abandons(link)} == left


def test_resolve_writes_addresses_in_one_spelling():
    data = pillar()
    data["nodes"]["pve1"]["addresses"]["vrack"] = "FD00:0::1"
    data["nodes"]["pve2"]["addresses"]["vrack"] = "fd00:0:0:0::0002"
    assert load_config(data).get_layout().links[0].addresses == {
        "pve1": "fd00::1",
        "pve2": "fd00::2",
    }


def test_resolve_refuses_an_unknown_layout():
    with pytest.raises(reader.LayoutError, match="'normal'.*degraded, nominal") as caught:
        layout("normal")
    assert [item["code"] for item in caught.value.findings] == ["layout-unknown"]
