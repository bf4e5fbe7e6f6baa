"""The Salt masters that this minion connects to."""

from __future__ import annotations

from typing import Any

import salt.config
import salt.utils.network
from pve_corosync import addresses as ip
from pve_corosync.node import primary_network

#: the default port for published jobs. The master announces its port at each sign-in, so a minion's options
#: rarely contain it.
DEFAULT_PUBLISH_PORT = 4505


def resolve_masters(opts: dict[str, Any]) -> tuple[list[str], list[int]]:
    """Return the addresses and the TCP ports of all masters of a minion.

    :raises files.Failed: a master's name does not resolve.
    """
    addresses = []
    ports = {int(opts.get("publish_port") or DEFAULT_PUBLISH_PORT)}
    for master in list_masters(opts):
        host, port = salt.utils.network.parse_host_port(master)
        ports.add(int(port or opts["master_port"]))
        addresses += [str(host)] if ip.parse(str(host)) else primary_network.resolve(host)
    return [ip.canonical(address) for address in addresses if not ip.unusable(address)], sorted(ports)


def list_masters(opts: dict[str, Any]) -> list[str]:
    """Return all masters that a minion is configured for.

    With several masters, a job's options name only one (salt/minion.py), so the configuration is read again.
    """
    masters = opts.get("master_list") or opts["master"]
    if opts.get("multimaster") and not opts.get("master_list"):
        configured = salt.config.minion_config(opts["conf_file"], minion_id=opts["id"])["master"]
        masters = configured if isinstance(configured, list) else masters
    return [masters] if isinstance(masters, str) else list(masters)
