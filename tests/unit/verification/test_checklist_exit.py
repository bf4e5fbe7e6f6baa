"""verification.checklist: each item beyond corosync, true and broken."""

import copy

import pytest
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.verification import checklist

from tests.support.builders.checklist_facts import ADDRESSES, JOB, exit_facts
from tests.support.builders.clusters import as_cluster
from tests.support.builders.node_answers import VALUES, changed, places

LAYOUT = {
    "name": "degraded",
    "cluster_name": "prod",
    "nodes": {"pve1": {"nodeid": 1, "minion": "pve1"}, "pve2": {"nodeid": 2, "minion": "pve2"}},
    "links": {0: {"network": "public", "addresses": ADDRESSES}},
    "networks": {"public": ADDRESSES},
    "primary": "public",
}
OF_COROSYNC = (*checklist.LINK_ITEMS, "primary", "next start")
EXIT_ITEMS = [name for name in checklist.ITEMS if name not in OF_COROSYNC]


def table(change=None, errors=None):
    told = {node: exit_facts(node) for node in ADDRESSES}
    if change:
        change(told)
    told = {node: row for node, row in told.items() if node not in (errors or {})}
    observed = Cluster({node: Node(node, {}) for node in ADDRESSES})
    observed = checklist.attach(observed, copy.deepcopy(told), errors or {})
    rows = checklist.checklist(as_cluster(observed, LAYOUT), EXIT_ITEMS)
    return {row["item"]: row for row in rows}


def failing(rows):
    return sorted(name for name, row in rows.items() if not row["ok"])


def test_a_healthy_cluster_passes_every_item():
    assert failing(table()) == []


def put(value, *keys):
    def change(told):
        row = told
        for key in keys[:-1]:
            row = row[key]
        row[keys[-1]] = value

    return change


BROKEN = [
    ("names", put(["10.66.0.2"], "pve1", "resolved", "pve2"), "pve1: pve2 is 10.66.0.2, not 203.0.113.20"),
    ("names", put([], "pve1", "resolved", "pve2"), "pve2 is unknown"),
    ("names", put(["127.0.1.1", "10.66.0.2"], "pve2", "resolved", "pve2"), "not 203.0.113.20"),
    (
        "PVE's ssh",
        put({"from": "x", "to": "10.66.0.2"}, "pve1", "ssh", "pve2", "connection"),
        "arrives at 10.66.0.2",
    ),
    ("PVE's ssh", put({"ok": False, "error": "timed out"}, "pve1", "ssh", "pve2"), "to pve2: timed out"),
    ("replication", put("No common base\nPlease remove", "pve1", "jobs", "100-0", "state"), "No common base"),
    ("replication", put(2, "pve1", "jobs", "100-0", "fail_count"), "failed 2 times"),
    ("certificates", put(["it ended"], "pve2", "certificates", "faults"), "pve2: it ended"),
    (
        "known hosts",
        put("other", "pve2", "certificates", "host_key", "fingerprint"),
        format_message("host-key", node="pve1", peer="pve2"),
    ),
    ("HA", put("inactive", "pve2", "ha", "facts", "lrm"), "pve2: pve-ha-lrm inactive"),
    ("HA", put("disarmed", "pve1", "ha", "status", "fencing"), "fencing disarmed"),
    (
        "migration network",
        put(
            [{"code": "datacenter-network-none", "text": "192.0.2.0/24 matches none"}],
            "pve1",
            "migration",
            "problems",
        ),
        "192.0.2.0/24",
    ),
    ("services", put("pve-firewall is older", "pve1", "services"), "pve1: pve-firewall is older"),
]


@pytest.mark.parametrize("item, change, words", BROKEN)
def test_each_item_is_found_when_it_is_broken(item, change, words):
    rows = table(change)
    assert failing(rows) == [item]
    assert words in rows[item]["seen"]


def test_a_job_that_is_disabled_or_runs_now_is_no_open_item():
    assert failing(table(put(False, "pve1", "jobs", "100-0", "enabled"))) == []
    rows = table(put("SYNCING", "pve1", "jobs", "100-0", "state"))
    assert failing(rows) == []
    assert rows["replication"]["seen"] == "still running: job 100-0 from pve1 to pve2"


def test_a_new_job_waits_for_its_first_run_and_is_no_open_item():
    """``pvesr status`` shows it without LastSync, its NextSync as pending, without failures, as OK."""
    row = table(put(None, "pve1", "jobs", "100-0", "last_sync"))["replication"]
    assert row["ok"] and row["seen"] == "waiting for the first run: job 100-0 from pve1 to pve2"


def test_a_job_whose_first_run_failed_is_open():
    def change(told):
        told["pve1"]["jobs"]["100-0"] |= {"last_sync": None, "fail_count": 1, "state": "exit code 255"}

    assert failing(table(change)) == ["replication"]


def test_a_job_that_runs_after_failures_is_open():
    def change(told):
        told["pve1"]["jobs"]["100-0"] |= {"state": "SYNCING", "fail_count": 2}

    rows = table(change)
    assert failing(rows) == ["replication"]
    assert "still running, after 2 failures" in rows["replication"]["seen"]


def test_ha_without_resources_needs_no_daemons():
    def change(told):
        for row in told.values():
            row["ha"]["facts"] |= {"configured": False, "lrm": "inactive", "crm": "inactive"}
            row["ha"]["status"] = None

    assert failing(table(change)) == []


def test_a_migration_network_off_the_primary_one_is_shown_and_bearable():
    network = {"10.66.0.0/24": {"used_by": "migration", "addresses": ["10.66.0.1"]}}
    row = table(put(network, "pve1", "migration", "networks"))["migration network"]
    assert row["ok"] and "leads pve1 to 10.66.0.1" in row["seen"]


def test_a_part_that_could_not_be_read_is_open_with_its_reason():
    def change(told):
        told["pve1"]["jobs"] = None
        told["pve1"]["problems"] = {"jobs": "pvesr status needs quorum"}

    rows = table(change)
    assert failing(rows) == ["replication"] and "needs quorum" in rows["replication"]["seen"]


def test_a_node_that_told_nothing_fails_every_item():
    rows = table(errors={"pve2": "no answer within the time"})
    assert failing(rows) == sorted(EXIT_ITEMS)
    assert "pve2: no answer within the time" in rows["HA"]["seen"]


def test_a_job_to_a_node_that_left_the_cluster_fails_no_run_and_is_named():
    """It can never run: the same command again would not end otherwise."""
    lost = JOB | {"target": "pve9", "state": "error: no such node", "fail_count": 3, "last_sync": None}
    row = table(lambda told: told["pve1"]["jobs"].update({"100-7": lost}))["replication"]
    assert row["ok"] and "pvesr delete 100-7 --force 1" in row["seen"]


# ---- a bad value is the error of its node, and of that alone -----------------------------------------------


NETWORK = {"10.66.0.0/24": {"used_by": "migration", "addresses": ["198.51.100.10"]}}
PROBLEM = {"code": "datacenter-network-none", "severity": "error", "text": "x", "data": {}, "remedy": "y"}


def told_by(node):
    """Everything that a real node tells."""
    told = exit_facts(node)
    told["jobs"] = {"100-0": {"next_sync": None, "duration_s": 2.5} | exit_facts("pve1")["jobs"]["100-0"]}
    told["migration"] |= {
        "networks": NETWORK,
        "problems": [PROBLEM],
        "set": {"migration": {"type": "secure"}},
    }
    told["certificates"] |= {"node": node, "address": ADDRESSES[node], "certificate": None, "damaged": ""}
    told["certificates"]["faults"] = ["it ended"]
    told["ha"]["status"] |= {"quorate": True, "lrms": {}, "resource_mode": None}
    told["problems"] = {"jobs": "x"}
    return told


def rows(told):
    """The items, from the answers of two nodes."""
    observed = Cluster({node: Node(node, {}) for node in ADDRESSES})
    events = {node: {"return": value} for node, value in told.items()}
    returned = phases.values(list(ADDRESSES), copy.deepcopy(events))
    observed = checklist.attach(observed, *returned)
    seen = checklist.checklist(as_cluster(observed, LAYOUT), EXIT_ITEMS)
    return observed, {
        row["item"]: [text for text in row["seen"].split("; ") if text.startswith("pve1: ")] for row in seen
    }


def test_what_a_real_node_tells_passes_unchanged():
    for node in ADDRESSES:
        assert response_schemas.shaped(response_schemas.EXIT, told_by(node)) == told_by(
            node
        ) and response_schemas.shaped(response_schemas.EXIT, exit_facts(node))


@pytest.mark.parametrize("part", [None, *sorted(told_by("pve2"))])
@pytest.mark.slow
def test_no_changed_value_is_a_traceback_and_none_costs_another_node(part):
    told = {node: told_by(node) for node in ADDRESSES}
    good = rows(told)[1]
    for path in places(told["pve2"]):
        for value in VALUES if (path[0] if path else None) == part else ():
            observed, now = rows(told | {"pve2": changed(told["pve2"], path, value)})
            assert observed.answered["pve1"].exit == told["pve1"], (path, value)
            if path[:2] == ("certificates", "host_key"):
                now["known hosts"] = good["known hosts"]  # a key is compared with the one that its node has
            assert now == good, (path, value)


def test_a_bad_value_is_named_with_its_place_for_every_item_of_that_node():
    told = {node: exit_facts(node) for node in ADDRESSES}
    told["pve2"]["jobs"] = {"100-0": 5}
    observed = Cluster({node: Node(node, {}) for node in ADDRESSES})
    observed = checklist.attach(observed, told, {})
    for row in checklist.checklist(as_cluster(observed, LAYOUT), EXIT_ITEMS):
        assert row["seen"] == "pve2: its answer cannot be used: jobs.100-0: 5; allowed: a mapping", row


def test_an_error_without_a_text_and_an_ssh_without_an_address_are_told():
    told = {node: exit_facts(node) for node in ADDRESSES}
    told["pve1"]["jobs"]["100-0"]["state"] = " "
    told["pve2"]["ssh"]["pve1"]["connection"] = None
    observed = Cluster({node: Node(node, {}) for node in ADDRESSES})
    observed = checklist.attach(observed, told, {})
    items = {
        row["item"]: row["seen"] for row in checklist.checklist(as_cluster(observed, LAYOUT), EXIT_ITEMS)
    }
    assert items["replication"] == f"pve1: job 100-0 to pve2: {format_message('answer/no-text')}"
    assert items["PVE's ssh"] == "pve2: to pve1 arrives at None, not at 198.51.100.10"


@pytest.mark.parametrize("disks", [1, 20])
def test_a_long_error_of_a_job_keeps_its_address_and_its_cause(disks):
    options = "-o 'BatchMode=yes' -o 'HostKeyAlias=pve2' -o 'GlobalKnownHostsFile=none'"
    options += " -o 'UserKnownHostsFile=/etc/pve/nodes/pve2/ssh_known_hosts'"
    remote = f"pvesr prepare-local-job 100-0 --scan tank{' tank:vm-100-disk-0' * disks}"
    error = f"command '/usr/bin/ssh -e none {options} root@10.66.0.2 -- {remote}' failed: exit code 255"

    def change(told):
        told["pve1"]["jobs"]["100-0"] |= {"fail_count": 1, "state": error}

    seen = table(change)["replication"]["seen"]
    assert "ssh root@10.66.0.2" in seen and "failed: exit code 255" in seen and len(seen) < 260
