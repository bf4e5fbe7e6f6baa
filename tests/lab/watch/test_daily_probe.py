"""The watch's daily probe on real daemons: it delays no failover, and sends no false mail."""

import contextlib
import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS
from pve_corosync.history.journal import NAME_FAULTS
from pve_corosync.messages import format_message
from pve_corosync.node import mail

from lab.cluster import MASTER, wait_for
from lab.stability import StabilityMonitor
from tests.lab.support.mailbox import MAILBOX, install_sendmail, read_mails
from tests.lab.support.phases import arm_ha, codes, run
from tests.lab.support.watching import KEPT, acted, brought, forgotten, said, watch

pytestmark = pytest.mark.nightly

RESULT = f"{KEPT}/*/watch-probe.journal"
ATTEMPT = f"{RESULT}.try"
BACKUP_UNIT = "lab-backup"
#: a stand-in with the process title of vzdump.
BACKUP = r'$0 = sprintf "task UPID:pve2:%08X:0000AAAA:%08X:vzdump::root\@pam:", $$, time; sleep 600'
SSHD_FILE = "/etc/ssh/sshd_config.d/lab-forwarding.conf"


@pytest.fixture(scope="module")
def with_watch(booted_three):
    with brought(booted_three) as lab:
        yield lab


@pytest.fixture
def lab(with_watch):
    """Three healthy nodes with HA and mail, and an armed watch that has seen them calm."""
    lab = with_watch
    lab.reset()
    arm_ha(lab)
    install_sendmail(lab)
    forgotten(lab, failover="auto", hold=5, home="ask", boot_grace=0)
    shell(lab, f"rm -f {RESULT} {ATTEMPT}")

    def is_calm():
        run(lab, "corosync.watch_look")
        return json.loads(shell(lab, f"cat {KEPT}/*/watch.json") or "{}").get("probe_after")

    wait_for(is_calm, 120, every=2, what="a calm check")
    assert not read_journal(lab, ATTEMPT) + read_journal(lab, RESULT), "the first probe waits for a day"
    yield lab
    for node in lab.nodes:
        lab.exec(node, ["rm", "-rf", mail.SENDMAIL, MAILBOX])


def shell(lab, line):
    return lab.exec(MASTER, ["sh", "-c", line], timeout=90).stdout


def read_journal(lab, pattern):
    return [json.loads(line) for line in shell(lab, f"cat {pattern}").splitlines()]


def check_when_due(lab):
    """End the wait for the next probe, and have the watch check."""
    edit = """sed -i 's/"probe_after": [0-9.]*/"probe_after": 1/' $d/watch.json"""
    shell(lab, f"for d in {KEPT}/*/; do [ ! -e $d/watch.json ] || flock -w 60 $d/watch.lock {edit}; done")
    wait_for(lambda: run(lab, "corosync.watch_look")[1]["result"] != "already", 60, what="a check")


@contextlib.contextmanager
def probing(lab):
    """Enter when a daily probe has begun, and leave when its process has ended."""
    shell(lab, f"rm -f {RESULT} {ATTEMPT}")
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(check_when_due, lab)
        wait_for(lambda: read_journal(lab, ATTEMPT), 90, every=0.1, what="the probe")
        yield
        running.result()


def list_probe_mails(lab):
    return [row for row in read_mails(lab) if format_message("mail/probe") in row.get_content()]


def test_the_probe_waits_for_a_backup_and_yields_to_a_typed_one(lab):
    lab.write("pve2", "/run/lab-backup.pl", BACKUP)
    start = ["systemd-run", "--collect", f"--unit={BACKUP_UNIT}", "perl", "/run/lab-backup.pl"]
    lab.exec("pve2", start, check=True)
    try:
        check_when_due(lab)
        assert not read_journal(lab, ATTEMPT) + read_journal(lab, RESULT)
    finally:
        lab.exec("pve2", ["systemctl", "stop", BACKUP_UNIT])

    check_when_due(lab)
    lines = wait_for(lambda: read_journal(lab, RESULT), 60, what="the result")
    print(f"the probe took {lines[-1]['time'] - lines[0]['time']:.1f} s")
    assert lines[-1]["result"] == "done" and {*lines[-1]["codes"]}.isdisjoint(NAME_FAULTS), lines[-1]
    assert run(lab, "corosync.status")[1]["verdict"]["next"]["tested"] == lines[0]["time"]

    with probing(lab):
        code, report = run(lab, "corosync.probe")
    assert code == 0, report
    assert not read_mails(lab)


def test_an_outage_during_the_probe_waits_for_nothing(lab):
    with StabilityMonitor(lab, lab.nodes) as monitor, probing(lab):
        fault = time.time()
        lab.cut("vrack")
        acted(lab, "failover")
        gaps = {node: round(monitor.find_longest_gap(node, fault), 1) for node in lab.nodes}

    ended = (read_journal(lab, ATTEMPT) or read_journal(lab, RESULT))[-1]
    decided = json.loads(shell(lab, f"cat {KEPT}/*/watch.json"))["times"]["decided"]
    print(f"after the cut: the probe {ended['result']} at {ended['time'] - fault:.1f} s,", end=" ")
    print(f"failover decided at {decided - fault:.1f} s; longest time without a write: {gaps}")
    assert fault < ended["time"] < decided and max(gaps.values()) < SAFE_LOSS
    wait_for(lambda: read_mails(lab), 60, every=1, what="the mail on the failover")
    assert len(read_mails(lab)) == 1 and not list_probe_mails(lab)


def test_a_node_that_dies_during_the_probe_causes_no_result(lab):
    with probing(lab):
        lab.crash("pve3")
    attempt = read_journal(lab, ATTEMPT)
    print(f"the probe {attempt[-1]['result']} after {attempt[-1]['time'] - attempt[0]['time']:.1f} s")
    said(lab, "watch-silent")
    check_when_due(lab)
    assert read_journal(lab, ATTEMPT) == attempt and not read_journal(lab, RESULT)

    lab.boot("pve3")
    lab.wait_minions()
    wait_for(lambda: check_when_due(lab) or read_journal(lab, RESULT), 180, every=5, what="the next probe")
    assert read_journal(lab, RESULT)[-1]["result"] == "done" and not list_probe_mails(lab)


def test_forbidden_forwarding_is_mailed_after_a_second_try_and_refuses_a_planned_failover(lab):
    def configure(text):
        lab.write("pve2", SSHD_FILE, text)
        lab.exec("pve2", ["systemctl", "reload", "ssh"], check=True)

    configure("Match LocalAddress *,!10.66.0.0/24\n    AllowTcpForwarding no\n")
    try:
        check_when_due(lab)
        assert read_journal(lab, ATTEMPT)[-1]["result"] == "failed" and not read_journal(lab, RESULT)
        check_when_due(lab)
        (message,) = wait_for(lambda: list_probe_mails(lab), 120, every=1, what="the mail")
        print(message)
        assert "AllowTcpForwarding" in message.get_content() and watch(lab)["state"] == "armed"
        code, report = run(lab, "corosync.failover")
        assert (code, codes(report)) == (1, ["forwarding-refused"]), report
    finally:
        configure("")
    assert run(lab, "corosync.probe")[0] == 0
    assert run(lab, "corosync.status")[1]["verdict"]["next"]["ok"]
