"""A node that leaves: what is refused, what is done, and what is read back."""

import pytest
from pve_corosync.messages import format_message

from tests.support.simulator import simulation
from tests.support.simulator.leaving_cluster import THREE, leaving, remove
from tests.support.simulator.simulated_cluster import cluster, step_calls


def codes(report, severity="error"):
    return [item["code"] for item in report["findings"] if item["severity"] == severity]


def removals(backend):
    return [nodes for function, nodes, _ in backend.calls if function == "pvecm.delnode"]


def edit(backend, old, new):
    """Another file that everybody has and runs."""
    for daemon in backend.sim.daemons.values():
        runs, text = daemon.runs, daemon.local.replace(old, new)
        daemon.start(text)
        daemon.cluster, daemon.runs = text, runs


def test_an_offline_node_is_removed_and_its_leftovers_are_named():
    backend = leaving()
    assert remove(backend, test=True)["summary"] == format_message(
        "take-out/test", node="pve3", member="pve1"
    )
    assert removals(backend) == []
    report = remove(backend)
    assert (report["result"], report["retcode"]) == ("removed", 0), report
    assert removals(backend) == [["pve1"]]
    assert codes(report, "warning") == ["old-key-revoked"] and codes(report, "info") == ["remove-in-pillar"]
    backend.away["pve3"] = backend.clock  # it starts, and its own file still has all three
    assert remove(backend, test=True)["summary"] == format_message("take-out/already", node="pve3")
    report = remove(backend)
    assert (report["result"], report["retcode"]) == ("already", 0), report


def test_a_removal_without_effect_is_reported_once():
    """The report follows at once; a line of progress would be the same sentence."""
    backend = leaving()
    assert remove(backend, test=True)["result"] == "test"
    living = cluster("nominal", dead=(), nodes=THREE)
    assert remove(living)["result"] == "refused" and living.said == backend.said == []
    assert remove(backend)["summary"] == backend.said[-1]


def test_the_run_waits_until_every_node_runs_the_cluster_without_the_removed_one():
    backend = leaving()
    backend.lags["pve2"] = 3.0
    assert remove(backend)["result"] == "removed" and backend.clock > 3.0
    backend = leaving()
    backend.lags["pve2"] = 1e9
    report = remove(backend)
    assert (report["result"], codes(report)) == ("failed", ["remove-failed"])
    assert report["findings"][0]["text"] == format_message("take-out/open", node="pve3", nodes=["pve2"])
    backend.lags["pve2"] = backend.clock + 1
    assert remove(backend)["result"] == "removed", "the same command goes on"


def test_a_node_that_the_pillar_does_not_have_any_more_is_taken_out_of_the_cluster():
    report = remove(leaving(), names=THREE[:2])
    assert report["result"] == "removed" and "remove-in-pillar" not in codes(report, "info")
    report = remove(leaving(), node="pve9")
    assert (report["result"], codes(report)) == ("refused", ["remove-unknown"])


def test_the_last_node_stays():
    report = remove(cluster("nominal", dead=(), nodes=["pve1"]), node="pve1", names=["pve1"])
    assert (report["result"], codes(report)) == ("refused", ["remove-not-level"])
    assert report["findings"][0]["text"] == format_message("remove-not-level/only", node="pve1")


def test_all_obstacles_are_named_at_once_and_nothing_is_done():
    living = cluster("nominal", dead=(), nodes=THREE)
    assert codes(remove(living)) == ["remove-alive"]

    poor = leaving()  # pve2 has done its part of an earlier removal
    edit(poor, "nodeid: 5\n    quorum_votes: 1", "nodeid: 5\n    quorum_votes: 2")
    poor.sim.daemons["pve2"].local = simulation.conf({0: "vrack"}, THREE[:2], 6)
    report = remove(poor)
    assert codes(report) == ["remove-no-quorum"] and "expected 1" not in report["findings"][0]["remedy"]

    silent = leaving()
    silent.sim.harm("pve2", "the minion is silent")
    report = remove(silent)
    assert codes(report) == ["remove-not-level"] and report["findings"][0]["data"]["nodes"] == ["pve2"]
    assert removals(living) == removals(poor) == removals(silent) == []


def test_a_node_that_answers_but_does_not_run_is_taken_out_with_a_warning():
    report = remove(leaving("corosync is stopped"))
    assert report["result"] == "removed", report
    assert sorted(codes(report, "warning")) == ["old-key-revoked", "remove-answers"]
    (item,) = [item for item in report["findings"] if item["code"] == "remove-answers"]
    assert item["remedy"].endswith("salt pve3.site.example system.poweroff")


@pytest.mark.parametrize("code", ["remove-guests", "remove-replication"])
def test_guests_and_jobs_block_the_removal_unless_forced(code):
    backend = leaving()
    if code == "remove-guests":
        backend.guests["pve3/qemu-server/100.conf"] = "b"
    else:
        backend.jobs["pve1"] = {"101-0": {"target": "pve3"}, "101-1": {"target": "pve2"}}
    report = remove(backend)
    assert (report["result"], codes(report)) == ("refused", [code])
    report = remove(backend, force=[code])
    assert report["result"] == "removed" and code in codes(report, "warning")


def test_each_obstacle_has_its_command():
    backend = leaving()
    backend.guests["pve3/lxc/7.conf"] = "a"
    backend.jobs["pve1"] = {"9-0": {"target": "pve3"}}
    found = remove(backend)["findings"]
    assert found[0]["remedy"].endswith("salt-run corosync.recover 7")
    assert found[1]["remedy"].startswith("pvesr delete 9-0 --keep;")


def test_a_job_that_the_scheduler_has_yet_to_reverse_blocks_the_removal():
    backend = leaving()
    backend.jobs["pve1"] = {"1-0": {"target": "pve1"}, "1-1": {"target": "pve2"}}
    (item,) = remove(backend)["findings"]
    assert (item["code"], item["data"]["jobs"]) == ("remove-replication", ["1-0"])


def test_a_running_run_goes_first_and_the_lock_of_a_killed_one_is_taken_over():
    backend = leaving()
    backend.busy = {"pve2": "7"}
    report = remove(backend)
    assert (report["result"], codes(report)) == ("refused", ["run-busy"])
    backend.finished_runs = frozenset({"7"})
    assert remove(backend, test=True)["result"] == "test" and backend.busy == {"pve2": "7"}
    report = remove(backend)
    assert report["result"] == "removed" and backend.busy == {} and not backend.locks
    assert "run-dead" in codes(report, "warning") + codes(report, "info")


def test_a_qdevice_stops_a_removal_until_the_pillar_gives_it_up():
    backend = leaving()
    backend.sim.add_qdevice()
    report = remove(backend)
    assert codes(report) == ["remove-qdevice"]
    reads = {"pvecm.try_ssh_port", "pvesr.list", "pvecm.guests"}
    assert {call[0] for call in backend.calls} == reads
    (item,) = [item for item in report["findings"] if item["code"] == "remove-qdevice"]
    assert item["data"] == {"nodes": ["pve1", "pve2"]} and "corosync:device" in item["remedy"]


def test_the_last_of_two_nodes_gets_quorum_only_by_force():
    """pvecm delnode needs quorum, and so does the move of a guest: the files change first."""
    backend, how = leaving(nodes=THREE[:2]), {"node": "pve2", "names": THREE[:2]}
    backend.guests = {"pve2/qemu-server/100.conf": "b"}
    assert codes(remove(backend, **how)) == ["remove-no-quorum"]
    backend.open = {(simulation.address("vrack", 2), 22)}
    report = remove(backend, force=["remove-no-quorum"], **how)
    assert (report["result"], codes(report), step_calls(backend)) == ("refused", ["remove-alive"], [])
    backend.open = {(simulation.address("vrack", 2), 2222)}
    backend.pvesr_find_ssh_ports = lambda *_name, **_call: {"port": 2222, "current": 2222}
    assert codes(remove(backend, force=["remove-no-quorum"], **how)) == ["remove-alive"]
    backend.open = set()
    report = remove(backend, force=["remove-no-quorum"], **how)
    acts = [call["step"]["act"] for _function, _nodes, call in step_calls(backend)]
    assert (report["result"], acts) == ("removed", ["local", "publish"]), report
    assert "remove-guests" in codes(report, "warning")
    assert removals(backend) == [] and backend.sim.quorate(["pve1"])


def test_nodes_that_do_not_see_each_other_get_no_quorum_by_a_removal():
    report = remove(leaving(dead={"vrack"}), force=["remove-no-quorum"])
    assert (report["result"], codes(report)) == ("refused", ["remove-no-quorum"])


def expecting(backend, votes):
    edit(backend, "quorum {\n", f"quorum {{\n  expected_votes: {votes}\n")
    return backend


@pytest.mark.parametrize("count", [2, 3])
def test_a_number_of_votes_in_the_file_goes_with_the_node(count):
    """votequorum reads it in place of the nodelist: the others would go on waiting for the vote."""
    backend = expecting(leaving(nodes=THREE[:count]), count)
    report = remove(backend, THREE[count - 1], force=["remove-no-quorum"], names=THREE[:count])
    assert (report["result"], removals(backend)) == ("removed", []), report
    assert "expected_votes" not in backend.sim.daemons["pve1"].local
    assert backend.sim.quorate(["pve1"]) or count == 3


def test_an_answer_from_before_a_long_wait_does_not_refuse_the_removal():
    """The others answer at once, and see the node still; the one that is off is waited for."""
    backend = cluster("nominal", dead=(), nodes=THREE)
    gather = backend.gather

    def slow():
        backend.gather = gather
        seen = gather()[0]
        backend.clock += 30
        backend.sim.harm("pve3", "it is off")
        return seen.with_nodes(), []

    backend.gather = slow
    assert remove(backend)["result"] == "removed"
