import base64
import pathlib

import pytest
from salt.exceptions import CommandExecutionError

from tests.support.builders.node_certificates import KEY, certificate
from tests.support.fakes._pve_world import World

pytestmark = pytest.mark.slow

OTHER = "ssh-rsa " + base64.b64encode(b"\0\0\0\x07ssh-rsa two").decode()
MEMBERS = """{
"nodename": "pve1",
"version": 14,
"cluster": { "name": "prod", "version": 5, "nodes": 2, "quorate": 1 },
"nodelist": {
  "pve1": { "id": 1, "online": 1, "ip": "198.51.100.10"},
  "pve2": { "id": 2, "online": 1, "ip": "203.0.113.20"}
  }
}
"""


@pytest.fixture
def node(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    monkeypatch.setattr("socket.gethostname", lambda: "pve1")
    world.mount()
    world.path = tmp_path
    world.pillar["corosync"] = {"certificates": "renew"}
    world.file("etc/pve/.members", MEMBERS)
    world.file("etc/ssh/ssh_host_rsa_key.pub", f"{KEY} root@pve1\n")
    world.file("etc/pve/nodes/pve1/ssh_known_hosts", f"pve1 {KEY}")
    world.file("etc/pve/nodes/pve2/ssh_known_hosts", f"pve2 {OTHER}")
    world.file("etc/pve/nodes/pve1/pve-ssl.pem", certificate("127.0.0.1", "localhost", "10.66.0.1", "pve1"))
    world.file("forced.pem", certificate("127.0.0.1", "localhost", "198.51.100.10", "pve1"))
    world.tool(
        "pvecm",
        """
        [ "$*" = "updatecerts --force" ] || exit 0
        cp "$WORLD/root/forced.pem" "$WORLD/root/etc/pve/nodes/pve1/pve-ssl.pem"
        """,
    )
    return world


def test_facts_of_a_moved_node_name_the_missing_address(node):
    facts = node.salt["pve_certs.facts"]()
    told = facts["certificate"]
    assert told["sans"] == ["localhost", "pve1", "127.0.0.1", "10.66.0.1"]
    assert told["covers_name"] and not told["covers_address"]
    assert told["days_left"] == 100 and told["not_after"].endswith("Z")
    assert len(told["fingerprint"]) == 95 and told["fingerprint"].isupper()
    assert facts["address"] == "198.51.100.10"
    assert facts["known_hosts"]["pve1"]["ok"] and facts["known_hosts"]["pve2"]["ok"]
    (problem,) = facts["problems"]
    assert "198.51.100.10" in problem and "10.66.0.1" in problem


def test_facts_for_an_address_to_come(node):
    assert node.salt["pve_certs.facts"]("10.66.0.1")["certificate"]["covers_address"] is True


def test_facts_name_every_fault_at_once(node):
    (node.pve / "nodes/pve2/ssh_known_hosts").unlink()
    (node.pve / "nodes/pve1/ssh_known_hosts").write_text(f"pve1 {OTHER}")
    (node.pve / "nodes/pve1/pve-ssl.pem").write_text(certificate("pve9", days=-1))
    text = "\n".join(node.salt["pve_certs.facts"]()["problems"])
    for part in (
        "the name pve1",
        "the address 198.51.100.10",
        "it ended",
        "pve1/ssh_known_hosts has another key",
        "pve2/ssh_known_hosts does not exist",
    ):
        assert part in text
    (node.root / "etc/ssh/ssh_host_rsa_key.pub").unlink()
    (node.pve / "nodes/pve1/pve-ssl.pem").unlink()
    text = "\n".join(node.salt["pve_certs.facts"]()["problems"])
    assert "host key" in text and "pve-ssl.pem does not exist" in text


@pytest.mark.parametrize(
    "text", ["", "oops", "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"]
)
@pytest.mark.parametrize("force", [None, True])
def test_a_damaged_certificate_is_named_and_made_anew(node, text, force):
    pem = node.pve / "nodes/pve1/pve-ssl.pem"
    pem.write_text(text)
    facts = node.salt["pve_certs.facts"]()
    assert facts["certificate"] is None and facts["damaged"]
    assert "pve-ssl.pem: it is empty or damaged" in facts["problems"][0]
    with pytest.raises(CommandExecutionError, match="empty or damaged"):
        node.salt["pve_certs.update"](force=False)
    done = node.salt["pve_certs.update"](force=force)
    assert done["changed"] and done["forced"] and done["before"] is None
    assert done["facts"]["problems"] == []


def test_update_forces_only_where_the_address_is_missing(node):
    done = node.salt["pve_certs.update"]()
    assert done["changed"] and done["forced"] and done["before"] != done["after"]
    assert done["facts"]["problems"] == []
    again = node.salt["pve_certs.update"]()
    assert not again["changed"] and not again["forced"] and again["before"] == done["after"]
    assert node.calls("pvecm") == ["pvecm updatecerts --force", "pvecm updatecerts"]


def test_update_reads_back_instead_of_trusting_the_exit_code(node):
    with pytest.raises(CommandExecutionError, match="address 198.51.100.10 is not among"):
        node.salt["pve_certs.update"](force=False)


def test_a_failed_renewal_restores_the_certificate(node):
    pem = node.pve / "nodes/pve1/pve-ssl.pem"
    old = pem.read_text()
    for status in (1, 0):
        node.tool("pvecm", f': >"{pem}"; echo "Unable to load number" >&2; exit {status}')
        with pytest.raises(CommandExecutionError, match="the old certificate was restored"):
            node.salt["pve_certs.update"]()
        assert pem.read_text() == old
    assert list((node.pve / "priv/lock").iterdir()) == []


def test_a_renewal_that_an_outage_breaks_restores_the_certificate_after_the_failover(node):
    pem = node.pve / "nodes/pve1/pve-ssl.pem"
    old = pem.read_text()
    fail_over = f'sleep 1; cp "{pem}" "$WORLD/in-outage"; echo a1ed >"$WORLD/local-mode"'
    node.tool("pvecm", f': >"{pem}"; echo a16d >"$WORLD/local-mode"; ({fail_over}) >/dev/null 2>&1 & exit 1')
    with pytest.raises(CommandExecutionError, match="the old certificate was restored"):
        node.salt["pve_certs.update"]()
    assert (node.bin.parent / "in-outage").read_text() == "", "a real /etc/pve takes no write then"
    assert pem.read_text() == old and list((node.pve / "priv/lock").iterdir()) == []


def test_the_tool_runs_under_the_lock_of_the_cluster(node):
    node.tool("pvecm", 'test -d "$WORLD/root/etc/pve/priv/lock/pve-corosync"')
    assert node.salt["pvecm.updatecerts"]()["changed"] == []


def test_a_foreign_certificate_is_only_replaced_by_force_and_with_a_copy(node):
    node.file("etc/pve/pve-root-ca.pem", certificate("ca"))
    assert node.salt["pve_certs.facts"]()["foreign"] is False
    own = certificate("*.example.org", issuer="Some CA")
    pem = node.file("etc/pve/nodes/pve1/pve-ssl.pem", own)
    done = node.salt["pve_certs.update"]()
    assert pem.read_text() == own and done["facts"]["kept"]["reason"] == "foreign"
    assert done["facts"]["problems"] == []
    done = node.salt["pve_certs.update"](force=True)
    assert pem.read_text() != own and pathlib.Path(done["backup"]).read_text() == own


def test_pveproxy_is_not_reloaded_onto_a_damaged_certificate(node):
    node.units(pve_cluster="active", pvedaemon="active", pveproxy="active")
    node.file("etc/pve/nodes/pve1/pve-ssl.pem", "")
    services = node.salt["pve_node.reload_services"](everything=True)["services"]
    assert "empty or damaged" in services["pveproxy"]["why"]
    assert node.calls("systemctl reload") == ["systemctl reload-or-restart pvedaemon.service"]


def test_update_waits_for_an_etc_pve_that_is_slow_after_a_restart(node):
    """3 s, as long as the facts wait, were too short on a busy node."""
    stat = (node.bin / "stat").read_text()
    (node.bin / "stat").write_text(stat.replace("\n", "\nsleep 4\n", 1))
    assert node.salt["pve_certs.update"]()["facts"]["problems"] == []


def test_update_beside_a_hung_etc_pve_does_not_speak_of_quorum(node):
    node.tool("stat", "exec sleep 60")
    with pytest.raises(CommandExecutionError, match="pmxcfs hangs"):
        node.salt["pve_certs.update"]()
    assert node.calls("pvecm") == []


@pytest.mark.parametrize("days, is_renewed", [(100, False), (-1, True)])
def test_by_default_only_an_expired_certificate_is_renewed(node, days, is_renewed):
    node.pillar.clear()
    node.file("etc/pve/nodes/pve1/pve-ssl.pem", certificate("10.66.0.1", "pve1", days=days))
    done = node.salt["pve_certs.update"]()
    assert done["changed"] == done["forced"] == is_renewed and done["facts"]["problems"] == []
