"""The primary network on this node: name resolution, and the address that pmxcfs publishes."""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync import conf
from pve_corosync.cluster.networks.move_guard import ADMISSION_TIMEOUT, Admission, MoveGuard
from pve_corosync.cluster.node import Node
from pve_corosync.messages import format_message
from pve_corosync.node import (
    cluster_file,
    etc_pve_client,
    files,
    firewall_access,
    ping,
    services,
    subprocesses,
    tasks,
    write_guard,
)
from pve_corosync.node.wait import poll_until
from pve_corosync.texts import split_lines
from pve_corosync.tools import corosync, hosts, pve

log = logging.getLogger(__name__)

HOSTS = "/etc/hosts"
#: timeout in seconds for resolving a name. It is long, because the resolver is slow if a DNS server is down.
RESOLVE_TIMEOUT = 8.0
MAX_WAIT = 600.0
PAUSE = 0.05


def update_hosts(addresses: dict, test: bool, force: Collection[str] = (), pillar: Any = None) -> dict:
    """Point the node names to these addresses in /etc/hosts. See ``pve_node.names`` for the result."""
    wanted = _validate_addresses(addresses)
    name = files.host()
    if name not in wanted:
        raise files.BadArgument(
            f"addresses has no entry for this node, {name}; it has {', '.join(sorted(wanted))}"
        )
    interface = _find_interface(wanted[name])
    path = os.path.realpath(files.path(HOSTS))
    old = files.read(path) or b""
    new = hosts.move(old, wanted, ask_resolver(old, name))
    access = firewall_access.plan_access(wanted, list_own_addresses, pillar)
    guard = build_guard(wanted, force, is_planned=bool(access.move))
    if refusal := guard.check_names(wanted):
        raise files.Failed(refusal)
    result: dict[str, Any] = {
        "changed": new != old or bool(access.move and access.diff),
        "firewall": access.describe(),
        "diff": conf.diff_changed_lines(old, new, HOSTS),
        "backup": None,
        "own": {"name": name, "address": wanted[name], "interface": interface, "resolved": None},
        "notes": [],
    }
    if b"manage_etc_hosts" in old:
        result["notes"].append(
            f"cloud-init rewrites {HOSTS} at each boot: set manage_etc_hosts to false in /etc/cloud, or"
            " the names fall back at the next reboot"
        )
    for key, sources in (("access/closed", access.closed), ("access/opened", access.opened)):
        result["notes"] += [format_message(key, sources=sources)] if sources else []
    if test:
        return result
    access.apply()
    if access.move and access.is_filtering:
        _await_admission(wanted, replace(guard, admission=Admission.FILTERED))
    if new != old:
        result["backup"] = files.back_up("hosts", old)
        _write_hosts(path, new)
        log.info("%s replaced, the old one is %s", path, result["backup"])
    try:
        result["own"]["resolved"] = _check_own_name(name, wanted[name])
    except files.Failed as exc:
        if new == old:
            raise
        try:
            _write_hosts(path, old)
        except OSError as error:
            raise files.Failed(
                f"{exc}; {path} could not be put back, do it by hand from {result['backup']}: {error}"
            ) from error
        raise files.Failed(f"{exc}; {HOSTS} is as it was before") from exc
    return result


def _await_admission(wanted: dict[str, str], guard: MoveGuard) -> None:
    """Wait until the other nodes have loaded the failover's firewall entries.

    :raises files.Failed: ``guard`` still refuses to move the node names after the wait. This node's firewall
        entries are then removed again if they are not needed: they stay if this node's name is still where an
        earlier failover has moved it.
    """
    end = time.monotonic() + ADMISSION_TIMEOUT
    while guard.list_unanswered(wanted) and time.monotonic() < end:
        time.sleep(1.0)
    if refusal := guard.check_names(wanted):
        firewall_access.release_expired_entries()
        raise files.Failed(refusal)


def build_guard(nodes: Iterable[str], force: Collection[str], is_planned: bool = False) -> MoveGuard:
    """Return the :class:`MoveGuard` of this node, which refuses to move traffic to a dead network.

    The guard checks moves of the node names, and of migration and replication.

    :param nodes: The names of the cluster's nodes. If empty, they are read from ``/etc/pve/.members``.
    :param force: The codes of the errors to override. ``primary-dead`` turns the refusal off.
    :param is_planned: Whether a failover has yet to add the entries that admit the nodes through Proxmox VE's
        firewall. If that firewall is on, a silent peer then does not show that the network is down.
    """
    admission = Admission.PLANNED if is_planned else Admission.FILTERED
    try:
        members = cluster_file.read_members()
    except (files.Failed, corosync.OutputError):
        # Without /etc/pve, no node is known to be offline, so the guard exempts no peer from its pings.
        members = {"cluster": None, "nodelist": {}}
    rows = members["nodelist"]
    is_quorate = bool(members["cluster"] and members["cluster"]["quorate"])
    listed = hosts.names(files.read(files.path(HOSTS)) or b"", [*nodes] or rows)
    node = Node(files.host(), {"names": listed})
    return MoveGuard(
        node.name,
        names={name: node.resolved(name)[0] for name in listed if node.resolved(name)},
        published={name: ip.canonical(row["ip"]) for name, row in rows.items() if row["ip"]},
        offline=[name for name, row in rows.items() if is_quorate and not row["online"]],
        ping=lambda *arguments: ping.ping_all(node.with_facts(addresses=read_interfaces()), *arguments),
        force=force,
        admission=admission if firewall_access.is_filtering() else Admission.UNFILTERED,
    )


def resolve(name: str) -> list[str]:
    """Return the addresses that a name resolves to now, in the order of getaddrinfo.

    :raises files.Failed: the name does not resolve.
    """
    result = subprocesses.run(["getent", "ahosts", name], timeout=RESOLVE_TIMEOUT)
    first_fields = [line.split()[0] for line in split_lines(result.out) if line.strip()]
    if addresses := [word for word in dict.fromkeys(first_fields) if ip.parse(word) is not None]:
        return addresses
    reason = "no answer within 8 s" if result.late else f"getent ended with {result.rc}"
    raise files.Failed(f"{name} resolves to no address on this node ({reason}): give it a line in {HOSTS}")


def wait_members(addresses: dict, timeout: float) -> dict:
    """Wait until ``/etc/pve/.members`` shows these ``{node: address}``, or until the timeout.

    Return ``ok`` (all addresses match), ``seen`` (``{node: address or None}`` in the file), ``missing`` (a
    message for each mismatch) and ``seconds`` (the time waited).
    """
    wanted = _validate_addresses(addresses)
    start = time.monotonic()
    end = start + min(timeout, MAX_WAIT)
    while True:
        published, missing = _compare_members(wanted)
        if not missing or time.monotonic() >= end:
            return {
                "ok": not missing,
                "seen": published,
                "missing": missing,
                "seconds": _seconds_since(start),
            }
        time.sleep(PAUSE)


def await_gate(addresses: dict, timeout: float) -> dict:
    """Wait until ``.members`` shows these addresses and a write passes. See ``corosync.primary_gate``."""
    members = wait_members(addresses, timeout)
    if not members["ok"]:
        return members
    try:
        waited = cluster_file.wait_writable(max(0.0, timeout - members["seconds"]))
    except files.Failed as exc:
        return members | {"ok": False, "missing": [str(exc)]}
    return members | {"seconds": round(members["seconds"] + waited, 3)}


def restart(address: str, timeout: float, always: bool, force: Collection[str] = ()) -> dict:
    """Restart pve-cluster, and wait until it is writable and publishes its new address.

    See ``pve_node.restart_pve_cluster`` for the arguments and the result.

    Nothing is restarted if ``.members`` already has the address, unless ``always`` is true.
    """
    name = files.host()
    wanted = _validate_addresses({name: address})
    _find_interface(wanted[name])
    _check_own_name(name, wanted[name])
    seconds: dict[str, float] = {}
    result: dict[str, Any] = {"changed": False, "node": name, "address": wanted[name], "seconds": seconds}
    result["seen"], missing = _compare_members(wanted)
    if not missing and not always:
        return result
    if not services.read_units(["corosync"])["corosync"]["active"]:
        raise files.Failed(
            "corosync does not run, and a restart of pve-cluster would start it with whatever file it has:"
            " put the current corosync.conf in place and start corosync first"
        )
    write_guard.check_address(wanted[name])
    if reason := cluster_file.find_write_obstacle():
        raise files.Failed(f"{reason}: that comes before a restart of pve-cluster")
    # A writable pmxcfs that reports no cluster is in local mode, and not merely waiting for Corosync.
    if not cluster_file.read_members()["cluster"]:
        raise files.Failed(
            "pmxcfs runs in local mode (pmxcfs -l), so pve-cluster is not restarted: when that work is done,"
            " end that pmxcfs, then: systemctl start pve-cluster"
        )
    if refusal := build_guard((), force).check_restart():
        raise files.Failed(refusal)
    start = time.monotonic()
    timeout = min(timeout, MAX_WAIT)

    def find_obstacle() -> str:
        state = etc_pve_client.look()
        for part in ("mounted", "writable"):
            if state[part]:
                seconds.setdefault(part, _seconds_since(start))
        if not state["writable"]:
            return pve.why_not(state)
        result["seen"], missing = _compare_members(wanted)
        return "; ".join(missing)

    running = tasks.list_work_ids()
    try:
        subprocesses.output(["systemctl", "restart", "pve-cluster.service"], timeout)
        seconds["restart"] = _seconds_since(start)
        poll_until(find_obstacle, timeout - seconds["restart"], PAUSE)
    except files.Failed as exc:
        command = ["journalctl", "-u", "pve-cluster", "-n", "5", "-o", "cat", "--no-pager"]
        journal = subprocesses.run(command, timeout=5.0).out.strip().replace("\n", " | ")
        text = f"pve-cluster is not whole again after its restart: {exc}; its journal ends with: {journal}"
        if running:
            text += "; " + format_message("tasks-at-restart", tasks=running)
        raise files.Failed(text) from exc
    seconds["members"] = _seconds_since(start)
    log.info("pve-cluster restarted, %s is at %s in .members", name, wanted[name])
    return result | {"changed": True, "tasks": running}


def read_interfaces(up: bool = False) -> dict[str, list[str]]:
    """Return the addresses of this node's interfaces: ``{"eth0": ["10.66.0.1/24"]}``.

    :param up: include only interfaces that are up.
    """
    command = ["ip", "-j", "address", "show"]
    if up:
        command.append("up")
    return corosync.ip_addresses(subprocesses.output(command, 5.0))


def _seconds_since(start: float) -> float:
    return round(time.monotonic() - start, 3)


def _validate_addresses(addresses: dict) -> dict[str, str]:
    try:
        return hosts.checked(addresses)
    except hosts.HostsError as exc:
        raise files.BadArgument(f"addresses: {exc}") from None


def list_own_addresses() -> list[str]:
    """Return the addresses of all interfaces, with their prefix lengths."""
    return [text for texts in read_interfaces().values() for text in texts]


def _find_interface(address: str) -> str:
    for interface, texts in read_interfaces().items():
        if address in [text.split("/")[0] for text in texts]:
            return interface
    raise files.Failed(
        f"{address} is on no interface of this node, and pmxcfs would publish it all the same: correct the"
        " pillar, or bring the interface up first"
    )


def ask_resolver(data: bytes, name: str) -> dict[str, str]:
    """Return ``{name: address that pmxcfs would use now}`` if the hosts file has several for the name.

    Otherwise return {}.

    :param data: The content of the hosts file.
    """
    listed = [address for address in hosts.names(data, [name])[name] if ip.unusable(address) != "loopback"]
    resolved = map(ip.canonical, resolve(name) if len(listed) > 1 else ())
    return next(({name: address} for address in resolved if address in listed), {})


def _check_own_name(name: str, wanted: str) -> list[str]:
    """Return the addresses that this node's name resolves to.

    :raises files.Failed: the first non-loopback address, which pmxcfs uses, is missing or is not ``wanted``.
    """
    addresses = resolve(name)
    usable = [ip.canonical(address) for address in addresses if ip.unusable(address) != "loopback"]
    if not usable:
        raise files.Failed(
            f"{name} resolves to {', '.join(addresses)} only: pmxcfs does not start with loopback"
        )
    if usable[0] != wanted:
        raise files.Failed(
            f"{name} resolves to {', '.join(addresses)}, so pmxcfs would take {usable[0]} and not {wanted}:"
            f" see {HOSTS}, /etc/nsswitch.conf and the DNS"
        )
    return addresses


def _write_hosts(path: str, data: bytes) -> None:
    old_stat = os.stat(path) if os.path.exists(path) else None
    files.replace(path, data, mode=None)
    if old_stat:
        os.chown(path, old_stat.st_uid, old_stat.st_gid)


def _compare_members(wanted: dict[str, str]) -> tuple[dict, list[str]]:
    """Compare the addresses in ``/etc/pve/.members`` with the ``wanted`` ``{node: address}``.

    Return the file's address for each wanted node (None if it has none), and a message for each difference.
    """
    try:
        nodes = {name: row["ip"] for name, row in cluster_file.read_members()["nodelist"].items()}
    except files.Failed as exc:
        # ``.members`` cannot be read, as during a restart of pve-cluster. Report the error as a mismatch.
        return {}, [str(exc)]
    published = {name: ip.canonical(nodes[name]) if nodes.get(name) else None for name in wanted}
    return published, [
        f".members has {published[name] or 'no address'} for {name}, {address} wanted"
        for name, address in wanted.items()
        if published[name] != address
    ]
