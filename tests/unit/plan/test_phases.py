"""plan.phases: what follows the links, decided from answers."""

import pytest
from pve_corosync.messages import format_message
from pve_corosync.plan import phases

from tests.support.builders.clusters import as_cluster

LAYOUT = {
    "name": "degraded",
    "cluster_name": "prod",
    "nodes": {"pve2": {"nodeid": 2, "minion": "pve2"}, "pve1": {"nodeid": 1, "minion": "pve1"}},
    "links": {
        0: {
            "network": "public",
            "addresses": {"pve1": "198.51.100.10", "pve2": "203.0.113.20"},
            "options": {},
        }
    },
    "networks": {"public": {"pve1": "198.51.100.10", "pve2": "203.0.113.20"}},
    "primary": "public",
}


def members(**ips):
    return {"nodename": "x", "nodelist": {name: {"id": 1, "online": 1, "ip": ip} for name, ip in ips.items()}}


def observed(pve1, pve2):
    return {
        "nodes": {"pve1": {"pmxcfs": {"members": pve1}}, "pve2": {"pmxcfs": {"members": pve2}}},
        "silent": [],
    }


def test_answers_are_told_from_errors():
    answers = {
        "pve1": {"return": {"changed": True}, "success": True, "retcode": 0},
        "pve2": {"return": "ERROR: 10.0.0.1 is on no interface", "success": False, "retcode": 1},
    }
    good, bad = phases.values(["pve1", "pve2"], answers)
    assert (good, bad) == ({"pve1": {"changed": True}}, {"pve2": "10.0.0.1 is on no interface"})
    assert phases.values(["pve1"], {}) == ({}, {"pve1": format_message("answer/late")})


def test_answers_and_errors_have_no_control_characters():
    answers = {
        "pve1": {"return": {"log": ["a\x1b[2Jb"]}, "success": True, "retcode": 0},
        "pve2": {"return": "Traceback\nERROR: a\x1b]0;title\x07b\x9b", "success": False, "retcode": 1},
    }
    good, bad = phases.values(["pve1", "pve2"], answers)
    assert (good, bad) == ({"pve1": {"log": ["ab"]}}, {"pve2": "ab"})


def test_an_answer_that_is_no_plain_data_is_an_error_of_that_node_alone():
    answers = {"pve1": {"return": {"log": b"x"}}, "pve2": {"return": {"changed": True}}}
    good, bad = phases.values(["pve1", "pve2"], answers)
    assert good == {"pve2": {"changed": True}}
    assert bad == {"pve1": "its answer cannot be used: log: 'bytes'; allowed: plain data"}


def test_a_list_is_an_answer_too():
    answers = {"pve1": {"return": [], "success": True, "retcode": 0}}
    assert phases.values(["pve1"], answers) == ({"pve1": []}, {})


def test_movers_are_the_nodes_whose_own_pmxcfs_has_another_address():
    here = members(pve1="198.51.100.10", pve2="10.66.0.2")
    # pve1 still shows the old address of pve2: that is pve2's to tell
    assert phases.movers(as_cluster(observed(here, members(pve2="203.0.113.20")), LAYOUT)) == []
    assert phases.movers(as_cluster(observed(here, here), LAYOUT)) == ["pve2"]
    old = members(pve1="10.66.0.1", pve2="10.66.0.2")
    assert phases.movers(as_cluster(observed(old, old), LAYOUT)) == ["pve1", "pve2"]
    assert phases.movers(as_cluster(observed(old, old), LAYOUT, skip=["pve1"])) == ["pve2"]
    assert phases.movers(as_cluster(observed(None, here), LAYOUT)) == ["pve1", "pve2"]


def test_host_keys_are_held_against_the_node_itself():
    def told(own, **known):
        return {
            "host_key": {"fingerprint": own},
            "known_hosts": {
                peer: {"present": bool(key), "fingerprints": [key]} for peer, key in known.items()
            },
        }

    good = {"pve1": told("A", pve1="A", pve2="B"), "pve2": told("B", pve1="A", pve2="B")}
    assert phases.host_key_problems(good) == {}
    bad = {"pve1": told("A", pve1="A", pve2="C"), "pve2": told("B", pve1="", pve2="B")}
    assert sorted(phases.host_key_problems(bad)) == [("pve1", "pve2"), ("pve2", "pve1")]


@pytest.mark.parametrize(
    "firewall, cluster, names, due",
    [
        ({"active": True, "since": 5}, {"active": True, "since": 9}, 7, True),
        ({"active": True, "since": 5}, {"active": True, "since": 9}, 4, False),  # an upgrade of pve-cluster
        ({"active": True, "since": 9}, {"active": True, "since": 5}, 4, False),
        ({"active": False, "since": 5}, {"active": True, "since": 9}, 7, False),
        (None, {"active": True, "since": 9}, 7, False),
    ],
)
def test_services_are_due_when_pve_firewall_is_older_than_the_names(firewall, cluster, names, due):
    assert bool(phases.services_due({"pve-firewall": firewall, "pve-cluster": cluster}, names)) is due


def test_a_reload_after_the_last_start_of_pve_cluster_is_a_look():
    units = {"pve-firewall": {"active": True, "since": 5}, "pve-cluster": {"active": True, "since": 9}}
    assert phases.services_due(units, 7, {"pve_cluster": 9}) == ""
    assert phases.services_due(units, 7, {"pve_cluster": 6}) != ""


@pytest.mark.parametrize(
    "firewall, names, address, due",
    [
        (5, 8, "10.0.0.1", False),  # /etc/hosts was edited for another reason
        (5, 2, "10.0.0.9", True),
        (5, 8, "", True),
        (5, 2, "", False),
        (8, 7, "10.0.0.9", False),  # pve-firewall has been restarted since the record
    ],
)
def test_after_another_start_of_pve_cluster_the_addresses_decide_if_known(firewall, names, address, due):
    units = {"pve-firewall": {"active": True, "since": firewall}, "pve-cluster": {"active": True, "since": 9}}
    reload = {"pve_cluster": 6, "pve_firewall": 5, "address": "10.0.0.1"}
    assert bool(phases.services_due(units, names, reload, address)) is due


def job(**more):
    return {
        "target": "pve2",
        "ok": True,
        "error": "",
        "seconds": 2.0,
        "path": {"address": "203.0.113.20", "source": "members", "network": None},
        "probe": {
            "ok": True,
            "connection": {"from": "198.51.100.10", "from_port": 51000, "to": "203.0.113.20"},
        },
        "seen": {"addresses": ["203.0.113.20"], "sockets": []},
        "log": ["a", "end replication job"],
    } | more


PRIMARY = {"pve1": "198.51.100.10", "pve2": "203.0.113.20"}


def test_a_job_that_went_to_the_primary_address_has_no_problem():
    assert phases.job_problems(PRIMARY, job()) == []
    assert phases.job_problems(PRIMARY, job(probe=None)) == []
    row = phases.job_row("pve1", "100-0", job())
    assert (row["data"], row["from"], row["log"]) == (
        "203.0.113.20",
        "198.51.100.10",
        ["end replication job"],
    )


@pytest.mark.parametrize(
    "more, words",
    [
        ({"path": {"address": "10.66.0.2", "source": "members"}}, "goes to 10.66.0.2 (members)"),
        ({"probe": {"connection": {"from": "x", "to": "10.66.0.2"}}}, "at 10.66.0.2, not at 203.0.113.20"),
    ],
)
def test_what_speaks_against_it_is_named(more, words):
    (text,) = phases.job_problems(PRIMARY, job(**more))
    assert words in text


def test_what_is_open_after_a_phase():
    assert phases.after("replicate") == ["replication", "exit checklist"]
    assert phases.after("probe") == []


def test_problems_of_datacenter_cfg_become_findings():
    problem = {
        "code": "datacenter-network-none",
        "severity": "error",
        "text": "datacenter.cfg: the network 192.0.2.0/24 matches nothing",
        "data": {"network": "192.0.2.0/24"},
        "remedy": "take it out",
    }
    (row,) = phases.datacenter_findings({"pve1": {"problems": [problem]}, "pve2": {"problems": []}})
    assert (row["code"], row["data"]["node"]) == ("datacenter-network-none", "pve1")
    assert row["text"].startswith("pve1: datacenter.cfg")
