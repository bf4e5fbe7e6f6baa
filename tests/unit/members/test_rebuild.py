"""A rebuild, cut off at every point and called again, against nodes that keep what was done to them."""

import pytest
from pve_corosync import conf
from pve_corosync.members import device
from pve_corosync.members import rebuild as rebuilds
from pve_corosync.members.join import check_join, half_joined, old_entry
from pve_corosync.members.procedure import Stopped
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Member
from pve_corosync.run.request import Request

from tests.support.clusters import as_cluster
from tests.support.joining_cluster import CLUSTERS, VOTES, Cut, Joining, rebuild
from tests.support.simulated_cluster import pillar
from tests.support.simulation import address


def check(ports):
    row = conf.parse(ports.file()).nodes()[ports.node]
    assert ports.whole()
    assert row["nodeid"] == ports.ids[ports.node]
    return row["votes"]


def count(kind):
    ports = Joining(kind)
    report = rebuild(ports)
    assert report["result"] == "rebuilt", report
    assert check(ports) == VOTES
    return ports.effects


@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_rebuilt_node_keeps_its_id_and_its_votes(kind):
    ports = Joining(kind)
    assert rebuild(ports, test=True)["result"] == "test" and ports.effects == 0
    assert rebuild(ports)["result"] == "rebuilt"
    assert check(ports) == VOTES
    (call,) = [kwarg for function, _, kwarg in ports.calls if function == "pvecm.add"]
    given = {key: call.get(key) for key in ("nodeid", "votes")}
    wanted = {"nodeid": ports.ids[ports.node], "votes": VOTES}
    assert given == (dict.fromkeys(wanted) if kind.startswith("quorum") else wanted), "the entry keeps them"
    assert rebuild(ports)["result"] == "already"


@pytest.mark.parametrize("kind", CLUSTERS)
def test_cut_off_at_any_point_the_same_command_brings_the_node_back(kind):
    """Also if the second one is cut off too."""
    last = count(kind)
    for first in range(last):
        for second in (None, first * 5 % last):
            ports = Joining(kind)
            ports.cut = first
            with pytest.raises(Cut):
                rebuild(ports)
            ports.effects, ports.cut = 0, second
            try:
                report = rebuild(ports)
            except Cut:
                ports.cut = None
                report = rebuild(ports)
            assert report["result"] in ("rebuilt", "already"), (first, second, report)
            check(ports)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_at_any_point_an_operators_command_goes_first_and_the_rebuild_is_gone_on_with(kind):
    given_way = 0
    for called in range(count(kind)):
        ports = Joining(kind)
        ports.called_at = called
        report = rebuild(ports)
        if report["result"] == "failed":
            given_way += 1
            assert format_message("gives-way/before", text="") in report["findings"][0]["text"], report
        ports.called_at = 1e9
        assert rebuild(ports)["result"] in ("rebuilt", "already"), called
        check(ports)
    assert given_way > 3


@pytest.mark.parametrize("kind", CLUSTERS)
def test_what_pvecm_could_not_do_after_the_join_is_done_by_the_same_run(kind):
    """
    Corosync is quorate before pmxcfs of a member is back in its group: what pvecm writes then is lost.
    """
    ports = Joining(kind)
    ports.complains = "generate new node certificate: X509_check_private_key:key values mismatch"
    report = rebuild(ports)
    assert (report["result"], report["retcode"]) == ("rebuilt", 0), report
    assert check(ports) == VOTES
    rows = [(row["ok"], row["text"]) for row in report["done"]]
    (bad,) = [place for place, (ok, _) in enumerate(rows) if not ok]
    links = [f"0: {address('vrack', ports.ids[ports.node])}"]
    assert rows[bad][1] == format_message(
        "join", node=ports.node, member="pve1", host="10.66.0.1", links=links
    )
    assert rows[bad + 1][1] == format_message("join/resume", node=ports.node)


def test_the_outcome_of_a_step_whose_answer_got_lost_is_asked_for():
    ports = Joining("no quorum")
    ports.lost_answers = {("pve1", 1, "")}
    assert rebuild(ports)["result"] == "rebuilt" and ports.whole()
    steps = [call for call in ports.calls if call[0] == "corosync.step"]
    assert len(steps) == 2, "none was done twice"


@pytest.mark.parametrize("kind", ["no quorum, two fresh", "quorum, two fresh"])
def test_of_two_fresh_nodes_one_joins_and_the_other_one_is_named(kind):
    ports = Joining(kind)
    for result in ("rebuilt", "already"):
        report = rebuild(ports)
        (item,) = [item for item in report["findings"] if item["code"] == "alone-not-member"]
        assert (report["result"], report["retcode"]) == (result, 0)
        assert (item["severity"], item["data"]) == ("warning", {"node": "pve3"})
    ports.node, ports.fresh = "pve3", []
    assert rebuild(ports)["result"] == "rebuilt" and ports.whole()


def test_a_node_that_would_not_come_back_from_a_reboot_is_rebuilt_with_a_warning():
    ports = Joining("quorum")
    units = {"corosync": "enabled", "pve-cluster": "enabled", "networking": "disabled"}
    ports.sim.daemons[ports.node].next_boot = {"units": units}
    report = rebuild(ports)
    assert report["result"] == "rebuilt"
    assert [row["item"] for row in report["checklist"] if not row["ok"]] == ["next start"]
    (warning,) = [row for row in report["findings"] if row["code"] == "check-by-hand"]
    assert warning["remedy"] == f"salt {ports.node} service.enable networking"


def test_a_join_with_another_id_is_not_gone_on_with():
    ports = Joining("quorum")
    ports.complains = "the cluster file gives pve2 the id 9, wanted 4"
    add = ports.pvecm_add

    def other(name, **kwarg):
        try:
            return add(name, **kwarg)
        finally:
            for daemon in ports.sim.daemons.values():
                daemon.cluster = daemon.cluster.replace("nodeid: 4", "nodeid: 9")

    ports.pvecm_add = other
    report = rebuild(ports)
    assert report["result"] == "failed" and "pvecm.resume" not in [call[0] for call in ports.calls], report


def test_a_rebuild_that_fails_tells_that_a_dead_run_left_ha_released():
    ports = Joining("quorum")
    entry = {"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA again"}
    ports.undo = {"pve1": {"txn": "7", "since": 1.0, "undo": [entry]}}
    assert "ha-left-released" not in [item["code"] for item in rebuild(ports)["findings"]]
    again = Joining("quorum")
    again.undo, again.returns = ports.undo, {("pvecm.admit", "pve1"): "disk full"}
    report = rebuild(again)
    assert report["result"] == "failed"
    assert "ha-left-released" in [item["code"] for item in report["findings"]]


def test_a_key_of_the_old_disk_is_named_with_the_command_that_takes_it_out():
    ports = Joining("quorum")
    report = rebuild(ports)
    (item,) = [item for item in report["findings"] if item["code"] == "rebuild-old-key"]
    assert (report["retcode"], item["severity"]) == (0, "warning")
    assert item["data"]["file"] == "authorized_keys"
    assert item["remedy"].endswith("salt pve1 pvecm.drop_key SHA256:old")
    ports = Joining("quorum")
    ports.returns["pvecm.old_keys", "pve1"] = "ERROR: /etc/pve did not answer"
    report = rebuild(ports)
    (item,) = [item for item in report["findings"] if item["code"] == "rebuild-old-key"]
    assert report["result"] == "rebuilt" and "file" not in item["data"]


def test_the_lock_of_a_rebuild_that_was_killed_is_taken_over_and_that_of_another_master_is_not():
    ports = Joining("no quorum")
    ports.busy = {"pve1": "7"}
    report = rebuild(ports)
    assert report["result"] == "refused" and ports.busy == {"pve1": "7"} and ports.effects == 0
    assert [item["code"] for item in report["findings"] if item["severity"] == "error"] == ["run-busy"]
    ports.over = frozenset({"7"})
    assert rebuild(ports, test=True)["result"] == "test" and ports.busy == {"pve1": "7"}
    report = rebuild(ports)
    assert report["result"] == "rebuilt" and ports.busy == {}
    assert "run-dead" in [item["code"] for item in report["findings"]]


def test_an_entry_with_another_id_or_address_is_taken_out_first():
    ports = Joining("quorum")
    layout = Request(pillar(ports.ids)).layout
    seen, links = ports.gather()[0], {0: address("vrack", 4)}
    assert old_entry(layout, "pve2", as_cluster(seen), links) == "keep"
    assert old_entry(layout, "pve2", as_cluster(seen), {0: "10.66.0.99"}) == "delnode"
    layout.nodes["pve2"] = Member(2, "pve2")
    assert old_entry(layout, "pve2", as_cluster(seen), links) == "delnode"


def test_a_node_with_another_key_or_another_file_is_not_half_joined():
    ports = Joining("quorum")
    ports.cut = 5
    with pytest.raises(Cut):
        rebuild(ports)
    ports.cut = None
    seen, empty = ports.gather()[0].to_dict(), ports.pvecm_joinable("pve2")
    assert seen["nodes"]["pve2"]["authkey"] and half_joined("pve2", as_cluster(seen), empty)
    assert not half_joined("pve2", as_cluster(seen), empty | {"half": False})
    seen["nodes"]["pve2"]["authkey"] = {"sha256": "other"}
    assert not half_joined("pve2", as_cluster(seen), empty)
    found = check_join(Request(pillar(ports.ids)).layout, "pve2", as_cluster(seen), empty)
    assert [item["code"] for item in found] == ["rebuild-not-empty"]
    assert "rm -f /etc/corosync/corosync.conf" in found[0]["remedy"], "the commands, not only advice"


def test_an_id_that_another_node_has_is_refused():
    ports = Joining("quorum")
    layout = Request(pillar(ports.ids)).layout
    layout.nodes["pve2"] = Member(5, "pve2")
    found = check_join(layout, "pve2", as_cluster(ports.gather()[0]), {"reasons": [], "half": False})
    assert [item["code"] for item in found] == ["rebuild-nodeid"] and "pve5" in found[0]["text"]


def test_a_node_that_is_no_node_is_named():
    ports = Joining("quorum")
    ports.node = "pve9"
    report = rebuild(ports)
    assert report["result"] == "refused" and report["findings"][0]["code"] == "rebuild-unknown"


@pytest.mark.parametrize("target", ["pve2", "pve5"])
def test_only_replication_to_the_node_is_left_to_its_schedule(target):
    ports, good = Joining("quorum"), {"enabled": True, "state": "OK", "fail_count": 0, "last_sync": "x"}
    bad = good | {"state": "boom", "fail_count": 1, "target": target}
    ports.jobs["pve1"] = {"100-0": bad, "101-0": good | {"target": "pve5"}}
    report = rebuild(ports)
    found = [item for item in report["findings"] if item["code"] == "rebuild-replication"]
    if target != ports.node:
        assert (report["result"], found) == ("failed", [])
        return
    assert report["result"] == "rebuilt" and found[0]["severity"] == "warning"
    assert "100-0" in found[0]["text"] and "101-0" not in found[0]["text"]


@pytest.mark.parametrize("dead", [False, True])
def test_a_rebuilt_node_takes_part_in_the_quorum_device_and_a_dead_arbiter_undoes_no_join(dead, monkeypatch):
    asked = []

    def equip(_work, node, wanted):
        asked.append((node, wanted["minion"]))
        if dead:
            raise Stopped("arbiter does not answer")

    monkeypatch.setattr(device, "equip", equip)
    monkeypatch.setattr("pve_corosync.members.rebuild.with_device", lambda there: ["pve1"])
    ports = Joining("quorum")
    report = rebuild(ports, device={"host": "192.0.2.7", "minion": "arbiter"})
    assert report["result"] == "rebuilt" and asked == [(ports.node, "arbiter")], report
    assert [item["code"] for item in report["findings"] if "device" in item["code"]] == [
        "rebuild-qdevice"
    ] * dead


@pytest.mark.parametrize(("kind", "new"), [("quorum", True), ("no quorum", False)])
def test_a_number_of_votes_in_the_file_does_not_outlast_a_join(kind, new):
    """votequorum reads it in place of the nodelist: a new node's vote would not count at the next start, and
    without an old one the others would go on waiting for its vote."""
    ports = Joining(kind)
    for name, daemon in ports.sim.daemons.items():
        if name == ports.node:
            continue
        doc = conf.parse(daemon.local)
        if new:
            doc.remove_node(ports.node)
        doc.set("quorum.expected_votes", 3)
        daemon.start(doc.text)
        daemon.cluster = doc.text
    assert rebuild(ports)["result"] == "rebuilt"
    assert "expected_votes" not in ports.file()
    assert check(ports) == (1 if new else VOTES)


def test_a_node_joins_the_derived_layout_that_the_others_have_noted():
    ports = Joining("quorum")
    note = {"format": 1, "cluster": "prod", "layout": "avoid-public", "wanted": "nominal", "version": 5}
    ports.reached["pve1"] = note | {"by": "root", "run": "1", "time": 1.0, "since": 1.0}
    assert rebuilds.rebuild(ports.request, ports, ports.node, test=True)["layout"] == "avoid-public"
