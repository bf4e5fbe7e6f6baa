"""
The function that a node's rollback timer calls. A run arms and cancels the timer in ``corosync_execute.py``.

Part of the execution module ``corosync``.

:depends: corosync, ssh, pmxcfs (pve-cluster), systemd-run

.. versionadded:: 0.1.0
"""

from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.public_function import internal
from pve_corosync.masterless import rollback_timer
from pve_corosync.node.runs import Txn
from pve_corosync.report import Report
from salt.exceptions import CommandExecutionError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __salt__

__virtualname__ = "corosync"


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "corosync-cfgtool", "corosync")


@internal
@public
def go_back(txn: Txn) -> Report | None:
    """Restore the layout from before a run that is lost or was not confirmed; the rollback timer calls this.

    :param txn: The ID of the run.

    Waits as long as the run may still continue. Returns the report of ``corosync.apply``, or None if no
    rollback was needed.
    """
    return rollback_timer.roll_back_when_due(__salt__, txn, retry_on=CommandExecutionError)
