"""Nodes with Debian's fail2ban at its strictest: the aggressive mode, two strikes, and no exempt node."""

import re

from lab.cluster import MASTER, wait_for
from lab.network import PUBLIC, address

#: for ``Lab(packages=…)``.
PACKAGES = ("fail2ban", "python3-systemd")
JAIL_FILE = "/etc/fail2ban/jail.local"
JAIL = """
[sshd]
enabled = true
backend = systemd
banaction = nftables
filter = sshd[mode=aggressive]
maxretry = 2
findtime = 3600
bantime = 32400
"""
#: Without this level, Debian 13's sshd omits the line by which fail2ban knows a connection without a login.
SSHD = "LogLevel VERBOSE\n"
CONNECT_AND_CLOSE = """
import socket, sys
with socket.create_connection((sys.argv[1], 22), 10) as connection:
    connection.recv(1000)
"""


def start(lab):
    for node in lab.nodes:
        lab.write(node, "/etc/ssh/sshd_config.d/verbose.conf", SSHD)
        lab.write(node, JAIL_FILE, JAIL)
        lab.exec(node, ["systemctl", "restart", "ssh", "fail2ban"], check=True)
    status = ["fail2ban-client", "status", "sshd"]
    wait_for(lambda: all(lab.exec(node, status).returncode == 0 for node in lab.nodes), 60, what="fail2ban")


def exempt_nodes(lab, entry):
    for node in lab.nodes:
        lab.write(node, JAIL_FILE, f"[DEFAULT]\n{entry}\n{JAIL}")
        lab.exec(node, ["fail2ban-client", "reload"], check=True)


def list_strikes(lab, node):
    """Return the source address of each strike that a node's fail2ban has counted."""
    return re.findall(r"\[sshd\] Found (\S+)", lab.read(node, "/var/log/fail2ban.log"))


def assert_no_strikes(lab, allowed=None):
    """:param allowed: ``{node: the strikes that it may have counted}``."""
    for node in lab.nodes:
        strikes = [source for source in list_strikes(lab, node) if source != address(MASTER, PUBLIC)]
        log = ["journalctl", "-u", "ssh", "--grep=closed|reset|kex_"]
        assert len(strikes) <= (allowed or {}).get(node, 0), lab.exec(node, log).stdout


def strike_from_master(lab):
    """Earn a strike on each node, which shows that its fail2ban works and has read the log up to now."""
    for node in lab.nodes:
        lab.exec(MASTER, ["python3", "-c", CONNECT_AND_CLOSE, address(node, PUBLIC)], check=True)
    master = address(MASTER, PUBLIC)
    wait_for(lambda: all(master in list_strikes(lab, node) for node in lab.nodes), 30, what="the strikes")
