"""
The version of this project on a node.

Part of the execution module ``corosync``.

.. versionadded:: 0.4.0
"""

from pve_corosync.node.upgrade import renew

renew(globals())

import pve_corosync
from pve_corosync.ports.salt_module import public

__virtualname__ = "corosync"


def __virtual__() -> str:
    return __virtualname__


@public
def project_version() -> dict[str, str]:
    """
    Return the version of pve-corosync on this node. ``salt-run corosync.about`` shows it for all nodes.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' corosync.project_version
    """
    return {"version": pve_corosync.__version__}
