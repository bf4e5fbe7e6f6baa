"""The primary network on this node: name resolution, and the address that pmxcfs publishes."""

from __future__ import annotations

import contextlib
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
    files,
    firewall_access,
    ping,
    services,
    subprocesses,
    tasks,
    write_guard,
)
from pve_corosync.texts import split_lines
from pve_corosync.tools import corosync, hosts

log = logging.getLogger(__name__)

HOSTS = "/etc/hosts"
#: timeout in seconds for resolving a name. It is long, because the resolver is slow if a DNS server is down.
RESOLVE_TIMEOUT = 8.0
#: seconds in which the resolver must notice a new hosts file. nscd answers from its cache for a moment.
RESOLVER_LAG_S = 1.0
#: the command that gives a running pmxcfs the address in its last argument: the request CFS_IPC_SET_STATUS
#: (4) with the key ``nodeip`` (pve-cluster, status.c: cfs_status_set). It is not documented, and takes any
#: text.
SET_ADDRESS = (
    "perl",
    "-MPVE::IPCC",
    "-e",
    r"""$! = 0; PVE::IPCC::ipcc_send_rec(4, pack("Z[256]Z*", "nodeip", shift)) // ($! and die "$!\n")""",
)
#: timeout in seconds of that command, which hangs on a frozen pmxcfs. A broadcast is retried for 10 s.
SEND_TIMEOUT = 12.0
#: the function of pmxcfs that stores the address. Even a stripped binary has its name, for an assertion.
SYMBOL = b"nodeip_hash_set"


def update_hosts(addresses: dict, test: bool, force: Collection[str] = (), pillar: Any = None) -> dict:
    """Point the node names to these addresses in /etc/hosts. See ``pve_node.names`` for the result."""
    wanted = _validate_addresses(addresses)
    name = files.host()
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
    for key, sources in (("access/closed", access.closed), ("access/opened", access.opened)):
        result["notes"] += [format_message(key, sources=sources)] if sources else []
    if test:
        return result
    if new != old:
        write_guard.check_address(wanted[name])
    access.apply()
    if access.move and access.is_filtering:
        _await_admission(wanted, replace(guard, admission=Admission.FILTERED))
    if new != old:
        result["backup"] = files.back_up("hosts", old)
        _write_hosts(path, new)
        log.info("%s replaced, the old one is %s", path, result["backup"])
    try:
        result["own"]["resolved"] = _await_own_name(name, wanted[name])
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


def publish(addresses: dict, force: Collection[str] = ()) -> dict:
    """Have the running pmxcfs publish this node's address. See ``pve_node.publish_address`` for details."""
    name = files.host()
    address = _validate_addresses(addresses)[name]
    _find_interface(address)
    _check_own_name(name, address)
    write_guard.check_address(address)
    if reason := cluster_file.find_write_obstacle():
        raise files.Failed(f"{reason}: that comes before the new address")
    members = cluster_file.read_members()
    # A writable pmxcfs that reports no cluster is in local mode, and not merely waiting for Corosync.
    if not members["cluster"]:
        raise files.Failed(
            "pmxcfs runs in local mode (pmxcfs -l), so it cannot publish an address: when that work is done,"
            " end that pmxcfs, then: systemctl start pve-cluster"
        )
    if refusal := build_guard((), force).check_publication():
        raise files.Failed(refusal)
    if services.read_own_address() != address:
        with contextlib.suppress(OSError):  # a full disk must not keep the name on a dead network
            services.mark_due()
    return {"error": _send_address(address), "tasks": tasks.list_work_ids()}


def rehearse_publication() -> str:
    """Return why pmxcfs may not take a new address, or "". Nothing changes: it is sent its present address.

    No counter or log shows whether pmxcfs honours that call, so its running binary is searched too.
    """
    if not (address := services.read_own_address()):
        return "/etc/pve/.members has no address of this node"
    if error := _send_address(address):
        return error
    binary = f"/proc/{services.read_units(['pve-cluster'])['pve-cluster']['pid']}/exe"
    if (data := files.read(files.path(binary))) is None:
        return f"{binary} does not exist"
    return "" if SYMBOL in data else f"its binary lacks {SYMBOL.decode()}"


def _send_address(address: str) -> str:
    """Send an address to pmxcfs, and return the error or "". Only ``.members`` proves its arrival."""
    result = subprocesses.run([*SET_ADDRESS, address], timeout=SEND_TIMEOUT)
    log.info("address %s sent to pmxcfs, exit code %s", address, result.rc)
    return "" if result.rc == 0 else f"PVE::IPCC: {result.complaint}"


def read_interfaces(up: bool = False) -> dict[str, list[str]]:
    """Return the addresses of this node's interfaces: ``{"eth0": ["10.66.0.1/24"]}``.

    :param up: include only interfaces that are up.
    """
    command = ["ip", "-j", "address", "show"]
    if up:
        command.append("up")
    return corosync.ip_addresses(subprocesses.output(command, 5.0))


def _validate_addresses(addresses: dict) -> dict[str, str]:
    try:
        wanted = hosts.checked(addresses)
    except hosts.HostsError as exc:
        raise files.BadArgument(f"addresses: {exc}") from None
    if files.host() not in wanted:
        raise files.BadArgument(
            f"addresses has no entry for this node, {files.host()}; it has {', '.join(sorted(wanted))}"
        )
    return wanted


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


def _await_own_name(name: str, wanted: str) -> list[str]:
    """Call :func:`_check_own_name` until it passes, or the resolver has had time to notice the hosts file."""
    end = time.monotonic() + RESOLVER_LAG_S
    while True:
        try:
            return _check_own_name(name, wanted)
        except files.Failed:
            if time.monotonic() >= end:  # a slow resolver is not asked twice
                raise
        time.sleep(0.1)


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
