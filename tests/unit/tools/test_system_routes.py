"""Routes of dead links: which are asked, and what of the answer counts."""

import pytest
from pve_corosync.tools import system

from tests.support.builders.rules_world import facts


def test_only_links_that_are_down_are_asked_for_their_routes():
    reported = facts("pve1")
    assert system.dead_links(reported["runtime"], reported["links"]) == []
    reported["links"]["pve2"][0]["connected"] = False
    (way,) = system.dead_links(reported["runtime"], reported["links"])
    assert way == {"peer": "pve2", "link": 0, "from": "10.66.0.1", "to": "10.66.0.2"}
    assert system.route_command(way) == ["ip", "-j", "route", "get", "10.66.0.2", "from", "10.66.0.1"]
    assert system.dead_links(reported["runtime"] | {"nodeid": 9}, reported["links"]) == []


@pytest.mark.parametrize(
    "text, wanted",
    [
        ('[{"dst":"10.66.0.2","from":"10.66.0.1","dev":"wg0","flags":[],"uid":0,"cache":[]}]', "wg0"),
        ("", None),
        ("[]", None),
        ("[7]", None),
        ('[{"dev": 7}]', None),
        ("RTNETLINK answers: Network is unreachable", None),
    ],
)
def test_the_interface_of_a_route_is_read(text, wanted):
    assert system.route_device(text) == wanted


def test_a_route_over_another_card_is_elsewhere():
    way = {"peer": "pve2", "link": 0, "from": "10.66.0.1", "to": "10.66.0.2"}
    own = {"10.66.0.1": ("eno2", "10.66.0.1/24")}
    assert system.elsewhere([way | {"dev": "wg0"}], own) == [way | {"dev": "wg0", "card": "eno2"}]
    assert system.elsewhere([way | {"dev": "eno2"}, way | {"dev": None}], own) == []
    assert system.elsewhere([way | {"dev": "eno1"}], {"10.66.0.1": ("lo", "10.66.0.1/32")}) == []
    assert system.elsewhere([way | {"dev": "wg0"}], {}) == []


def test_the_default_route_that_counts_has_the_lowest_metric():
    head = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n"
    rows = "eno1\t00000000\t010200C0\t0003\t0\t0\t{}\t00000000\t0\t0\t0\n"
    other = "vmbr0\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n"
    both = head + rows.format(100) + rows.replace("eno1", "eno2").format(20) + other
    assert system.default_interface(both) == "eno2"
    assert system.default_interface(head + other) == system.default_interface("") == ""


def test_the_receivers_of_a_packet_are_found():
    """Read on a master with two minions, one of which was unplugged; the last line is of another port."""
    head = (
        "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
    )
    row = "   {}: 0A6433C6:{} {}:8A26 {} {}:00000000 01:00000014 {} 0 0 1950664 2 0000 21 4 30 46 -1\n"
    text = head + "".join(
        row.format(*fields)
        for fields in (
            (0, "1199", "00000000", "0A", "00000000", "00000000"),
            (1, "1199", "0A6533C6", "01", "00000000", "00000000"),
            (2, "1199", "0A6633C6", "01", "000000FB", "00000003"),
            (3, "119A", "0A6733C6", "01", "00000000", "00000000"),
        )
    )
    assert system.acknowledging(text, 4505) == {"198.51.101.10"}
    six = head + row.format(0, "1199", "B80D0120000000000000000001000000", "01", "00000000", "00000000")
    assert system.acknowledging(six, 4505) == {"2001:db8::1"}
