"""Reading and editing the files of Proxmox VE's firewall, and waiting until it has loaded them."""

from __future__ import annotations

import contextlib
import json
import random
import time
from collections.abc import Callable

from pve_corosync import conf
from pve_corosync.cluster.facts import CLUSTER_FW, VMLIST
from pve_corosync.node import cluster_file, etc_pve, etc_pve_client, files, subprocesses
from pve_corosync.tools import firewall

Edit = Callable[[bytes], bytes]

#: the lock that Proxmox VE's API holds to write cluster.fw (PVE/Firewall.pm lock_clusterfw_conf).
LOCK = "firewall-cluster"
#: timeout of a write in seconds. It includes waiting for the lock, and for pmxcfs to join its Corosync
#: process group again.
WRITE_TIMEOUT = 30.0
#: seconds to wait for pve-firewall to load changed rules. It reads its files every 10 s.
LOAD_TIMEOUT = 25.0


def get_host_fw(node: str = "") -> str:
    """Return the name of a node's host.fw in ``/etc/pve``; by default, of this node's."""
    return f"nodes/{node or files.host()}/host.fw"


def read_host_options() -> dict[str, bool]:
    """Return ``{"enabled", "nftables"}``: whether these two options are on in this node's host.fw."""
    return firewall.host_options(_read(get_host_fw()) or b"")


def is_management_set_named(cluster_fw: bytes) -> bool:
    """Return whether a rule of the cluster, this node or its guests refers to the IP set ``management``."""
    if firewall.names_management_set(cluster_fw):
        return True
    names = [get_host_fw()]
    # If the cluster has no guests, the guest list is missing or lacks ``ids``. There are then no guests' .fw
    # files to search for the set, and only host.fw is read.
    with contextlib.suppress(KeyError, ValueError):
        for vmid, guest in json.loads(_read(VMLIST) or b"")["ids"].items():
            if guest["node"] == files.host():
                names.append(f"firewall/{vmid}.fw")
    texts = etc_pve_client.read(names, cluster_file.READ_TIMEOUT).values()
    return any(firewall.names_management_set(text.encode("latin-1")) for text in texts if text)


def edit_cluster_fw(edit: Edit, timeout: float = WRITE_TIMEOUT) -> bool:
    """Edit cluster.fw, and retry if another node changes it meanwhile. Return whether this node wrote it.

    A missing file counts as empty, and a file that ends up empty is removed.
    """
    end = time.monotonic() + timeout
    while True:
        old = _read(CLUSTER_FW)
        new = edit(old or b"")
        if new == (old or b""):
            return False
        if old is not None:
            files.back_up("cluster.fw", old)
        try:
            return bool(etc_pve_client.replace(timeout, CLUSTER_FW, old, new or None, LOCK)["changed"])
        except etc_pve_client.NoAnswer:
            if time.monotonic() >= end or _read(CLUSTER_FW) == old:
                raise
            time.sleep(random.uniform(0.0, 0.3))


def update_cluster_fw(edit: Edit, test: bool) -> str:
    """Apply an edit to cluster.fw, unless the result is equivalent to the old file. Return the diff.

    The diff is empty if another node has made the same change first.
    """
    diffs = []

    def edit_if_different(old: bytes) -> bytes:
        new = edit(old)
        diffs.append("" if firewall.same(old, new) else conf.diff_changed_lines(old, new, CLUSTER_FW))
        return new if diffs[-1] and not test else old

    has_written = edit_cluster_fw(edit_if_different)
    return diffs[-1] if has_written or test else ""


def update_host_fw(edit: Edit, test: bool, node: str = "") -> str:
    """Apply an edit to a node's host.fw, unless the result is equivalent to the old file. Return the diff.

    A file that ends up empty is removed.
    """
    name = get_host_fw(node)
    old = _read(name)
    new = edit(old or b"")
    if firewall.same(old or b"", new):
        return ""
    if not test:
        if old is not None:
            files.back_up(f"{node}-host.fw" if node else "host.fw", old)
        etc_pve_client.replace(WRITE_TIMEOUT, name, old, new or None, f"firewall-host-{node or files.host()}")
    return conf.diff_changed_lines(old or b"", new, name)


def remove_empty_folder(node: str) -> None:
    """Remove ``/etc/pve/nodes/NODE`` if it is empty. A leftover folder would be mistaken for a node."""
    subprocesses.run(["rmdir", files.path(f"{etc_pve.BASE}/nodes/{node}")], WRITE_TIMEOUT)


def may_be_pending() -> bool:
    """Return whether cluster.fw is so new that pve-firewall may not have loaded it yet.

    That is much cheaper than to ask ``pve-firewall status``, which compiles all rules.
    """
    age = etc_pve_client.read_age(CLUSTER_FW, cluster_file.READ_TIMEOUT)
    return age is None or age < LOAD_TIMEOUT


def wait_until_loaded() -> str:
    """Wait until pve-firewall has no pending changes, or until the timeout. Return its status text.

    With the firewall option ``nftables``, return a fixed text at once.
    """
    # with the option nftables, pve-firewall loads no rules and calls them pending for ever (PVE/Firewall.pm)
    if read_host_options()["nftables"]:
        return "proxmox-firewall loads the rules within 5 s"
    end = time.monotonic() + LOAD_TIMEOUT
    while True:
        status = subprocesses.run(["pve-firewall", "status"], timeout=15.0).complaint
        if "pending" not in status or time.monotonic() >= end:
            return status
        time.sleep(1.0)


def _read(name: str) -> bytes | None:
    text = cluster_file.read_etc_pve(name)
    return None if text is None else text.encode("latin-1")
