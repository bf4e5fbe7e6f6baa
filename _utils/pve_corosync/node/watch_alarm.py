"""The program of :mod:`.node.watch_timer`: mail root while no check of the watch comes, and when one returns.

It needs the standard library only. The members cannot agree on a sender without a write to ``/etc/pve``. So
each keeps the same record, as far as it can tell, and of those that can mail, the lowest node id sends.
"""

from __future__ import annotations

import os
import sys
import time
from dataclasses import dataclass

if __name__ == "__main__":
    # isolated (-I): nothing but the standard library is on the path, until this puts the package's root there
    sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))

from pve_corosync.cluster import conf_copies
from pve_corosync.cluster.response_schemas import number
from pve_corosync.messages import format_message
from pve_corosync.node import daemon, files, mail, runs, stored_records, watch_timer
from pve_corosync.tools import corosync

#: seconds between two alarms.
REPEAT_S = 86400
#: seconds in which a sync has copied all files.
SYNC_S = 60
#: when the last alarm was due, and the id of the node that was to send it.
_SCHEMA = {"time! sender!": number}


@dataclass(frozen=True)
class Membership:
    """The node ids of this node, and of all that it sees."""

    own: int
    members: list[int]

    def choose_sender(self) -> int:
        return min({*self.members}.difference(watch_timer.list_members_without_mail()) or self.members)


def mail_if_due(limit_s: float, package: str = "") -> None:
    """Send the alarm or the all-clear, if one is due and this node is its sender.

    :param package: the folder of the minion's code. The units of 0.12.0 start this file there, and name none.
    :raises files.Failed, OSError: the next call tries again.
    """
    synced = files.changed(f"{package}/__init__.py") if package else None
    if synced and not os.path.exists(f"{package}/node/watch_alarm.py"):
        if abs(time.time() - synced) > SYNC_S:  # a downgrade, to a release that could never remove the timer
            watch_timer.remove(test=False)
        return
    record = stored_records.read(files.path(watch_timer.RECORD), _SCHEMA)
    silence = watch_timer.measure_silence() or 0
    if silence >= limit_s:
        if not record or abs(time.time() - record["time"]) >= REPEAT_S:
            _raise_alarm(silence, lacks_code=synced == 0)
    elif record and (runs.watch_looked() or 0) > record["time"]:  # a boot ends no alarm
        _end_alarm(record["sender"])


def _raise_alarm(silence: float, lacks_code: bool) -> None:
    seen = _query_membership()
    sender = seen.choose_sender()
    path = files.path(watch_timer.RECORD)
    # first, or a full disk floods the mailbox
    files.write_json(path, {"time": time.time(), "sender": sender})
    if sender == seen.own:
        try:
            _send("mail/unchecked", silence, "no-code" if lacks_code else "next")
        except files.Failed:
            files.remove(path)
            raise


def _end_alarm(last_sender: int) -> None:
    """A node that has joined since the alarm knows nothing of it, so the alarm's sender goes first."""
    seen = _query_membership()
    sender = last_sender if last_sender in seen.members else seen.choose_sender()
    if sender == seen.own:
        _send("mail/checked")
    files.remove(files.path(watch_timer.RECORD))


def _query_membership() -> Membership:
    """Ask Corosync. If that does not answer, this node is on its own."""
    quorum = daemon.parse_output(corosync.quorum, daemon.query("quorum")["quorum"]) or {}
    own = quorum.get("nodeid", 0)
    return Membership(own, [own, *quorum.get("members", ())])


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
