import base64
import pathlib

import pytest
from pve_corosync.tools import ssh
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._corosync_world import Node

CAPTURES = pathlib.Path(__file__).resolve().parents[2] / "captures"


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    return Node(tmp_path, monkeypatch)


def replay(node, capture):
    """Let ``pvecm`` print what the real one printed."""
    head, rest = (CAPTURES / f"{capture}.txt").read_text().split("--stdout--\n")
    out, err = rest.split("--stderr--\n")
    (node.bin.parent / "out").write_text(out)
    (node.bin.parent / "err").write_text(err.replace("--end--\n", ""))
    status = next(line.split()[1] for line in head.splitlines() if line.startswith("exit:"))
    node.tool("pvecm", f'cat "$WORLD/out"; cat "$WORLD/err" >&2; exit {status}')


@pytest.mark.parametrize(
    ("capture", "state", "name"),
    [
        ("pvecm-status-quorate", "quorate", "lab2"),
        ("pvecm-status-no-quorum", "no-quorum", "lab2"),
        ("pvecm-status-standalone", "not-in-cluster", None),
        ("pvecm-status-corosync-stopped", "corosync-stopped", "lab2"),
        ("pvecm-status-pmxcfs-stopped", "pmxcfs-stopped", None),
    ],
)
def test_status_tells_apart_what_the_exit_code_does_not(node, capture, state, name):
    replay(node, capture)
    told = node.salt["pvecm.status"]()
    assert told["state"] == state
    assert (told["cluster"] or {}).get("name") == name
    assert node.calls("pvecm") == ["pvecm status"]


def test_nodes(node):
    replay(node, "pvecm-nodes-no-quorum")
    told = node.salt["pvecm.nodes"]()
    assert told["state"] == "ok" and {row["name"] for row in told["nodes"].values()} == {"qve1"}
    replay(node, "pvecm-nodes-standalone")
    assert node.salt["pvecm.nodes"]()["state"] == "not-in-cluster"


def test_an_unknown_failure_is_an_error_with_its_text(node):
    node.tool("pvecm", "echo 'please run as root' >&2; exit 255")
    with pytest.raises(CommandExecutionError, match="please run as root"):
        node.salt["pvecm.status"]()


def test_expected_is_not_offered(node):
    replay(node, "pvecm-status-quorate")
    node.salt["pvecm.status"]()
    assert "pvecm.expected" not in node.salt and "pvecm.status" in node.salt


UPDATE = """
mkdir -p "$WORLD/root/etc/pve/nodes/pve1"; cd "$WORLD/root/etc/pve/nodes/pve1"
echo key >ssh_known_hosts
[ -e pve-ssl.pem ] && [ "$2" != --force ] || openssl req -x509 -subj /CN=pve1 -nodes -keyout pve-ssl.key \
    -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -out pve-ssl.pem
"""


def test_updatecerts_reads_back_what_changed(node):
    node.tool("pvecm", UPDATE)
    files = ["nodes/pve1/pve-ssl.pem", "nodes/pve1/ssh_known_hosts"]
    told = node.salt["pvecm.updatecerts"]()
    assert told["changed"] == files and told["present"] == dict.fromkeys(files, True)
    assert node.salt["pvecm.updatecerts"]()["changed"] == []
    assert node.salt["pvecm.updatecerts"](force=True)["changed"] == files[:1]
    assert node.calls("pvecm") == ["pvecm updatecerts"] * 2 + ["pvecm updatecerts --force"]


@pytest.mark.parametrize(
    ("stat", "words"),
    [
        ("echo a16d", "is not quorate"),
        ("echo 'stat: No such file or directory' >&2; exit 1", "is not mounted"),
        ("echo 'stat: Transport endpoint is not connected' >&2; exit 1", "endpoint is not connected"),
    ],
)
def test_updatecerts_is_refused_where_it_would_block(node, stat, words):
    node.tool("pvecm", UPDATE)
    node.tool("stat", stat)
    with pytest.raises(CommandExecutionError, match=f"{words}.*80 s"):
        node.salt["pvecm.updatecerts"]()
    assert node.calls("pvecm") == []


def test_updatecerts_that_fails_or_does_nothing_is_an_error(node):
    node.tool("pvecm", "exit 0")
    with pytest.raises(CommandExecutionError, match="do not exist: nodes/pve1/pve-ssl.pem"):
        node.salt["pvecm.updatecerts"]()
    node.tool("pvecm", "echo 'got timeout' >&2; exit 4")
    with pytest.raises(CommandExecutionError, match="got timeout"):
        node.salt["pvecm.updatecerts"]()


# ---- keys that outlive the disk of a node: found by name, dropped by fingerprint, the rest kept


def blob(text):
    return base64.b64encode(text.encode() * 8).decode()


OLD, NEW, OTHER, HAND = (f"ssh-rsa {blob(name)}" for name in ("old", "new", "other", "hand"))
AUTHORIZED = f"""# of the cluster
{OTHER} root@pve1
{OLD} root@pve2
no-pty,command="echo ssh-rsa x root@pve2" {HAND} backup@desk
{NEW} root@pve2
ssh-ed25519 {blob("ed")} root@pve2
"""
KNOWN = f"pve1,10.66.0.1 {OTHER}\npve2,10.66.0.2 {OLD}\n|1|hash|ed= {OTHER}\n10.66.0.2 {NEW}\n"


def fingerprint(key):
    return ssh.fingerprint(key.split()[1])


@pytest.fixture
def keyed(node):
    node.authorized = node.file("etc/pve/priv/authorized_keys", AUTHORIZED)
    node.known = node.file("etc/pve/priv/known_hosts", KNOWN)
    node.tool("pvecm", "exit 1")
    return node


def old(keyed, *names):
    return keyed.salt["pvecm.old_keys"](
        names or ["pve2", "10.66.0.2"], keys=[fingerprint(NEW)], host_keys=[fingerprint(NEW)]
    )


def test_what_is_of_the_node_and_is_none_of_its_keys_now_is_old(keyed):
    assert old(keyed) == {
        "authorized_keys": [
            {"fingerprint": fingerprint(OLD), "type": "ssh-rsa", "name": "root@pve2"},
            {"fingerprint": fingerprint(f"x {blob('ed')}"), "type": "ssh-ed25519", "name": "root@pve2"},
        ],
        "known_hosts": [{"fingerprint": fingerprint(OLD), "type": "ssh-rsa", "name": "pve2,10.66.0.2"}],
    }
    keyed.known.unlink()
    assert old(keyed, "pve3") == {"authorized_keys": [], "known_hosts": []}


def test_a_key_is_dropped_by_its_fingerprint_and_nothing_else_is_touched(keyed):
    told = keyed.salt["pvecm.drop_key"](fingerprint(OLD))
    assert told == {"dropped": ["/etc/pve/priv/authorized_keys", "/etc/pve/priv/known_hosts"]}
    assert keyed.authorized.read_text() == AUTHORIZED.replace(f"{OLD} root@pve2\n", "")
    assert keyed.known.read_text() == KNOWN.replace(f"pve2,10.66.0.2 {OLD}\n", "")
    assert keyed.salt["pvecm.drop_key"](fingerprint(OLD)) == {"dropped": []}
    backups = sorted((keyed.pve.parents[1] / "var/lib/pve-corosync/backups").iterdir())
    assert [path.read_text() for path in backups] == [AUTHORIZED, KNOWN]


def test_where_pmxcfs_is_not_mounted_nothing_is_dropped_and_said_so(keyed):
    (keyed.pve / "local").unlink()
    with pytest.raises(CommandExecutionError, match="not mounted: systemctl status pve-cluster"):
        keyed.salt["pvecm.drop_key"](fingerprint(OLD))
    assert keyed.authorized.read_text() == AUTHORIZED


@pytest.mark.parametrize("bad", ["", "pve2", "SHA256:", None, 7, OLD])
def test_what_is_no_fingerprint_is_refused(keyed, bad):
    with pytest.raises(SaltInvocationError, match="SHA256:"):
        keyed.salt["pvecm.drop_key"](bad)


def test_the_key_of_this_node_itself_stays(keyed):
    keyed.file("root/.ssh/id_rsa.pub", f"{OTHER} root@pve1\n")
    keyed.file("etc/ssh/ssh_host_rsa_key.pub", f"{NEW} root@pve1\n")
    for key in (OTHER, NEW):
        with pytest.raises(CommandExecutionError, match="has that key now"):
            keyed.salt["pvecm.drop_key"](fingerprint(key))
    assert keyed.authorized.read_text() == AUTHORIZED


def test_a_node_tells_all_its_keys(keyed):
    keyed.file("root/.ssh/id_rsa", "x")
    keyed.file("root/.ssh/id_rsa.pub", f"{NEW} root@pve1\n")
    keyed.file("root/.ssh/id_ed25519.pub", f"ssh-ed25519 {blob('ed')} root@pve1\n")
    keyed.file("root/.ssh/notes.pub", "none\n")
    keyed.file("etc/ssh/ssh_host_rsa_key.pub", f"{OTHER} root@pve1\n")
    told = keyed.salt["pvecm.identity"]()
    assert told["keys"] == sorted([fingerprint(NEW), fingerprint(f"x {blob('ed')}")])
    assert told["host_keys"] == [fingerprint(OTHER)]
