"""Calls that this node makes by itself after some time, unless they are cancelled.

The timer is a transient one of systemd, so that it needs neither minion nor master nor network. It does not
outlive a reboot, and neither does what is kept for the call: after one, what is on the disk holds.
"""

from __future__ import annotations

import time
from dataclasses import dataclass

from pve_corosync.cluster import answers
from pve_corosync.node import children, files, stored

TIMEOUT = 20.0

UNIT = "corosync-qdevice.service"


class NotArmed(files.Failed):
    """The timer could not be set; the text says why."""


@dataclass(frozen=True)
class SystemdTimer:
    """A call that this node makes by itself.

    :param unit: the transient unit. :param record: the file of what is kept for the call.
    :param form: what that has to look like.
    :param old_record: where 74b1a18 to cbbb383 kept it: there it outlives the timer.
    """

    unit: str
    record: str
    form: dict
    old_record: str = ""

    def place(self) -> str:
        """Return the file that has what is kept: the old one if it was written since the last boot."""
        booted = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
        if self.old_record and files.changed(files.path(self.old_record)) >= booted:
            return self.old_record
        return self.record

    def kept(self) -> dict | None:
        """Return what is kept for the call, None if none is due."""
        return stored.read(files.path(self.place()), self.form)

    def arm(self, keep: dict, command: list[str], after: float) -> None:
        """Have a program started after some seconds, in place of what was due.

        :param keep: plain data for the program.
        :raises NotArmed: nothing is due then.
        """
        self.cancel(at_work=True)
        try:
            files.write_json(files.path(self.record), keep)
        except OSError as exc:
            raise NotArmed(files.why(exc)) from exc
        how = ["--quiet", "--collect", f"--unit={self.unit}", f"--on-active={after:g}"]
        how += ["--timer-property=AccuracySec=1s", "--property=Type=oneshot"]  # it is a minute by default
        result = children.run(["systemd-run", *how, *command], timeout=TIMEOUT)
        if result.rc != 0:
            self.forget()
            raise NotArmed(f"systemd-run: {result.complaint}")

    def cancel(self, at_work: bool = False) -> dict | None:
        """Stop the timer, and return what was kept; None if no call was due.

        :param at_work: end a call that has begun, too.
        """
        kept = self.kept()
        if kept is not None:
            units = [f"{self.unit}.timer"]
            if at_work:
                units.append(f"{self.unit}.service")
            children.run(["systemctl", "stop", *units], timeout=TIMEOUT)
            self.forget()
        return kept

    def forget(self) -> None:
        """Drop what is kept, and leave the timer: for the process that it has started."""
        for path in filter(None, (self.record, self.old_record)):
            files.remove(files.path(path))


#: goes back to the firewall's table of before: ``pve_firewall.undo_change``.
FIREWALL = SystemdTimer(
    "pve-corosync-firewall-undo",
    f"{files.RUN_DIR}/undo/firewall.json",
    {"text!": answers.maybe(answers.raw), "confirm": answers.number},
)
#: goes back to the layout before a run that is lost: ``corosync.go_back``.
#: Kept: ``{"txn", "layout", "pillar", "quorate", "quiet", "confirm", "due"}``.
BACK = SystemdTimer(
    "pve-corosync-back",
    f"{files.RUN_DIR}/back.json",
    {"txn! layout!": answers.text, "due quiet": answers.number},
    f"{files.STATE_DIR}/back.json",
)


def cancel_back(txn: str | None = None) -> dict | None:
    """Give up the way back, with ``txn`` only that of this run; return what was kept for it."""
    record = BACK.kept()
    if record is None or txn not in (None, record["txn"]):
        return None
    return BACK.cancel(at_work=True)


def start_qdevice() -> None:
    """After a start of corosync, start the quorum device's service if it is enabled, without waiting.

    systemd restarts it together with corosync, but stopping corosync stops it too, and starting corosync
    leaves it stopped (measured: corosync 3.1.7): the next cut would give its vote to the other half. What the
    device votes is read back with the quorum, so that a service that does not start is found there.
    """
    if children.run(["systemctl", "is-enabled", "--quiet", UNIT]).rc == 0:
        children.run(["systemctl", "start", "--no-block", UNIT])
