"""The certificate on pveproxy's port, and the earlier one that a failback puts back."""

import contextlib
import errno
import os
import socket
import ssl
import threading

import pytest
from pve_corosync.node import pveproxy
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.builders.node_certificates import KEY, certificate, encode_key, make_key
from tests.support.fakes._pve_world import World
from tests.support.fakes._two_nodes import members

pytestmark = pytest.mark.slow

HOME = "10.66.0.1"
AWAY = "198.51.100.10"


class Proxy:
    """A TLS server that loads its certificate at its start, and after each reload that systemctl noted."""

    def __init__(self, node):
        self.node = node
        self.name = "pve-ssl"
        self.reloads = node.bin.parent / "reloaded"
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.load()

    def load(self):
        path = self.node.pve / "nodes/pve1" / self.name
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(f"{path}.pem", f"{path}.key")

    def serve(self):
        with contextlib.suppress(OSError):  # the test has closed the listener
            while True:
                with self.listener.accept()[0] as connection, contextlib.suppress(OSError):
                    self.context.wrap_socket(connection, server_side=True).close()
                if self.reloads.exists():  # an old worker has answered once more
                    self.reloads.unlink()
                    self.load()


@pytest.fixture
def node(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    monkeypatch.setattr("socket.gethostname", lambda: "pve1")
    world.mount()
    world.units(pve_cluster="active", pveproxy="active")
    world.hook("on-start", '[ "$1" != pveproxy ] || touch "$WORLD/reloaded"')
    world.key = make_key()
    world.file("etc/hosts", "")
    world.file("etc/pve/.members", members(HOME))
    world.file("etc/ssh/ssh_host_rsa_key.pub", KEY)
    for name in ("pve1", "pve2"):
        world.file(f"etc/pve/nodes/{name}/ssh_known_hosts", f"{name} {KEY}")
    world.file("etc/pve/nodes/pve1/pve-ssl.key", encode_key(world.key))
    world.pem = world.file("etc/pve/nodes/pve1/pve-ssl.pem", certificate("pve1", HOME, key=world.key))
    world.tool("pvecm", f'[ "$*" != "updatecerts --force" ] || cp "$WORLD/root/next.pem" "{world.pem}"')
    return world


@pytest.fixture
def proxy(node, monkeypatch):
    server = Proxy(node)
    monkeypatch.setattr(pveproxy, "PORT", server.port)
    node.file("proc/net/tcp", f"sl local rem st\n0: 0100007F:{server.port:04X} 00000000:0000 0A\n")
    thread = threading.Thread(target=server.serve)
    thread.start()
    yield server
    server.listener.shutdown(socket.SHUT_RDWR)
    thread.join()
    server.listener.close()


def move(node, address, **how):
    """Publish an address for the node, and update its certificate as a run does."""
    node.file("etc/pve/.members", members(address))
    node.file("next.pem", certificate("pve1", address, **{"key": node.key} | how))
    return node.salt["pve_certs.update"](force=True)


def test_a_forced_renewal_ends_when_the_port_serves_it(node, proxy):
    done = move(node, HOME)
    assert done["changed"] and not done["restored"]
    assert done["facts"]["served"]["fingerprint"] == done["after"]


def test_a_renewal_by_hand_is_found_and_the_state_reloads(node, proxy):
    assert node.salt["pve_node.services_due"]() == ""
    node.pem.write_text(certificate("pve1", HOME, key=node.key))
    assert "pve-ssl.pem" in node.salt["pve_node.services_due"]()
    assert set(node.salt["pve_node.hold_trust"](test=True)["changes"]) == {"services"}
    assert set(node.salt["pve_node.hold_trust"]()["changes"]) == {"services"}
    assert node.salt["pve_node.services_due"]() == "" and node.calls("pvecm") == []


def test_a_reload_without_effect_is_an_error(node, proxy, monkeypatch):
    monkeypatch.setattr(pveproxy, "RELOAD_TIMEOUT_S", 0.1)
    node.hook("on-start", "true")
    with pytest.raises(CommandExecutionError, match="journalctl -u pveproxy"):
        move(node, HOME)


def test_a_renewal_waits_for_the_workers_that_have_the_old_certificate(node, proxy, monkeypatch):
    monkeypatch.setattr(pveproxy, "RELOAD_TIMEOUT_S", 0.3)
    node.file("proc/77/task/77/children", "78 ")
    node.file("proc/78/cmdline", "pveproxy worker")
    with pytest.raises(CommandExecutionError, match="workers"):
        move(node, HOME)


def take_peer_offline(node):
    node.file("etc/pve/.members", members(HOME).replace('"id": 2, "online": 1', '"id": 2, "online": 0'))


def test_the_reload_waits_for_a_peer_that_is_at_work_on_its_certificate(node, proxy):
    node.file("etc/hosts", "203.0.113.20 pve2\n")
    peer = node.file("etc/pve/nodes/pve2/pve-ssl.pem", certificate("pve2", "10.66.0.2"))
    node.file("etc/pve/priv/pve-corosync.json", '{"node": "pve2"}')
    node.pem.write_text(certificate("pve1", HOME, key=node.key))
    node.hook("on-start", f'cp "{peer}" "$WORLD/seen.pem"; touch "$WORLD/reloaded"')
    renewed = certificate("pve2", "203.0.113.20")
    threading.Timer(1.5, peer.write_text, [renewed]).start()
    assert node.salt["pve_node.reload_services"]()["failed"] == []
    assert (node.bin.parent / "seen.pem").read_text() == renewed


@pytest.mark.nightly
def test_a_peer_that_does_nothing_is_not_waited_for(node):
    node.file("etc/hosts", "203.0.113.20 pve2\n")
    node.file("etc/pve/nodes/pve2/pve-ssl.pem", certificate("pve2", "10.66.0.2"))
    assert node.salt["pve_certs.wait_for_peers"]() == ["pve2"]


@pytest.mark.parametrize("holder", ['{"node": "pve1"}', '{"node": "pve2"}', "[]", "{"])
def test_a_peer_that_is_off_is_not_waited_for(node, holder):
    take_peer_offline(node)
    node.file("etc/hosts", "203.0.113.20 pve2\n")
    node.file("etc/pve/nodes/pve2/pve-ssl.pem", certificate("pve2", "10.66.0.2"))
    node.file("etc/pve/priv/pve-corosync.json", holder)
    assert node.salt["pve_certs.wait_for_peers"]() == []


def test_the_administrators_own_certificate_is_the_one_to_serve(node, proxy):
    key = make_key()
    node.file("etc/pve/nodes/pve1/pveproxy-ssl.pem", certificate("pve.example", key=key) + certificate("ca"))
    assert not node.salt["pve_certs.facts"]()["not_served"], "without its key pveproxy does not use it"
    node.file("etc/pve/nodes/pve1/pveproxy-ssl.key", encode_key(key))
    assert "pveproxy-ssl.pem" in node.salt["pve_certs.facts"]()["not_served"]
    proxy.name = "pveproxy-ssl"
    proxy.load()
    assert not move(node, AWAY)["facts"]["not_served"] and node.calls("systemctl reload") == []


def test_a_port_without_a_listener_is_no_alarm(node):
    facts = node.salt["pve_certs.facts"]()
    assert (facts["served"], facts["not_served"]) == (None, "")


@pytest.mark.nightly
def test_each_network_gets_its_earlier_certificate_back(node, proxy):
    first = node.pem.read_text()
    away = move(node, AWAY)
    assert HOME in away["facts"]["restorable"]
    back = move(node, HOME)
    assert back["restored"] and node.pem.read_text() == first
    assert back["facts"]["served"]["fingerprint"] == away["before"]
    assert move(node, AWAY)["after"] == away["after"]
    assert node.calls("pvecm").count("pvecm updatecerts --force") == 1


@pytest.mark.parametrize("fault", ["expired", "other key", "other CA", "key file replaced"])
def test_an_earlier_certificate_that_no_client_could_use_stays_away(node, fault):
    how = {"expired": {"days": -1}, "other key": {"key": make_key()}, "other CA": {"issuer": "old"}}
    node.pem.write_text(first := certificate("pve1", HOME, **{"key": node.key} | how.get(fault, {})))
    move(node, AWAY)
    if fault == "key file replaced":
        node.file("etc/pve/nodes/pve1/pve-ssl.key", encode_key(make_key()))
    assert not move(node, HOME)["restored"] and node.pem.read_text() != first


def test_the_key_of_the_administrators_certificate_may_lie_elsewhere(node, proxy):
    key = make_key()
    node.file("etc/pve/nodes/pve1/pveproxy-ssl.pem", certificate("pve.example", key=key))
    beside = node.file("etc/pve/nodes/pve1/pveproxy-ssl.key", encode_key(key))
    proxy.name = "pveproxy-ssl"
    proxy.load()
    beside.unlink()
    node.file("etc/default/pveproxy", '#TLS_KEY_FILE=/old.key\nTLS_KEY_FILE="/secrets/pveproxy.key"\n')
    node.file("secrets/pveproxy.key", encode_key(key))
    assert node.salt["pve_node.services_due"]() == ""
    assert move(node, AWAY)["facts"]["served"]["file"].endswith("pveproxy-ssl.pem")


def test_handshakes_tell_an_open_port_from_a_closed_one_and_from_a_denied_client(node, proxy):
    def deny(listener):
        listener.accept()[0].close()

    with socket.create_server(("127.0.0.3", proxy.port)) as listener:
        denier = threading.Thread(target=deny, args=[listener], daemon=True)
        denier.start()
        errors = node.salt["pve_certs.try_web_port"]({f"pve{n}": f"127.0.0.{n}" for n in (1, 2, 3)})
        denier.join()

    assert errors["pve1"] == "" and errors["pve2"] == os.strerror(errno.ECONNREFUSED)
    assert "TLS" in errors["pve3"]


def test_a_node_without_pveproxy_tries_no_handshake(node):
    assert node.salt["pve_certs.try_web_port"]({"pve2": "127.0.0.2"}) == {}


def test_a_handshake_needs_an_ip_address(node):
    with pytest.raises(SaltInvocationError, match="localhost"):
        node.salt["pve_certs.try_web_port"]({"pve2": "localhost"})
