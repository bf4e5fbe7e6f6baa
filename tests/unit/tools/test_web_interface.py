"""What we write into Proxmox's files passes the parsers by which its web interface saves them."""

import ipaddress
import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pve_corosync.tools import datacenter, hosts

HOME = {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
AWAY = [{"pve1": "198.51.100.10", "pve2": "203.0.113.20"}, {"pve1": "fd00::1", "pve2": "fd00::2"}]


def save_hosts(data):
    """Raise what pve-common 9.2.1 refuses (PVE/INotify.pm write_etc_hosts)."""
    for line in data.decode().split("\n"):
        if re.match(r"\s*(#|$)", line):
            continue
        address, *names = re.split(r"\s+", line.rstrip())
        ipaddress.ip_address(address)
        assert all(re.fullmatch(r"[.\-a-zA-Z0-9]+", name) for name in names), line


def save_datacenter(text):
    """Return the two properties as pve-cluster 9.1.6 reads them before a save (PVE/DataCenterConfig.pm)."""
    values = dict(re.findall(r"(?m)^\s*(migration|replication):[ \t]*(.*?)\s*$", text))
    properties = {}
    for key, value in values.items():
        pairs = [part.split("=") if "=" in part else ["type", part] for part in value.split(",")]
        row = properties[key] = dict(pairs)
        assert len(row) == len(pairs) and row.keys() <= {"type", "network"}, value
        assert row["type"] in ("secure", "insecure")
    return properties


NAMES = ["pve1", "pve2", "pve1.example.com", "PVE2.b", "nas", "pvelocalhost"]
LINES = st.builds(
    "{} {}".format,
    st.sampled_from(["127.0.1.1", "::1", "10.66.0.1", "10.66.0.2", "10.67.0.1", "2001:db8::2", "#"]),
    st.lists(st.sampled_from(NAMES), min_size=1, max_size=4).map(" ".join),
)


@settings(derandomize=True, max_examples=150)
@given(st.lists(LINES, max_size=5), st.lists(st.sampled_from([HOME, *AWAY]), min_size=1, max_size=3))
def test_a_hosts_file_that_could_be_saved_can_be_saved_after_any_moves(lines, route):
    data = "".join(f"{line}\n" for line in lines).encode()
    save_hosts(data)
    for addresses in route:
        data = hosts.move(data, addresses)
        save_hosts(data)


def test_the_hosts_file_that_an_earlier_release_left_in_a_failover_is_mended_and_still_returns():
    old = (
        b"# pve-corosync: disabled until pve1 is 10.66.0.1 again: 10.66.0.1 pve1 gui\n"
        b"10.66.0.1 gui # pve-corosync: added until pve1 is 10.66.0.1 again\n"
        b"198.51.100.10 pve1 # pve-corosync: added until pve1 is 10.66.0.1 again\n"
    )
    with pytest.raises(AssertionError):
        save_hosts(old)
    mended = hosts.move(old, {"pve1": "198.51.100.10"})
    save_hosts(mended)
    for data in (old, mended):
        assert hosts.move(data, {"pve1": "10.66.0.1"}) == b"10.66.0.1 pve1 gui\n"


@pytest.mark.parametrize("end", ["", "\n", "\r\n"])
@pytest.mark.parametrize("value", ["insecure,network=10.66.0.0/24", "network=10.66.0.1/24,type=secure"])
def test_the_failback_restores_a_datacenter_cfg_that_was_saved_during_the_failover(value, end):
    before = f"#a note\nreplication: {value}\nkeyboard: de\nmigration:{value}{end}"
    away, record = datacenter.follow(before, {}, "degraded", "nominal", HOME.values())
    saved = "".join(f"{key}: type={row['type']}\n" for key, row in sorted(save_datacenter(away).items()))
    back = datacenter.follow(saved, record, "nominal", "nominal", [])[0]
    assert save_datacenter(back) == save_datacenter(before)
