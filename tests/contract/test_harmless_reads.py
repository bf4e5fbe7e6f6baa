"""Contract of what we ask Corosync: a listing does not crash it, and ``corosync -t`` leaves no trace."""

import pytest
from pve_corosync.tools import corosync

from tests.contract.contract_nodes import wait_for
from tests.support import harmless_reads

CANDIDATE = "/etc/corosync/candidate.conf"


def check(node, text, *launcher):
    node.write(CANDIDATE, text)
    done = node.run(*launcher, "corosync", "-t", "-c", CANDIDATE)
    return corosync.check_result(done.returncode, done.stdout, done.stderr)


def prepare(text):
    return corosync.prepare_check(text.encode()).decode()


def test_a_refused_reload_is_recognized(pve1):
    harmless_reads.check_refused_reload(pve1.run)


def test_a_check_does_not_log_that_corosync_is_exiting(cluster, pve1):
    text = cluster.conf() + "logging {\nto_syslog: yes\nto_logfile: yes\nlogfile: /etc/corosync/log\n}\n"
    before = pve1.log("syslog").count("exiting normally")
    assert check(pve1, prepare(text))["ok"] and check(pve1, text)["ok"]
    pve1.ok("logger", "both have ended")
    wait_for(lambda: "both have ended" in pve1.log("syslog"), "the log is complete")
    assert pve1.log("syslog").count("exiting normally") == before + 1
    assert pve1.read("/etc/corosync/log").count("exiting normally") == 1


def test_a_check_that_is_killed_leaves_no_black_box(cluster, pve1):
    """Corosync opens its key after it has set up its logs, so a pipe in its place shows that moment."""
    pve1.ok("mkfifo", "/etc/corosync/pipe")
    text = cluster.conf().replace("totem {\n", "totem {\n  keyfile: /etc/corosync/pipe\n")
    killer = ("sh", "-c", '"$@" & exec 3>/etc/corosync/pipe; kill -KILL $!; wait', "sh")
    before = pve1.ok("ls", "/dev/shm").count("blackbox-data")
    check(pve1, prepare(text), *killer)
    assert pve1.ok("ls", "/dev/shm").count("blackbox-data") == before
    check(pve1, text, *killer)
    assert pve1.ok("ls", "/dev/shm").count("blackbox-data") == before + 1


@pytest.mark.parametrize(
    "mistake",
    [
        "logging {\nto_syslog: maybe\n}\n",
        "logging {\nblackbox: no\n}\n",
        "logging {\nlogfile_priority: loud\n}\n",
        "logging {\nto_logfile: yes\nlogfile: /no/such/folder\n}\n",
        "totem {\ntoken: 1\n}",
        "totem {\n# }\n",
        "}\n",
    ],
)
def test_a_check_reports_the_mistakes_of_the_file_itself(cluster, pve1, mistake):
    text = cluster.conf() + "logging {\nto_stderr: yes\n}\n" + mistake
    verdict = check(pve1, text)
    assert not verdict["ok"] and check(pve1, prepare(text)) == verdict


def test_a_listing_beside_reloads_does_not_crash_corosync(pve1):
    harmless_reads.check_listing_beside_reloads(pve1.run)
