"""When a line of datacenter.cfg that is insecure without a network is made secure, and when it returns."""

import pytest
from pve_corosync.tools import datacenter
from pve_corosync.tools.insecure_lines import NamePlaces, follow_names

VRACK = {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
PUBLIC = {"pve1": "198.51.101.10", "pve2": "198.51.102.10"}
BULK = {"pve1": "10.20.0.1", "pve2": "10.20.0.2"}
CAMPUS = {"pve1": "203.0.113.1", "pve2": "203.0.113.2"}
LISTED = [*VRACK.values(), *PUBLIC.values()]
LEAVING = NamePlaces(VRACK, PUBLIC, "degraded", "nominal", VRACK.values(), LISTED)
BACK = NamePlaces(VRACK, VRACK, "nominal", "nominal", (), LISTED)
INSECURE = "migration: insecure\n"
SECURE = "migration: secure\n"


@pytest.mark.parametrize(
    "text",
    [
        INSECURE,
        "keyboard: de\nmigration:type=insecure \r\n#migration: secure\n",
        "migration: secure\nreplication: insecure",
        "migration: insecure\nreplication: insecure\n",
        "migration_unsecure: 1\n",
        " \tmigration_unsecure: Yes\n",
        "migration_unsecure: 1\nreplication: secure,network=10.77.0.0/24\n",
    ],
)
def test_a_line_is_made_secure_and_comes_back_byte_for_byte(text):
    secured, rows, _ = follow_names(text, {}, LEAVING)
    assert datacenter.insecure(datacenter.settings(secured)) == []
    assert datacenter.changed(text, secured)["diff"]
    assert follow_names(text, rows, LEAVING) == (secured, rows, []), "as if interrupted before the write"
    assert follow_names(secured, rows, BACK) == (text, {}, [])


@pytest.mark.parametrize(
    "text",
    [
        "",
        SECURE,
        "migration: insecure,network=10.77.0.0/24\n",
        "migration_unsecure: 1\nmigration: network=10.77.0.0/24\n",
        "migration_unsecure: 1\nmigration: secure\n",
        "migration_unsecure: 1\nmigration: network=10.77.0.0/24\nreplication: secure\n",
    ],
)
def test_a_line_that_sends_nothing_unencrypted_to_the_names_stays(text):
    assert follow_names(text, {}, LEAVING) == (text, {}, [])


@pytest.mark.parametrize(
    ("old", "new", "layout", "home", "is_left", "is_secured"),
    [
        (VRACK, PUBLIC, "backup", "backup", False, True),
        (VRACK, PUBLIC, "nominal", "degraded", False, True),
        (VRACK, BULK | {"pve2": PUBLIC["pve2"]}, "nominal", "nominal", False, True),
        (VRACK, BULK, "nominal", "nominal", False, False),
        (CAMPUS, PUBLIC, "nominal", "nominal", False, True),
        (VRACK, BULK, "degraded", "degraded", False, True),
        (VRACK, BULK, "spare", "nominal", True, True),
        (PUBLIC, VRACK, "nominal", "degraded", True, False),
        (BULK, VRACK, "nominal", "degraded", True, False),
        (PUBLIC, CAMPUS, "nominal", "degraded", True, True),
        (PUBLIC, VRACK, "avoid-public-via-vrack", "degraded", True, False),
        (VRACK, BULK, "avoid-vrack-via-bulk", "degraded", True, True),
    ],
)
def test_which_moves_make_the_line_secure(old, new, layout, home, is_left, is_secured):
    names = NamePlaces(
        old, new, layout, home, old.values() if is_left else (), [*old.values(), *new.values()]
    )
    assert follow_names(INSECURE, {}, names)[0] == (SECURE if is_secured else INSECURE)


@pytest.mark.parametrize(
    ("addresses", "layout", "home", "is_restored"),
    [
        (PUBLIC, "nominal", "nominal", True),
        (PUBLIC, "nominal", "degraded", True),
        (PUBLIC, "backup", "nominal", False),
        (PUBLIC, "degraded", "nominal", False),
        (PUBLIC, "degraded", "degraded", False),
        (PUBLIC, "avoid-vrack-via-public", "nominal", False),
        (PUBLIC, "avoid-vrack-via-public", "degraded", False),
        (VRACK, "degraded", "nominal", True),
        (VRACK, "avoid-bulk", "nominal", True),
    ],
)
def test_only_a_failback_restores_the_line_on_public_addresses(addresses, layout, home, is_restored):
    rows = {"migration": {"value": " insecure", "layout": "nominal", "addresses": addresses}}
    names = NamePlaces(addresses, addresses, layout, home, (), LISTED)
    assert follow_names(SECURE, rows, names) == ((INSECURE, {}, []) if is_restored else (SECURE, rows, []))


@pytest.mark.parametrize(
    ("addresses", "recorded", "layout", "is_dropped"),
    [
        (PUBLIC, "degraded", "nominal", True),
        (VRACK, "degraded", "nominal", False),
        (PUBLIC, "spare", "nominal", False),
        (PUBLIC, "degraded", "degraded", False),
    ],
)
def test_a_row_that_has_the_public_addresses_of_degraded_is_dropped(addresses, recorded, layout, is_dropped):
    rows = {"migration": {"value": " insecure", "layout": recorded, "addresses": addresses}}
    expected = (SECURE, {}, ["migration"]) if is_dropped else (SECURE, rows, [])
    assert follow_names(SECURE, rows, NamePlaces(BULK, BULK, layout, layout, (), LISTED)) == expected


def test_a_damaged_address_in_the_record_counts_as_public():
    rows = {"migration": {"value": " insecure", "layout": "degraded", "addresses": {"pve1": "10.66"}}}
    assert follow_names(SECURE, rows, BACK) == (SECURE, {}, ["migration"])


def test_a_failover_whose_pillar_lacks_the_old_network_secures_the_line_for_good():
    names = NamePlaces(VRACK, PUBLIC, "degraded", "degraded", (), PUBLIC.values())
    assert follow_names(INSECURE, {}, names) == (SECURE, {}, ["migration"])


def test_what_somebody_has_set_meanwhile_stays():
    rows = follow_names(INSECURE, {}, LEAVING)[1]
    edited = "migration: secure,network=10.77.0.0/24\n"
    assert follow_names(edited, rows, BACK) == (edited, {}, [])


@pytest.mark.parametrize(
    "names",
    [
        NamePlaces(VRACK | {"pve2": PUBLIC["pve2"]}, VRACK, "nominal", "nominal", (), LISTED),
        NamePlaces(PUBLIC, PUBLIC, "degraded", "degraded", (), LISTED),
        NamePlaces(PUBLIC, PUBLIC, "spare", "spare", (), LISTED),
    ],
    ids=["one name is away", "the pillar has the failover", "the pillar has another layout"],
)
def test_the_line_waits_while_the_names_may_return(names):
    rows = follow_names(INSECURE, {}, LEAVING)[1]
    assert follow_names(SECURE, rows, names) == (SECURE, rows, [])


@pytest.mark.parametrize(
    ("layout", "listed"), [("nominal", LISTED), ("degraded", PUBLIC.values())], ids=["edited", "deleted"]
)
def test_the_line_is_given_up_with_its_network(layout, listed):
    rows = follow_names(INSECURE, {}, LEAVING)[1]
    names = NamePlaces(PUBLIC, PUBLIC, layout, layout, (), listed)
    assert follow_names(SECURE, rows, names) == (SECURE, {}, ["migration"])
