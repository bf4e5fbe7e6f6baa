"""Contract of pmxcfs: a new address without a restart (LAB_PVE=FOLDER checks a real one, with its Perl)."""

import time

import pytest
from pve_corosync.node.primary_network import SET_ADDRESS, SYMBOL

from tests.contract.contract_nodes import addresses, wait_for

pytestmark = pytest.mark.nightly


@pytest.fixture
def up(fresh):
    for node in fresh.nodes:
        node.install()
    fresh.start()
    return fresh


def await_address(up, name, address):
    wait_for(lambda: all(addresses(node)[name] == address for node in up.nodes), f"all see {address}", 30)


def test_all_nodes_learn_any_text_from_the_running_process(up):
    pve1 = up.nodes[0]
    process = pve1.ok("pgrep", "-x", "pmxcfs").strip()
    pve1.ok("grep", "-q", SYMBOL.decode(), f"/proc/{process}/exe")
    for text in ("nonsense", "", pve1.addresses["vrack"]):
        pve1.ok(*SET_ADDRESS, text)
        await_address(up, "pve1", text)
    assert pve1.ok("pgrep", "-x", "pmxcfs").strip() == process


def test_the_address_outlives_a_restart_of_the_peer_but_not_the_own(up):
    pve1, pve2 = up.nodes
    pve1.ok(*SET_ADDRESS, pve1.addresses["vrack"])
    for node, network in ((pve2, "vrack"), (pve1, "public")):
        node.stop("pmxcfs")
        node.start_pmxcfs()
        up.wait_healthy()
        await_address(up, "pve1", pve1.addresses[network])


def test_without_corosync_the_call_succeeds_and_the_peer_learns_the_address_later(up):
    pve1, pve2 = up.nodes
    pve1.stop("corosync")
    wait_for(lambda: not pve1.quorate(), "no quorum without corosync", 5)
    pve1.ok(*SET_ADDRESS, pve1.addresses["vrack"])
    assert [addresses(node)["pve1"] for node in up.nodes] == [pve1.addresses[n] for n in ("vrack", "public")]
    pve1.start_corosync()
    await_address(up, "pve1", pve1.addresses["vrack"])
    assert pve2.mounted()


def test_in_local_mode_the_call_succeeds_and_shows_nothing(fresh):
    node = fresh.nodes[0]
    node.install()
    node.start_pmxcfs("-l")
    node.ok(*SET_ADDRESS, node.addresses["vrack"])
    assert addresses(node) == {}


def test_the_call_hangs_on_a_frozen_pmxcfs_and_has_no_effect_later(up):
    pve1 = up.nodes[0]
    pve1.signal("pmxcfs", "STOP")
    code = pve1.run("timeout", "2", *SET_ADDRESS, pve1.addresses["vrack"]).returncode
    pve1.signal("pmxcfs", "CONT")
    time.sleep(1)
    assert (code, addresses(pve1)["pve1"]) == (124, pve1.addresses["public"])


def test_only_root_may_call_and_a_stopped_pmxcfs_is_awaited_once(up):
    pve1 = up.nodes[0]
    as_web_user = ["setpriv", "--reuid=www-data", "--regid=www-data", "--clear-groups"]
    refused = pve1.run(*as_web_user, *SET_ADDRESS, pve1.addresses["vrack"])
    assert (refused.returncode, refused.stderr) == (1, "Operation not permitted\n")
    pve1.stop("pmxcfs")
    for is_slow in (True, False):
        start = time.monotonic()
        refused = pve1.run(*SET_ADDRESS, pve1.addresses["vrack"])
        assert (refused.returncode, refused.stderr) == (111, "Connection refused\n")
        assert (time.monotonic() - start > 8) is is_slow
