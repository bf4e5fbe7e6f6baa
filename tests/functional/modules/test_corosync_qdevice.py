"""The quorum device of a node through fakes of its tools, which refuse what the real ones refuse (3.0.3)."""

import base64

import pytest
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._corosync_world import Node
from tests.support.salt_loaders import build_minion_opts, load_state_run

PEM = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----"
STORE = "etc/corosync/qdevice/net/nssdb"
#: corosync-qdevice-net-certutil: -i wants no store, -r and -M want one.
CERTUTIL = f"""
store="$WORLD/root/{STORE}"
case "$1" in
    -i) [ -e "$store/cert9.db" ] && {{ echo "Certificate database already exists" >&2; exit 1; }}
        mkdir -p "$store"; grep -v '^$' "$3" > "$store/authority"; : > "$store/cert9.db" ;;
    -r) [ -e "$store/cert9.db" ] || {{ echo "Certificate database doesn't exists" >&2; exit 1; }}
        printf 'request of %s' "$3" > "$store/qdevice-net-node.crq" ;;
    -M) [ -e "$store/cert9.db" ] || {{ echo "Certificate database doesn't exists" >&2; exit 1; }}
        cat "$3" > "$store/own" ;;
esac
"""
#: certutil -L -d sql:FOLDER -n NAME [-a]
READ = """
store="${3#sql:}"
case "$5" in
    'QNet CA') cat "$store/authority" 2>/dev/null ;;
    *) [ -e "$store/own" ] && printf 'Certificate:\\n        Subject: "CN=%s"\\n' "$(cat "$store/own")" ;;
esac
"""
#: corosync-qdevice-tool -s
WORKS = """printf 'Qdevice-net information\\nQNetd host:\\t\\t192.0.2.7:5403\\n'
printf 'Tie-breaker:\\t\\tNode with node ID 2\\n'"""
#: a unit is active if ``/run`` has a file of its name.
SYSTEMCTL = """
for unit; do :; done
file="$WORLD/root/run/${unit%.service}"
case "$1" in
    --version) echo "systemd 257 (257)" ;;
    is-active) test -e "$file" ;;
    is-enabled) echo enabled ;;
    start) touch "$file" ;;
esac
"""


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    world = Node(tmp_path, monkeypatch)
    world.tool("corosync-qdevice-net-certutil", CERTUTIL)
    world.tool("certutil", READ)
    world.tool("corosync-qdevice-tool", "exit 1")
    return world


def test_a_node_gets_a_certificate_and_a_new_one_in_its_place(node):
    before = node.salt["corosync.device"]()
    assert (before["installed"], before["authority"], before["cluster"], before["store"]) == (
        True,
        "",
        "",
        False,
    )
    for _ in range(2):
        ret = node.salt["corosync.device_request"](f"Certificate:\n{PEM}\n", "prod")
        assert base64.b64decode(ret["request"]) == b"request of prod"
        assert node.salt["corosync.device"]()["cluster"] == ""
        signed = base64.b64encode(b"prod").decode()
        assert node.salt["corosync.device_certificate"](signed, "prod") == {"cluster": "prod"}
    after = node.salt["corosync.device"]()
    assert (after["authority"], after["cluster"], after["store"]) == (PEM, "prod", True)


def test_the_arbiter_and_the_tie_breaker_are_read_from_the_running_service(node):
    node.tool("corosync-qdevice-tool", WORKS)
    ret = node.salt["corosync.device"]()
    assert (ret["arbiter"], ret["tie_breaker"]) == ("192.0.2.7", "2")


def test_a_certificate_for_another_cluster_is_no_success(node):
    node.salt["corosync.device_request"](PEM, "prod")
    with pytest.raises(CommandExecutionError, match="has no certificate for prod"):
        node.salt["corosync.device_certificate"](base64.b64encode(b"test").decode(), "prod")


@pytest.mark.parametrize(
    ("function", "given", "said"),
    [
        ("device_request", ("no certificate", "prod"), "PEM"),
        ("device_request", (PEM, "../prod"), "cannot be the name"),
        ("device_certificate", ("%%", "prod"), "base64"),
        ("device_certificate", ("eA==", "prod"), "doesn't exists"),
    ],
)
def test_an_invalid_certificate_changes_nothing(node, function, given, said):
    with pytest.raises((CommandExecutionError, SaltInvocationError), match=said):
        node.salt[f"corosync.{function}"](*given)
    assert not (node.root / STORE / "own").exists()


def test_the_certificates_of_a_service_that_runs_stay(node):
    node.salt["corosync.device_request"](PEM, "prod")
    with pytest.raises(CommandExecutionError, match="first corosync.device_stop"):
        node.salt["corosync.device_forget"]()  # the fake systemctl says that all runs
    node.tool("systemctl", '[ "$1" != is-active ]')
    assert node.salt["corosync.device_stop"]()["active"] is False
    assert node.salt["corosync.device_forget"]()["store"] is False


@pytest.mark.slow
def test_the_sls_starts_the_service_only_with_a_certificate_and_beside_corosync(node, monkeypatch):
    monkeypatch.setattr("salt.utils.systemd.booted", lambda _context=None: True)
    monkeypatch.setattr("salt.utils.systemd.offline", lambda _context=None: False)
    node.tool("systemctl", SYSTEMCTL)
    grains = {"kernel": "Linux", "os": "Debian", "os_family": "Debian", "osrelease": "13", "init": "systemd"}
    opts = build_minion_opts(node.root, grains=grains) | {"systemd.scope": False}

    def apply_sls():
        rows = load_state_run(opts).modules.state.apply("corosync.device")
        assert not rows.failed, rows
        return node.calls("systemctl start")

    assert apply_sls() == []
    node.file(f"{STORE}/authority", PEM)
    node.file(f"{STORE}/own", "prod")
    assert apply_sls() == [], "the service would also start Corosync"
    node.file("run/corosync", "")
    assert apply_sls() == ["systemctl start corosync-qdevice"]


def test_a_service_that_has_failed_is_enabled_and_restarted(node):
    node.tool("systemctl", SYSTEMCTL.replace("start)", "restart)"))
    assert node.salt["corosync.device_start"]()["active"] is True
    verbs = [line.split()[1] for line in node.calls("systemctl") if " is-" not in line]
    assert verbs == ["reset-failed", "enable", "restart"]


def test_a_service_that_does_not_start_is_an_error(node):
    node.tool("systemctl", '[ "$1" != restart ] || { echo "Job failed" >&2; exit 1; }')
    with pytest.raises(CommandExecutionError, match="Job failed"):
        node.salt["corosync.device_start"]()
