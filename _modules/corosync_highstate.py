"""
Highstate's checks on a node: whether anything needs to change, and whether to fail back. Also its journal.

Part of the execution module ``corosync``.

:depends: corosync

.. versionadded:: 0.1.0
"""

from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import node_journal, salt_minion
from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.arguments import Count, Data, Flag, Name, SomeNames
from pve_corosync.api.public_function import internal
from pve_corosync.highstate import auto_failback, noop_check
from pve_corosync.masterless.minion import LocalMinion
from salt.exceptions import CommandExecutionError, SaltInvocationError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __grains__, __opts__, __pillar__, __salt__

__virtualname__ = "corosync"


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "corosync-cfgtool", "corosync")


@public
def proved(layout: Name | None = None, hold: Flag = False, home: Flag = False) -> dict:
    """
    Check, without asking other nodes, whether a layout is active and nothing needs to change.

    Highstate uses this to avoid a full check. An invalid pillar counts as unproved, and
    ``corosync.apply`` reports its errors.

    layout
        The name of a layout. Default: ``corosync:layout`` in the pillar.

    hold
        Without ``layout``, expect the layout of the last failover, if there was one.

    home
        Limit ``hold`` to a planned failover that is still in effect. After any other failover, expect the
        pillar's layout, as a failback would.

    Returns ``{"unproved": [text], "version", "note", "away"}``. ``unproved`` is empty if nothing needs to
    change. ``version`` is the ``config_version`` that Corosync runs. ``note`` is for internal use. ``away``
    describes the failover that ``hold`` keeps, with the command to fail back, or is None.

    CLI Example:

    .. code-block:: bash

        salt-call corosync.proved
    """
    minion = LocalMinion(__salt__, __opts__, __grains__, __pillar__)
    return noop_check.check_noop(minion, layout, hold, home)


@internal
@public
def keep_proof(note: Data) -> None:
    """Store this node's state after a check of all nodes has found nothing to do.

    ``corosync.proved`` later compares the node with the stored state, so that highstate can omit that check.

    :param note: The state to store: the ``note`` that ``corosync.proved`` returned before the check.
    """
    noop_check.save_note(note)


@internal
@public
def failback_due(skip: SomeNames | None = None, note: Flag = False) -> auto_failback.FailbackDecision:
    """Return whether highstate fails back now, as ``failback: auto`` in the pillar asks.

    :param skip: Nodes to skip.
    :param note: Store since when the networks have been stable. Nothing else is changed.

    Returns ``{"due": bool, "waits_for": reason, "text": the same in words}``.
    """
    minion = LocalMinion(__salt__, __opts__, __grains__, __pillar__)
    return auto_failback.decide_failback(
        minion, skip or (), (CommandExecutionError, SaltInvocationError), note
    )


@internal
@public
def read_journals(run: Name | None = None, last: Count = 10) -> list[node_journal.StoredJournal]:
    """Return the journals of highstate and the console on this node, for ``salt-run corosync.journal``.

    :param run: The ID of the one run to return in full.
    :param last: The number of latest runs to return if ``run`` is not given.
    """
    return node_journal.read_journals(run, last)


@internal
@public
def count_masters() -> int:
    """Return how many masters this minion is configured with, for the state ``corosync.minion``."""
    return len(salt_minion.list_masters(__opts__))
