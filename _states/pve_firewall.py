"""
States for the firewall between the nodes of a cluster; see the execution module ``pve_firewall``.

.. versionadded:: 0.1.0
"""

from typing import TYPE_CHECKING, Annotated

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters.salt_module import state
from pve_corosync.api.arguments import Data, Name, Names, Seconds, one_of
from pve_corosync.cluster.pillar_match import CODE as MISMATCH
from pve_corosync.render import state_comments
from pve_corosync.timespec import convert_duration
from salt.exceptions import CommandExecutionError, SaltInvocationError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __opts__, __pillar__, __salt__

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
    Ensure that only the cluster's nodes can reach Corosync's UDP ports, and optionally restrict SSH.

    The members are always admitted at the addresses in use. If the pillar is invalid or meant for other
    machines, the state only adds these addresses to its existing rules, and fails.

    name
        The ID of the state. It has no effect.

    networks
        Every network in use, as ``{network: {node: IP address}}``. Default: all networks in the pillar.
        ``corosync:firewall`` then supplies the defaults of ``management`` and ``ssh``.

    management
        Addresses and CIDRs that may use SSH in addition to the nodes. ``[]`` allows only the nodes.
        Without this argument, SSH is not restricted.

    ssh
        ``peers`` (default) restricts SSH if ``management`` is set. ``open`` never restricts it.

    confirm
        Seconds after which a change to the nftables table is rolled back, unless you call
        ``pve_firewall.confirm``. Default: the pillar key ``corosync_confirm``. Without either, the change
        is kept if the master can still be reached.

    .. code-block:: yaml

        corosync firewall:
          pve_firewall.managed: []

        corosync firewall without the pillar:
          pve_firewall.managed:
            - networks: {vrack: {pve1: 10.66.0.1, pve2: 10.66.0.2}}
            - management: [192.0.2.0/24]
    """
    if confirm is None:
        confirm = convert_duration(__pillar__.get("corosync_confirm"))
    how = {"management": management, "ssh": ssh, "test": __opts__["test"]}
    try:
        done = __salt__["pve_firewall.apply"](networks, **how, confirm=confirm or None)
    except SaltInvocationError as error:
        return _admit_members(str(error))
    warnings = [f"{item['text']}: {item['remedy']}" for item in done["findings"] if item["code"] == MISMATCH]
    return _describe(done) | ({"warnings": warnings} if warnings else {})


def _admit_members(refusal: str) -> dict:
    """Return the failure of a state whose values cannot be applied, after admitting the members anyway."""
    changes = {}
    try:
        done = __salt__["pve_firewall.admit_members"](test=__opts__["test"])
        if done["changed"]:
            changes = {"diff": done["diff"]}
            refusal += f"\nOnly the members' addresses {'would be' if __opts__['test'] else 'were'} added."
    except (CommandExecutionError, SaltInvocationError) as error:
        refusal += f"\nThe members' addresses were not checked: {error}"
    return {"changes": changes, "result": False, "comment": state_comments.wrap_comment(refusal)}


def _describe(done: dict) -> dict:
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
    Remove everything that ``pve_firewall.managed`` added. Other firewall rules are kept.

    name
        The ID of the state. It has no effect.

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
