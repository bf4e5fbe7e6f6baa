"""/etc/hosts: reading names, moving them, and leaving everything else."""

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pve_corosync.tools import hosts

PVE = b"""\
127.0.0.1 localhost.localdomain localhost
10.66.0.1 pve1.example.com pve1
10.66.0.2\tpve2.example.com pve2   # the other one

# The following lines are desirable for IPv6 capable hosts
::1     ip6-localhost ip6-loopback
ff02::1 ip6-allnodes
"""
PUBLIC = {"pve1": "198.51.100.10", "pve2": "203.0.113.20"}


def moved(text, **where):
    data = text if isinstance(text, bytes) else text.encode()
    new = hosts.move(data, where)
    assert hosts.move(new, where) == new, "not idempotent"
    return new.decode()


def test_an_installer_file_changes_two_addresses_only_and_back():
    new = hosts.move(PVE, PUBLIC)
    assert new == PVE.replace(b"10.66.0.1 ", b"198.51.100.10 ").replace(b"10.66.0.2\t", b"203.0.113.20\t")
    assert hosts.names(new, PUBLIC) == {name: [address] for name, address in PUBLIC.items()}
    assert hosts.move(new, {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}) == PVE


def test_what_is_right_stays_byte_for_byte():
    odd = b"  10.66.0.1\t\tpve1   PVE1.example.com \t# x\r\n\r\nnonsense pve1\r\n# 9.9.9.9 pve1"
    assert hosts.move(odd, {"pve1": "10.66.0.1"}) == odd


@pytest.mark.parametrize(
    "before, after",
    [
        # Debian's line for the own name, with and without the full form
        (
            "127.0.0.1 localhost\n127.0.1.1 pve1.example.com pve1\n",
            "127.0.0.1 localhost\n10.0.0.1 pve1.example.com pve1\n",
        ),
        ("127.0.1.1 pve1\n10.0.0.1 pve1\n", "10.0.0.1 pve1\n"),
        ("127.0.1.1 pve1.example.com pve1\n10.0.0.1 pve1\n", "10.0.0.1 pve1.example.com pve1\n"),
        ("127.0.1.1 pve1.example.com\n10.0.0.1 pve1\n", "10.0.0.1 pve1.example.com pve1\n"),
        ("127.0.1.1 pve1.example.com # own\n", "10.0.0.1 pve1.example.com pve1 # own\n"),
        ("127.0.0.1 localhost pve1\n", "127.0.0.1 localhost\n10.0.0.1 pve1\n"),
        # a full form that stands alone belongs to its address
        (
            "10.66.0.1 pve1.vrack.example\n198.51.100.9 pve1\n",
            "10.66.0.1 pve1.vrack.example\n10.0.0.1 pve1\n",
        ),
        ("10.66.0.1 pve1 pve1\n", "10.0.0.1 pve1 pve1\n"),
        # IPv6, case, tabs
        ("fd00::1 pve1\n", "10.0.0.1 pve1\n"),
        ("::1 localhost PVE1\n", "::1 localhost\n10.0.0.1 PVE1\n"),
        ("10.66.0.1 PVE1.Example.com Pve1\n", "10.0.0.1 PVE1.Example.com Pve1\n"),
        # names in comments are no names
        ("# 10.66.0.1 pve1\n10.66.0.1 db # pve1\n", "# 10.66.0.1 pve1\n10.66.0.1 db # pve1\n10.0.0.1 pve1\n"),
        ("10.66.0.1 pve1#pve1\n", "10.0.0.1 pve1#pve1\n"),
        # line ends and the missing last one
        ("10.66.0.1 pve1\r\n10.66.0.9 x\r\n", "10.0.0.1 pve1\r\n10.66.0.9 x\r\n"),
        ("10.66.0.9 x", "10.66.0.9 x\n10.0.0.1 pve1"),
        ("", "10.0.0.1 pve1\n"),
        ("10.0.0.1\n", "10.0.0.1\n10.0.0.1 pve1\n"),
    ],
)
def test_move(before, after):
    assert moved(before, pve1="10.0.0.1") == after


def list_active_lines(data):
    rows = (" ".join(line.partition("#")[0].split()) for line in data.splitlines())
    return [row for row in rows if row]


@pytest.mark.parametrize(
    ("before", "active"),
    [
        # aliases stay on the old address, full forms go along
        ("10.66.0.1 pve1.example.com pve1 other\n", ["10.66.0.1 other", "10.0.0.1 pve1.example.com pve1"]),
        ("10.66.0.1\tother pve1 pve1.a.b # c\n", ["10.66.0.1 other", "10.0.0.1 pve1 pve1.a.b"]),
        ("10.66.0.9 x\r\n10.66.0.1 pve10 pve1", ["10.66.0.9 x", "10.66.0.1 pve10", "10.0.0.1 pve1"]),
        # a line with only the full name
        ("10.66.0.1 pve1.a.b pve1\n203.0.113.5 pve1.a.b\n", ["10.0.0.1 pve1.a.b pve1"]),
        (
            "203.0.113.5 pve1.a.b www\n10.66.0.1 pve1.a.b pve1\n",
            ["203.0.113.5 www", "10.0.0.1 pve1.a.b pve1"],
        ),
        # a second address
        ("10.66.0.1 pve1\n10.67.0.1 pve1\n", ["10.0.0.1 pve1"]),
        ("10.66.0.1 pve1\n10.67.0.1 pve1.ceph pve1\n", ["10.0.0.1 pve1", "10.67.0.1 pve1.ceph"]),
        ("10.66.0.1 pve1 # a\n10.0.0.1 pve1 # b\n", ["10.0.0.1 pve1"]),
        ("10.66.0.1 pve1\nfe80::1%eth0 pve1\n", ["10.0.0.1 pve1"]),
    ],
)
def test_other_lines_of_a_name_are_disabled_until_it_returns(before, active):
    assert moved(before, pve1="10.66.0.1") == before
    away = moved(before, pve1="10.0.0.1")
    assert list_active_lines(away) == active
    assert moved(away, pve1="10.66.0.1") == before


def test_two_names_on_one_line_part():
    active = list_active_lines(moved("10.66.0.1 pve1 pve2 x\n", **PUBLIC))
    assert sorted(active) == ["10.66.0.1 x", "198.51.100.10 pve1", "203.0.113.20 pve2"]


def test_what_somebody_added_during_the_failover_stays():
    away = moved("10.66.0.1 pve1 old\n", pve1="10.0.0.1").replace(".1 old\n", ".1 old new\n")
    away += "10.9.9.9 nas\n"
    assert moved(away, pve1="10.66.0.1") == "10.66.0.1 pve1 old\n10.66.0.1 new\n10.9.9.9 nas\n"


def test_an_added_line_goes_at_the_return_although_a_colleague_has_written_above_and_behind_it():
    away = moved("10.66.0.1 pve1 old\n", pve1="10.0.0.1")
    edited = away.replace("\n10.0.0.1 pve1\n", "\n10.9.9.9 nas\n10.0.0.1 pve1 # why?\n")
    assert edited != away
    assert moved(edited, pve1="10.66.0.1") == "10.66.0.1 pve1 old\n10.9.9.9 nas\n"


def test_the_resolver_decides_which_of_two_addresses_is_the_present_one():
    data = b"10.66.0.1 pve1\n10.67.0.1 pve1\n"
    assert hosts.move(data, {"pve1": "10.67.0.1"}, {"pve1": "10.67.0.1"}) == data
    new = hosts.move(data, {"pve1": "10.66.0.1"}, {"pve1": "10.67.0.1"})
    assert hosts.names(new, ["pve1"]) == {"pve1": ["10.66.0.1"]}


def test_a_move_to_ipv6_is_canonical_and_seen_as_such():
    assert moved("fd00:0:0::0001 pve1\n", pve1="fd00::1") == "fd00:0:0::0001 pve1\n"
    assert moved("10.66.0.1 pve1\n", pve1="FD00:0::2") == "fd00::2 pve1\n"


DUAL_STACK = PVE + b"2001:db8::2\tpve1.example.com pve1 # by the hoster\n"


@pytest.mark.parametrize("home", ["10.66.0.1", "2001:db8::2"])
@pytest.mark.parametrize(
    "route", [["198.51.100.10"], ["fd00::1"], ["198.51.100.10", "fd00::1"], ["fd00::1", "10.67.0.1"]]
)
def test_a_name_with_two_ip_versions_has_one_address_while_away_and_both_afterwards(home, route):
    assert hosts.move(DUAL_STACK, {"pve1": home}, {"pve1": home}) == DUAL_STACK
    data = DUAL_STACK
    for address in route:
        data = hosts.move(data, {"pve1": address}, {"pve1": home})
        assert hosts.names(data, ["pve1"]) == {"pve1": [address]}
    assert hosts.move(data, {"pve1": home}) == DUAL_STACK


def test_a_name_moves_to_its_second_address_and_back():
    away = hosts.move(DUAL_STACK, {"pve1": "2001:db8::2"}, {"pve1": "10.66.0.1"})
    assert hosts.names(away, ["pve1"]) == {"pve1": ["2001:db8::2"]}
    assert hosts.move(away, {"pve1": "10.66.0.1"}) == DUAL_STACK


def test_other_names_keep_the_address_that_is_disabled():
    away = moved("10.66.0.1 pve1\nfd00::1 pve1 mail\n", pve1="10.0.0.1")
    assert hosts.names(away, ["pve1", "mail"]) == {"pve1": ["10.0.0.1"], "mail": ["fd00::1"]}
    back = moved(away, pve1="10.66.0.1")
    assert hosts.names(back, ["pve1", "mail"]) == {"pve1": ["10.66.0.1", "fd00::1"], "mail": ["fd00::1"]}


def test_bytes_that_are_no_utf8_stay():
    assert (
        hosts.move(b"# caf\xe9\xa0\n10.66.0.1 pve1\n", {"pve1": "10.0.0.1"})
        == b"# caf\xe9\xa0\n10.0.0.1 pve1\n"
    )


def test_names_in_file_order_without_repeats():
    text = b"127.0.1.1 a\n10.0.0.1 b A\nx a\n10.0.0.1 a\n# 9.9.9.9 a\n10.0.0.2 a.b\n"
    assert hosts.names(text, ["a", "A", "c"]) == {
        "a": ["127.0.1.1", "10.0.0.1"],
        "A": ["127.0.1.1", "10.0.0.1"],
        "c": [],
    }


def test_all_that_cannot_be_is_named_at_once():
    with pytest.raises(hosts.HostsError) as caught:
        hosts.move(
            PVE, {"pve1": "127.0.1.1", "p 2": "10.0.0.1", "pve3": "vrack", "pve4": "::1", "a.b": "10.0.0.2"}
        )
    assert all(
        part in str(caught.value) for part in ("127.0.1.1", "loopback", "'p 2'", "vrack", "::1", "'a.b'")
    )


word = st.sampled_from(["pve1", "pve2", "pve1.example.com", "PVE2.b", "other", "pve1-x", "localhost"])
address = st.sampled_from(
    ["127.0.0.1", "127.0.1.1", "10.66.0.1", "10.66.0.2", "198.51.100.10", "::1", "fd00::1", "bad"]
)
line = st.builds(
    "{}{}{}{}".format,
    address,
    st.sampled_from([" ", "\t", "  \t"]),
    st.lists(word, max_size=4).map(" ".join),
    st.sampled_from(["", " # pve1", "#x", "  "]),
)


files = st.builds(
    lambda lines, eol, closed: (eol.join(lines) + (eol if closed and lines else "")).encode(),
    st.lists(st.one_of(line, st.sampled_from(["", "# 10.0.0.1 pve2"])), max_size=6),
    st.sampled_from(["\n", "\r\n"]),
    st.booleans(),
)
HOME = {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
SPARE = {"pve2": "fd00::2", "pve1": "fd00::1"}


@settings(derandomize=True, max_examples=150)
@given(files)
def test_every_file_ends_with_one_address_a_name_and_keeps_the_rest(data):
    new = hosts.move(data, PUBLIC)
    for name, found in hosts.names(new, PUBLIC).items():
        assert next(at for at in found if ":" not in at) == PUBLIC[name]
        assert found == [PUBLIC[name]] or PUBLIC[name] in hosts.names(data, PUBLIC)[name]
        assert not {"127.0.0.1", "127.0.1.1", "::1"} & set(found)
    assert hosts.move(new, PUBLIC) == new
    assert new.count(b"\r\n") == (new.count(b"\n") if b"\r\n" in data else 0)

    def comments(text):
        text = re.sub(rb"(?m)^# pve-corosync: added .* below", b"", text)
        text = re.sub(rb"# pve-corosync: (disabled|added) until \S+ is \S+ again(: )?", b"", text)
        return [part.partition(b"#")[2].rstrip() for part in text.splitlines() if b"#" in part]

    others = ["other", "pve1-x", "localhost"]
    assert hosts.names(new, others) == hosts.names(data, others)
    assert comments(new) == comments(data)


@settings(derandomize=True, max_examples=150)
@given(
    files.filter(lambda data: not re.search(rb"(?mi)^(127\.|::1)[^#\n]*pve\d(?!-)", data)),
    st.sampled_from(["pve1.example.com pve1", "pve1", "other\tpve1 # own"]),
    st.lists(st.sampled_from([PUBLIC, SPARE]), min_size=1, max_size=3),
)
def test_any_moves_and_the_return_restore_the_bytes(rest, own, route):
    before = data = f"10.66.0.1 {own}\n10.66.0.2 pve2 PVE2.b\n".encode() + rest
    for addresses in route:
        data = hosts.move(data, addresses, {"pve1": HOME["pve1"]})
        assert hosts.names(data, addresses) == {name: [at] for name, at in addresses.items()}
    assert hosts.move(data, HOME) == before
    assert hosts.move(before, HOME) == before
