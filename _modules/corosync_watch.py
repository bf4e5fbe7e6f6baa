"""
The node's side of the watch: sending its mails to root, and the alarm timer that notices if the watch stops.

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
    """Send a mail of the watch to root. A node without a mail server logs the mail instead.

    :param subject: The subject, as plain text.
    :param body: The body, as plain text.
    :param key: Identifies the mail, so that a duplicate is not sent.
    :param seconds: The mail is a duplicate if the previous mail had the same key, and was sent less than this
        many seconds ago.

    Returns ``{"outcome": "sent", "logged" or "repeated"}``.
    """
    return {"outcome": mail.send_once(subject, body, key, seconds)}


@internal
@public
def set_watch_timer(enabled: Flag, test: Flag = False) -> dict:
    """Install or remove the alarm timer, for the state ``corosync.watch_timer_managed``.

    :param enabled: True installs the timer, and False removes it.
    :param test: Only report what would happen.

    Returns ``{"unit", "changed"}``.
    """
    is_changed = watch_timer.install(test) if enabled else watch_timer.remove(test)
    return {"unit": watch_timer.TIMER, "changed": is_changed}
