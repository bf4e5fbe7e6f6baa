"""`pve-firewall start`, `status` and `localnet` (PVE/Service/pve_firewall.pm)."""

from __future__ import annotations

import ipaddress
import json
import os
import re
import socket
import subprocess
import sys
import time
from pathlib import Path

from daemon_lib import Daemon

from . import ruleset

PVE = Path("/etc/pve")
#: the table that was loaded last; it is gone after a boot.
LOADED = Path("/run/pve-firewall.nft")
UPDATE_SECONDS = 10
#: how long a boot waits for the minion to connect first, as it does on real nodes.
HEAD_START_SECONDS = 30


def main(arguments: list[str]) -> int:
    """Run a command; `start` stays in the foreground."""
    commands = {"start": run_daemon, "status": print_status, "localnet": print_local_network}
    if len(arguments) != 1 or arguments[0] not in commands:
        print(f"USAGE: pve-firewall {'|'.join(commands)}", file=sys.stderr)
        return 255
    commands[arguments[0]]()
    return 0


def run_daemon() -> None:
    """Follow the files, and keep the local network that was found first until a reload."""
    daemon = Daemon()
    local_network = None
    while True:
        try:
            if is_enabled():
                local_network = local_network or detect_local_network()
            table = compile_table(local_network)
            if table and not LOADED.exists():
                wait_for_minion()
            load(table)
        except (OSError, KeyError, ValueError, subprocess.CalledProcessError) as error:
            print(f"status update error: {error}", file=sys.stderr, flush=True)
        if not daemon.sleep(UPDATE_SECONDS):
            load("")
            return


def print_status() -> None:
    """Print whether the firewall is on, runs, and has loaded what the files say."""
    runs = subprocess.run(["systemctl", "is-active", "-q", "pve-firewall"], check=False).returncode == 0
    # the real program compares with iptables, which are empty while proxmox-firewall has the rules
    is_foreign = is_enabled() and ruleset.uses_nftables(read_host_config())
    pending = runs and (is_foreign or compile_table(detect_local_network()) != read(LOADED))
    state = f"{'enabled' if is_enabled() else 'disabled'}/{'running' if runs else 'stopped'}"
    print(f"Status: {state}{' (pending changes)' if pending else ''}")


def print_local_network() -> None:
    """Print the subnet of the node's name."""
    detected = detect_local_network() or "127.0.0.0/8"
    alias = ruleset.get_aliases(read_cluster_config()).get("local_network")
    print(f"local hostname: {get_node()}\nlocal IP address: {read_own_address()}")
    print(f"network auto detect: {detected}")
    print(f"using {'user defined' if alias else 'detected'} local_network: {alias or detected}")


def get_node() -> str:
    """Return this node's name."""
    return os.uname().nodename.partition(".")[0]


def read(path: Path) -> str:
    """Return a file's text, "" if there is no such file."""
    try:
        return path.read_text(encoding="utf-8")
    except FileNotFoundError:
        return ""


def read_cluster_config() -> ruleset.Config:
    """Return cluster.fw; raise OSError without /etc/pve."""
    os.readlink(PVE / "local")
    return ruleset.parse(read(PVE / "firewall/cluster.fw"))


def read_host_config() -> ruleset.Config:
    """Return this node's host.fw."""
    return ruleset.parse(read(PVE / "local/host.fw"))


def is_enabled() -> bool:
    """Return whether cluster.fw turns the firewall on."""
    return ruleset.get_option(read_cluster_config(), "enable", "0") == "1"


def read_own_address() -> str:
    """Return the address that pmxcfs publishes for this node, else that of its name."""
    row = json.loads(read(PVE / ".members")).get("nodelist", {}).get(get_node(), {})
    return row.get("ip") or socket.gethostbyname(get_node())


def detect_local_network(own: str = "") -> str | None:
    """Return the first route that contains the node's address (PVE/Firewall.pm local_network)."""
    address = ipaddress.ip_address(own or read_own_address())
    routes = json.loads(subprocess.check_output(["ip", "-j", "route"]))
    subnets = (route["dst"] for route in routes if route["dst"] != "default")
    return next((subnet for subnet in subnets if address in ipaddress.ip_network(subnet)), None)


def list_corosync_pairs() -> list[tuple[str, str]]:
    """Return ``(peer's address, own address)`` for each link in the cluster's file, not the local one."""
    blocks = re.findall(r"\bnode \{(.*?)\}", read(PVE / "corosync.conf"), re.DOTALL)
    nodes = [dict(re.findall(r"(\w+): (\S+)", block)) for block in blocks]
    own = next((node for node in nodes if node["name"] == get_node()), {})
    links = [key for key in own if key.endswith("_addr")]
    return [(node[link], own[link]) for node in nodes if node is not own for link in links if link in node]


def compile_table(local_network: str | None) -> str:
    """Return the table for the files as they are now."""
    cluster = read_cluster_config()
    host = read_host_config()
    if ruleset.uses_nftables(host):  # proxmox-firewall resolves the name in each round
        local_network = detect_local_network(socket.gethostbyname(get_node()))
    rules = ruleset.list_rules(cluster, host, local_network or "127.0.0.0/8", list_corosync_pairs())
    return ruleset.format_table(rules)


def wait_for_minion() -> None:
    """Return when the minion has subscribed to its master, whose connection is then older than the rules."""
    end = time.monotonic() + HEAD_START_SECONDS
    command = ["ss", "-Htn", "state", "established", "dport", "4505"]
    while not subprocess.check_output(command) and time.monotonic() < end:
        time.sleep(0.5)
    time.sleep(2)  # for its handshake


def load(table: str) -> None:
    """Replace the table in one transaction, if it has changed."""
    if table != read(LOADED):
        text = f"table {ruleset.TABLE}\ndelete table {ruleset.TABLE}\n{table}"
        subprocess.run(["nft", "-f", "-"], input=text, text=True, check=True)
    LOADED.write_text(table, encoding="utf-8")
