"""The cluster that all simulated nodes are parts of: what runs on each of them, and who reaches whom.

A folder for each node is its file system; the file ``state`` has what is no file there. Links connect where
both daemons have the same addresses of them and no cable on the way is cut; members, quorum and a writable
``/etc/pve`` follow at once, without the seconds that a real token takes.

A run starts hundreds of programs that read this, so it imports next to nothing.
"""

from __future__ import annotations

import fcntl
import marshal
import os
import time

LOCAL, SHARED = "etc/corosync/corosync.conf", "etc/pve/corosync.conf"
AUTHKEY = "etc/corosync/authkey"
#: what Proxmox VE starts on a node, and systemd reports.
UNITS = ("corosync", "pve-cluster", "networking", "pve-firewall", "pvestatd", "pvedaemon", "pveproxy")


class ClusterState:
    """The state of the cluster, read by everybody and changed by one at a time.

    :param folder: where the nodes and the state are.
    """

    def __init__(self, folder: str) -> None:
        self.folder = folder

    def create(self, addresses: dict[str, dict[str, str]]) -> None:
        """Start Corosync and pmxcfs of all nodes on the files that they have.

        :param addresses: ``{node: {network: address}}``.
        """
        # each cluster has a range of loopback addresses, see network.py
        state = {"addresses": addresses, "range": 1 + os.urandom(1)[0] % 250, "cut": [], "nodes": {}}
        source, target, *_ = addresses
        job = {"source": source, "target": target, "last": now(), "failed": 0, "state": "OK"}
        state["jobs"] = {"100-0": job}
        since = time.monotonic_ns() // 1000
        for node in addresses:
            state["nodes"][node] = {
                "running": parsed(self.local(node)),
                "published": self.resolve(node, node)[0],
                "units": dict.fromkeys(UNITS, since),
                "refusals": 0,
                "slow": 0,
            }
        self.write(state)

    def root(self, node: str) -> str:
        """Return the folder that is a node's ``/``."""
        return f"{self.folder}/{node}/root"

    def read(self) -> dict:
        """Return the state as it is now."""
        with open(f"{self.folder}/state", "rb") as file:
            return marshal.load(file)

    def change(self) -> Change:
        """Return what gives the state to a with block, and keeps what that made of it."""
        return Change(self)

    def write(self, state: dict) -> None:
        """Replace the state, and what pmxcfs shows of it."""
        import json

        for node in state["nodes"]:
            text = json.dumps(members_file(state, node), indent=1)
            replace(f"{self.root(node)}/etc/pve/.members", text.encode())
        replace(f"{self.folder}/state", marshal.dumps(state))

    def local(self, node: str) -> bytes:
        """Return a node's own corosync.conf."""
        with open(f"{self.root(node)}/{LOCAL}", "rb") as file:
            return file.read()

    def resolve(self, node: str, name: str) -> list[str]:
        """Return the addresses that a node's hosts file has for a name."""
        with open(f"{self.root(node)}/etc/hosts", encoding="utf-8") as file:
            lines = [line.split("#")[0].split() for line in file]
        return [words[0] for words in lines if name in words[1:]]

    def reload(self, node: str) -> bool:
        """Have the daemons that a node sees take their local files, and tell whether they could."""
        with self.change() as state:
            if state["nodes"][node]["refusals"]:
                state["nodes"][node]["refusals"] -= 1
                return False
            taken = {peer: parsed(self.local(peer)) for peer in members(state, node)}
            if not all(taken.values()):
                return False
            for peer, conf in taken.items():
                state["nodes"][peer]["running"] = conf
        return True

    def distribute(self, node: str) -> None:
        """Bring a new cluster file to all members and reload them, as pmxcfs does."""
        with open(f"{self.root(node)}/{SHARED}", "rb") as file:
            data = file.read()
        with self.change() as state:
            for peer in members(state, node):
                if self.local(peer) != data:
                    replace(f"{self.root(peer)}/{LOCAL}", data)
                    state["nodes"][peer]["running"] = parsed(data)


class Change:
    """The state for a with block, in which nobody else changes it."""

    def __init__(self, world: ClusterState) -> None:
        self.world = world

    def __enter__(self) -> dict:
        self.lock = open(f"{self.world.folder}/lock", "ab")
        fcntl.flock(self.lock, fcntl.LOCK_EX)
        self.state = self.world.read()
        self.before = marshal.dumps(self.state)
        return self.state

    def __exit__(self, kind: type | None, *_error: object) -> None:
        if kind is None and marshal.dumps(self.state) != self.before:
            self.world.write(self.state)
        self.lock.close()


def now() -> str:
    """Return the time as pvesr tells it."""
    return time.strftime("%Y-%m-%d_%H:%M:%S")


def replace(path: str, data: bytes) -> None:
    """Replace a file as a whole, so that who reads it meanwhile has the old one or the new one."""
    with open(f"{path}.{os.getpid()}", "wb") as file:
        file.write(data)
    os.replace(file.name, path)


def parsed(data: bytes) -> dict | None:
    """Return ``{"totem", "nodes": {node: {"nodeid", "links": {number: address}}}}`` of a corosync.conf.

    None for one that Corosync would not take.
    """
    from lab.standins.pve_lib import common, corosync_conf

    try:
        conf = corosync_conf.parse(data.decode("latin-1"))
    except common.Die:
        return None
    rows = {}
    for name, row in corosync_conf.nodes(conf).items():
        links = {number: row.get(f"ring{number}_addr") for number in corosync_conf.link_numbers(conf)}
        links = {number: address for number, address in links.items() if address}
        rows[name] = {"nodeid": int(row["nodeid"]), "links": links}
    return {"totem": conf["totem"], "nodes": rows}


# ---- who sees whom; each takes the state -------------------------------------------------------------------


def nodes(state: dict, node: str) -> dict[str, dict]:
    """Return the nodes that a node's daemon knows; none where it does not run."""
    running = state["nodes"].get(node, {}).get("running")
    return running["nodes"] if running else {}


def network(state: dict, node: str, address: str) -> str:
    """Return the network of a node's address, "" where it has no such address."""
    return next((name for name, own in state["addresses"][node].items() if own == address), "")


def reaches(state: dict, one: str, two: str, address: str) -> bool:
    """Tell whether packets of one node arrive at an address of another one."""
    name = network(state, two, address)
    return bool(name) and not any([name, node] in state["cut"] for node in (one, two))


def links(state: dict, node: str) -> dict[str, dict[int, bool]]:
    """Return ``{other node: {link: connected}}`` as a node's daemon tells it."""
    mine, found = nodes(state, node), {}
    for peer in mine:
        if peer != node:
            theirs = nodes(state, peer)
            found[peer] = {
                number: all(
                    theirs.get(name, {}).get("links", {}).get(number) == mine[name]["links"].get(number)
                    for name in (node, peer)
                )
                and reaches(state, node, peer, address)
                for number, address in mine[peer]["links"].items()
            }
    return found


def members(state: dict, node: str) -> list[str]:
    """Return the nodes of a node's partition, itself among them."""
    return sorted([node, *(peer for peer, rows in links(state, node).items() if any(rows.values()))])


def quorate(state: dict, node: str) -> bool:
    """Tell whether a node is in a partition with more than half of the votes."""
    return 2 * len(members(state, node)) > len(nodes(state, node)) > 0


def members_file(state: dict, node: str) -> dict:
    """Return what pmxcfs shows as ``/etc/pve/.members``."""
    here, running = members(state, node), state["nodes"][node]["running"]
    rows = {
        name: {"id": row["nodeid"], "online": int(name in here), "ip": state["nodes"][name]["published"]}
        for name, row in nodes(state, node).items()
    }
    if not running:
        return {"nodename": node, "version": 0}
    version = int(running["totem"]["config_version"])
    cluster = {"name": running["totem"]["cluster_name"], "version": version, "nodes": len(rows)}
    cluster["quorate"] = int(quorate(state, node))
    return {"nodename": node, "version": version, "cluster": cluster, "nodelist": rows}
