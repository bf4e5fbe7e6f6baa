"""Delayed calls that this node runs on its own unless they are cancelled.

They use transient systemd timers, so they need no minion, master or network. Neither a timer nor its record
survives a reboot; after a reboot, the configuration on disk applies.
"""

from __future__ import annotations

import time
from dataclasses import dataclass

from pve_corosync.cluster import response_schemas
from pve_corosync.node import files, stored_records, subprocesses

TIMEOUT = 20.0

QDEVICE_UNIT = "corosync-qdevice.service"


class NotArmed(files.Failed):
    """The timer could not be armed; the message gives the reason."""


@dataclass(frozen=True)
class SystemdTimer:
    """A delayed call: a transient systemd timer, and a record with the data for the call.

    :param unit: The name of the transient unit.
    :param record: The path of the record, a JSON file.
    :param schema: The record's schema.
    :param old_record: The path that the commits 74b1a18 to cbbb383 used for the record. Unlike the timer, a
        record there survives a reboot.
    """

    unit: str
    record: str
    schema: dict
    old_record: str = ""

    def locate_record(self) -> str:
        """Return the path of the JSON file with the data for the timer's call.

        That is ``old_record``, where earlier code kept the file, if it was written there since the last boot.
        """
        booted = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
        if self.old_record and files.changed(files.path(self.old_record)) >= booted:
            return self.old_record
        return self.record

    def read_record(self) -> dict | None:
        """Return the data that :meth:`arm` has stored for the timer's command; None if no call is pending."""
        return stored_records.read(files.path(self.locate_record()), self.schema)

    def arm(self, record: dict, command: list[str], after: float) -> None:
        """Schedule a command to run after some seconds, replacing any pending call.

        :param record: plain data for the command.
        :raises NotArmed: arming failed, and no call is pending.
        """
        self.cancel(stop_running=True)
        try:
            files.write_json(files.path(self.record), record)
        except OSError as exc:
            raise NotArmed(files.why(exc)) from exc
        options = ["--quiet", "--collect", f"--unit={self.unit}", _format_deadline(after)]
        # Set the accuracy to 1 s, because by default systemd may fire a timer up to a minute late.
        options += ["--timer-property=AccuracySec=1s", "--property=Type=oneshot"]
        result = subprocesses.run(["systemd-run", *options, *command], timeout=TIMEOUT)
        if result.rc != 0:
            self.delete_record()
            raise NotArmed(f"systemd-run: {result.complaint}")

    def cancel(self, stop_running: bool = False) -> dict | None:
        """Stop the timer and return its record; None if no call was pending.

        :param stop_running: also stop a call that is already running.
        """
        record = self.read_record()
        if record is not None:
            self.stop(stop_running)
            self.delete_record()
        return record

    def stop(self, stop_running: bool = True) -> None:
        """Stop the timer, and by default a call that is already running."""
        units = [f"{self.unit}.timer"]
        if stop_running:
            units.append(f"{self.unit}.service")
        subprocesses.run(["systemctl", "stop", *units], timeout=TIMEOUT)

    def delete_record(self) -> None:
        """Delete the file with the data for the timer's call, so that the call no longer counts as pending.

        The unit is not stopped, so the process that the timer started can use this method.
        """
        for path in filter(None, (self.record, self.old_record)):
            files.remove(files.path(path))


def _format_deadline(after: float) -> str:
    """Return the systemd-run option for a timer that fires in ``after`` seconds and cannot be postponed.

    ``--on-active`` restarts its count at each ``systemctl daemon-reload`` (``timer_coldplug`` in systemd's
    timer.c), and ``--on-calendar`` moves if the clock is set. ``--on-startup`` is a fixed point on the
    monotonic clock. Only if systemd does not report its start time is ``--on-active`` used.
    """
    due = time.monotonic() + after
    query = ["systemctl", "show", "--property=UserspaceTimestampMonotonic", "--value"]
    started = subprocesses.run(query, timeout=TIMEOUT).out.strip()
    return f"--on-startup={due - int(started) / 1e6:.3f}" if started.isdigit() else f"--on-active={after:g}"


#: the timer that restores this project's previous nftables table, unless a change of that table is confirmed
#: in time. It calls ``pve_firewall.undo_change``.
FIREWALL = SystemdTimer(
    "pve-corosync-firewall-undo",
    f"{files.RUN_DIR}/undo/firewall.json",
    {"text!": response_schemas.maybe(response_schemas.raw), "confirm": response_schemas.number},
)
#: rolls back to the previous layout if a run is abandoned: ``corosync.go_back``.
#: Its record has ``txn`` (the run's ID), ``layout`` and ``pillar`` (what to restore), ``names`` (whether the
#: node names move back too), ``quorate`` (whether the node had quorum before the change), ``quiet`` (the
#: seconds without contact after which the run counts as lost), ``confirm`` (whether the change needs a
#: confirmation) and ``due`` (if set, the time of an unconditional rollback).
ROLLBACK = SystemdTimer(
    "pve-corosync-back",
    f"{files.RUN_DIR}/back.json",
    {"txn! layout!": response_schemas.text, "due quiet": response_schemas.number},
    f"{files.STATE_DIR}/back.json",
)
#: starts the write guard, which tests writes to ``/etc/pve`` during a change: :mod:`.write_guard`.
GUARD = SystemdTimer("pve-corosync-guard", f"{files.RUN_DIR}/guard.json", response_schemas.GUARD)


def cancel_rollback(txn: str | None = None) -> dict | None:
    """Cancel the pending rollback and return its record; with ``txn``, only if it belongs to that run."""
    record = ROLLBACK.read_record()
    if record is None or txn not in (None, record["txn"]):
        return None
    return ROLLBACK.cancel(stop_running=True)


def start_qdevice() -> None:
    """After a start of corosync, start corosync-qdevice if it is enabled, without waiting.

    systemd restarts corosync-qdevice together with corosync. But stopping corosync stops it too, and starting
    corosync leaves it stopped (measured: corosync 3.1.7). At the next split, the other side would then get
    the QDevice's vote. A failed start is detected later, when the QDevice's vote is read back with the
    quorum.
    """
    if subprocesses.run(["systemctl", "is-enabled", "--quiet", QDEVICE_UNIT]).rc == 0:
        subprocesses.run(["systemctl", "start", "--no-block", QDEVICE_UNIT])
