"""A stand-in for sendmail in each node, which keeps the mails in a folder there."""

import email
import email.policy

from pve_corosync.node import mail

MAILBOX = "/run/lab-mails"
SENDMAIL = (
    f'#!/bin/sh\nmkdir -p {MAILBOX} && cat > {MAILBOX}/.new && mv {MAILBOX}/.new "{MAILBOX}/$(date +%s%N)"\n'
)


def install_sendmail(lab):
    for node in lab.nodes:
        lab.write(node, mail.SENDMAIL, SENDMAIL)
        lab.exec(node, ["chmod", "+x", mail.SENDMAIL], check=True)


def read_mails(lab):
    """Return the mails of all nodes, the oldest first."""
    names = [(name, node) for node in lab.nodes for name in lab.exec(node, ["ls", MAILBOX]).stdout.split()]
    texts = [lab.exec(node, ["cat", f"{MAILBOX}/{name}"], check=True).stdout for name, node in sorted(names)]
    return [email.message_from_string(text, policy=email.policy.default) for text in texts]
