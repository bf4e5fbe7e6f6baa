"""The next boot of nodes with bonds, VLANs and pinned names. ``tests/contract/test_bonds.py`` boots them."""

import json
import re

import pytest
from pve_corosync.cluster import boot_addresses
from pve_corosync.messages import MESSAGES
from pve_corosync.rules import next_boot
from pve_corosync.tools import interfaces

from tests.support.builders.network_files import EDITS, LINUX, MANAGEMENT, OVS, RING, STORAGE

MAC = "02:00:00:00:00:01"
PIN = f"[Match]\nMACAddress={MAC}\n[Link]\nName=nic0\n"


def make_row(name, kind="", *addresses, tag=0, leased=False, **more):
    """Return a row of ``ip -d -j addr``."""
    entries = [{"local": address, "prefixlen": 24, "dynamic": leased} for address in addresses]
    return {
        "ifname": name,
        "linkinfo": {"info_kind": kind, "info_data": {"id": tag}},
        "addr_info": entries,
    } | more


RUNNING = {
    LINUX: [
        make_row("eno1", master="bond0"),
        make_row("eno2", master="bond0"),
        make_row("eno3"),
        make_row("bond0", "bond", master="vmbr0"),
        make_row("vmbr0", "bridge"),
        make_row("tap100i0", "tun", master="vmbr0"),
        make_row("vmbr0.10", "vlan", MANAGEMENT, tag=10, link="vmbr0"),
        make_row("vmbr0.20", "vlan", RING, tag=20, link="vmbr0"),
        make_row("eno3.30", "vlan", tag=30, link="eno3", master="vmbr1"),
        make_row("vmbr1", "bridge", STORAGE),
    ],
    OVS: [
        *(make_row(card, master="ovs-system") for card in ("eno1", "eno2", "eno3")),
        make_row("vmbr0", "openvswitch"),
        make_row("mgmt", "openvswitch", MANAGEMENT),
        make_row("ring", "openvswitch", RING),
        make_row("vmbr1", "openvswitch", STORAGE),
    ],
}


def read_config(text, booted):
    """Return what ``ifquery`` says of a plain file."""
    stanzas = []
    graph = {name: [name.partition(".")[0]] for name in re.findall(r"\b[a-z]\w+\.\d+", text)}
    for key, *words in map(str.split, text.splitlines()):
        if key == "iface":
            stanzas.append(dict(zip(("name", "addr_family", "addr_method"), words), config={}))
        elif key != "auto":
            stanzas[-1]["config"].setdefault(key.replace("_", "-"), []).append(" ".join(words))
        if key in ("bond-slaves", "bridge-ports", "vlan-raw-device", "ovs_bridge") and words != ["none"]:
            graph[stanzas[-1]["name"]] = words[::-1]  # ifquery prints them in any order
    auto = re.findall(r"(?m)^auto (\S+)", text)
    applied = interfaces.parse_applied(booted)
    return boot_addresses.Config(interfaces.parse_stanzas(json.dumps(stanzas)), graph, auto, [], applied)


def predict(booted, text, rows, link_files=()):
    """Return the fates."""
    config = read_config(text, booted)
    links = boot_addresses.read_links(rows)
    return boot_addresses.predict_fates(config, links, boot_addresses.predict_cards(links, link_files))


@pytest.mark.parametrize("name", EDITS)
def test_an_address_comes_back_only_with_its_cards_and_its_tag(name):
    before, after, lost = EDITS[name]
    fates = predict(before, after, RUNNING[before])
    assert {address: row["cause"] for address, row in fates.items() if row["fate"] != "back"} == lost
    assert all(cause in next_boot.CAUSES and f"start-address-{cause}" in MESSAGES for cause in lost.values())


def test_a_vlan_for_guests_on_a_bridge_that_never_had_a_port_comes_back():
    text = LINUX.replace("ports bond0", "ports none")
    rows = [row | {"master": ""} if row["ifname"] == "bond0" else row for row in RUNNING[LINUX]]
    assert predict(text, text, rows)[RING]["fate"] == "back"


def test_the_native_vlan_of_a_bridge_needs_no_entry_in_its_vids():
    text = LINUX.replace("2-100", "10\n bridge-pvid 20")
    assert predict(text, text, RUNNING[LINUX])[RING]["fate"] == "back"


@pytest.mark.parametrize("suffix", ["", ".10"], ids=["card", "VLAN"])
@pytest.mark.parametrize(("name", "fate"), [("nic0", "elsewhere"), ("eno1", "lost"), ("nic7", "lost")])
def test_a_leased_address_follows_its_card_to_a_pinned_name(suffix, name, fate):
    text = f"auto eno1{suffix}\niface eno1{suffix} inet dhcp\n"
    rows = [make_row("eno1", "", *[RING] * (not suffix), leased=True, address=MAC)]
    rows += [make_row("eno1.10", "vlan", RING, leased=True, tag=10, link="eno1")] * bool(suffix)
    assert predict(text, text.replace("eno1", name), rows, [PIN])[RING]["fate"] == fate
