"""Names, address, certificate and services of a node, as highstate holds them."""

import json

import pytest
from pve_corosync.cluster.layouts.pinned_layout import build_record
from pve_corosync.pillar.config import load_config
from pve_corosync.plan import phases

from tests.support.builders.node_certificates import KEY, certificate
from tests.support.fakes._pve_world import put
from tests.support.fakes._two_nodes import Pair

pytestmark = [pytest.mark.slow, pytest.mark.releases]


@pytest.fixture
def pair(tmp_path, monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    pair = Pair(tmp_path, monkeypatch)
    node = pair.one
    names = ("corosync", "pve_cluster", "pve_firewall", "pvestatd", "pvedaemon", "pveproxy")
    node.units(**dict.fromkeys(names, "active"))
    node.tool("getent", "echo 198.51.100.10 STREAM $2")
    node.file("etc/ssh/ssh_host_rsa_key.pub", f"{KEY} root@pve1\n")
    node.file("etc/pve/nodes/pve1/ssh_known_hosts", f"pve1 {KEY}")
    node.file("etc/pve/nodes/pve1/pve-ssl.pem", certificate("localhost", "10.66.0.1", "pve1"))
    node.file("forced.pem", certificate("localhost", "198.51.100.10", "pve1"))
    node.tool("pvecm", 'cp "$WORLD/root/forced.pem" "$WORLD/root/etc/pve/nodes/pve1/pve-ssl.pem"')
    pair.pillar["layout"] = "degraded"
    return pair


def due(monkeypatch, text):
    monkeypatch.setattr(phases, "services_due", lambda *units: text)


@pytest.fixture
def refreshed(pair):
    """The services that were restarted or reloaded: the hook of the units tells."""
    path = pair.one.bin.parent / "refreshed"
    pair.one.hook("on-start", 'echo "$1" >>"$WORLD/refreshed"')
    return lambda: path.read_text().split() if path.exists() else []


def test_the_move_is_told_before_done_once_and_then_held(pair, refreshed):
    tested = pair.state("pve_node.primary", "names", test=True)
    assert tested["result"] is None and set(tested["changes"]) == {"hosts", "firewall", "members"}, tested
    assert refreshed() == []
    done = pair.state("pve_node.primary", "names")
    assert done["result"] is True and done["changes"] == tested["changes"], done
    assert refreshed() == ["pve-firewall"]
    again = pair.state("pve_node.primary", "names")
    assert (again["result"], again["changes"]) == (True, {}), again


@pytest.mark.nightly
def test_replication_follows_from_its_network_and_comes_back(pair, refreshed):
    pair.pillar["layout"] = "nominal"
    pinned = "replication: secure,network=10.66.0.0/24\n"
    config = pair.one.file("etc/pve/datacenter.cfg", pinned)
    ret = pair.state("pve_node.primary", "names", layout="nominal")
    assert config.read_text() == pinned and "datacenter" not in ret["changes"], ret
    tested = pair.state("pve_node.primary", "names", layout="degraded", test=True)
    assert "datacenter" in tested["changes"] and config.read_text() == pinned
    ret = pair.state("pve_node.primary", "names", layout="degraded")
    assert "datacenter" in ret["changes"] and config.read_text() == "replication: secure\n", ret
    assert pair.state("pve_node.primary", "names", layout="degraded")["changes"] == {}
    pair.one.tool("getent", "echo 10.66.0.1 STREAM $2")
    assert pair.state("pve_node.primary", "names", layout="nominal")["result"] is True
    assert config.read_text() == pinned


def test_a_datacenter_cfg_that_cannot_be_written_does_not_hide_what_was_changed(pair, refreshed):
    pair.pillar["layout"] = "nominal"
    pair.one.file("etc/pve/datacenter.cfg", "replication: secure,network=10.66.0.0/24\n")
    pair.one.file("etc/pve/priv/lock/file-datacenter_cfg", "")
    ret = pair.state("pve_node.primary", "names", layout="degraded")
    assert ret["result"] is False and "file-datacenter_cfg" in ret["comment"], ret
    assert set(ret["changes"]) == {"hosts", "firewall", "members"}


def test_services_that_an_earlier_run_left_are_refreshed(pair, refreshed, monkeypatch):
    pair.state("pve_node.primary", "names")
    seen = refreshed()
    due(monkeypatch, "pve-firewall runs since before")
    tested = pair.state("pve_node.primary", "names", test=True)
    assert tested["result"] is None and set(tested["changes"]) == {"services"} and refreshed() == seen
    done = pair.state("pve_node.primary", "names")
    assert done["result"] is True and done["changes"] == tested["changes"], done
    assert "pve-cluster" not in refreshed()[len(seen) :] and "pve-firewall" in refreshed()[len(seen) :]


def test_services_that_cannot_be_refreshed_fail_the_state(pair, refreshed, monkeypatch):
    (pair.one.bin.parent / "reload-or-restart-fails").write_text("it is masked\n")
    ret = pair.state("pve_node.primary", "names")
    assert ret["result"] is False and set(ret["changes"]) == {"hosts", "firewall", "members"}, ret
    assert "pve-firewall: it is masked" in ret["comment"]
    due(monkeypatch, "pve-firewall runs since before")
    ret = pair.state("pve_node.primary", "names")
    assert (ret["result"], ret["changes"]) == (False, {}) and "it is masked" in ret["comment"], ret


def test_an_address_that_does_not_arrive_does_not_hide_the_changed_names(pair, monkeypatch):
    monkeypatch.setattr("pve_corosync.run.publication.LIMIT_S", 0)
    pair.one.tool("perl", "echo Connection refused >&2; exit 111")
    told = pair.call("pve_node.hold_primary")
    assert set(told["changes"]) == {"hosts", "firewall"} and "Connection refused" in told["failed"]
    assert pair.context["retcode"] == 1
    assert "198.51.100.10 pve1" in (pair.one.root / "etc/hosts").read_text()
    put(pair.one.root / "etc/hosts", "127.0.0.1 localhost\n10.66.0.1 pve1\n10.66.0.2 pve2\n")
    ret = pair.state("pve_node.primary", "names")
    assert ret["result"] is False and set(ret["changes"]) == {"hosts"}, ret


@pytest.mark.nightly
def test_a_certificate_for_the_address_to_come_is_told_before_and_loaded(pair, refreshed):
    pair.pillar["certificates"] = "renew"
    tested = pair.state("pve_node.trusted", "keys", test=True)
    assert tested["result"] is None and "198.51.100.10 is not among" in tested["comment"], tested
    pair.state("pve_node.primary", "names")
    seen = refreshed()
    done = pair.state("pve_node.trusted", "keys")
    assert done["result"] is True and set(done["changes"]) == {"problems", "fingerprint", "services"}, done
    assert {key: done["changes"][key] for key in tested["changes"]} == tested["changes"]
    assert refreshed()[len(seen) :] == ["pve-firewall"], "no pveproxy listens"
    again = pair.state("pve_node.trusted", "keys")
    assert (again["result"], again["changes"]) == (True, {}), again


def test_a_certificate_that_was_not_loaded_is_loaded_by_the_next_run(pair, refreshed):
    pair.pillar["certificates"] = "renew"
    pair.state("pve_node.primary", "names")
    fails = pair.one.bin.parent / "reload-or-restart-fails"
    fails.write_text("it is masked\n")
    ret = pair.state("pve_node.trusted", "keys")
    assert ret["result"] is False and "fingerprint" in ret["changes"], ret
    fails.unlink()
    seen = refreshed()
    assert pair.state("pve_node.trusted", "keys", test=True)["result"] is None
    ret = pair.state("pve_node.trusted", "keys")
    assert ret["result"] is True and set(ret["changes"]) == {"services"}, ret
    assert refreshed()[len(seen) :]
    assert pair.state("pve_node.trusted", "keys")["changes"] == {}


def run_both_states(pair):
    """Apply the two states as one highstate does, and return their results."""
    return [pair.state(f"pve_node.{function}", "id") for function in ("primary", "trusted")]


def test_both_states_together_reload_only_the_firewall_and_keep_the_certificate(pair, refreshed):
    assert [ret["result"] for ret in run_both_states(pair)] == [True, True]
    assert refreshed() == ["pve-firewall"] and pair.one.calls("pvecm") == []
    assert [ret["changes"] for ret in run_both_states(pair)] == [{}, {}]


@pytest.mark.nightly
def test_a_renewal_that_fails_does_not_cost_the_names_their_reload(pair, refreshed):
    pair.pillar["certificates"] = "renew"
    pair.one.tool("pvecm", "exit 1")
    assert [ret["result"] for ret in run_both_states(pair)] == [True, False]
    assert refreshed().count("pve-firewall") == 1


@pytest.fixture
def missed(pair):
    """pve1 was off while a failover, which changed no link, took migration off its network."""
    pair.pillar["layout"] = "nominal"
    bulk = {"pve1": "10.77.0.1", "pve2": "10.77.0.2"}
    for name, address in bulk.items():
        pair.pillar["nodes"][name]["addresses"]["bulk"] = address
    pair.one.tool("getent", "echo 10.66.0.1 STREAM $2")
    config = pair.one.file("etc/pve/datacenter.cfg", "migration: secure,network=10.77.0.0/24\n")
    pair.call("pve_node.data_network", "avoid-bulk", "nominal", [*bulk.values()])
    for node, layout, time in ((pair.one, "nominal", 1), (pair.two, "avoid-bulk", 2)):
        record = build_record(load_config(pair.pillar), layout, 5, "root", f"run{time}", None)
        node.file("var/lib/pve-corosync/reached.json", json.dumps(record | {"since": time, "time": time}))
    return config


def test_a_node_that_missed_a_failover_goes_by_the_record_of_the_others(pair, missed):
    ret = pair.state("pve_node.primary", "names")
    assert (ret["result"], ret["changes"], missed.read_text()) == (True, {}, "migration: secure\n"), ret


def test_a_node_that_cannot_ask_the_others_moves_nothing(pair, missed, monkeypatch):
    monkeypatch.setattr("pve_corosync.highstate.enforced_layout.ASK_AFTER_S", (0, 0.1))
    pair.deaf.touch()
    ret = pair.state("pve_node.primary", "names")
    assert (ret["result"], ret["changes"], missed.read_text()) == (False, {}, "migration: secure\n"), ret
