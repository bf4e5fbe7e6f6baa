"""The program that the alarm timer runs: mail root if the watch stops checking, and when it resumes.

:mod:`.node.watch_timer` installs it. It needs only the standard library.

Only one node should send each mail, but the members cannot agree on a sender without a write to ``/etc/pve``.
So each node keeps its own record of the alarm, and applies the same rule: of the members that can send mail,
the one with the lowest node id sends.
"""

from __future__ import annotations

import os
import sys
import time

if __name__ == "__main__":
    # Python runs isolated (-I), with only the standard library on its path. Add the package's parent folder.
    sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))

from pve_corosync.cluster import conf_copies
from pve_corosync.cluster.response_schemas import number
from pve_corosync.messages import format_message
from pve_corosync.node import daemon, files, mail, runs, stored_records, watch_timer
from pve_corosync.tools import corosync

#: seconds after which the alarm is repeated, if the watch still does not check this node.
REPEAT_S = 86400
#: the schema of ``watch_timer.RECORD``: when the last alarm was raised, and the id of the node that had to
#: send the mail.
_SCHEMA = {"time! sender!": number}


def mail_if_due(limit_s: float, package: str = "") -> None:
    """Mail root that the watch has stopped checking this node, or has resumed, if such a mail is due.

    Only one member sends: normally the one with the lowest node id among those that can send mail.

    :param limit_s: The seconds without a check by the watch after which the alarm is due.
    :param package: The folder of this package in the minion's cache. It is empty if a unit of release 0.12.0
        is the caller, which starts this file directly from that folder.
    :raises files.Failed, OSError: the mail could not be sent, or the file that notes the alarm could not be
        accessed. The next call tries again.
    """
    record = stored_records.read(files.path(watch_timer.RECORD), _SCHEMA)
    silence = watch_timer.measure_silence() or 0
    if silence >= limit_s:
        if not record or abs(time.time() - record["time"]) >= REPEAT_S:
            _raise_alarm(silence, lacks_code=bool(package) and not os.path.exists(f"{package}/__init__.py"))
    elif record and (runs.watch_looked() or 0) > record["time"]:
        # ``silence``, the time without a check by the watch, restarts at a reboot. So a low value is not
        # enough to end the alarm: the watch must have checked this node since the alarm.
        _end_alarm(record["sender"])


def _raise_alarm(silence: float, lacks_code: bool) -> None:
    own, members = _query_membership()
    sender = _choose_sender(members)
    path = files.path(watch_timer.RECORD)
    # Note the alarm's time before sending, so that a failed write prevents the mail. Otherwise a node with a
    # full disk could not remember that it has mailed, and would mail at every call.
    files.write_json(path, {"time": time.time(), "sender": sender})
    if sender == own:
        try:
            _send("mail/unchecked", silence, "no-code" if lacks_code else "next")
        except files.Failed:
            files.remove(path)
            raise


def _end_alarm(last_sender: int) -> None:
    """Send the all-clear if this node is its sender, and remove the record of the alarm.

    The node that sent the alarm is preferred, because a node that has joined since has no record of it.
    """
    own, members = _query_membership()
    sender = last_sender if last_sender in members else _choose_sender(members)
    if sender == own:
        _send("mail/checked")
    files.remove(files.path(watch_timer.RECORD))


def _query_membership() -> tuple[int, list[int]]:
    """Return this node's id and those of all members. If Corosync does not answer, it is the only one."""
    quorum = daemon.parse_output(corosync.quorum, daemon.query("quorum")["quorum"]) or {}
    own = quorum.get("nodeid", 0)
    return own, [own, *quorum.get("members", ())]


def _choose_sender(members: list[int]) -> int:
    return min({*members}.difference(watch_timer.list_members_without_mail()) or members)


def _send(key: str, silence: float = 0, remedy: str = "next") -> None:
    local_conf = conf_copies.read(files.read_text(files.path(files.LOCAL_CONF)))[0]
    values = {"cluster": local_conf.cluster_name or "?", "node": files.host(), "seconds": round(silence, -1)}
    paragraphs = [format_message(f"{key}/{part}", **values) for part in ("text", remedy)]
    mail.send(format_message(key, **values), "\n\n".join(paragraphs))


if __name__ == "__main__":
    try:
        mail_if_due(float(sys.argv[1]), *sys.argv[2:3])
    except (files.Failed, OSError) as error:
        sys.exit(files.why(error))
