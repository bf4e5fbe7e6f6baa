"""
Set up a Salt master for pve-corosync, upgrade it, or remove the setup. Type these on the master, as root.

These functions are not runners, because ``salt-run`` switches to the master's user, who may not restart the
master. This module is not synced with the others, because a synced copy would hide the module of a newer
installed package.

.. versionadded:: 0.10.0
"""

import os
import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __context__, __opts__
    from pve_corosync.report import Report

__outputter__ = dict.fromkeys(("setup", "remove"), "corosync_table")


def __virtual__() -> bool | tuple[bool, str]:
    if __opts__.get("__cli") != "salt-call":
        return False, "type it on the master, with salt-call --local"
    return True


def setup(tgt: str | None = None, protect: bool | None = None, test: bool = False) -> "Report":
    """
    Prepare this master for a cluster. After ``salt-pip install``, it is also the upgrade.

    It first checks the master and the nodes. Then it serves the states, adds the reactors, restarts
    salt-master if necessary, and sends the code to the nodes. Each cluster without a pillar gets its own.
    For a top file of yours, it prints the lines to add. The cluster is not changed. It is safe to repeat.

    tgt
        The minions of the cluster's nodes, as in a top file: ``'pve*'`` or ``L@pve1,pve2``.

    protect
        A new pillar gets a second link, ``leave_lossy_links`` and an armed watch, unless this is False. With
        True, setup also prints the lines that an existing pillar lacks for that.

    test
        Show what would be done, and change nothing.

    Exit code: 0 if the master is set up, 1 if not.

    CLI Example:

    .. code-block:: bash

        salt-call --local corosync_master.setup 'pve*'
    """
    return _run("setup", tgt=tgt, protect=protect, test=test)


def remove(tgt: str | None = None, test: bool = False, force: str | None = None) -> "Report":
    """
    Undo the setup, and remove the watch, the strict ping settings of ``leave_lossy_links``, the firewall
    rules and the metrics from the nodes. The links stay, and so does each file that you have edited.

    It is refused while a node is offline, a cluster is failed over, a link with the strict ping settings is
    down, removing these settings would apply an edit of the pillar, or your own top file names the states.
    It is also refused if only these firewall rules protect a link on a public network.

    tgt
        The minions of all nodes that this master manages, as for ``setup``.

    test
        Show what would be done, and change nothing.

    force
        ``setup-link-stays`` removes the rules of such a link too, and leaves its port open to everyone.

    Exit code: 0 if the setup is removed, 1 if not.

    CLI Example:

    .. code-block:: bash

        salt-call --local corosync_master.remove 'pve*'
    """
    return _run("remove", tgt=tgt, test=test, force=force)


def _run(name: str, **arguments: Any) -> "Report":
    from saltext.pve_corosync import CORE, loader_dirs

    # A master that is also a minion has already imported the code of its last sync. Drop those modules, so
    # that the installed package is imported.
    for module in [module for module in sys.modules if module.partition(".")[0] == CORE]:
        del sys.modules[module]
    sys.path[:0] = loader_dirs()["utils"]
    from pve_corosync.setup.entry import run_command

    report = run_command(name, os.path.dirname(__opts__["conf_file"]), arguments)
    __context__["retcode"] = report["retcode"]
    return report
