"""After a failed run, status and the mail give its first error, and a failure on SSH is not forgotten."""

import pytest

from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

FAILOVER, FAILBACK = "salt-run corosync.failover", "salt-run corosync.failback"
PROBE = "salt-run corosync.probe degraded"
PUBLIC = frozenset({"public"})
#: what ssh says for each fault of the simulator.
SSH_ERRORS = {"no_sshd": "Connection refused", "no_login": "Permission denied"}


def fail_over(world):
    world.sim.dead.add("vrack")
    world.settle()
    return world.type(FAILOVER)[0]


def fail_back(world):
    world.sim.repair("vrack")
    world.settle()
    (report,) = world.type(FAILBACK)
    assert report["retcode"] == 0
    return report


@pytest.mark.parametrize("fault", SSH_ERRORS)
def test_status_gives_the_failed_check_of_a_failover(plain_world, fault):
    world = plain_world(("pve1", "pve2"))
    setattr(world.sim, fault, PUBLIC)
    assert fail_over(world)["retcode"] == 1

    verdict = world.ask_status()

    assert verdict["kind"] == "last-run"
    assert SSH_ERRORS[fault] in verdict["text"]


def test_status_gives_the_error_of_the_first_phase_that_has_failed(plain_world):
    world = plain_world(("pve1", "pve2"))
    world.sim.no_login = PUBLIC
    world.nodes.returns["pvesr.run_all", "pve1"] = "ERROR: the pool is suspended"
    assert fail_over(world)["failed"] == "replication"

    text = world.ask_status()["text"]

    assert "the pool is suspended" in text
    assert SSH_ERRORS["no_login"] not in text


def test_the_watch_gives_the_first_error_in_its_report_and_its_mail():
    with open_watched_cluster("guide/2") as line:
        line.sim.no_sshd = PUBLIC
        line.cut_network("private")
        line.watch(600)

        failures = [item for report in line.reports for item in report.get("findings", ())]
        texts = [item["text"] for item in failures if item["code"] == "watch-refused"]
        assert texts and all(SSH_ERRORS["no_sshd"] in text for text in texts)
        ((_node, mail),) = line.world.nodes.mails
        assert SSH_ERRORS["no_sshd"] in " ".join(mail.get_content().split())


@pytest.mark.parametrize("was_probed", [False, True])
def test_neither_failback_nor_status_promises_a_failover_that_has_failed_on_ssh(plain_world, was_probed):
    world = plain_world(("pve1", "pve2"))
    if was_probed:
        assert world.type(PROBE)[0]["retcode"] == 0
    world.sim.no_login = PUBLIC
    fail_over(world)

    verdicts = [fail_back(world)["verdict"], world.ask_status()]

    for verdict in verdicts:
        assert (verdict["kind"], verdict["next"]["ok"], verdict["command"]) == ("no-failover", False, PROBE)


def test_a_change_of_the_links_does_not_cancel_a_probe_that_has_failed_on_ssh(plain_world):
    world = plain_world(("pve1", "pve2"))
    world.sim.no_login = PUBLIC
    assert world.type(PROBE)[0]["retcode"] == 1

    assert world.type("salt-run corosync.apply degraded")[0]["result"] == "reached"
    assert world.type("salt-run corosync.apply nominal")[0]["result"] == "reached"

    assert world.ask_status()["next"]["ok"] is False


@pytest.mark.parametrize("proof", ["probe", "checklist"])
def test_a_later_test_of_ssh_on_that_network_cancels_the_failure(plain_world, proof):
    world = plain_world(("pve1", "pve2"))
    world.sim.no_login = PUBLIC
    fail_over(world)
    world.sim.no_login = frozenset()

    if proof == "checklist":
        assert world.type(FAILOVER)[0]["retcode"] == 0
    assert fail_back(world)["verdict"]["next"]["ok"] is (proof == "checklist")
    if proof == "probe":
        assert world.type(PROBE)[0]["retcode"] == 0

    verdict = world.ask_status()
    assert (verdict["kind"], verdict["next"]["ok"]) == ("healthy", True)
