"""
The commands, versions and folders of this project.

Part of the runner ``corosync``.

.. versionadded:: 0.4.0
"""

from pve_corosync.node.upgrade import renew

renew(globals())

import salt.version
from pve_corosync.adapters import installation, salt_master
from pve_corosync.adapters.salt_master import public
from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError
from pve_corosync.report import Report
from salt.exceptions import SaltException

__virtualname__ = "corosync"


def __virtual__() -> str:
    return __virtualname__


@public
def about() -> Report:
    """
    List the commands by task, the version on the master and on each node, and where the manual is.

    ``states`` is the folder to add to ``file_roots`` after an installation with pip; it has the states and
    the code for the nodes. It is empty for a checkout and for GitFS. ``manual`` is the folder with the
    manual, the alert rules and the example pillar.

    The exit code is 0, also if no node can be asked.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.about
    """
    master = salt_master.of(globals())
    report = installation.describe(master.opts) | {"salt": salt.version.__version__, "retcode": exit_codes.OK}
    try:
        return report | {"nodes": installation.query_node_versions(master)}
    except (RunError, SaltException, OSError, ValueError) as exc:
        # The nodes cannot be asked, so report only on the master. Salt raises ValueError if its options have
        # no role.
        return report | {"nodes": {}, "summary": str(exc)}
