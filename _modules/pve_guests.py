"""
The guests of this Proxmox VE node: whether each is running, and whether it starts at boot.

:depends: pve-cluster, qemu-server, pve-container

.. versionadded:: 0.4.0
"""

import json
from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.node import files
from pve_corosync.tools import guests
from pve_corosync.tools.corosync import OutputError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __salt__

__virtualname__ = "pve_guests"

__func_alias__ = {"list_": "list"}

#: ``qm`` and ``pct`` are Perl programs that load all of PVE's API.
LIST_TIMEOUT = 15.0
#: type in ``/etc/pve/.vmlist`` -> configuration folder, list command, parser of its output.
TYPES = {
    "qemu": ("qemu-server", ["qm", "list"], guests.parse_qm_list),
    "lxc": ("lxc", ["pct", "list"], guests.parse_pct_list),
}


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "pmxcfs", "pve-cluster")


@public
def list_() -> dict:
    """
    List the guests on this node. It works without quorum.

    Returns ``{"100": {"kind": "vm" or "ct", "name", "runs": bool, "onboot": bool, "ids"}}``, from
    ``/etc/pve/.vmlist``, ``qm`` and ``pct``. ``ids`` lists the guest's SMBIOS UUID and MAC addresses.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' pve_guests.list
    """
    node = files.host()
    read = __salt__["pmxcfs.files"]
    try:
        all_guests = json.loads(read(".vmlist")[".vmlist"] or "{}").get("ids") or {}
        local_guests = {vmid: row["type"] for vmid, row in all_guests.items() if row["node"] == node}
    except (ValueError, KeyError, TypeError, AttributeError) as exc:
        raise OutputError("/etc/pve/.vmlist", repr(exc), "not understood") from None
    result = {}
    for kind, (folder, command, parse) in TYPES.items():
        if ids := [vmid for vmid, type_ in local_guests.items() if type_ == kind]:
            listed = parse(shell.run(command, LIST_TIMEOUT))
            paths = {vmid: f"nodes/{node}/{folder}/{vmid}.conf" for vmid in ids if vmid in listed}
            texts = read(*paths.values())
            for vmid, path in paths.items():
                config = texts[path] or ""
                settings = {"onboot": guests.starts_at_boot(config), "ids": guests.list_ids(config)}
                result[vmid] = listed[vmid] | settings
    return result
