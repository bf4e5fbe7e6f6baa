"""Mail to root, which Proxmox VE passes on to its notification targets, also without quorum.

``/root/.forward`` pipes the mail to proxmox-mail-forward (its ``src/main.rs``). The subject becomes the
title.
"""

from __future__ import annotations

import contextlib
import logging
import os
import time

from pve_corosync.cluster.response_schemas import number, text
from pve_corosync.node import files, runs, stored_records, subprocesses

log = logging.getLogger(__name__)

#: every mail server has this program (Debian Policy, 11.6).
SENDMAIL = "/usr/sbin/sendmail"
#: timeout in seconds of sendmail, which only has to queue the mail, and of waiting for the ``mail`` lock.
TIMEOUT_S = 10.0
LAST_MAIL = f"{files.RUN_DIR}/mail.json"


def has_sendmail() -> bool:
    return os.access(files.path(SENDMAIL), os.X_OK)


def send(subject: str, body: str) -> bool:
    """Hand a mail to the mail server, and return True. Without a mail server, log it and return False.

    :raises files.Failed: the mail server has not accepted the mail.
    """
    from email.message import EmailMessage  # imported late, because every corosync.facts loads this module

    message = EmailMessage()
    message["To"] = "root"
    message["Subject"] = " ".join(subject.split())
    message["Auto-Submitted"] = "auto-generated"
    # With 8bit, a command in the text is not wrapped or encoded, and can be copied from a raw mailbox.
    message.set_content(body, cte="8bit")
    result = subprocesses.run([files.path(SENDMAIL), "-i", "root"], TIMEOUT_S, message.as_bytes())
    if result.rc == subprocesses.NOT_FOUND:
        log.warning("%s\n%s", subject, body)
        return False
    if result.rc != 0:
        raise files.Failed(f"{SENDMAIL}: {result.complaint}")
    return True


def send_once(subject: str, body: str, key: str, seconds: float) -> str:
    """Send a mail, unless the previous mail had the same key and was sent less than ``seconds`` ago.

    This prevents duplicates if two masters watch one cluster, and both request the mail. Return ``sent``,
    ``logged`` (there is no mail server) or ``repeated`` (nothing was sent).
    """
    with runs.locked("mail", TIMEOUT_S):
        last = stored_records.read(files.path(LAST_MAIL), {"key!": text, "time!": number})
        if last and last["key"] == key and 0 <= time.time() - last["time"] < seconds:
            return "repeated"
        is_sent = send(subject, body)
        # Ignore a failure to record the mail. It is already sent, and after an error the master would send it
        # again via another node.
        with contextlib.suppress(OSError):
            files.write_json(files.path(LAST_MAIL), {"key": key, "time": time.time()})
    return "sent" if is_sent else "logged"
