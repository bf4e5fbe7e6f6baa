"""This project's nftables table on this node: in the kernel, and in the files that load it at a boot."""

from __future__ import annotations

import contextlib
import logging
import os
import shutil

from pve_corosync.node import files, subprocesses, systemd_timer
from pve_corosync.tools import firewall_table
from pve_corosync.tools.firewall_table import FAMILY, NFT_FILE, PENDING_NFT_FILE, TABLE, UNIT

log = logging.getLogger(__name__)

UNIT_FILE = f"/etc/systemd/system/{UNIT}"
#: the symlink that enables the systemd unit which loads this project's nftables table at boot.
UNIT_LINK = f"/etc/systemd/system/multi-user.target.wants/{UNIT}"
SSH_RULE = b"tcp dport"
NFT_TIMEOUT = 15.0
SYSTEMD_TIMEOUT = 30.0


def read_listing(timeout: float = 10.0) -> str:
    """Return this project's nftables table in the kernel as JSON; "" if there is none or if nft fails.

    :raises files.Failed: nft is late, so a table may be loaded.
    """
    result = subprocesses.run(["nft", "-j", "list", "table", FAMILY, TABLE], timeout=timeout)
    if result.late:
        raise files.Failed(f"nft list table {FAMILY} {TABLE}: {result.complaint}")
    return result.out if result.rc == 0 else ""


def has_file() -> bool:
    """Return whether this project's nftables table is stored on disk, permanently or as a pending change.

    A timer undoes a pending change unless it is confirmed.
    """
    return _exists(NFT_FILE) or _exists(PENDING_NFT_FILE)


def is_persistent() -> bool:
    """Return whether the next boot loads this project's nftables table."""
    return _exists(NFT_FILE) and _exists(UNIT_LINK)


def load(text: bytes) -> None:
    """Check an nftables ruleset, and load it in one transaction. An error changes nothing."""
    subprocesses.output(["nft", "-c", "-f", "-"], NFT_TIMEOUT, text)
    subprocesses.output(["nft", "-f", "-"], NFT_TIMEOUT, text)
    log.info("nftables table %s loaded", TABLE)


def keep(text: bytes) -> None:
    """Store an nftables ruleset permanently, and enable the systemd unit that loads it at each boot.

    A ruleset without rules for SSH never replaces one with them. A run loads such a ruleset if somebody has
    flushed the complete one, which must return at the next boot.
    """
    path = files.path(NFT_FILE)
    old = files.read(path)
    if old and SSH_RULE in old and SSH_RULE not in text and is_persistent():
        files.remove(files.path(PENDING_NFT_FILE))
        return
    if old is not None and old != text:
        files.back_up("firewall.nft", old)
    files.install(path, text)
    unit = firewall_table.nft_unit(shutil.which("nft") or "/usr/sbin/nft", NFT_FILE).encode()
    if files.read(files.path(UNIT_FILE)) != unit:
        files.replace(files.path(UNIT_FILE), unit)
        _run_systemctl("daemon-reload")
    _run_systemctl("enable", "--now", UNIT)
    files.remove(files.path(PENDING_NFT_FILE))
    log.info("nftables table %s is kept in %s", TABLE, path)


def remove() -> None:
    """Remove this project's nftables table, its files and its systemd unit.

    The systemd timer that undoes an unconfirmed firewall change is cancelled last, so that it stays armed if
    the removal fails.
    """
    if _exists(UNIT_FILE):
        _run_systemctl("disable", "--now", UNIT)
        files.remove(files.path(UNIT_FILE))
        _run_systemctl("daemon-reload")
    subprocesses.output(["nft", "-f", "-"], NFT_TIMEOUT, firewall_table.removal().encode())
    for name in (PENDING_NFT_FILE, NFT_FILE):
        files.remove(files.path(name))
    # Remove the folder only if it is empty: rmdir fails if it contains other files.
    with contextlib.suppress(OSError):
        os.rmdir(os.path.dirname(files.path(NFT_FILE)))
    systemd_timer.FIREWALL.cancel()


def _exists(name: str) -> bool:
    return files.read(files.path(name), 0) is not None


def _run_systemctl(*arguments: str) -> None:
    subprocesses.output(["systemctl", *arguments], SYSTEMD_TIMEOUT)
