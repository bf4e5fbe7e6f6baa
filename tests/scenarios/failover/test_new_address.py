"""The node names move by a call to the running pmxcfs, whose effect is read back on every online node."""

import math

import pytest
from pve_corosync.node.subprocesses import Result
from pve_corosync.run.publication import LIMIT_S, PUBLISH

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.salt_ssh import type_over_ssh
from tests.support.simulator.simulated_minion import PeerSsh

pytestmark = pytest.mark.slow

FAILBACK = "corosync.apply nominal names=True"


def fail_back_by_highstate(site):
    site.pillar["failback"] = "auto"
    states = [state for name in site.nodes for state in site.world.highstate(name).values()]
    failed = [state["comment"] for state in states if not state["result"]]
    return {"retcode": len(failed), "findings": failed}


def fail_back_over_ssh(site):
    reports = type_over_ssh(site.world, f"salt-ssh -L {','.join(site.nodes)} {FAILBACK}")
    findings = [item for report in reports for item in report["findings"]]
    return {"retcode": sum(report["retcode"] for report in reports), "findings": findings}


WAYS = {
    "master": lambda site: site.type("salt-run corosync.failback"),
    "console": lambda site: site.type(f"salt-call --local {FAILBACK}", "pve1"),
    "salt-ssh": fail_back_over_ssh,
    "highstate": fail_back_by_highstate,
}


@pytest.fixture
def site():
    """A cluster of three after a failover, which can fail back."""
    with build_site(DESIGNS["guide"], 3) as site:
        assert site.type("salt-run corosync.failover")["retcode"] == 0
        site.backend.sleep(3600)
        yield site


def list_seen_networks(site):
    """Return the networks of all addresses in the ``.members`` of all nodes."""
    rows = [row for name in site.nodes for row in site.sim.members(name)["nodelist"].values()]
    return {site.sim.nets[row["ip"]] for row in rows}


def list_errors(report):
    return [item for item in report["findings"] if item["severity"] == "error"]


@pytest.mark.parametrize("way", WAYS)
def test_lost_broadcasts_are_repeated_although_each_own_file_is_right(site, way):
    site.sim.daemons["pve2"].loses_broadcasts = 5
    assert WAYS[way](site)["retcode"] == 0
    assert list_seen_networks(site) == {"private"}


@pytest.mark.parametrize("way", WAYS)
def test_a_repeated_command_mends_a_broadcast_that_stayed_lost(site, way):
    site.sim.daemons["pve2"].loses_broadcasts = math.inf
    report = WAYS[way](site)
    assert report["retcode"] and "pve2" in str(report["findings"])
    site.sim.daemons["pve2"].loses_broadcasts = 0
    assert WAYS[way](site)["retcode"] == 0
    assert list_seen_networks(site) == {"private"}


@pytest.mark.parametrize("way", WAYS)
def test_a_pmxcfs_that_ignores_the_call_is_restarted_only_by_hand(site, way):
    daemon = site.sim.daemons["pve3"]
    daemon.ignores_address = True
    site.backend.start_task("pve3")
    (task,) = site.backend.list_task_ids("pve3")

    report = WAYS[way](site)

    assert report["retcode"] and site.sim.nets[daemon.published] == "public"
    assert all(text in str(report["findings"]) for text in ("pve3: systemctl restart pve-cluster", task))
    site.sim.publish("pve3", daemon.hosts["pve3"])  # as the restart does
    assert WAYS[way](site)["retcode"] == 0
    assert list_seen_networks(site) == {"private"}


def test_the_wait_ends_after_its_limit_and_names_who_lacks_the_address(site):
    site.sim.daemons["pve2"].loses_broadcasts = math.inf
    start = []
    site.backend.on_publish = lambda: start.append(site.backend.clock)
    stale = [item["data"] for item in list_errors(WAYS["master"](site))]
    assert [(data["node"], data["readers"]) for data in stale] == [("pve1", ["pve2"]), ("pve3", ["pve2"])]
    assert LIMIT_S - 1 <= site.backend.clock - start[0] < LIMIT_S + 10


def test_no_restart_is_advised_for_a_node_that_has_stopped_answering(site):
    publish = site.backend.pve_node_publish_address

    def fall_silent(name, **arguments):
        if name == "pve3":
            site.sim.silent.add(name)
        return publish(name, **arguments)

    site.backend.pve_node_publish_address = fall_silent
    errors = list_errors(WAYS["master"](site))
    assert errors and all(item["code"] == "members-stale" for item in errors)
    assert not any("systemctl" in item["remedy"] for item in errors)


def test_no_restart_is_advised_for_a_node_that_has_begun_to_refuse_its_address(site):
    refusal = "private has failed since Corosync began to send on it"
    site.sim.daemons["pve3"].ignores_address = True
    publish = site.backend.pve_node_publish_address

    def refuse_later(name, **arguments):
        site.backend.returns[PUBLISH, name] = refusal
        return publish(name, **arguments)

    site.backend.pve_node_publish_address = refuse_later
    (error,) = list_errors(WAYS["master"](site))
    assert (error["data"]["node"], error["data"].get("error")) == ("pve3", refusal)
    assert "restart" not in error["remedy"]


def test_a_skipped_node_need_not_confirm(site):
    site.world.power_off("pve3")
    site.world.settle()
    report = site.type("salt-run corosync.failback skip=pve3")
    assert report["retcode"] == 0, report["findings"]
    assert [site.sim.nets[site.sim.daemons[name].published] for name in ("pve1", "pve2")] == ["private"] * 2


def test_a_node_of_an_earlier_release_keeps_its_name_and_the_master_names_the_sync(site):
    site.backend.returns[PUBLISH, "pve3"] = f"'{PUBLISH}' is not available."
    (error,) = list_errors(WAYS["master"](site))
    assert (error["code"], error["data"]["node"]) == ("code-differs", "pve3") and "sync" in error["remedy"]
    assert [site.sim.nets[at] for at in site.backend.published().values()] == ["private", "private", "public"]
    site.backend.returns.clear()
    assert WAYS["master"](site)["retcode"] == 0 and list_seen_networks(site) == {"private"}


def test_a_peer_of_an_earlier_release_keeps_its_name_and_a_console_names_the_sync(site, monkeypatch):
    ask = PeerSsh.ask

    def ask_earlier_release(ssh, name, address, command, *rest):
        assert "corosync.follow_layout" not in command, "that release would restart pve-cluster"
        if name == "pve3" and "corosync.follow_phase" in command:
            return Result(255, "", "'corosync.follow_phase' is not available.", 0.0)
        return ask(ssh, name, address, command, *rest)

    monkeypatch.setattr(PeerSsh, "ask", ask_earlier_release)
    (error,) = list_errors(WAYS["console"](site))
    assert [site.sim.nets[at] for at in site.backend.published().values()] == ["private", "private", "public"]
    assert (error["code"], error["data"]["node"]) == ("code-differs", "pve3") and "sync" in error["remedy"]


def test_the_probe_changes_no_address_and_warns_of_a_pmxcfs_that_would_ignore_one():
    with build_site(DESIGNS["guide"], 3) as site:
        before = site.state()
        site.sim.daemons["pve2"].ignores_address = True
        report = site.type("salt-run corosync.probe")
        warnings = [item["data"] for item in report["findings"] if item["code"] == "address-needs-restart"]
        assert report["retcode"] == 0 and [data["node"] for data in warnings] == ["pve2"]
        assert site.state() == before and not site.backend.due
