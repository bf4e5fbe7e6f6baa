"""Proxmox VE's section files, and what HA's rules in them mean."""

import pytest
from pve_corosync.cluster import ha, ha_rules
from pve_corosync.tools import storage

HOME = "node-affinity: home\n\tresources vm:1\n\tnodes pve1\n\tstrict 1\n"


def pair(first, second, affinity="positive"):
    return f"resource-affinity: r{first}{second}\n\tresources vm:{first},vm:{second}\n\taffinity {affinity}\n"


def parse(*rules, resources=""):
    return ha_rules.parse_affinities({ha_rules.RULES: "\n".join(rules), ha_rules.RESOURCES: resources})


@pytest.mark.parametrize(
    "lines", ["\tstate\tignored\n", "# a: note\n state  ignored \n", "\tstate ignored\n\tstate started\n"]
)
def test_a_property_is_read_as_proxmox_reads_it(lines):
    assert ha.resources(f"vm: 1\n{lines}\nvm: 2\n\n\tstate ignored\n") == {"vm:2": "started"}


def test_a_negative_rule_allows_any_other_node_also_a_new_one():
    affinity = parse(HOME + "\taffinity negative\n")["vm:1"]
    assert [affinity.may_use(node) for node in ("pve1", "pve9")] == [False, True]


def test_a_chain_of_rules_shares_its_nodes_its_opponents_and_its_exemption():
    rules = [pair(3, 2), pair(2, 1), pair(1, 4, "negative"), pair(4, 5), HOME]
    last = parse(*rules, resources="vm: 1\n\tauto-rebalance 0\n")["vm:3"]
    assert (last.together, last.separate, last.partner_rules) == (["vm:1", "vm:2"], ["vm:4", "vm:5"], ["r32"])
    assert (last.rule, last.is_balanced, last.unknown) == ("home", False, [])


@pytest.mark.parametrize(
    ("rules", "resources", "named"),
    [
        ([HOME + "\tinvert 1\n"], "", "invert"),
        ([HOME + "\taffinity neutral\n"], "", "neutral"),
        ([HOME], "vm: 1\n\tpinned 1\n", "pinned"),
        ([HOME, "order: boot\n\tresources vm:1\n"], "", "order:boot"),
        ([HOME, HOME.replace("home", "second")], "", "second"),
        ([HOME.replace("pve1", "pve1:2,pve2"), pair(1, 2)], "", "r12"),
        ([HOME, pair(1, 2), pair(2, 1, "negative")], "", "r21"),
    ],
)
def test_an_unknown_rule_is_named_and_excludes_no_node(rules, resources, named):
    affinities = parse(*rules, resources=f"{resources}\nvm: 7\n")
    (text,) = affinities["vm:1"].unknown
    assert named in text and affinities["vm:1"].may_use("pve3") and not affinities["vm:7"].unknown


def test_a_disabled_rule_need_not_be_understood():
    assert not parse(HOME, "order: boot\n\tresources vm:1\n\tdisable\n")["vm:1"].unknown


def test_the_storage_types_follow_pve_storage_9_1():
    text = (
        "nvmeof: fabric\n\tportals 192.0.2.7:4420,[2001:db8::7]\n\tcontent vm-vol\n\n"
        "lvm: san\n\tbase fabric:nvme-eui.1\n\tshared 1\n\tcontent ct-vol\n"
    )
    rows = storage.parse_storages(text, "pve1").values()
    assert [row.servers for row in rows] == [["192.0.2.7", "2001:db8::7"]] * 2
    assert all(row.is_shared and row.is_for_disks for row in rows)
