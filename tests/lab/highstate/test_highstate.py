"""Highstate, drift and a node by itself, on real daemons."""

import contextlib
import json
import re
import threading

import pytest

from lab.cluster import wait_for
from tests.lab.support.highstates import (
    all_unmet,
    changes,
    highstate,
    layout_state,
    ring_id,
    stays,
    unmet,
    wanted,
)
from tests.lab.support.links import DEGRADED, NOMINAL, PUBLIC, VRACK, addresses, files, version
from tests.lab.support.phases import heal, members, run, typed


def local(lab, node, *words, timeout=400):
    """Run salt-call --local on a node; return (exit code, report)."""
    done = lab.exec(
        node, ["salt-call", "--local", "--retcode-passthrough", "--out=json", *words], timeout=timeout
    )
    return done.returncode, json.loads(done.stdout)["local"]


@contextlib.contextmanager
def filtered(lab, node, source, port):
    """Drop what comes from an address to a UDP port of a node, for the block."""
    chain = "add table inet shut; add chain inet shut in { type filter hook input priority -10; }"
    rule = f"add rule inet shut in ip saddr {source} udp dport {port} drop"
    lab.exec(node, ["nft", f"{chain}; {rule}"], check=True)
    try:
        yield
    finally:
        lab.exec(node, ["nft", "delete", "table", "inet", "shut"], check=True)


@pytest.fixture(autouse=True)
def answering(lab):
    lab.wait_minions()


@pytest.mark.nightly
@pytest.mark.weekly
def test_highstate_on_both_nodes_at_once_changes_the_layout_once(lab):
    """
    One node makes the change for both, once the ports are open; test=True told it before; another highstate
    changes nothing at all.
    """
    before, ring = {node: version(lab, node) for node in lab.nodes}, ring_id(lab, "pve1")
    tested = highstate(lab, "pve*", "test=True", wanted("degraded"))
    with filtered(lab, "pve2", PUBLIC["pve1"], 5405):
        shut = layout_state(highstate(lab, "pve1", wanted("degraded"))["pve1"])
    assert shut["result"] is False and "UDP 5405 from pve1" in shut["comment"], shut
    assert {node: version(lab, node) for node in lab.nodes} == before
    done = highstate(lab, "pve*", wanted("degraded"))
    rows = {node: layout_state(states) for node, states in done.items()}
    assert all(row["result"] is True for row in rows.values()), rows
    changed = [node for node, row in rows.items() if row["changes"]]
    assert len(changed) == 1, rows
    assert layout_state(tested[changed[0]])["changes"] == rows[changed[0]]["changes"]
    assert all_unmet(done) == {}
    assert ring_id(lab, "pve1") == ring, "no membership was lost on the way"
    assert addresses(lab) == DEGRADED
    assert members(lab, "pve1") == members(lab, "pve2") == {node: PUBLIC[node] for node in lab.nodes}, (
        "as after the orchestration of the story"
    )

    after = {node: version(lab, node) for node in lab.nodes}
    again = highstate(lab, "pve*", wanted("degraded"))
    assert {key for states in again.values() for key, row in states.items() if row["changes"]} == set(), again
    assert {node: version(lab, node) for node in lab.nodes} == after

    # the pillar names the old layout again: it was no failover
    assert all_unmet(highstate(lab)) == {}
    assert addresses(lab) == NOMINAL and ring_id(lab, "pve1") == ring
    assert members(lab, "pve1") == {node: VRACK[node] for node in lab.nodes}


@pytest.mark.nightly
def test_a_highstate_that_is_killed_in_the_middle_is_finished_by_the_other_nodes(lab):
    """The lock of the dead holder ends by itself; the other highstate plans from what is there."""
    first = version(lab, "pve1")
    script = (
        f"salt-call state.apply '{wanted('degraded')}' & P=$!; for i in $(seq 1 900); do sleep 0.1; "
        f"[ $(sed -n 's/^ *config_version: *//p' /etc/corosync/corosync.conf) -gt {first} ] && break; done; "
        "kill -9 $P; wait $P"
    )
    results = {}
    killed = threading.Thread(
        target=lambda: results.update(pve1=lab.exec("pve1", ["bash", "-c", script], timeout=120))
    )
    killed.start()
    wait_for(
        lambda: lab.exec("pve1", ["test", "-d", "/etc/pve/priv/lock/pve-corosync"]).returncode == 0,
        90,
        what="pve1 to take the lock",
    )
    waiting = threading.Thread(
        target=lambda: results.update(highstate(lab, "pve2", wanted("degraded"), timeout=400))
    )
    waiting.start()
    killed.join()
    assert results["pve1"].returncode == 137
    reached = lab.read("pve1", "/etc/pve/corosync.conf").split("config_version: ")[1].split()[0]
    assert first < int(reached) < first + 4, "it was killed in the middle"
    waiting.join()
    row = layout_state(results["pve2"])
    assert row["result"] is True and row["changes"], row
    assert len(files(lab)) == 1 and all(map(lab.healthy, lab.nodes))
    rows = highstate(lab, "pve1", wanted("degraded"))["pve1"]
    assert unmet(rows) == {}
    assert not layout_state(rows)["changes"]


def bump(lab):
    """Raise the version, so that there can be an older one; return the text."""
    path, first = "/etc/pve/corosync.conf", version(lab, "pve1")
    text = lab.read("pve1", path).replace(f"config_version: {first}", f"config_version: {first + 1}")
    lab.write("pve1", f"{path}.new", text)
    lab.exec("pve1", ["mv", f"{path}.new", path], check=True)
    wait_for(lambda: {version(lab, node) for node in lab.nodes} == {first + 1}, 15, what="the new version")
    assert files(lab) == {text}
    return text


def older(text):
    return re.sub(r"(config_version: )(\d+)", lambda found: f"{found[1]}{int(found[2]) - 1}", text)


@pytest.mark.nightly
def test_what_drifted_on_a_node_is_put_right_by_a_highstate(lab):
    """Other bytes on another node; then what someone wrote into a newer file there, key and names here."""
    path = "/etc/corosync/corosync.conf"
    text, ring = bump(lab), ring_id(lab, "pve1")
    lab.write("pve2", path, f"# by hand\n{text}")
    tested = layout_state(highstate(lab, "pve1", "test=True")["pve1"])
    assert tested["result"] is None and tested["changes"], tested
    done = layout_state(highstate(lab, "pve1")["pve1"])
    assert done["result"] is True and done["changes"] == tested["changes"], done
    assert len(files(lab)) == 1
    assert len({version(lab, name) for name in lab.nodes}) == 1
    assert ring_id(lab, "pve1") == ring

    # no daemon runs it: encryption and token stay
    text = re.sub(r"config_version: \d+", "config_version: 80", lab.read("pve1", path))
    text = text.replace("totem {\n", "totem {\n  token: 9000\n").replace("secauth: on", "secauth: off")
    assert text.count("token: 9000") == 1 and "secauth: off" in text
    lab.write("pve2", path, text)
    key, hosts = "/etc/corosync/authkey", lab.read("pve1", "/etc/hosts")
    lab.exec("pve1", ["chmod", "0644", key], check=True)
    lab.write("pve1", "/etc/hosts", hosts.replace(VRACK["pve2"], PUBLIC["pve2"]))
    states = highstate(lab, "pve1")["pve1"]
    assert unmet(states) == {}
    assert {"authkey_managed", "primary", "ring_layout"} == {
        name.split("_|-")[-1] for name in changes(states)
    }
    for name in (path, "/etc/pve/corosync.conf"):
        now = lab.read("pve1", name)
        assert "9000" not in now and "secauth: on" in now, now
    for node in lab.nodes:
        said = lab.exec(node, ["corosync-cmapctl", "-g", "runtime.config.totem.token"], check=True).stdout
        assert "9000" not in said
    assert lab.exec("pve1", ["stat", "-c", "%a %U:%G", key]).stdout.strip() == "400 root:root"
    assert lab.read("pve1", "/etc/hosts") == hosts
    assert len(files(lab)) == 1 and all(map(lab.healthy, lab.nodes))


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_stopped_node_is_started_with_the_newer_file_of_the_other(lab):
    """From the other side it is reported; on the node itself it is repaired, also where nobody is quorate."""
    path = "/etc/corosync/corosync.conf"
    text = bump(lab)
    lab.exec("pve2", ["systemctl", "stop", "corosync"], check=True)
    lab.write(
        "pve2", path, re.sub(r"(config_version: )(\d+)", lambda old: f"{old[1]}{int(old[2]) - 1}", text)
    )
    wait_for(lambda: not lab.quorate("pve1"), 30, what="pve1 to lose quorum")
    row = layout_state(highstate(lab, "pve1")["pve1"])
    assert row["result"] is False and "corosync.apply" in row["comment"], row
    tested = layout_state(highstate(lab, "pve2", "test=True")["pve2"])
    assert tested["result"] is None and tested["changes"], tested
    assert lab.exec("pve2", ["systemctl", "is-active", "-q", "corosync"]).returncode != 0
    done = layout_state(highstate(lab, "pve2")["pve2"])
    assert done["result"] is True and done["changes"] == tested["changes"], done
    assert all(map(lab.healthy, lab.nodes)) and files(lab) == {text}


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_node_alone_does_its_part_and_the_last_one_finishes(lab):
    """
    No master, no sight of each other by ssh: pve1 adds a link, pve2 does so too and takes both to the layout.
    The pillar is the one that each has kept. Highstate then finishes the failover on both.
    """
    run(lab, "corosync.status")
    lab.exec("master", ["systemctl", "stop", "salt-master"], check=True)
    try:
        lab.cut("vrack")
        wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 30, what="both nodes to lose quorum")
        before = files(lab)
        single = ["state.single", "corosync.ring_layout", "name=links of the cluster", "layout=degraded"]
        row = layout_state(local(lab, "pve1", *single)[1])
        assert row["result"] is False and not row["changes"], row
        assert "salt-call --local corosync.failover degraded" in row["comment"], row
        assert files(lab) == before
        _, said = typed(lab, "Master cut off", 1, on="pve1")
        assert "NO QUORUM" in said and said.count("corosync.failover degraded") == 1, said
        code, report = local(lab, "pve1", "corosync.apply", "degraded")
        assert (code, report["result"]) == (1, "refused") and "alone-no-quorum" in [
            f["code"] for f in report["findings"]
        ]
        code, tested = local(lab, "pve1", "corosync.plan", "degraded", "degraded=True")
        code, report = local(lab, "pve1", "corosync.apply", "degraded", "degraded=True", "patience=2")
        assert (code, report["result"]) == (1, "waiting"), report
        assert tested["diffs"] == report["diffs"] and set(report["diffs"]) == {"pve1"}
        code, status = local(lab, "pve1", "corosync.status")
        assert status["matrix"]["pve1"]["pve2"] == {"0": "down", "2": "down"} and status["result"] == "errors"
        _, said = typed(lab, "Master cut off", 0, on="pve2")
        assert "reached, and verified" in said, said
        code, report = local(lab, "pve1", "corosync.apply", "degraded")
        assert (code, report["result"]) == (0, "already"), report
        assert all(map(lab.healthy, lab.nodes)) and len(files(lab)) == 1
        (item,) = [item for item in report["findings"] if item["code"] == "pillar-last"]
        assert "received from the master" in item["text"]
    finally:
        lab.exec("master", ["systemctl", "start", "salt-master"], check=True)
    lab.wait_minions()
    heal(lab)
    stays(lab, "degraded")
    assert addresses(lab) == DEGRADED
    assert members(lab, "pve1") == members(lab, "pve2") == {node: PUBLIC[node] for node in lab.nodes}


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_failover_ends_with_a_changed_layout_in_the_pillar(lab):
    """Until then highstate holds it, whether the network is down or up."""
    lab.cut("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    assert lab.salt_run("corosync.failover", timeout=400).returncode == 0
    stays(lab, "degraded")
    heal(lab)
    stays(lab, "degraded")
    assert all_unmet(highstate(lab, "pve*", wanted("degraded"))) == {}
    assert addresses(lab) == DEGRADED
    assert all_unmet(highstate(lab)) == {}
    assert addresses(lab) == NOMINAL
    assert members(lab, "pve1") == {node: VRACK[node] for node in lab.nodes}
