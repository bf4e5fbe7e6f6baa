import pytest
from pve_corosync.tools import datacenter

UP = {"eth0": ["10.66.0.1/24"], "eth1": ["198.51.100.10/24", "198.51.100.11/24", "2001:db8::1/64"]}


def test_parse_takes_named_and_bare_values():
    text = (
        "keyboard: de\n#migration: insecure\nmigration: secure,network=10.66.0.0/24\nreplication:"
        " type=insecure\n"
    )
    assert datacenter.settings(text) == {
        "migration": {"type": "secure", "network": "10.66.0.0/24"},
        "replication": {"type": "insecure"},
    }


def test_parse_of_nothing():
    assert datacenter.settings("") == {}
    assert datacenter.settings("migration_safe: 1\n") == {}


@pytest.mark.parametrize(
    "text, kind",
    [
        ("migration_unsecure: 1\n", "insecure"),
        ("migration_unsecure: 0\n", "secure"),
        ("migration_unsecure: yes\n", "insecure"),
        ("migration_unsecure:ON \r\n", "insecure"),
        (" \tmigration_unsecure: True\n", "insecure"),
        ("migration_unsecure: 1\nmigration_unsecure: Off\n", "secure"),
        ("migration: secure\nmigration_unsecure: 1\n", "secure"),
        ("migration_unsecure: 1\nmigration: network=10.66.0.0/24\n", "insecure"),
    ],
)
def test_the_old_key_counts_where_the_new_one_has_no_type(text, kind):
    """PVE/DataCenterConfig.pm still reads it."""
    assert datacenter.settings(text)["migration"]["type"] == kind


@pytest.mark.parametrize(
    "text, expected",
    [
        ("migration: secure,network=10.66.0.0/24\n", {"10.66.0.0/24": "migration and replication"}),
        # replication alone counts for replication, also without a network
        ("migration: secure,network=10.66.0.0/24\nreplication: secure\n", {"10.66.0.0/24": "migration"}),
        (
            "migration: network=10.66.0.0/24\nreplication: network=198.51.100.0/24\n",
            {"10.66.0.0/24": "migration", "198.51.100.0/24": "replication"},
        ),
        ("replication: secure,network=10.66.0.0/24\n", {"10.66.0.0/24": "replication"}),
        ("migration: insecure\n", {}),
    ],
)
def test_networks_in_use(text, expected):
    assert datacenter.data_networks(datacenter.settings(text)) == expected


def codes(text):
    return [problem["code"] for problem in datacenter.where_data_goes(datacenter.settings(text), UP)[1]]


def test_check_each_fault_by_its_code():
    assert codes("migration: network=10.66.0.0/24\n") == []
    assert codes("migration: network=172.16.0.0/24\n") == ["datacenter-network-none"]
    assert codes("migration: network=198.51.100.0/24\n") == ["datacenter-network-several"]
    assert codes("migration: network=10.66.0.0\n") == ["datacenter-network-none"]
    assert codes("migration: network=10.66.0/24\n") == ["datacenter-network-bad"]


def test_check_names_the_network_and_the_addresses():
    settings = datacenter.settings("migration: network=198.51.100.5/24\n")
    networks, (problem,) = datacenter.where_data_goes(settings, UP)
    assert "198.51.100.5/24" in problem["text"] and "198.51.100.10, 198.51.100.11" in problem["text"]
    assert problem["data"]["addresses"] == ["198.51.100.10", "198.51.100.11"]
    assert networks == {
        "198.51.100.5/24": {"used_by": "migration and replication", "addresses": problem["data"]["addresses"]}
    }


def test_the_same_address_on_two_interfaces_is_one():
    found = {"eth0": ["10.66.0.1/24"], "vmbr0": ["10.66.0.1/32"]}
    settings = datacenter.settings("migration: network=10.66.0.0/24\n")
    assert datacenter.where_data_goes(settings, found)[1] == []


VRACK = ["10.66.0.1", "10.66.0.2"]
PINNED = (
    "keyboard: de\nmigration: insecure,network=10.66.0.0/24\n#replication\n"
    "replication:type=secure,network=10.66.0.0/24 \r\nmac_prefix: 02"
)


def away(text, replaced=None):
    return datacenter.follow(text, replaced or {}, "degraded", "nominal", VRACK)


def home(text, replaced):
    return datacenter.follow(text, replaced, "nominal", "nominal", [])[0]


def test_a_network_that_the_layout_leaves_is_replaced_and_comes_back_byte_for_byte():
    text, replaced = away(PINNED)
    assert datacenter.settings(text) == {"migration": {"type": "secure"}, "replication": {"type": "secure"}}
    assert (
        text.startswith("keyboard: de\n") and text.endswith("\nmac_prefix: 02") and "#replication\n" in text
    )
    assert away(text, replaced) == (text, replaced), "the same again changes nothing"
    assert away(PINNED, replaced) == (text, replaced), "as if interrupted before the file was written"
    assert datacenter.follow(text, replaced, "lte", "lte", []) == (text, replaced), (
        "another layout is no home"
    )
    assert home(text, replaced) == PINNED
    assert home(PINNED, replaced) == PINNED, "as if interrupted before the note was removed"


@pytest.mark.parametrize(
    "text",
    [
        "",
        "migration: insecure\n",
        "migration: secure,network=10.77.0.0/24\n",  # a third network
        "migration: secure,network=10.66.0/24\n",
        "#migration: secure,network=10.66.0.0/24\n",
        "replication: secure,network=10.66.0.0/24\nreplication: secure\n",  # the last line counts
    ],
)
def test_everything_else_in_datacenter_cfg_stays(text):
    assert away(text) == (text, {})


def test_what_somebody_has_set_meanwhile_stays():
    text, replaced = away(PINNED)
    edited = text.replace("migration: secure", "migration: secure,network=198.51.100.0/24")
    back = home(edited, replaced)
    assert "migration: secure,network=198.51.100.0/24\n" in back
    assert "replication:type=secure,network=10.66.0.0/24 \r\n" in back
    gone = home("keyboard: de\n", replaced)
    assert gone == "keyboard: de\n", "the lines were removed"


def test_a_file_that_the_gui_has_written_anew_gets_its_networks_back():
    _, replaced = away(PINNED)
    text = "keyboard: en-us\nmigration: type=secure\nreplication: type=secure\n"
    assert datacenter.settings(home(text, replaced)) == datacenter.settings(PINNED)
