"""A rebuild, cut off at every point and called again, against nodes that keep what was done to them."""

import pytest
from pve_corosync import conf
from pve_corosync.members import qdevice
from pve_corosync.members import rebuild as rebuilds
from pve_corosync.members.join import check_join, choose_entry_action, is_half_joined
from pve_corosync.members.procedure import Stopped
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.layout import Member
from pve_corosync.plan.request import build_request
from pve_corosync.run.run import Displaced

from tests.support.builders.clusters import as_cluster, as_observed
from tests.support.simulator.joining_cluster import CLUSTERS, VOTES, Cut, Joining, rebuild
from tests.support.simulator.simulated_cluster import pillar
from tests.support.simulator.simulation import address, minion, nodeid


def check(backend):
    row = conf.parse(backend.file()).nodes()[backend.node]
    assert backend.whole()
    assert row["nodeid"] == nodeid(backend.numbers[backend.node])
    return row["votes"]


def count(kind):
    backend = Joining(kind)
    report = rebuild(backend)
    assert report["result"] == "rebuilt", report
    assert check(backend) == VOTES
    return backend.effects


@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_rebuilt_node_keeps_its_id_and_its_votes(kind):
    backend = Joining(kind)
    assert rebuild(backend, test=True)["result"] == "test" and backend.effects == 0
    assert rebuild(backend)["result"] == "rebuilt"
    assert check(backend) == VOTES
    (call,) = [kwarg for function, _, kwarg in backend.calls if function == "pvecm.add"]
    given = {key: call.get(key) for key in ("nodeid", "votes")}
    wanted = {"nodeid": nodeid(backend.numbers[backend.node]), "votes": VOTES}
    assert given == (dict.fromkeys(wanted) if kind.startswith("quorum") else wanted), "the entry keeps them"
    assert rebuild(backend)["result"] == "already"


@pytest.mark.parametrize("kind", CLUSTERS)
@pytest.mark.slow
def test_cut_off_at_any_point_the_same_command_brings_the_node_back(kind):
    """Also if the second one is cut off too."""
    last = count(kind)
    for first in range(last):
        for second in (None, first * 5 % last):
            backend = Joining(kind)
            backend.cut, backend.earlier = first, backend.notes
            with pytest.raises(Cut):
                rebuild(backend)
            backend.effects, backend.cut = 0, second
            try:
                report = rebuild(backend)
            except Cut:
                backend.cut = None
                report = rebuild(backend)
            assert report["result"] in ("rebuilt", "already"), (first, second, report)
            assert check(backend) == VOTES, (first, second)


@pytest.mark.parametrize("kind", CLUSTERS)
@pytest.mark.slow
def test_at_any_point_an_operators_command_goes_first_and_the_rebuild_is_resumed(kind):
    given_way = 0
    for called in range(count(kind)):
        backend = Joining(kind)
        backend.called_at = called
        report = rebuild(backend)
        if report["result"] == "failed":
            given_way += 1
            assert Displaced().finding["text"] in report["findings"][0]["text"], report
        backend.called_at = 1e9
        assert rebuild(backend)["result"] in ("rebuilt", "already"), called
        check(backend)
    assert given_way > 3


@pytest.mark.parametrize("kind", CLUSTERS)
def test_the_same_run_finishes_what_pvecm_could_not_do_after_the_join(kind):
    """
    Corosync is quorate before pmxcfs of a member is back in its group: what pvecm writes then is lost.
    """
    backend = Joining(kind)
    backend.complains = "generate new node certificate: X509_check_private_key:key values mismatch"
    report = rebuild(backend)
    assert (report["result"], report["retcode"]) == ("rebuilt", 0), report
    assert check(backend) == VOTES
    rows = [(row["ok"], row["text"]) for row in report["done"]]
    (bad,) = [place for place, (ok, _) in enumerate(rows) if not ok]
    links = [f"0: {address('vrack', backend.numbers[backend.node])}"]
    assert rows[bad][1] == format_message(
        "join", node=backend.node, member="pve1", host="10.66.0.1", links=links
    )
    assert rows[bad + 1][1] == format_message("join/resume", node=backend.node)


def test_the_outcome_of_a_step_whose_answer_got_lost_is_asked_for():
    backend = Joining("no quorum")
    backend.lost_answers = {("pve1", 1, "")}
    assert rebuild(backend)["result"] == "rebuilt" and backend.whole()
    steps = [call for call in backend.calls if call[0] == "corosync.step"]
    assert len(steps) == 2, "none was done twice"


@pytest.mark.parametrize("kind", ["no quorum, two fresh", "quorum, two fresh"])
def test_of_two_fresh_nodes_one_joins_and_the_other_one_is_named(kind):
    backend = Joining(kind)
    for result in ("rebuilt", "already"):
        report = rebuild(backend)
        (item,) = [item for item in report["findings"] if item["code"] == "alone-not-member"]
        assert (report["result"], report["retcode"]) == (result, 0)
        assert (item["severity"], item["data"]) == ("warning", {"node": "pve3"})
    backend.node, backend.fresh = "pve3", []
    assert rebuild(backend)["result"] == "rebuilt" and backend.whole()


def test_a_node_that_would_not_come_back_from_a_reboot_is_rebuilt_with_a_warning():
    backend = Joining("quorum")
    units = {"corosync": "enabled", "pve-cluster": "enabled", "networking": "disabled"}
    backend.sim.daemons[backend.node].next_boot = {"units": units}
    report = rebuild(backend)
    assert report["result"] == "rebuilt"
    assert [row["item"] for row in report["checklist"] if not row["ok"]] == ["next start"]
    (warning,) = [row for row in report["findings"] if row["code"] == "check-by-hand"]
    assert warning["remedy"] == f"salt {minion(backend.node)} service.enable networking"


def test_a_join_with_another_id_is_not_resumed():
    backend = Joining("quorum")
    backend.complains = "the cluster file gives pve2 the id 9, wanted 4"
    add = backend.pvecm_add

    def other(name, **kwarg):
        try:
            return add(name, **kwarg)
        finally:
            for daemon in backend.sim.daemons.values():
                daemon.cluster = daemon.cluster.replace(f"nodeid: {nodeid(4)}\n", "nodeid: 99\n")

    backend.pvecm_add = other
    report = rebuild(backend)
    assert report["result"] == "failed" and "pvecm.resume" not in [call[0] for call in backend.calls], report


def test_a_failed_rebuild_reports_that_a_killed_run_left_ha_released():
    backend = Joining("quorum")
    entry = {"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA again"}
    backend.undo = {"pve1": {"txn": "7", "since": 1.0, "undo": [entry]}}
    assert "ha-left-released" not in [item["code"] for item in rebuild(backend)["findings"]]
    again = Joining("quorum")
    again.undo, again.returns = backend.undo, {("pvecm.admit", "pve1"): "disk full"}
    report = rebuild(again)
    assert report["result"] == "failed"
    assert "ha-left-released" in [item["code"] for item in report["findings"]]


def test_a_key_of_the_old_disk_is_revoked_even_if_the_rebuild_is_resumed():
    backend = Joining("quorum")
    backend.returns["pve_certs.update", "pve2"] = "ERROR: /etc/pve did not answer"
    assert rebuild(backend)["result"] == "failed" and not backend.revoked
    backend.returns.clear()
    report = rebuild(backend)
    assert (report["result"], backend.revoked) == ("already", ("SHA256:old",))
    assert "old-key-revoked" in [item["code"] for item in report["findings"]]


def test_a_key_that_cannot_be_revoked_is_named_with_the_command_that_takes_it_out():
    backend = Joining("quorum")
    backend.returns["pvecm.drop_key", "pve1"] = "ERROR: /etc/pve did not answer"
    report = rebuild(backend)
    (item,) = [item for item in report["findings"] if item["code"] == "rebuild-old-key"]
    assert (report["retcode"], item["severity"]) == (0, "warning")
    assert item["data"]["file"] == "authorized_keys"
    assert item["remedy"].endswith("salt pve1.site.example pvecm.drop_key SHA256:old")
    backend = Joining("quorum")
    backend.returns["pvecm.old_keys", "pve1"] = "ERROR: /etc/pve did not answer"
    report = rebuild(backend)
    (item,) = [item for item in report["findings"] if item["code"] == "rebuild-old-key"]
    assert report["result"] == "rebuilt" and "file" not in item["data"]


def test_the_lock_of_a_rebuild_that_was_killed_is_taken_over_and_that_of_another_master_is_not():
    backend = Joining("no quorum")
    backend.busy = {"pve1": "7"}
    report = rebuild(backend)
    assert report["result"] == "refused" and backend.busy == {"pve1": "7"} and backend.effects == 0
    assert [item["code"] for item in report["findings"] if item["severity"] == "error"] == ["run-busy"]
    backend.finished_runs = frozenset({"7"})
    assert rebuild(backend, test=True)["result"] == "test" and backend.busy == {"pve1": "7"}
    report = rebuild(backend)
    assert report["result"] == "rebuilt" and backend.busy == {}
    assert "run-dead" in [item["code"] for item in report["findings"]]


def test_an_entry_with_another_id_or_address_is_taken_out_first():
    backend = Joining("quorum")
    layout = build_request(load_config(pillar(backend.numbers))).layout
    seen, links = backend.gather()[0], {0: address("vrack", 4)}
    assert choose_entry_action(layout, "pve2", as_cluster(seen), links) == "keep"
    assert choose_entry_action(layout, "pve2", as_cluster(seen), {0: "10.66.0.99"}) == "delnode"
    layout.nodes["pve2"] = Member(20, minion("pve2"))
    assert choose_entry_action(layout, "pve2", as_cluster(seen), links) == "delnode"


def test_a_node_with_another_key_or_another_file_is_not_half_joined():
    backend = Joining("quorum")
    backend.cut = 5
    with pytest.raises(Cut):
        rebuild(backend)
    backend.cut = None
    seen, empty = as_observed(backend.gather()[0]), backend.pvecm_joinable("pve2")
    assert seen["nodes"]["pve2"]["authkey"] and is_half_joined("pve2", as_cluster(seen), empty)
    assert not is_half_joined("pve2", as_cluster(seen), empty | {"half": False})
    seen["nodes"]["pve2"]["authkey"] = {"sha256": "other"}
    assert not is_half_joined("pve2", as_cluster(seen), empty)
    found = check_join(
        build_request(load_config(pillar(backend.numbers))).layout, "pve2", as_cluster(seen), empty
    )
    assert [item["code"] for item in found] == ["rebuild-not-empty"]
    assert "rm -f /etc/corosync/corosync.conf" in found[0]["remedy"], "the commands, not only advice"


def test_an_id_that_another_node_has_is_refused():
    backend = Joining("quorum")
    layout = build_request(load_config(pillar(backend.numbers))).layout
    layout.nodes["pve2"] = Member(nodeid(5), minion("pve2"))
    found = check_join(layout, "pve2", as_cluster(backend.gather()[0]), {"reasons": [], "half": False})
    assert [item["code"] for item in found] == ["rebuild-nodeid"] and "pve5" in found[0]["text"]


def test_an_unknown_node_is_named():
    backend = Joining("quorum")
    backend.node = "pve9"
    report = rebuild(backend)
    assert report["result"] == "refused" and report["findings"][0]["code"] == "rebuild-unknown"


@pytest.mark.parametrize("target", ["pve2", "pve5"])
def test_only_replication_to_the_node_is_left_to_its_schedule(target):
    backend, good = Joining("quorum"), {"enabled": True, "state": "OK", "fail_count": 0, "last_sync": "x"}
    bad = good | {"state": "boom", "fail_count": 1, "target": target}
    backend.jobs["pve1"] = {"100-0": bad, "101-0": good | {"target": "pve5"}}
    report = rebuild(backend)
    found = [item for item in report["findings"] if item["code"] == "rebuild-replication"]
    if target != backend.node:
        assert (report["result"], found) == ("rebuilt", [])
        assert "check-by-hand" in [item["code"] for item in report["findings"]]
        return
    assert report["result"] == "rebuilt" and found[0]["severity"] == "warning"
    assert "100-0" in found[0]["text"] and "101-0" not in found[0]["text"]


def test_a_job_that_failed_before_the_join_is_named_without_its_error():
    backend = Joining("quorum")
    job = {"enabled": True, "state": "boom", "fail_count": 1, "last_sync": None, "target": backend.node}
    backend.jobs["pve1"] = {"100-0": job}
    times = {"joined": 1000, "last_tries": {"100": {backend.node: 900}}}
    usual = backend.corosync_exit_facts
    backend.corosync_exit_facts = lambda name, primary: usual(name, primary) | times
    report = rebuild(backend)
    (warning,) = [item for item in report["findings"] if item["code"] == "rebuild-replication"]
    assert (report["result"], warning["data"]["jobs"]) == ("rebuilt", ["100-0"])
    assert "boom" not in warning["text"]


@pytest.mark.parametrize("dead", [False, True])
def test_a_rebuilt_node_uses_the_qdevice_and_an_offline_arbiter_undoes_no_join(dead, monkeypatch):
    asked = []

    def equip(_work, node, wanted):
        asked.append((node, wanted.minion))
        if dead:
            raise Stopped("arbiter does not answer")

    monkeypatch.setattr(qdevice, "set_up_on_node", equip)
    monkeypatch.setattr("pve_corosync.members.rebuild.find_device_users", lambda there: ["pve1"])
    backend = Joining("quorum")
    report = rebuild(backend, device={"host": "192.0.2.7", "minion": "arbiter"})
    assert report["result"] == "rebuilt" and asked == [(backend.node, "arbiter")], report
    assert [item["code"] for item in report["findings"] if "device" in item["code"]] == [
        "rebuild-qdevice"
    ] * dead


@pytest.mark.parametrize(("kind", "new"), [("quorum", True), ("no quorum", False)])
def test_a_number_of_votes_in_the_file_does_not_outlast_a_join(kind, new):
    """votequorum reads it in place of the nodelist: a new node's vote would not count at the next start, and
    without an old one the others would go on waiting for its vote."""
    backend = Joining(kind)
    for name, daemon in backend.sim.daemons.items():
        if name == backend.node:
            continue
        doc = conf.parse(daemon.local)
        if new:
            doc.remove_node(backend.node)
        doc.set("quorum.expected_votes", 3)
        daemon.start(doc.text)
        daemon.cluster = doc.text
    assert rebuild(backend)["result"] == "rebuilt"
    assert "expected_votes" not in backend.file()
    assert check(backend) == (1 if new else VOTES)


def test_a_node_joins_the_derived_layout_that_the_others_have_noted():
    backend = Joining("quorum")
    note = {"format": 1, "cluster": "prod", "layout": "avoid-public", "wanted": "nominal", "version": 5}
    backend.reached["pve1"] = note | {"by": "root", "run": "1", "time": 1.0, "since": 1.0}
    assert rebuilds.rebuild(backend.request, backend, backend.node, test=True)["layout"] == "avoid-public"
