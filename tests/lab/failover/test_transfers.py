"""A network fails while a replication job sends. Nothing here waits for TCP's own timeouts."""

import json
import re
import time

import pytest

from lab import seed
from lab.cluster import MASTER, wait_for
from lab.consoles import type_in_turn
from tests.lab.support.phases import PUBLIC, VRACK, arm_ha, codes, failing, logins, orchestrate, run
from tests.lab.support.reinstalled import add_replicated_guest
from tests.lab.support.sending import DISK, SCHEDULER, is_busy, list_receivers, pause_reader, start_send

SESSION = "lab-session"


@pytest.fixture
def cluster(lab):
    """Two nodes. Job 200-0 comes after 100-0."""
    lab.wait_minions()
    add_replicated_guest(lab, "pve1", "pve2")
    yield lab
    lab.exec("pve1", ["systemctl", "stop", SCHEDULER, SESSION])
    if list_receivers(lab):
        lab.call("pve2", "pvesr.end_receives", "100")


def cut_send(lab):
    start_send(lab)
    lab.stop_switch("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")


def is_replicated(lab):
    return len({lab.exec(node, ["sha256sum", DISK], check=True).stdout for node in lab.nodes}) == 1


def assert_next_try_succeeds(lab):
    assert (
        "incremental sync"
        in lab.exec("pve1", ["pvesr", "run", "--id", seed.JOB, "--verbose"], check=True).stdout
    )
    assert is_replicated(lab)


def list_hanging(report):
    rows = [item["data"] for item in report["findings"] if item["code"] == "replication-hangs"]
    return sorted((row["node"], row["kind"], row["cause"]) for row in rows)


@pytest.mark.nightly
@pytest.mark.core
def test_a_failover_frees_a_send_that_was_cut_and_spares_a_session(cluster):
    login = ["ssh", "-o", "HostKeyAlias=pve2", "-o", "UserKnownHostsFile=/etc/pve/nodes/pve2/ssh_known_hosts"]
    session = [*login, VRACK["pve2"], "sleep", "600"]
    cluster.exec("pve1", ["systemd-run", "--collect", f"--unit={SESSION}", *session], check=True)
    cut_send(cluster)
    code, screen = orchestrate(cluster, "failover")
    assert code == 0, screen
    assert is_replicated(cluster) and logins(cluster, "pve2")[-1] == PUBLIC["pve1"]
    assert "incremental sync" in cluster.read("pve1", f"/var/log/pve/replicate/{seed.JOB}")
    assert cluster.exec("pve1", ["pvesr", "status"]).stdout.count(" 0 OK") == 2
    assert cluster.exec("pve1", ["systemctl", "is-active", SESSION]).returncode == 0


@pytest.mark.nightly
def test_with_ha_an_insecure_send_is_freed_and_the_screen_has_its_next_try(cluster):
    cluster.write("pve1", "/etc/pve/datacenter.cfg", "migration: insecure,network=10.66.0.0/24\n")
    arm_ha(cluster)
    cut_send(cluster)
    code, screen = orchestrate(cluster, "failover")
    assert code == 0, screen
    due = cluster.call("pve1", "pvesr.status")["pve1"][seed.JOB]["next_sync"]
    assert re.search(r"\d\d:\d\d:\d\d", due)[0] in screen and not is_replicated(cluster)
    assert_next_try_succeeds(cluster)


@pytest.mark.nightly
def test_status_fails_for_both_ends_and_its_command_frees_them(cluster):
    """The run leaves out the phases that end a transfer, as that of an earlier release does."""
    cut_send(cluster)
    assert run(cluster, "corosync.apply", "degraded")[0] == 0
    assert run(cluster, "corosync.move_primary", "degraded", "services=False")[0] == 0
    assert run(cluster, "corosync.update_certs", "degraded")[0] == 0
    cluster.call("-t", "120", "pve*", "pve_node.reload_services", check=True)
    assert cluster.exec("pve1", ["flock", "-n", "/var/lock/pvesr.lck", "true"]).returncode and is_busy(
        cluster
    )

    code, report = run(cluster, "corosync.verify", "degraded")
    assert code == 1 and failing(report) == ["replication"] and "200-0" in json.dumps(report["checklist"])
    code, report = run(cluster, "corosync.status")
    assert code == 1
    assert list_hanging(report) == [("pve1", "send", "unanswered"), ("pve2", "receive", "unanswered")]
    (command,) = {item["command"] for item in report["findings"] if item["code"] == "replication-hangs"}
    cluster.exec(MASTER, ["sh", "-c", command], timeout=200, check=True)
    assert is_replicated(cluster) and run(cluster, "corosync.verify", "degraded")[0] == 0


def lose_sender(lab):
    """Let the source lose power during a send, and boot it again. The receiver hears nothing of that."""
    start_send(lab)
    # a receiver with a packet in flight would repeat it after the boot, and be reset
    pause_reader(lab)
    time.sleep(2)
    lab.stop_switch("vrack")
    wait_for(lambda: not lab.quorate("pve2"), 40, what="pve2 to lose quorum")
    lab.crash("pve1")
    lab.boot("pve1")
    lab.heal()
    wait_for(lambda: all(map(lab.healthy, lab.nodes)), 120, what="pve1 to come back")
    lab.wait_minions()


@pytest.mark.nightly
def test_a_receiver_that_outlives_the_repair_is_named_and_highstate_frees_it(cluster):
    lose_sender(cluster)
    assert cluster.exec("pve1", ["pvesr", "run", "--id", seed.JOB]).returncode
    code, report = run(cluster, "corosync.verify")
    assert code == 1 and "dataset is busy" in json.dumps(report["checklist"])
    assert list_hanging(report) == [("pve2", "receive", "orphaned")]
    (row,) = cluster.call("pve2", "state.single", "pve_node.primary", "names")["pve2"].values()
    assert row["result"] and [*row["changes"]["replication"]] == [seed.JOB]
    assert_next_try_succeeds(cluster)


@pytest.mark.nightly
@pytest.mark.parametrize(
    "rescue", ["recover", "status", pytest.param("", marks=pytest.mark.weekly, id="none")]
)
def test_a_guest_on_its_replica_keeps_its_writes_if_the_receive_is_ended_safely(cluster, rescue):
    lose_sender(cluster)
    (receiver,) = list_receivers(cluster)
    session = cluster.exec("pve2", ["ps", "-o", "ppid=", receiver], check=True).stdout.strip()
    if rescue == "recover":
        cluster.exec("pve1", ["zfs", "destroy", "-r", "rpool/data/vm-100-disk-0"], check=True)
        code, report = run(cluster, "corosync.recover", "100")
        assert code == 0, report
    else:  # as HA does
        cluster.exec("pve2", ["mv", *(seed.GUEST[0].format(node=node) for node in cluster.nodes)], check=True)
    cluster.write("pve2", DISK, "new orders")
    if rescue == "status":
        code, report = run(cluster, "corosync.status")
        assert code == 1
        cluster.exec(MASTER, ["sh", "-c", report["verdict"]["command"]], timeout=200, check=True)
    cluster.exec("pve2", ["kill", session])  # as TCP's keepalive does after two hours
    wait_for(lambda: not list_receivers(cluster), 30, what="the receiver to end")
    assert cluster.read("pve2", DISK) == ("new orders" if rescue else "")


@pytest.mark.nightly
def test_a_failover_on_the_consoles_frees_both_ends(cluster):
    run(cluster, "corosync.status")  # the nodes keep their pillar
    cut_send(cluster)
    screens = type_in_turn(cluster, ["salt-call", "--local", "corosync.apply", "degraded=True"])
    print(*(screen for _, screen in screens.values()))
    assert screens["pve2"][0] == 0
    assert_next_try_succeeds(cluster)


@pytest.mark.nightly
def test_a_planned_move_spares_a_slow_send_and_one_that_waits_for_a_disk(cluster):
    start_send(cluster)
    receivers = list_receivers(cluster)
    code, report = run(cluster, "corosync.failover")
    assert code == 0 and "replication-running" in codes(report, "warning") and not failing(report)

    pause_reader(cluster)
    nothing = {"ended": [], "left": []}
    for _ in range(2):  # the first call waits until the silence is long enough
        assert cluster.call("-t", "60", "pve*", "pvesr.end_stalled") == dict.fromkeys(cluster.nodes, nothing)
    assert list_receivers(cluster) == receivers
