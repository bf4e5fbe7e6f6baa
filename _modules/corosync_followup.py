"""
Follow-up work on a node after a link change: its services and the cluster's authkey.

Part of the execution module ``corosync``. Salt loads the files of one virtual name in alphabetical order
until it finds the function. This file must sort before those that import the planner, or a call of its
functions would wait for that import too.

:depends: corosync

.. versionadded:: 0.1.0
"""

import os
import stat
from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.arguments import Flag, Path
from pve_corosync.api.public_function import internal
from pve_corosync.node import files
from salt.exceptions import CommandExecutionError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __salt__

__virtualname__ = "corosync"

#: file mode of the authkey.
AUTHKEY_MODE = 0o400


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "corosync-cfgtool", "corosync")


@internal
@public
def refresh_services(always: Flag = False) -> dict:
    """Reload pve-firewall, and pveproxy for a new certificate, if such a reload is due.

    :param always: Reload pve-firewall, pvestatd, pvedaemon and pveproxy, even if no reload is due.

    Returns ``{"due": text, "done": as pve_node.reload_services | None}``; raises if a reload is to be done
    without quorum, or if it fails for a service.
    """
    due = __salt__["pve_node.services_due"]()
    if not due and not always:
        return {"due": "", "done": None}
    if reason := __salt__["pmxcfs.why_not"]():
        raise CommandExecutionError(f"{reason}; the services are reloaded only with a writable /etc/pve")
    done = __salt__["pve_node.reload_services"](everything=always)
    if done["failed"]:
        failed = "; ".join(
            f"{name}: {done['services'][name]['why'] or 'does not run'}" for name in done["failed"]
        )
        raise CommandExecutionError(f"{failed}: see systemctl status {' '.join(done['failed'])}")
    return {"due": due or "asked for", "done": done}


@internal
@public
def secure_authkey(path: Path = "/etc/corosync/authkey", test: Flag = False) -> dict:
    """Set the authkey to mode 0400 and owner root:root, and return the changes. The key is not read.

    :param path: The key file.
    :param test: Only report what would change.

    Returns ``{"changes": {"mode": {"old", "new"}, "owner": {"old", "new"}}}``. Raises CommandExecutionError
    if the file does not exist, or if the change has no effect.
    """
    real = files.path(path)
    changes = _find_permission_changes(real)
    if changes and not test:
        os.chown(real, 0, 0)
        os.chmod(real, AUTHKEY_MODE)
        if remaining := _find_permission_changes(real):
            raise CommandExecutionError(
                f"{path} did not take {', '.join(remaining)}: is the file system read-only?"
            )
    return {"changes": changes}


def _find_permission_changes(path: str) -> dict:
    try:
        status = os.lstat(path)
    except OSError as exc:
        raise CommandExecutionError(f"{path}: {exc.strerror}; a join brings it: pvecm add") from exc
    if not stat.S_ISREG(status.st_mode):
        raise CommandExecutionError(f"{path} is no regular file: look at it by hand")
    changes = {}
    if stat.S_IMODE(status.st_mode) != AUTHKEY_MODE:
        changes["mode"] = {"old": f"{stat.S_IMODE(status.st_mode):04o}", "new": f"{AUTHKEY_MODE:04o}"}
    if (status.st_uid, status.st_gid) != (0, 0):
        changes["owner"] = {"old": f"{status.st_uid}:{status.st_gid}", "new": "0:0"}
    return changes
