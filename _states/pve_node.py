"""
What a Proxmox VE node is known by in its cluster, as states: names, address, certificate, host keys.

:depends: the execution modules ``pve_node`` and ``pve_certs``

.. versionadded:: 0.1.0
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters.salt_module import state
from pve_corosync.api.arguments import Name, Seconds, SomeNames

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __opts__, __salt__

__virtualname__ = "pve_node"


def __virtual__() -> str | tuple[bool, str]:
    if "pve_node.hold_primary" in __salt__:
        return __virtualname__
    return (False, "the execution module pve_node is not there: no Proxmox VE node, or nothing was synced")


@state
def primary(
    name: Name, layout: Name | None = None, wait: Seconds = 300, force: SomeNames | None = None
) -> dict:
    """
    Ensure that the node names, replication and migration use a layout's primary network.

    The state updates ``/etc/hosts``, and publishes this node's address if it has changed. It then
    reloads pve-firewall. A replication that hangs on a network which the names have left is ended.

    name
        The ID of the state. It has no effect.

    layout
        The name of a layout. Default: the same as for ``corosync.ring_layout``.

    wait
        Seconds to wait for the cluster's lock, which another node's run may hold.

    force
        With ``primary-dead``, move them even from a network that works to one that is down.

    .. code-block:: yaml

        names:
          pve_node.primary:
            - require: [corosync: links]
    """
    options = {"test": __opts__["test"], "wait": wait, "force": force}
    held = __salt__["pve_node.hold_primary"](layout, **options)
    comment = ""
    if held["changes"]:
        parts = {
            "hosts": "/etc/hosts",
            "firewall": "the failover's entries in cluster.fw",
            "members": "the address in /etc/pve/.members",
            "datacenter": "the network of replication and migration in datacenter.cfg",
            "datacenter_record": "the record of what a failover replaced in datacenter.cfg",
            "services": "the addresses or the certificate that services hold on to",
            "replication": "the state of replication jobs that were cut off",
        }
        what = " and ".join(text for key, text in parts.items() if key in held["changes"])
        comment = f"{what} would be changed" if __opts__["test"] else f"{what} changed"
    ret = _ended(held, comment or "names and address are those of the primary network", held["notes"])
    return ret | {"warnings": held["warnings"]} if held.get("warnings") else ret


@state
def trusted(name: Name, layout: Name | None = None) -> dict:
    """
    Ensure that this node has a valid certificate, and that its host key is known.

    The state runs ``pvecm updatecerts`` only if something is missing, and on one node at a time. It keeps a
    valid certificate. With ``certificates: renew`` in the pillar, it replaces one that lacks the node's name
    or address, unless another CA than the cluster's has issued it. A failback restores the certificate that
    such a renewal has put aside. pveproxy is reloaded if it serves another certificate than its file.

    name
        The ID of the state. It has no effect.

    layout
        The layout whose primary address ``test=True`` expects. Default: the same as for
        ``pve_node.primary``.

    .. code-block:: yaml

        keys:
          pve_node.trusted: []
    """
    held = __salt__["pve_node.hold_trust"](layout, test=__opts__["test"])
    if not held["changes"]:
        comment = "certificate and host key are in order"
    elif "problems" not in held["changes"]:
        comment = "services would reload" if __opts__["test"] else "the services were reloaded"
    elif __opts__["test"]:
        comment = f"pvecm updatecerts would be run: {'; '.join(held['changes']['problems']['old'])}"
    else:
        comment = "pvecm updatecerts has put them in order"
    kept = held["kept"]
    if not kept or kept["reason"] != "foreign":
        return _ended(held, comment)
    note = f"the certificate is kept, as the cluster's CA did not issue it: {'; '.join(kept['faults'])}"
    ret = _ended(held, comment if held["changes"] else "the host key is in order", [note])
    return ret | {"warnings": [note]} if kept["is_expired"] else ret


def _ended(held: dict, comment: str, notes: Iterable[str] = ()) -> dict:
    """Return the result with its notes, and with what went wrong after something was changed."""
    return {
        "changes": held["changes"],
        "result": False if held["failed"] else None if held["changes"] and __opts__["test"] else True,
        "comment": "\n".join(filter(None, [comment, *notes, held["failed"]])),
    }
