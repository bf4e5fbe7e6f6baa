"""Which failed handshakes on port 8006 are worth a warning."""

import pytest
from pve_corosync.verification import web_port

from tests.support.simulator.simulated_cluster import cluster

FINE = {"pve1": "", "pve2": ""}
#: pve1 does not reach pve2, which accepts itself.
ONE_WAY = {"pve1": FINE | {"pve2": "timed out"}, "pve2": FINE}
SILENT = "ssh: connect to host 198.51.100.2 port 22: Connection timed out"


def view(layout, **facts):
    """Return a sound cluster on its usual layout, seen from another. Nodes get the facts of their name."""
    backend = cluster(layout, dead=())
    observed = backend.request.view(backend.gather()[0])
    return observed.with_nodes(*(observed.node(name).with_facts(**row) for name, row in facts.items()))


def list_closed(findings):
    return [node for item in findings for node in item["data"]["nodes"]]


@pytest.mark.parametrize(
    ("login", "closed"), [("", ["pve2"]), ("Permission denied (publickey).", ["pve2"]), (SILENT, [])]
)
def test_the_port_is_not_blamed_if_ssh_gets_no_answer_either(login, closed):
    findings = web_port.check_handshakes(view("degraded"), ONE_WAY, {"pve1": {"pve2": login}})
    assert list_closed(findings) == closed


@pytest.mark.parametrize(
    ("layout", "peers", "closed"),
    [("degraded", [], []), ("degraded", ["198.51.100.1"], ["pve2"]), ("nominal", [], ["pve2"])],
)
def test_proxmoxs_firewall_without_our_rule_excuses_a_silence_until_the_name_has_moved(layout, peers, closed):
    observed = view(layout, pve2={"pve_firewall_peers": peers})
    assert list_closed(web_port.check_handshakes(observed, ONE_WAY, {})) == closed


def test_a_node_that_refuses_only_itself_is_no_fault():
    observed = view("degraded", pve2={"pve_firewall_peers": []})
    handshakes = {"pve1": FINE, "pve2": FINE | {"pve2": "closed before the TLS handshake"}}
    assert web_port.check_handshakes(observed, handshakes, {}) == []


@pytest.mark.parametrize(("layout", "closed"), [("degraded", []), ("nominal", ["pve2"])])
def test_the_checklist_judges_only_the_addresses_that_the_names_have(layout, closed):
    observed = view(layout, **{name: {"exit": {"web": row}} for name, row in ONE_WAY.items()})
    assert list_closed(web_port.check_web_port(observed)) == closed
