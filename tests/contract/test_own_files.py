"""A node of the suites has files of its own: it writes none of this machine's, and takes over no cluster."""

from types import SimpleNamespace

import pytest

from tests.contract import contract_nodes
from tests.contract.contract_nodes import Node


class Astray(Node):
    """A node whose commands reach this machine; here they are looked at, and only ``stat`` is run."""

    def inside(self, *command):
        assert command[0] == "stat", f"would run on this machine: {command}"
        return list(command)


def test_a_node_whose_commands_reach_this_machine_is_refused_before_the_first_write(tmp_path):
    with pytest.raises(RuntimeError, match="pve1 has no /etc of its own"):
        Astray(SimpleNamespace(folder=tmp_path), "pve1", 1)


def test_nodes_take_nothing_over_from_a_machine_that_is_a_proxmox_node(tmp_path, monkeypatch):
    kept = [
        "etc/corosync/authkey",
        "etc/ssh/ssh_host_ed25519_key",
        "usr/sbin/ha-manager",
        "var/lib/pve-cluster/config.db",
        "var/lib/pve-manager/pve-replication-state.json",
    ]
    for name in kept:
        path = tmp_path / "machine" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("of the machine")
    monkeypatch.setattr(contract_nodes, "PVE", str(tmp_path / "machine"))
    node = Node(SimpleNamespace(folder=tmp_path), "pve1", 1)
    monkeypatch.setattr(contract_nodes, "PVE", "")
    try:
        assert node.read("/usr/sbin/ha-manager") == "of the machine", "else this proves nothing"
        node.install()
        assert [name for name in kept if node.exists(f"/{name}")] == []
        assert node.ok("sh", "-c", "realpath $(which ha-manager)").strip().endswith("standins/ha-manager")
    finally:
        node.close()
    assert {(tmp_path / "machine" / name).read_text() for name in kept} == {"of the machine"}
