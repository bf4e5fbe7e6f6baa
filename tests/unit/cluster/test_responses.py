"""The cluster that the nodes' responses describe: errors, state rows, active layouts and locks."""

import json

import pytest
from pve_corosync import commands
from pve_corosync.cluster import state_rows
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.node import Node, Presence
from pve_corosync.cluster.responses import decode_cluster, extract_error
from pve_corosync.cluster.run_locks import describe_held_lock
from pve_corosync.messages import format_message
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.plan.writer import choose_writer
from pve_corosync.verification import checklist

from tests.support.builders.clusters import as_cluster, as_layout


def answer(value, retcode=0, success=True):
    return {"return": value, "retcode": retcode, "success": success}


def facts(name="pve1", **more):
    return {
        "node": name,
        "runtime": {
            "version": 5,
            "reload_status": 1,
            "nodes": {
                "pve1": {"nodeid": 1, "addresses": {0: "10.66.0.1"}},
                "pve2": {"nodeid": 2, "addresses": {0: "10.66.0.2"}},
            },
        },
        "quorum": {"quorate": True, "total": 2, "expected": 2},
        "pmxcfs": {"mounted": True, "writable": True},
        "local": {"version": 5, "text": "secret"},
        "cluster_file": None,
        "corosync": {"state": "active"},
        "ha": {"armed": False},
        "links": {"pve2" if name == "pve1" else "pve1": {0: {"connected": True, "enabled": True}}},
    } | more


LAYOUT = {
    "name": "degraded",
    "nodes": {"pve1": {"nodeid": 1, "minion": "pve1"}, "pve2": {"nodeid": 2, "minion": "pve2"}},
    "primary": "public",
    "links": {
        0: {"network": "public", "addresses": {"pve1": "198.51.100.10", "pve2": "203.0.113.20"}},
        1: {"network": "vrack", "addresses": {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}},
    },
}


@pytest.mark.parametrize(
    "error, presence",
    [
        ("'corosync.facts' is not available.", Presence.NO_CODE),
        (
            "Traceback (most recent call last):\n  storage 'x' is not available\nKeyError: 'a'",
            Presence.REFUSES,
        ),
    ],
)
def test_only_the_last_line_of_an_error_shows_that_a_node_lacks_the_code(error, presence):
    cluster, _findings = decode_cluster({"pve1": "pve1"}, {"pve1": answer(error, 1, False)})
    assert cluster.presence("pve1") is presence


def test_observe_sorts_answers_errors_and_silence():
    minions = {"pve1": "m1", "pve2": "m2", "pve3": "m3", "pve4": "m4"}
    answers = {
        "pve1": answer(facts("pve1")),
        "pve2": answer("'corosync.facts' is not available.", 254, False),
        "pve4": answer(facts("other")),
    }
    observed, findings = decode_cluster(minions, answers, accepted={"m1", "m2", "m4"})
    assert (sorted(observed.answered), observed.silent) == (["pve1", "pve4"], ["pve2", "pve3"])
    assert [(item["code"], item["data"]["node"], item["severity"]) for item in findings] == [
        ("node-error", "pve2", "warning"),
        ("key-missing", "pve3", "warning"),
        ("node-misnamed", "pve4", "error"),
    ]
    assert "saltutil.sync_all" in findings[0]["remedy"]


def test_observe_takes_the_last_line_of_a_traceback():
    trace = "The minion function caused an exception: Traceback (most recent call last):\nOSError: no disk"
    _, findings = decode_cluster({"pve1": "pve1"}, {"pve1": answer(trace, 1, False)})
    assert findings[0]["text"] == "pve1: OSError: no disk"


def test_in_force_needs_all_links_on_all_nodes():
    nominal = {"name": "nominal", "nodes": LAYOUT["nodes"], "links": {0: LAYOUT["links"][1]}}
    layouts = Layouts({"degraded": as_layout(LAYOUT), "nominal": as_layout(nominal)}, "nominal")
    assert locate(as_cluster({"nodes": {"pve1": facts(), "pve2": facts("pve2")}}), layouts).active == [
        "nominal"
    ]
    other = {
        "pve1": {"addresses": {0: "10.66.0.1", 1: "198.51.100.10"}},
        "pve2": {"addresses": {0: "10.66.0.2"}},
    }
    assert (
        locate(
            as_cluster({"nodes": {"pve1": facts(), "pve2": facts("pve2", runtime={"nodes": other})}}), layouts
        ).active
        == []
    )
    assert locate(as_cluster({"nodes": {"pve1": facts(runtime=None)}}), layouts).active == []


def test_in_force_compares_addresses_not_their_spelling():
    addresses = {"pve1": "2001:db8::1", "pve2": "2001:db8::2"}
    layout = {
        "name": "six",
        "nodes": LAYOUT["nodes"],
        "links": {0: {"network": "six", "addresses": addresses}},
    }
    seen = {"pve1": {"addresses": {0: "2001:DB8:0::1"}}, "pve2": {"addresses": {0: "2001:db8::0002"}}}
    cluster = as_cluster({"nodes": {"pve1": facts(runtime={"nodes": seen})}})
    assert locate(cluster, Layouts({"six": as_layout(layout)}, "six")).active == ["six"]


@pytest.mark.parametrize(
    "seen, since, expected",
    [
        ({"b": (True, True)}, {}, "b"),
        ({"a": (False, False), "b": (False, True)}, {}, "b"),
        ({"a": (True, True), "b": (True, True)}, {}, "a"),
        ({}, {}, "a"),
        ({"a": (True, True)}, {"a": (False, False), "b": (False, True)}, "b"),
        ({"a": (False, True)}, {"b": (True, True)}, "b"),
    ],
)
def test_the_writer_is_who_could_write_when_last_seen(seen, since, expected):
    nodes = {
        name: facts(name, pmxcfs={"writable": writable}, quorum={"quorate": quorate})
        for name, (writable, quorate) in seen.items()
    }
    rounds = [
        {name: {"seen": {"writable": writable, "quorate": quorate}}}
        for name, (writable, quorate) in since.items()
    ]
    assert choose_writer(["a", "b"], as_cluster({"nodes": nodes}), rounds) == expected


def observed(down=()):
    """Two nodes with links 0 and 1; ``down`` are (link, from, to) that are not connected."""
    nodes = {}
    for one, two in (("pve1", "pve2"), ("pve2", "pve1")):
        nodes[one] = facts(one, links={two: {n: {"connected": (n, one, two) not in down} for n in (0, 1)}})
    return {"nodes": nodes, "silent": []}


ITEMS = [
    {"item": "answers", "ok": True, "seen": "", "expected": ""},
    {"item": "links connected", "ok": False, "seen": "not connected: …", "expected": "4"},
]


BACKUP_DEAD = ((1, "pve1", "pve2"), (1, "pve2", "pve1"))


def test_a_dead_backup_link_is_a_warning():
    items, findings = checklist.accept_dead_backups(as_cluster(observed(BACKUP_DEAD), LAYOUT), ITEMS)
    assert [item["ok"] for item in items] == [True, True]
    assert "link 1 pve1->pve2" in items[1]["seen"]
    assert [(item["code"], item["severity"], item["data"]["pairs"]) for item in findings] == [
        ("link-dead", "warning", ["pve1-pve2"])
    ]


@pytest.mark.parametrize(
    "down",
    [
        ((0, "pve1", "pve2"),),  # the primary network, one direction is enough
        BACKUP_DEAD + ((0, "pve2", "pve1"),),  # nothing left
    ],
)
def test_a_dead_link_that_matters_stays_a_failure(down):
    assert checklist.accept_dead_backups(as_cluster(observed(down), LAYOUT), ITEMS) == (ITEMS, [])


def test_links_of_a_silent_node_are_not_accepted():
    seen = observed()
    del seen["nodes"]["pve2"]
    assert checklist.accept_dead_backups(as_cluster(seen, LAYOUT), ITEMS) == (ITEMS, [])
    assert checklist.accept_dead_backups(
        as_cluster({"nodes": seen["nodes"], "silent": []}, LAYOUT, skip=["pve2"]), ITEMS
    ) == (
        ITEMS,
        [],
    )


def test_state_now_and_sick():
    seen = {"nodes": {"pve1": facts()}, "silent": ["pve2"]}
    rows = state_rows.list_node_states(as_cluster(seen))
    assert [(row["node"], row["answers"], row["runtime"], row["quorate"]) for row in rows] == [
        ("pve1", True, 5, True),
        ("pve2", False, None, None),
    ]
    assert state_rows.has_unhealthy_node(rows)
    assert not state_rows.has_unhealthy_node(rows, [row["node"] for row in rows[1:]])
    assert not state_rows.has_unhealthy_node(rows[:1])
    assert state_rows.has_unhealthy_node(
        state_rows.list_node_states(
            as_cluster({"nodes": {"pve1": facts(pmxcfs={"writable": False})}, "silent": []})
        )
    )


def test_matrix_has_words_for_every_link_and_none_for_a_silent_node():
    seen = observed(((1, "pve1", "pve2"),))
    seen["nodes"]["pve2"]["links"]["pve1"][0]["enabled"] = False
    seen["nodes"]["pve2"]["links"]["pve1"][0]["connected"] = False
    seen["silent"] = ["pve3"]
    assert state_rows.build_link_matrix(as_cluster(seen)) == {
        "pve1": {"pve2": {0: "connected", 1: "down"}},
        "pve2": {"pve1": {0: "disabled", 1: "connected"}},
        "pve3": None,
    }


def test_reports_do_not_carry_the_files():
    seen = {"nodes": {"pve1": facts()}, "silent": []}
    assert "secret" not in json.dumps(Node("pve1", seen["nodes"]["pve1"]).without_texts())
    assert seen["nodes"]["pve1"]["local"]["text"] == "secret"


def test_command_and_next_commands():
    assert commands.command("apply", "degraded", ["a", "b"], ["x"], "restart") == (
        "salt-run corosync.apply degraded skip=a,b force=x strategy=restart"
    )
    assert commands.next_commands("degraded", ["nominal"]) == [
        "go on:   salt-run corosync.apply degraded",
        "look:    salt-run corosync.status",
        "go back: salt-run corosync.apply nominal",
    ]
    assert len(commands.next_commands("degraded", ["degraded"])) == 2


@pytest.mark.parametrize("text", ["", "{", "[]", '{"jid": 1}'])
def test_a_lock_file_that_says_little(text):
    assert describe_held_lock(text)["text"] == format_message("run-under-way/just-begun")


def test_a_lock_names_its_job():
    item = describe_held_lock('{"jid": "2026", "pid": 42, "start": 1763900000}')
    assert item["data"] == {"jid": "2026", "pid": 42, "start": 1763900000}
    assert "2026" in item["text"] and "42" in item["text"]


def test_who_answers_with_an_error_is_not_silent_in_the_table():
    rows = state_rows.list_node_states(
        as_cluster({"nodes": {}, "silent": ["pve1", "pve2"], "refusals": {"pve2": "no code"}})
    )
    assert [(row["answers"], row.get("error")) for row in rows] == [(False, None), (False, "no code")]


def test_a_type_error_on_a_minion_is_told_without_the_help_that_salt_appends():
    error = "Passed invalid arguments to corosync.stage: '<' not supported"
    assert extract_error({"return": f"{error}\nCheck the files.\n\n    More help."}) == error
