"""
States for the firewall between the nodes of a cluster; see the execution module ``pve_firewall``.

.. versionadded:: 0.1.0
"""

from typing import TYPE_CHECKING, Annotated

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.api import Data, Name, Names, Seconds, one_of
from pve_corosync.ports.salt_module import state

if TYPE_CHECKING:
    from pve_corosync.ports.loaded import __opts__, __pillar__, __salt__

__virtualname__ = "pve_firewall"

Ssh = Annotated[str, one_of("peers", "open")]


def __virtual__() -> str | tuple[bool, str]:
    if "pve_firewall.apply" in __salt__:
        return __virtualname__
    return (False, "the execution module pve_firewall is not there: no pve-firewall and no nft on this node")


@state
def managed(
    name: Name,
    networks: Data | None = None,
    management: Names | None = None,
    ssh: Ssh | None = None,
    confirm: Seconds | None = None,
) -> dict:
    """
    Hold corosync's UDP ports and ssh open to the peers and closed to everyone else; ssh only with management.

    name
        Any text.

    networks
        ``{network: {node: IP address}}``: every network in use. Default: all of the pillar ``corosync``, and
        its ``firewall: {management, ssh}`` with them.

    management
        Addresses and CIDRs from which ssh stays possible besides the nodes, ``[]`` for none. Without it ssh
        from others is left as it is, and the comment says so.

    ssh
        ``peers`` or ``open``.

    confirm
        Seconds after which a table of nftables that was changed goes back to what it was, unless someone
        calls ``pve_firewall.confirm``; default the pillar ``corosync_confirm``. Without either an answer of
        the master is enough.

    .. code-block:: yaml

        corosync firewall:
          pve_firewall.managed: []

        corosync firewall without the pillar:
          pve_firewall.managed:
            - networks: {vrack: {pve1: 10.66.0.1, pve2: 10.66.0.2}}
            - management: [192.0.2.0/24]
    """
    confirm = __pillar__.get("corosync_confirm") if confirm is None else confirm
    how = {"management": management, "ssh": ssh, "test": __opts__["test"]}
    done = __salt__["pve_firewall.apply"](networks, **how, confirm=confirm or None)
    notes = "".join(f"; {note}" for note in done["notes"])
    if not done["changed"]:
        return {"comment": f"{done['backend']} lets the peers in already{notes}"}
    changes = {"diff": done["diff"] or "loaded again"}
    if __opts__["test"]:
        return {"changes": changes, "result": None, "comment": f"{done['backend']} would be changed{notes}"}
    return {"changes": changes, "comment": f"{done['backend']} was changed and read back{notes}"}


@state
def absent(name: Name) -> dict:
    """
    Take out everything that ``pve_firewall.managed`` put in; what others wrote stays.

    name
        Any text.

    .. code-block:: yaml

        no corosync firewall:
          pve_firewall.absent: []
    """
    done = __salt__["pve_firewall.remove"](test=__opts__["test"])
    if not done["changed"]:
        return {"comment": "nothing of ours is there"}
    return {
        "changes": {"removed": done["removed"]},
        "result": None if __opts__["test"] else True,
        "comment": f"{', '.join(done['removed'])} {'would be' if __opts__['test'] else 'was'} removed",
    }
