"""When a line of datacenter.cfg that is insecure without a network is made secure, and when it returns."""

import pytest
from pve_corosync.tools import datacenter
from pve_corosync.tools.insecure_lines import NamePlaces, follow_names

VRACK = {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
PUBLIC = {"pve1": "198.51.101.10", "pve2": "198.51.102.10"}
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


def test_a_move_that_is_no_failover_changes_no_line():
    assert follow_names(INSECURE, {}, NamePlaces(VRACK, PUBLIC, "nominal", "nominal", ())) == (
        INSECURE,
        {},
        [],
    )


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
