import pytest
from pve_corosync.tools import ssh as rep

REFUSED = """\
start replication job
guest => VM 100, running => 0
(remote_prepare_local_job) ssh: connect to host 198.51.102.20 port 22: Connection refused
end replication job with error: command '/usr/bin/ssh … pvesr prepare-local-job 100-0' failed: exit code 255
"""
BASE = """\
No common base snapshot on volume(s) tank:vm-100-disk-0
Please remove the problematic volume(s) from the replication target or delete and re-create the whole job
"""
PIPE = "command 'set -o pipefail && pvesm export … | ssh … pvesm import' failed: exit code 1\n"
SYNC = "full sync 'tank:vm-100-disk-0' (__replicate_100-0_1795426432__)\n"
TIMES = "TIME        SENT   SNAPSHOT tank/vm-100-disk-0@__replicate_100-0_1795426432__\n"


def test_ssh_command_is_the_one_of_pve():
    command = rep.ssh_command("qve2", "198.51.102.20", ["pvesr", "prepare-local-job"])
    assert (
        " ".join(command) == "ssh -e none -o BatchMode=yes -o HostKeyAlias=qve2"
        " -o UserKnownHostsFile=/etc/pve/nodes/qve2/ssh_known_hosts -o GlobalKnownHostsFile=none"
        " root@198.51.102.20 -- pvesr prepare-local-job"
    )
    short = rep.ssh_command("qve2", "2001:db8::2", ["true"], known_hosts=False, connect_timeout=5)
    assert "ConnectTimeout=5" in short and not [part for part in short if "KnownHosts" in part]


def test_connection():
    assert rep.connection("10.66.0.1 51000 10.66.0.2 22\n") == {
        "from": "10.66.0.1",
        "from_port": 51000,
        "to": "10.66.0.2",
        "to_port": 22,
    }
    assert rep.connection("") is None and rep.connection("a b c d") is None


@pytest.mark.parametrize(
    "stdout, stderr, rc, expected",
    [
        (
            REFUSED,
            "command '/usr/bin/ssh … pvesr prepare-local-job 100-0' failed: exit code 255\n",
            255,
            "ssh: connect to host 198.51.102.20 port 22: Connection refused",
        ),
        (
            f"start replication job\nend replication job with error: {BASE}",
            f"perl: warning: Setting locale failed.\n{BASE}",
            255,
            "No common base snapshot on volume(s) tank:vm-100-disk-0",
        ),
        (
            "(remote_prepare_local_job) delete stale replication snapshot 'x' on tank:vm-100-disk-0\n"
            "(remote_prepare_local_job) storage 'tank' is not available on node 'pve2'\n"
            "end replication job with error: command 'ssh … pvesr prepare-local-job' failed: exit code 2\n",
            "command 'ssh … pvesr prepare-local-job' failed: exit code 2\n",
            2,
            "storage 'tank' is not available on node 'pve2'",
        ),
        (
            f"{SYNC}{TIMES}volume 'tank/vm-100-disk-0' already exists\n"
            "command 'zfs send' failed: got signal 13\n"
            f"end replication job with error: {PIPE}",
            PIPE,
            1,
            "volume 'tank/vm-100-disk-0' already exists",
        ),
        (
            f"{SYNC}{TIMES}cannot receive new filesystem stream: out of space\ncannot send 'x': I/O error\n"
            f"end replication job with error: {PIPE}",
            PIPE,
            1,
            "cannot receive new filesystem stream: out of space",
        ),
        (f"{SYNC}end replication job with error: {PIPE}", PIPE, 1, PIPE.strip()),
        (
            "end replication job with error: command 'ssh … pvecm mtunnel' failed: exit code 255\n",
            "ssh: connect to host 198.51.102.20 port 22: Connection refused\n"
            "command 'ssh … pvecm mtunnel' failed: exit code 255\n",
            255,
            "ssh: connect to host 198.51.102.20 port 22: Connection refused",
        ),
        ("", "job '100-0' is disabled\n", 255, "job '100-0' is disabled"),
        (
            "",
            "trying to acquire lock...\ncan't lock file '/var/lock/pvesr.lck' - got timeout\n",
            255,
            "can't lock file '/var/lock/pvesr.lck' - got timeout",
        ),
        ("start replication job\n", "", 9, "start replication job"),
        ("", "", 13, "exit code 13, no text"),
    ],
)
def test_reason(stdout, stderr, rc, expected):
    assert rep.reason(stdout, stderr, rc) == expected


def test_a_comment_with_utf8_letters_holds_no_key():
    """Files are read with one character per byte, and the second byte of Å is U+0085."""
    comment = "# Å pve2 ssh-rsa QUJD\n".encode().decode("latin-1")
    key = "pve2 ssh-rsa QUJD\n"
    assert rep.host_keys(comment) == []
    assert rep.without(comment + key, rep.fingerprint("QUJD")) == comment
