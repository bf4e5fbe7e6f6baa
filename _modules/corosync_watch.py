"""
How a node reaches its administrator for the watch: mail to root, and the timer that notices a dead watch.

Part of the execution module ``corosync``; see watch.md in the manual.

:depends: corosync

.. versionadded:: 0.12.0
"""

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.arguments import Flag, Seconds, Text
from pve_corosync.api.public_function import internal
from pve_corosync.node import mail, watch_timer

__virtualname__ = "corosync"


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "corosync-cfgtool", "corosync")


@internal
@public
def send_mail(subject: Text, body: Text, key: Text, seconds: Seconds) -> dict:
    """Send a mail of the watch to root. A node without a mail server logs it.

    :param subject, body: Plain text.
    :param key, seconds: The mail is dropped if the last one had this key, and is at most so old.

    Returns ``{"outcome": "sent", "logged" or "repeated"}``.
    """
    return {"outcome": mail.send_once(subject, body, key, seconds)}


@internal
@public
def set_watch_timer(enabled: Flag, test: Flag = False) -> dict:
    """Install or remove the timer of the state ``corosync.watch_timer_managed``.

    :param enabled: Install it. :param test: Only report what would happen.

    Returns ``{"unit", "changed"}``.
    """
    is_changed = watch_timer.install(test) if enabled else watch_timer.remove(test)
    return {"unit": watch_timer.TIMER, "changed": is_changed}
