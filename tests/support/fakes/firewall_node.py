"""The node of the firewall's tests, and their rules."""

import contextlib
import os
import subprocess

from tests.support.fakes._pve_world import World
from tests.support.needs import need

NETWORKS = {
    "vrack": {"pve1": "10.66.0.1", "pve2": "10.66.0.2"},
    "public": {"pve1": "198.51.100.10", "pve2": "203.0.113.20"},
}
MANAGEMENT = ["192.0.2.0/24"]
PEERS = ["10.66.0.1", "10.66.0.2", "198.51.100.10", "203.0.113.20"]
CLUSTER_FW = "[OPTIONS]\nenable: 1\n\n[RULES]\nIN SSH(ACCEPT) -source 192.0.2.7 # mine\n"


@contextlib.contextmanager
def build_node(tmp_path, monkeypatch):
    """Provide a node whose ``nft`` is the real one, in a network namespace of its own."""
    need("nft", network=True)
    world = World(tmp_path, monkeypatch)
    monkeypatch.setattr("socket.gethostname", lambda: "pve1")
    world.mount()
    world.units(pve_firewall="inactive")
    world.file("etc/systemd/system/multi-user.target.wants/x", "")
    systemctl = world.bin / "systemctl"
    systemctl.rename(world.bin / "systemctl.units")
    world.tool(
        "systemctl",
        """
        wants="$WORLD/root/etc/systemd/system/multi-user.target.wants"
        case "$1" in
            enable) ln -sf x "$wants/$3" ;;
            disable) rm -f "$wants/$3" ;;
            daemon-reload) ;;
            *) exec "$WORLD/bin/systemctl.units" "$@" ;;
        esac
        """,
    )
    world.path_units = tmp_path / "units"
    space = f"pvefw-{os.getpid()}"
    subprocess.run(["ip", "netns", "add", space], check=True)
    world.tool("nft", f'exec ip netns exec {space} /usr/sbin/nft "$@"')
    world.tool("pve-firewall", "echo 'Status: enabled/running'")
    yield world
    subprocess.run(["ip", "netns", "delete", space], check=True)


def apply(node, **kwargs):
    return node.salt["pve_firewall.apply"](NETWORKS, **{"management": MANAGEMENT, **kwargs})


def turn_on(node, text=CLUSTER_FW):
    """Turn on the firewall of Proxmox VE, and return its file."""
    (node.path_units / "pve-firewall").write_text("active")
    return node.file("etc/pve/firewall/cluster.fw", text)
