"""Bonds, VLANs and Open vSwitch on Debian 13's kernel: the next boot, and the cards below each interface.

An address is back if its frames reach the switch with the VLAN tag that they had before.
"""

from pathlib import Path

import pytest
from pve_corosync.tools import bonds, corosync

from tests.contract import debian_vm
from tests.support.builders.network_files import EDITS, LINUX, MANAGEMENT, OVS, RING, STORAGE

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(7200)]

ADDRESSES = [MANAGEMENT, RING, STORAGE]
LINUX_LACP = LINUX.replace("active-backup", "802.3ad")
OVS_LACP = OVS.replace("active-backup", "balance-tcp lacp=active other_config:lacp-time=fast")


@pytest.fixture(scope="module")
def booted(request, tmp_path_factory):
    """``{file: what the node saw after booting with it}``. Only the selected tests cost a boot."""
    groups = {}
    for item in request.session.items:
        parameters = item.callspec.params if item.path == request.path else {}
        if name := parameters.get("name"):
            before, after, _lost = EDITS[name]
            groups.setdefault(before, {})[name] = after
        elif parameters:
            groups.setdefault(parameters["file"], {})
    data = [{"before": before, "cases": cases, "addresses": ADDRESSES} for before, cases in groups.items()]
    program = Path(__file__).with_name("_bonds_node.py")
    scratch = tmp_path_factory.mktemp("vm")
    results = debian_vm.run_program(debian_vm.NETWORK, program, data, scratch, timeout=900)
    return dict(zip(groups, results, strict=True))


@pytest.mark.parametrize("name", EDITS)
def test_the_prediction_agrees_with_the_boot(name, booted):
    before, _after, lost = EDITS[name]
    tags = booted[before]["before"]
    case = booted[before]["cases"][name]
    assert sorted(tags) == ADDRESSES, "the first boot went well"
    assert {address for address in tags if case["after"].get(address) != tags[address]} == lost.keys()
    fates = case["report"]["addresses"]
    assert {address: (fates[address]["fate"], fates[address]["cause"]) for address in tags} == {
        address: ("lost", lost[address]) if address in lost else ("back", "") for address in tags
    }


@pytest.mark.parametrize(
    ("file", "mode", "rate"),
    [(LINUX, "active-backup", ""), (LINUX_LACP, "802.3ad", "slow")],
    ids=["backup", "LACP"],
)
def test_the_kernel_reports_its_bonds_and_cards(booted, file, mode, rate):
    text = booted[file]["ip"]
    assert bonds.parse_bonds(text)["bond0"] == {"mode": mode, "lacp_rate": rate, "cards": ["eno1", "eno2"]}
    cards = corosync.ip_cards(text)
    assert (cards["vmbr0.20"], cards["vmbr1"]) == (["eno1", "eno2"], ["eno3"])


@pytest.mark.parametrize(
    ("file", "mode", "rate"),
    [(OVS, "active-backup", ""), (OVS_LACP, "balance-tcp", "fast")],
    ids=["backup", "LACP"],
)
def test_open_vswitch_reports_its_bonds_and_cards(booted, file, mode, rate):
    switches = bonds.parse_switches(booted[file]["ovs"])
    assert switches.bonds == {"bond0": {"mode": mode, "lacp_rate": rate, "cards": ["eno1", "eno2"]}}
    cards = corosync.ip_cards(booted[file]["ip"], switches.uplinks)
    assert (cards["mgmt"], cards["ring"], cards["vmbr1"]) == (["eno1", "eno2"], ["eno1", "eno2"], ["eno3"])
