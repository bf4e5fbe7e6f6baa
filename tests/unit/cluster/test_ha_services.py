"""The statuses are what the manager of pve-ha-manager 5.2.0 wrote in its own simulator."""

import json

import pytest
from pve_corosync.cluster import ha_services
from pve_corosync.cluster.ha_services import Services

ONLINE = {"pve1": "online", "pve2": "online", "pve3": "online"}
FREE = ONLINE | {"pve3": "maintenance"}
ASKED = {"pve3": {"maintenance": 1}}
ON_PVE3 = {"state": "started", "running": 1, "node": "pve3"}
LEFT = {"state": "started", "running": 1, "node": "pve1", "maintenance_node": "pve3"}
GOING_BACK = {"state": "migrate", "node": "pve1", "target": "pve3"}
RESOURCES = "vm: 101\n\tstate started\n\nvm: 103\n\tstate started\n"


def services(row, nodes=ONLINE, asked=None, disarm=None, resources=RESOURCES, rules="", groups="", now=100):
    status = {
        "timestamp": 100,
        "master_node": "pve1",
        "node_status": nodes,
        "node_request": asked or {"pve3": {}},
        "service_status": {"vm:101": {"state": "started", "running": 1, "node": "pve1"}, "vm:103": row},
    }
    if disarm:
        status["disarm"] = {"mode": disarm, "state": "disarmed"}
    texts = dict(zip(ha_services.FILES, ("", json.dumps(status), resources, rules, groups)))
    return Services.read(texts, now)


def test_an_unused_ha_has_no_services():
    assert Services.read(dict.fromkeys(ha_services.FILES), 100).rows == ()


@pytest.mark.parametrize(
    ("row", "kept", "here", "unsettled"),
    [
        (ON_PVE3, {}, {"vm:103": "started"}, {}),
        (LEFT, {"nodes": FREE, "asked": ASKED}, {}, {}),
        # the end of the mode is asked for; HA decides in the round in which the node is online
        (LEFT, {"nodes": FREE}, {}, {"vm:103": "on pve1"}),
        (LEFT | {"state": "freeze"}, {}, {}, {"vm:103": "on pve1"}),
        (GOING_BACK, {}, {"vm:103": "migrate"}, {"vm:103": "migrate"}),
        ({"state": "started", "node": "pve3"}, {}, {"vm:103": "starting"}, {"vm:103": "starting"}),
        ({"state": "freeze", "node": "pve3"}, {}, {"vm:103": "freeze"}, {"vm:103": "freeze"}),
        # frozen until HA is armed: that is an end
        ({"state": "freeze", "node": "pve3"}, {"disarm": "freeze"}, {"vm:103": "freeze"}, {}),
        ({"state": "stopped", "node": "pve3"}, {}, {}, {}),
        ({"state": "error", "node": "pve3"}, {}, {}, {}),
    ],
)
def test_present_and_incoming_services_are_listed(row, kept, here, unsettled):
    seen = services(row, **kept)
    assert (seen.list_on_node("pve3"), seen.list_unsettled("pve3")) == (here, unsettled)


def test_a_stopped_service_is_frozen_as_well_and_runs_nowhere():
    stopped = RESOURCES.replace("vm: 103\n\tstate started", "vm: 103\n\tstate stopped")
    frozen = {"state": "freeze", "node": "pve3"}
    assert services(frozen, disarm="freeze", resources=stopped).list_on_node("pve3") == {}


@pytest.mark.parametrize("state", ["started", "stopped"])
def test_a_service_that_ha_has_not_begun_to_move_back_stays(state):
    seen = services(LEFT | {"state": state})
    assert (seen.list_unsettled("pve3"), seen.list_staying("pve3")) == ({}, {"vm:103": "pve1"})
    assert services(LEFT, nodes=FREE).list_staying("pve3") == {}


@pytest.mark.parametrize(
    ("row", "kept", "armed"),
    [
        (ON_PVE3, {}, ["pve1", "pve3"]),
        (ON_PVE3 | {"state": "freeze"}, {}, ["pve1", "pve3"]),
        (ON_PVE3 | {"state": "freeze"}, {"disarm": "freeze"}, []),
        (ON_PVE3 | {"state": "freeze"}, {"now": 200}, ["pve1"]),  # HA's daemons were stopped
        (ON_PVE3 | {"state": "stopped"}, {}, ["pve1"]),
    ],
)
def test_nodes_that_open_their_watchdog_are_listed(row, kept, armed):
    assert list(filter(services(row, **kept).needs_watchdog, ONLINE)) == armed


STRICT = "node-affinity: a\n\tnodes pve3:2\n\tresources vm:103\n\tstrict 1\n"
IN_GROUP = RESOURCES + "\tgroup a\n"


@pytest.mark.parametrize(
    ("kept", "bound"),
    [
        ({"rules": STRICT}, True),
        ({"rules": STRICT.replace("\tstrict 1\n", "")}, False),
        ({"rules": STRICT + "\tdisable 1\n"}, False),
        ({"resources": IN_GROUP, "groups": "group: a\n\tnodes pve3\n\trestricted 1\n"}, True),
        ({"resources": IN_GROUP, "groups": "group: a\n\tnodes pve3\n"}, False),
    ],
)
def test_a_strict_rule_is_noticed_and_never_taken_for_proof(kept, bound):
    seen = services(ON_PVE3, **kept)
    assert (seen.bound, seen.list_stuck("pve3")) == ({"vm:103"} if bound else set(), [])


@pytest.mark.parametrize(
    ("kept", "stuck"),
    [
        ({}, False),
        ({"nodes": FREE}, False),
        ({"nodes": {"pve1": "unknown", "pve2": "maintenance", "pve3": "online"}}, True),
        ({"disarm": "freeze"}, True),
        ({"disarm": "ignore"}, True),
        ({"now": 200}, True),  # no manager is at work
    ],
)
def test_services_that_cannot_leave_are_listed(kept, stuck):
    assert services(ON_PVE3, **kept).list_stuck("pve3") == (["vm:103"] if stuck else [])


@pytest.mark.parametrize("text", ["{", "[]", '{"service_status": {"vm:100": 3}}', '{"node_status": "x"}'])
def test_a_damaged_status_is_an_error(text):
    with pytest.raises(ValueError):
        Services.read(dict.fromkeys(ha_services.FILES) | {ha_services.MANAGER: text}, 100)


STRICT = "node-affinity: a\n\tresources {}\n\tnodes pve1:2,pve2\n\tstrict 1\n\n"
BOTH = STRICT.format("vm:101,vm:103")
TOGETHER = "resource-affinity: b\n\tresources vm:101,vm:103\n\taffinity {}\n"
GROUPED = RESOURCES.replace("\tstate", "\tgroup big\n\tstate")


@pytest.mark.parametrize(
    ("files", "may_use"),
    [
        ({}, True),
        ({"rules": BOTH}, False),
        ({"rules": BOTH.replace("pve2", "pve3:1")}, True),
        ({"rules": BOTH.replace("pve2", "pve30")}, False),
        ({"rules": BOTH.replace("strict 1", "strict 0")}, True),
        ({"rules": BOTH.replace("strict 1", "strict 1\n\tdisable 1")}, True),
        ({"rules": STRICT.format("vm:101")}, True),
        ({"rules": STRICT.format("vm:101"), "resources": "vm: 101\n\nvm: 103\n\tstate ignored\n"}, False),
        ({"rules": STRICT.format("vm:101").replace(":2", "") + TOGETHER.format("positive")}, False),
        ({"rules": STRICT.format("vm:101") + TOGETHER.format("positive")}, True),  # HA drops both rules
        ({"rules": STRICT.format("vm:101") + TOGETHER.format("negative")}, True),
        ({"rules": BOTH, "status": {"vm:103": ON_PVE3}}, True),
        ({"resources": GROUPED, "groups": "group: big\n\tnodes pve1,pve2\n\trestricted 1\n"}, False),
        ({"resources": GROUPED, "groups": "group: big\n\tnodes pve1,pve2\n"}, True),
    ],
)
def test_only_strict_rules_for_all_services_keep_ha_off_a_node(files, may_use):
    texts = {f"ha/{name}.cfg": text for name, text in ({"resources": RESOURCES} | files).items()}
    texts[ha_services.MANAGER] = json.dumps({"service_status": files.get("status", {})})
    assert ha_services.may_use_node(texts, "pve3") is may_use


def test_the_same_files_are_parsed_once_but_judged_by_each_readers_clock():
    fresh, stale = services(GOING_BACK), services(GOING_BACK, now=1000)
    assert fresh.rows is stale.rows and (fresh.active, stale.active) == (True, False)
