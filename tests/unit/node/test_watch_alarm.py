"""The nodes watch the watch: one mail a day for each partition, and one when the checks return."""

import email
import logging
import os
import pathlib
import subprocess
import sys
import time

import pytest
from pve_corosync.messages import format_message
from pve_corosync.node import files, mail, runs, subprocesses, watch_alarm, watch_timer

HOUR_S = 3600
IDS = {"pve1": 4, "pve2": 2, "pve3": 7}
QUORUM = """\
Quorum information
------------------
Node ID:          0x{own:08x}
Quorate:          No

Membership information
----------------------
    Nodeid      Votes Name
"""


class Nodes:
    """Three nodes with a folder each, one clock, and a stand-in for each program."""

    def __init__(self, folder, monkeypatch):
        self.folder = folder
        self.now = 1_800_000_000.0
        self.name = "pve1"  # the one whose code runs
        self.partitions = [[*IDS]]
        self.booted = dict.fromkeys(IDS, 0.0)
        self.sendmail_code = 0
        self.mails = []  # (node, "unchecked" or "checked")
        monkeypatch.setattr(time, "time", lambda: self.now)
        monkeypatch.setattr(files, "root", lambda: f"{folder}/{self.name}")
        monkeypatch.setattr(files, "host", lambda: self.name)
        monkeypatch.setattr(files, "booted", lambda: self.booted[self.name])
        monkeypatch.setattr(subprocesses, "run", self.run)
        self.check()

    def run(self, argv, timeout=5.0, data=None):
        if argv[0] == "corosync-quorumtool":
            members = next(row for row in self.partitions if self.name in row)
            rows = "".join(f"0x{IDS[name]:08x}          1 10.0.0.{IDS[name]}\n" for name in members)
            return subprocesses.Result(2, QUORUM.format(own=IDS[self.name]) + rows, "", 0.0)
        assert argv == [f"{self.folder}/{self.name}/usr/sbin/sendmail", "-i", "root"]
        if not self.sendmail_code:
            subject = email.message_from_bytes(data)["Subject"]
            is_alarm = subject == format_message("mail/unchecked", cluster="?")
            self.mails.append((self.name, "unchecked" if is_alarm else "checked"))
        return subprocesses.Result(self.sendmail_code, "", "", 0.0)

    def list_running(self):
        return [name for row in self.partitions for name in row]

    def touch(self, path):
        for self.name in self.list_running():
            file = pathlib.Path(files.path(path))
            file.parent.mkdir(parents=True, exist_ok=True)
            file.touch()
            os.utime(file, (self.now, self.now))

    def check(self):
        self.now += 1
        self.touch(runs.MARK)

    def wait(self, hours, *package):
        """Let the timers fire each half hour; return the mails of that time."""
        self.mails = []
        for _ in range(round(2 * hours)):
            self.now += HOUR_S / 2
            for self.name in self.list_running():
                watch_alarm.mail_if_due(watch_timer.LIMIT_S, *package)
        return self.mails


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    return Nodes(tmp_path, monkeypatch)


def test_one_node_mails_after_three_hours_then_daily_and_when_checks_return(nodes):
    assert nodes.wait(2.5) == []
    assert nodes.wait(0.5) == [("pve2", "unchecked")]
    assert nodes.wait(23.5) == []
    assert nodes.wait(1) == [("pve2", "unchecked")]
    nodes.check()
    assert nodes.wait(2) == [("pve2", "checked")]


@pytest.mark.parametrize(("mute", "sender"), [([2], "pve1"), ([2, 4, 7], "pve2")])
def test_a_member_that_cannot_mail_is_passed_over_unless_none_can(nodes, mute, sender):
    for nodes.name in IDS:
        files.write_json(files.path(watch_timer.MEMBERS_WITHOUT_MAIL), mute)
    assert nodes.wait(4) == [(sender, "unchecked")]
    nodes.check()
    assert nodes.wait(1) == [(sender, "checked")]


def test_each_partition_has_its_sender(nodes):
    nodes.partitions = [["pve2"], ["pve1", "pve3"]]
    assert nodes.wait(4) == [("pve2", "unchecked"), ("pve1", "unchecked")]


def test_the_next_node_takes_over_without_a_second_mail_on_that_day(nodes):
    nodes.wait(3)
    nodes.partitions = [["pve1", "pve3"]]
    assert nodes.wait(23) == []
    nodes.check()
    assert nodes.wait(1) == [("pve1", "checked")]


def test_the_sender_of_the_alarm_ends_it_although_a_lower_node_has_joined(nodes):
    nodes.partitions = [["pve1", "pve3"]]
    assert nodes.wait(3) == [("pve1", "unchecked")]
    nodes.partitions = [[*IDS]]
    nodes.check()
    assert nodes.wait(1) == [("pve1", "checked")]


def test_a_boot_starts_no_alarm_and_ends_none(nodes):
    nodes.now += 100 * HOUR_S
    nodes.booted = dict.fromkeys(IDS, nodes.now)
    assert nodes.wait(2.5) == [] and nodes.wait(0.5) == [("pve2", "unchecked")]
    nodes.booted = dict.fromkeys(IDS, nodes.now)
    assert nodes.wait(4) == []


def test_the_time_counts_from_the_installation_after_an_upgrade_or_without_any_check(nodes):
    nodes.now += 20 * HOUR_S
    nodes.touch(watch_timer.TIMER_FILE)
    for nodes.name in ("pve1", "pve2"):
        files.remove(files.path(runs.MARK))
    assert nodes.wait(2.5) == [] and nodes.wait(0.5) == [("pve2", "unchecked")]


def test_a_mail_that_the_server_refuses_is_tried_again(nodes):
    nodes.sendmail_code = 75
    with pytest.raises(files.Failed):
        nodes.wait(3)
    nodes.sendmail_code = 0
    assert nodes.wait(1) == [("pve2", "unchecked")]


def test_a_node_without_sendmail_logs_the_text_once(nodes, caplog):
    nodes.sendmail_code = subprocesses.NOT_FOUND
    with caplog.at_level(logging.WARNING, mail.log.name):
        assert nodes.wait(5) == []
    (record,) = caplog.records
    assert "corosync.watch_look" in record.getMessage()


def test_the_program_loads_with_the_standard_library_alone():
    """Without its argument it ends before it reads a file."""
    command = [sys.executable, "-I", "-S", "-B", watch_alarm.__file__]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert "IndexError" in result.stderr


@pytest.mark.parametrize("has_code", [True, False])
def test_a_node_that_has_lost_its_code_also_says_how_to_end_the_alarm(nodes, caplog, tmp_path, has_code):
    package = str(pathlib.Path(watch_alarm.__file__).parent.parent if has_code else tmp_path / "deleted")
    nodes.sendmail_code = subprocesses.NOT_FOUND
    with caplog.at_level(logging.WARNING, mail.log.name):
        nodes.wait(2, package)
        assert not caplog.records
        nodes.wait(3, package)
    (record,) = caplog.records
    assert (watch_timer.TIMER not in record.getMessage()) is has_code
