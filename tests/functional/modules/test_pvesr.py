import importlib.util
import json
import os
import signal

import pytest
from pve_corosync.api.settings import parse_settings
from pve_corosync.node import files, transfers
from pve_corosync.tools import ssh
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._pve_world import REPO, World

LIST = """\
JobID                Target                 Schedule  Rate  Enabled
100-0                local/pve2                 */15     -      yes
101-0                local/pve2                 */15     -       no
102-0                local/pve3                 */15     -      yes
"""
STATUS = """\
JobID      Enabled    Target                           LastSync             NextSync   Duration  FailCount State
100-0      Yes        local/pve2            2026-11-23_09:33:04  2026-11-23_09:45:00   3.118999          0 OK
101-0      No         local/pve2                              -              pending          -          0 OK
102-0      Yes        local/pve3            2026-11-23_09:33:04  2026-11-23_09:45:00   3.118999          0 OK
"""  # noqa: E501
MEMBERS = """{
"nodename": "pve1", "version": 14,
"cluster": { "name": "prod", "version": 5, "nodes": 3, "quorate": 1 },
"nodelist": {
  "pve1": { "id": 1, "online": 1, "ip": "198.51.100.10"},
  "pve2": { "id": 2, "online": 1, "ip": "203.0.113.20"},
  "pve3": { "id": 3, "online": 0}
  }
}
"""


@pytest.fixture
def node(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    world.mount()
    world.path = tmp_path
    world.file("etc/pve/.members", MEMBERS)
    world.file("etc/pve/nodes/pve2/ssh_known_hosts", "pve2 ssh-rsa AAAA")
    (tmp_path / "list").write_text(LIST)
    (tmp_path / "status").write_text(STATUS)
    world.file("var/log/pve/replicate/100-0", "2026-11-23 09:00:00 100-0: old log\n")
    world.tool("ssh", 'echo "198.51.100.10 51000 203.0.113.20 22"')
    world.tool("getent", 'echo "192.0.2.33     STREAM $2"')
    world.tool(
        "pvesr",
        """
        case "$1" in
            list) cat "$WORLD/list" ;;
            status) cat "$WORLD/status" ;;
            run) shift
                 [ ! -x "$WORLD/job" ] || exec "$WORLD/job"
                 cd "$WORLD/root/var/log/pve/replicate"
                 echo "2026-11-23 10:00:00 100-0: end replication job" >100-0
                 echo "end replication job" ;;
        esac
        """,
    )
    return world


def test_list_and_status_are_data(node):
    assert node.salt["pvesr.list"]()["102-0"]["target"] == "pve3"
    assert node.salt["pvesr.status"]()["100-0"]["fail_count"] == 0


@pytest.mark.parametrize(
    ("jobs", "is_asked"), [(None, False), ("", False), ("1000-0", False), ("100-0", True)]
)
def test_pvesr_is_started_only_if_a_guest_of_this_node_has_a_job(node, jobs, is_asked):
    guests = {"100": {"node": files.host()}, "1000": {"node": "another"}}
    node.file("etc/pve/.vmlist", json.dumps({"version": 1, "ids": guests}))
    if jobs is not None:
        node.file("etc/pve/replication.cfg", jobs and f"local: {jobs}\n\ttarget pve2\n")
    assert bool(node.salt["pvesr.status"]()) == bool(node.calls("pvesr")) == is_asked


def test_a_node_that_waits_for_the_lock_of_the_jobs_is_asked_again(node):
    """``pvesr status`` takes the lock of replication.cfg, and gives up after 10 s (PVE/Cluster.pm)."""
    node.tool(
        "pvesr",
        """
        if [ ! -e "$WORLD/asked" ]; then
            touch "$WORLD/asked"
            echo "trying to acquire cfs lock 'file-replication_cfg' ..." >&2
            echo "cfs-lock 'file-replication_cfg' error: got lock request timeout" >&2
            exit 255
        fi
        cat "$WORLD/status"
        """,
    )
    assert node.salt["pvesr.status"]()["100-0"]["state"] == "OK"


def test_a_connection_that_the_peers_sshd_turned_away_is_tried_again(node):
    """All nodes ask each other at once; it does so at random: MaxStartups of sshd_config(5)."""
    node.tool(
        "ssh",
        """
        [ -e "$WORLD/tried" ] && { echo "198.51.100.10 51000 203.0.113.20 22"; exit; }
        touch "$WORLD/tried"
        echo "kex_exchange_identification: read: Connection reset by peer" >&2
        exit 255
        """,
    )
    assert node.salt["pvesr.probe"]("pve2")["ok"]


def test_a_login_that_hosts_deny_rejects_is_a_refusal_and_is_tried_once(node):
    """As with OpenSSH 9.2: libwrap keeps such a connection silent for 5 s, and then closes it."""
    node.tool(
        "ssh",
        """
        sleep 5
        case "$*" in
            *ConnectTimeout=[1-5]\\ *)
                echo "Connection timed out during banner exchange"
                echo "Connection to 203.0.113.20 port 22 timed out" ;;
            *)  echo "kex_exchange_identification: read: Connection reset by peer"
                echo "Connection reset by 203.0.113.20 port 22" ;;
        esac >&2
        exit 255
        """,
    )
    assert ssh.is_refusal(node.salt["pvesr.probe"]("pve2")["error"])
    assert len(node.calls("ssh")) == 1


def test_forbidden_forwarding_is_seen_although_roots_configuration_silences_ssh(node):
    """ssh logs that refusal at the level INFO, so ``LogLevel ERROR`` hides it."""
    node.tool(
        "ssh",
        """
        case "$*" in *LogLevel=INFO*) echo "channel 2: open failed: connect failed: open failed" >&2 ;; esac
        echo "198.51.100.10 51000 203.0.113.20 22"
        """,
    )
    assert node.salt["pvesr.probe"]("pve2")["forwards"] is False


def test_status_is_refused_without_quorum_instead_of_blocking(node):
    node.mount(writable=False)
    with pytest.raises(CommandExecutionError, match="needs quorum"):
        node.salt["pvesr.status"]()
    assert node.calls("pvesr") == []
    assert "100-0" in node.salt["pvesr.list"]()


def test_a_tool_that_fails_is_quoted(node):
    node.tool("pvesr", "echo 'Unable to load access control list: Connection refused' >&2; exit 111")
    for name in ("pvesr.list", "pvesr.status"):
        with pytest.raises(CommandExecutionError, match="Connection refused"):
            node.salt[name]()


def test_path_comes_from_members_and_else_from_the_resolver(node):
    node.file("etc/pve/datacenter.cfg", "migration: secure,network=10.66.0.0/24\n")
    assert node.salt["pvesr.path"]("pve2") == {
        "target": "pve2",
        "address": "203.0.113.20",
        "source": "members",
        "network": "10.66.0.0/24",
        "known_hosts": True,
    }
    told = node.salt["pvesr.path"]("pve3")
    assert (told["address"], told["source"], told["known_hosts"]) == ("192.0.2.33", "resolver", False)
    with pytest.raises(CommandExecutionError, match="pve9 is no node"):
        node.salt["pvesr.path"]("pve9")
    with pytest.raises(SaltInvocationError, match="a node's name"):
        node.salt["pvesr.path"]("../x")


def test_probe_uses_the_options_of_pve_and_returns_the_evidence_of_the_peer(node):
    told = node.salt["pvesr.probe"]("pve2")
    assert told["ok"] and told["connection"] == {
        "from": "198.51.100.10",
        "from_port": 51000,
        "to": "203.0.113.20",
        "to_port": 22,
    }
    (call,) = node.calls("ssh")
    known = node.pve / "nodes/pve2/ssh_known_hosts"
    assert call.startswith("ssh -e none -L ") and call.endswith(
        " root@203.0.113.20 -- printenv SSH_CONNECTION"
    )
    assert (
        f" -o BatchMode=yes -o HostKeyAlias=pve2 -o UserKnownHostsFile={known}"
        " -o GlobalKnownHostsFile=none -o ConnectTimeout=6 "
    ) in call
    assert told["forwards"] is True


def test_probe_passes_and_reports_forbidden_forwarding(node):
    refusal = "channel 2: open failed: connect failed: open failed"  # as OpenSSH 9.2 prints it
    node.tool("ssh", f"echo '{refusal}' >&2; echo 198.51.100.10 51000 203.0.113.20 22")
    told = node.salt["pvesr.probe"]("pve2")
    assert (told["ok"], told["forwards"]) == (True, False)


def test_probe_names_the_error(node):
    node.tool("ssh", "echo 'ssh: connect to host 203.0.113.20 port 22: Connection timed out' >&2; exit 255")
    told = node.salt["pvesr.probe"]("pve2")
    assert not told["ok"] and told["connection"] is None and "timed out" in told["error"]
    node.tool("ssh", "echo hello")
    assert "SSH_CONNECTION" in node.salt["pvesr.probe"]("pve2")["error"]


def test_run_returns_the_log_that_the_job_wrote(node):
    told = node.salt["pvesr.run"]("100-0")
    assert told["ok"] and told["error"] == "" and not told["late"]
    assert told["log"] == ["2026-11-23 10:00:00 100-0: end replication job"]
    assert told["path"]["address"] == "203.0.113.20" and told["probe"]["ok"]
    assert node.calls("pvesr run") == ["pvesr run --id 100-0 --verbose"]


def test_run_does_not_start_a_job_towards_a_dead_address(node):
    node.tool("ssh", "echo 'ssh: connect to host 203.0.113.20 port 22: Connection timed out' >&2; exit 255")
    told = node.salt["pvesr.run"]("100-0")
    assert not told["ok"] and "203.0.113.20" in told["error"] and "timed out" in told["error"]
    assert node.calls("pvesr run") == []


def job(node, *lines):
    path = node.path / "job"
    path.write_text("\n".join(["#!/bin/sh", *lines, ""]))
    path.chmod(0o755)


def test_a_job_that_works_when_the_wait_ends_is_left_running_and_holds_up_the_others(node):
    job(node, f"echo $$ >'{node.path}/pid'", "exec sleep 60")
    told = node.salt["pvesr.run_all"](timeout=1)
    pid = int((node.path / "pid").read_text())
    assert os.getsid(pid) == pid != os.getsid(0), "it outlives its caller"
    os.kill(pid, signal.SIGKILL)
    assert told["ok"] and told["failed"] == {} and sorted(told["jobs"]) == ["100-0"], told
    assert told["running"]["100-0"].startswith("still running after 1 s") and "pvesr.stalled" in str(told)
    assert "job 100-0 still runs" in told["running"]["102-0"]


def test_jobs_that_exceed_the_budget_are_left_to_the_scheduler_and_are_no_failure(node):
    outcome = node.salt["pvesr.run_all"](budget=0.001)
    assert outcome["ok"] and outcome["failed"] == {} and not node.calls("pvesr run")
    assert [*outcome["running"]] == ["100-0", "102-0"] and len({*outcome["running"].values()}) == 1


@pytest.mark.parametrize(
    "call", [("run", "100-0"), ("run_all",), ("probe", "pve2")], ids=lambda call: call[0]
)
def test_a_failure_has_the_key_from_which_salt_makes_an_exit_code(node, call):
    function = node.salt[f"pvesr.{call[0]}"]
    assert function(*call[1:])["success"] is True
    node.tool("ssh", 'echo "root@pve2: Permission denied (publickey)." >&2; exit 255')
    assert function(*call[1:])["success"] is False
    assert "retcode" not in node.salt.pack["__context__"], "it would fail a job that only uses the function"


def test_who_holds_the_lock_can_be_found(node):
    job(node, "echo \"can't lock file '/var/lock/pvesr.lck' - got timeout\" >&2", "exit 255")
    assert "pgrep -af HostKeyAlias" in node.salt["pvesr.run"]("100-0")["error"]


def test_a_long_send_of_the_scheduler_fails_no_job_behind_it(node, monkeypatch):
    monkeypatch.setattr(transfers, "list_transfers", lambda: [{"kind": "send", "job": "102-0"}])
    job(node, "echo \"can't lock file '/var/lock/pvesr.lck' - got timeout\" >&2", "exit 255")
    outcome = node.salt["pvesr.run_all"]()
    assert outcome["ok"] and [*outcome["running"]] == ["102-0", "100-0"]


def test_run_quotes_the_reason_of_ssh(node):
    said = "(remote_prepare_local_job) ssh: connect to host 203.0.113.20 port 22: Connection refused"
    job(node, f"echo '{said}'", "echo 'pvesr prepare-local-job failed: exit code 255' >&2", "exit 255")
    told = node.salt["pvesr.run"]("100-0")
    assert told["error"] == "ssh: connect to host 203.0.113.20 port 22: Connection refused"


def test_run_of_what_does_not_exist(node):
    with pytest.raises(CommandExecutionError, match="there are: 100-0, 101-0, 102-0"):
        node.salt["pvesr.run"]("999-0")
    with pytest.raises(SaltInvocationError, match="id like 100-0"):
        node.salt["pvesr.run"]("--mail")


@pytest.mark.parametrize(("code", "logins"), [(0, 2), (1, 3)], ids=["success", "failure"])
def test_run_all_logs_in_once_for_each_target_and_again_after_a_failure(node, code, logins):
    (node.path / "status").write_text(STATUS.replace("101-0      No ", "101-0      Yes"))
    node.hook("job", f"exit {code}")
    told = node.salt["pvesr.run_all"]()
    assert (len(node.calls("pvesr run")), len(node.calls("ssh")), node.calls("pvesr list")) == (3, logins, [])
    assert told["jobs"]["101-0"]["seen"]["addresses"] == ["203.0.113.20"]


def test_run_all_names_the_failed_and_the_left_out(node):
    told = node.salt["pvesr.run_all"]()
    assert (
        told["ok"] and sorted(told["jobs"]) == ["100-0", "102-0"] and told["skipped"] == {"101-0": "disabled"}
    )
    (node.path / "status").write_text(STATUS.replace("101-0      No ", "101-0      Yes"))
    node.tool(
        "ssh",
        """
        case "$*" in *pve2*)
            echo 'ssh: connect to host 203.0.113.20 port 22: No route to host' >&2
            exit 255 ;;
        esac
        echo "198.51.100.10 51000 192.0.2.33 22"
    """,
    )
    told = node.salt["pvesr.run_all"]()
    assert not told["ok"] and sorted(told["failed"]) == ["100-0", "101-0"] and told["jobs"]["102-0"]["ok"]
    assert "No route to host" in told["failed"]["101-0"]
    assert len([call for call in node.calls("ssh") if "pve2" in call]) == 2  # one in each run_all
    told = node.salt["pvesr.run_all"](targets=["pve3"])
    assert told["ok"] and sorted(told["jobs"]) == ["102-0"] and "100-0" in told["skipped"]


def test_a_job_whose_guest_ha_has_moved_is_another_nodes(node):
    """PVE 9.2 moves guests by itself, also while their jobs are run (PVE/API2/Replication.pm)."""
    node.tool(
        "pvesr",
        """
        case "$*" in
            list) cat "$WORLD/list" ;;
            status) cat "$WORLD/status" ;;
            *100-0*) echo "guest '100' is not on local node" >&2; exit 255 ;;
            *) echo "end replication job" ;;
        esac
        """,
    )
    told = node.salt["pvesr.run_all"]()
    assert told["ok"] and "moved" in told["skipped"]["100-0"] and told["jobs"].keys() == {"102-0"}


def test_whoever_waits_for_the_exit_checklist_waits_longer_than_for_the_jobs():
    spec = importlib.util.spec_from_file_location("pvesr_of_the_tree", REPO / "_modules/pvesr.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    assert module.STATUS_TIMEOUT + 10 < parse_settings(None)["exit_timeout"]


def test_the_port_of_another_address_stands_beside_that_of_the_address_in_use(node):
    node.tool("ssh", 'case "$*" in "-G "*@203.0.113.20*) echo "port 2222" ;; *) echo "port 22" ;; esac')
    assert node.salt["pvesr.find_ssh_ports"]("pve2", "10.66.0.2") == {"port": 22, "current": 2222}
