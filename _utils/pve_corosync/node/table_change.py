"""Changing this project's nftables table, so that a change which cuts the node off undoes itself.

A timer goes back to the stored table, unless the master answers over a new connection or somebody confirms.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import NamedTuple

from pve_corosync import conf
from pve_corosync.node import files, own_table, runs, systemd_timer
from pve_corosync.tools import firewall_table
from pve_corosync.tools.firewall_additions import Rules
from pve_corosync.tools.firewall_table import NFT_FILE, PENDING_NFT_FILE

log = logging.getLogger(__name__)

#: seconds after which a new table is removed if the master has not answered.
UNDO_S = 60
#: seconds to wait while another call changes the table.
LOCK_S = 90.0


class Minion(NamedTuple):
    """What a change of the table needs of Salt."""

    confirmation: str  #: the command line with which the operator keeps a change
    salt_call: Callable[[], list[str]]  #: returns the start of the timer's command
    #: returns why the master does not answer over a new connection, or "". None without a master.
    test_master: Callable[[], str] | None


def describe(rules: Rules) -> dict:
    """Return the content of the table with these rules, as :func:`.firewall_table.listed` reads it."""
    ssh = "peers" if rules["close_ssh"] else "open"
    peers = [peer for nodes in rules["networks"].values() for peer in nodes.values()]
    return firewall_table.nft_wanted(peers, rules["management"], ssh, rules["ports"], rules["ssh_ports"])


def diff(old: bytes, new: bytes) -> str:
    return conf.diff_changed_lines(firewall_table.outline(old), firewall_table.outline(new), NFT_FILE)


def apply(minion: Minion, rules: Rules, now: dict, test: bool = False, seconds: float | None = None) -> dict:
    """Put rules into the table. See ``pve_firewall.apply`` for the result.

    :param now: The result of ``pve_firewall.state``.
    :param seconds: The time for the confirmation; None if the master's answer is enough.
    """
    wanted = describe(rules)
    text = firewall_table.nft_text(wanted).encode()
    waiting = systemd_timer.FIREWALL.read_record()
    if waiting is not None:
        waiting = {"confirm": UNDO_S} | waiting  # an earlier release noted no time, and had no file for it
    pending = None if waiting is None else files.read(files.path(PENDING_NFT_FILE))
    old = files.read(files.path(NFT_FILE)) if pending is None else pending
    done = {
        "changed": old != text or now["nft"] != wanted or not (waiting or now["persistent"]),
        "diff": diff(old or b"", text),
        "management": wanted["management"],
        "ssh": wanted["ssh"],
        "seen": None,
        "notes": [],
    }
    if test:
        return done
    if done["changed"]:
        with runs.locked("firewall", LOCK_S):
            # While an earlier change waits for its confirmation, this one does too.
            done["notes"] += _load_guarded(minion, text, seconds or (waiting or {}).get("confirm"))
            _read_back(wanted)
    elif waiting is not None and waiting["confirm"]:
        done["notes"].append(f"it was loaded a moment ago, and undoes itself unless: {minion.confirmation}")
    elif waiting is not None:  # the master did not answer the run before
        _settle(minion)
    return done | {"seen": wanted}


def load_unguarded(rules: Rules) -> None:
    """Load rules that cannot cut this node off, and store them unless the table awaits a confirmation."""
    text = firewall_table.nft_text(wanted := describe(rules)).encode()
    own_table.load(text)
    _read_back(wanted)
    if not systemd_timer.FIREWALL.read_record():
        own_table.keep(text)


def confirm() -> bool:
    """Keep the table that waits for its confirmation; return whether there was one."""
    if systemd_timer.FIREWALL.cancel() is None:
        return False
    if (text := files.read(files.path(PENDING_NFT_FILE))) is not None:
        own_table.keep(text)
    return True


def undo() -> bool:
    """Go back to the table before the unconfirmed change; return whether there was such a change."""
    before = systemd_timer.FIREWALL.read_record()
    if before is None:
        return False
    if before["text"] is None:
        own_table.remove()
    else:
        text = before["text"].encode("latin-1")
        own_table.load(text)
        # an earlier release put the new table there at once
        if files.read(files.path(NFT_FILE)) != text:
            own_table.keep(text)
        files.remove(files.path(PENDING_NFT_FILE))
        systemd_timer.FIREWALL.cancel()
    log.warning("the firewall went back to what it was: the new rules were not confirmed")
    return True


def _load_guarded(minion: Minion, text: bytes, seconds: float | None) -> list[str]:
    """Load a table that undoes itself unless the master answers or someone confirms it; return notes."""
    if seconds is None and not minion.test_master:
        own_table.load(text)
        systemd_timer.FIREWALL.cancel()  # of a run whose master did not answer
        own_table.keep(text)
        return []
    old = files.read(files.path(NFT_FILE))
    # a change that waits already has the table to go back to
    before = systemd_timer.FIREWALL.read_record() or {
        "text": None if old is None else old.decode("latin-1"),
        "confirm": seconds,
    }
    try:
        command = [*minion.salt_call(), "pve_firewall.undo_change"]
        systemd_timer.FIREWALL.arm(before, command, seconds or UNDO_S)
    except systemd_timer.NotArmed as exc:
        raise files.Failed(f"the undo could not be armed, nothing was changed: {exc}") from exc
    try:
        own_table.load(text)
        files.install(files.path(PENDING_NFT_FILE), text)
    except (files.Failed, OSError):
        undo()
        raise
    if seconds:
        return [f"it undoes itself in {seconds:g} s unless: {minion.confirmation}"]
    _settle(minion)
    return []


def _settle(minion: Minion) -> None:
    """Keep the table that waits, if the master answers or there is none."""
    if why := minion.test_master and minion.test_master():
        raise files.Failed(
            f"the master was not reached after the new table was loaded, so it undoes itself within {UNDO_S}"
            f" s: {why}"
        )
    if not confirm():
        raise files.Failed(f"the master answered only after {UNDO_S} s: the table was undone")


def _read_back(wanted: dict) -> None:
    if (seen := firewall_table.listed(own_table.read_listing())) != wanted:
        raise files.Failed(f"nft holds {seen} and not {wanted} after it was loaded")
