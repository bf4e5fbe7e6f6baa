import json
import subprocess

import pytest
from pve_corosync.tools import firewall_table
from pve_corosync.tools.firewall import FirewallError

from lab.patience import patient
from tests.support.needs import need

PEERS = ["10.66.0.1", "10.66.0.2", "10.66.0.3", "198.51.100.10", "2001:db8::1"]
MANAGEMENT = ["192.0.2.0/24", "192.0.2.7", "2001:db8:1::/48"]


def load(*texts):
    """Load texts in turn with the real nft in a network namespace of its own, and list the table."""
    need("nft", network=True)
    script = "\n".join(f"nft -c -f - <<'E' && nft -f - <<'E'\n{text}E\n{text}E" for text in texts)
    script += "\nnft -j list table inet pve_corosync 2>/dev/null || true"
    done = subprocess.run(
        ["unshare", "-n", "sh", "-ec", script],
        capture_output=True,
        text=True,
        check=True,
        timeout=patient(20),
    )
    return done.stdout


@pytest.mark.parametrize("ssh", ["peers", "open"])
def test_nft_takes_the_text_and_lists_what_is_wanted(ssh):
    output = load(
        firewall_table.nft_text(firewall_table.nft_wanted(["10.9.9.9"], ssh="open")),
        firewall_table.nft_text(firewall_table.nft_wanted(PEERS, MANAGEMENT, ssh)),
    )
    assert firewall_table.listed(output) == firewall_table.nft_wanted(PEERS, MANAGEMENT, ssh)
    counters = {"corosync from strangers": 0} | ({"ssh from strangers": 0} if ssh == "peers" else {})
    assert firewall_table.counters(output) == counters


def test_no_management_at_all_is_the_nodes_only():
    output = load(firewall_table.nft_text(firewall_table.nft_wanted(PEERS, [], "peers")))
    assert firewall_table.listed(output) == firewall_table.nft_wanted(PEERS, [], "peers")
    assert (firewall_table.listed(output)["ssh"], firewall_table.listed(output)["management"]) == (
        "peers",
        [],
    )


@pytest.mark.parametrize(
    "ports, ranges",
    [
        ([5405, 5412], [[5405, 5412]]),
        ([6000, 5000, 6000], [[5000, 5000], [5405, 5412], [6000, 6000]]),
        ([5413, 5404], [[5404, 5413]]),
    ],
)
def test_a_port_of_its_own_is_open_to_peers_and_closed_to_others(ports, ranges):
    output = load(firewall_table.nft_text(firewall_table.nft_wanted(PEERS, ssh="open", ports=ports)))
    assert firewall_table.listed(output) == firewall_table.nft_wanted(PEERS, ssh="open", ports=ports)
    assert firewall_table.listed(output)["ports"] == ranges


def test_removal_works_with_and_without_a_table():
    assert load(firewall_table.removal()) == ""
    assert (
        firewall_table.listed(
            load(
                firewall_table.nft_text(firewall_table.nft_wanted(PEERS, ssh="open")),
                firewall_table.removal(),
            )
        )
        is None
    )


def test_wanted_merges_and_orders():
    assert firewall_table.nft_wanted(PEERS, MANAGEMENT) == {
        "ssh_ports": [22],
        "peers": ["10.66.0.1", "10.66.0.2/31", "198.51.100.10", "2001:db8::1"],
        "management": ["192.0.2.0/24", "2001:db8:1::/48"],
        "ssh": "peers",
        "ports": [[5405, 5412]],
    }
    assert firewall_table.nft_wanted(PEERS, MANAGEMENT, "open")["management"] == []


@pytest.mark.parametrize(
    "peers, management, ssh, word",
    [
        (["x"], MANAGEMENT, "peers", "'x' is neither an address"),
        ([], MANAGEMENT, "peers", "no address of any node"),
    ],
)
def test_refused(peers, management, ssh, word):
    with pytest.raises(FirewallError, match=word):
        firewall_table.nft_text(firewall_table.nft_wanted(peers, management, ssh))


def test_listed_of_other_things():
    assert firewall_table.listed("") is None
    assert firewall_table.listed(json.dumps({"nftables": [{"table": {"name": "pve_corosync"}}]})) is None


def test_unit_names_the_file_and_follows_nftables(tmp_path):
    need("systemd-analyze")
    path = tmp_path / firewall_table.UNIT
    path.write_text(firewall_table.nft_unit())
    done = subprocess.run(
        ["systemd-analyze", "verify", str(path)],
        capture_output=True,
        text=True,
        timeout=patient(30),
        check=False,
    )
    assert [line for line in done.stderr.splitlines() if firewall_table.UNIT in line] == []
    assert f"ExecStart=/usr/sbin/nft -f {firewall_table.NFT_FILE}" in path.read_text()
    assert "ReloadPropagatedFrom=nftables.service" in path.read_text()
