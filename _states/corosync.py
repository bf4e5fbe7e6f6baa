"""
The layout of a cluster's links, and the files around it, as states.

:depends: the execution module ``corosync``

.. code-block:: yaml

    links:
      corosync.ring_layout:
        - layout: nominal      # default: the one that the pillar wants

.. versionadded:: 0.1.0
"""

from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters.salt_module import state
from pve_corosync.api.arguments import Flag, Name, Path, Seconds, SomeNames
from pve_corosync.highstate.ring_layout_state import enforce_layout, remove_backup_link
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import find_misplaced_keys

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __context__, __opts__, __pillar__, __salt__

__virtualname__ = "corosync"

#: seconds for a node to come back into its cluster: pvecm add takes 10 to 12, and an ssh key is made.
REBUILD_WAIT = 240
#: in ``__context__``: the arguments of the ``ring_layout`` that has left a backup link.
BACKUP = "corosync.backup_link_removed"


def __virtual__() -> str | tuple[bool, str]:
    if "corosync.apply" in __salt__:
        return __virtualname__
    return (
        False,
        "the execution module corosync is not there: corosync is not installed, or nothing was synced",
    )


@state
def ring_layout(
    name: Name,
    layout: Name | None = None,
    degraded: Flag = False,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    wait: Seconds = 300,
    patience: Seconds = 30,
    rebuild: Seconds = REBUILD_WAIT,
    home: Flag = False,
) -> dict:
    """
    Ensure that the cluster's Corosync links and options match a layout.

    The first node to run this state makes the change for all nodes, through ``/etc/pve/corosync.conf``
    and without a restart. Each step is checked on every node. ``test=True`` shows the steps and the
    changes to each file. If this node can see by itself that nothing needs to change, it asks no other
    node. See uses.md in the manual.

    By default, highstate does not undo a failover. With ``corosync:failback: auto`` in the pillar, it
    fails back once the networks are stable, and succeeds meanwhile. ``home`` or ``layout`` in this state
    fail back at once, or fail. None of the three ends a failover planned with ``until``; changing
    ``corosync:layout`` in the pillar does.

    name
        The ID of the state. It has no effect.

    layout
        The name of a layout. Default: the layout of the last failover, or else ``corosync:layout`` in the
        pillar.

    degraded
        Do this node's share of a failover if it has no quorum, or other nodes are cut off. By default,
        the state fails without quorum and changes nothing.

    skip
        Nodes to skip.

    force
        Error codes to override. rules.md in the manual lists them.

    wait
        Seconds to wait while another node makes the change. This node then reports no changes.

    patience
        With ``degraded``, seconds to wait for quorum after this node has added its link.

    rebuild
        Seconds that a reinstalled node waits for the master to join it to the cluster. The node sends the
        event ``corosync/<cluster>/rebuild/<node>``, which ``reactor/rebuild.sls`` handles, and gives up
        if the master does not respond within 60 s. With 0, no event is sent. The state fails unless the
        master reports a successful rebuild.

    home
        Fail back to the pillar's layout on every run, without a wait for stable networks.

    .. code-block:: yaml

        links:
          corosync.ring_layout: []
    """
    options = {"degraded": degraded, "skip": skip, "force": force, "wait": wait, "patience": patience}
    functions = [chunk.get("fun") for chunk in globals().get("__lowstate__", ())]
    options |= {"home": home, "keep_backup": "backup_link_removed" in functions}
    result = enforce_layout(__salt__, layout, options, __opts__["test"], rebuild)
    if result.pop("has_backup", False) and not __opts__["test"]:
        __context__[BACKUP] = layout, options
    if misplaced := find_misplaced_keys(__pillar__):
        result.setdefault("warnings", []).extend(f"{item['text']}: {item['remedy']}" for item in misplaced)
    return result


@state
def backup_link_removed(name: Name) -> dict:
    """
    Remove the backup link of a failback or of a ring's move, once all nodes have moved their names.

    If this state is part of a run, ``corosync.ring_layout`` leaves that step to it. Put it after
    ``pve_node.primary``. The node that moves its name last removes the link.

    name
        The ID of the state. It has no effect.

    .. code-block:: yaml

        backup link:
          corosync.backup_link_removed:
            - require: [pve_node: names]
    """
    if BACKUP not in __context__:
        return {"comment": format_message("backup-link/none")}
    return remove_backup_link(__salt__, *__context__.pop(BACKUP))


@state
def authkey_managed(name: Path = "/etc/corosync/authkey") -> dict:
    """
    Ensure that the cluster's key has mode 0400 and owner root:root. Its content is never changed or
    shown.

    name
        The path of the key. The state fails if the file is missing: a node gets it when it joins the
        cluster.

    .. code-block:: yaml

        /etc/corosync/authkey:
          corosync.authkey_managed: []
    """
    changes = __salt__["corosync.secure_authkey"](name, test=__opts__["test"])["changes"]
    if not changes:
        return {"comment": f"{name} is private already"}
    if __opts__["test"]:
        return {"changes": changes, "result": None, "comment": f"{name} would be made private"}
    return {"changes": changes, "comment": f"{name} was made private"}


@state
def watch_timer_managed(name: Name, enabled: Flag = True) -> dict:
    """
    Ensure that a systemd timer mails root if the watch has not checked this node for three hours.

    The timer needs neither minion nor master, and changes nothing. See watch.md in the manual.

    name
        The ID of the state. It has no effect.

    enabled
        With ``False``, remove the timer.

    .. code-block:: yaml

        timer of the watch:
          corosync.watch_timer_managed: []
    """
    timer = __salt__["corosync.set_watch_timer"](enabled, test=__opts__["test"])
    wanted = "installed" if enabled else "removed"
    changes = {wanted: timer["unit"]} if timer["changed"] else {}
    if changes and __opts__["test"]:
        comment = format_message("watch-timer/test", unit=timer["unit"], change=wanted)
        return {"changes": changes, "result": None, "comment": comment}
    return {"changes": changes, "comment": format_message(f"watch-timer/{wanted}", unit=timer["unit"])}
