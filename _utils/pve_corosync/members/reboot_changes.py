"""What a reboot changes around a node: HA's maintenance mode, HA's arming and Ceph's ``noout``.

A run undoes its own changes, but never those of the operator. If the run stops before the node goes down, it
undoes them at once. If it stops later, the changes stay, because they protect guests and data while the node
is away. The report then lists them, and the same command resumes the reboot.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial

from pve_corosync.members import ceph_reboot, ha_reboot
from pve_corosync.members.procedure import Procedure, Stopped, stop_on_findings
from pve_corosync.messages import format_message
from pve_corosync.run.ha_guard import HaGuard
from pve_corosync.run.run import Displaced

#: the event in the run's journal that records that this command, and not the operator, puts a node into HA's
#: maintenance mode.
MAINTENANCE_BEGINS = "maintenance begins"
#: the event in the run's journal that records that this command no longer has to end a node's maintenance
#: mode.
MAINTENANCE_ENDED = "maintenance ended"


class RebootChanges:
    """The changes to HA and Ceph that one reboot command has made and not yet undone.

    :param journal: The journal lines of earlier, interrupted runs of the same command.
    """

    def __init__(self, run: Procedure, journal: Iterable[dict]) -> None:
        self.run = run
        self.guard = HaGuard(run)
        self.maintenance: set[str] = set()
        #: ``{node: its OSDs}`` from which this command has yet to remove its flag ``noout``
        self.noout: dict[str, Sequence[str]] = {}
        self.rebooting: set[str] = set()  #: nodes that may have gone down, and have not recovered
        for row in journal:
            # Earlier releases record that they began the maintenance mode only in the key "maintenance" of
            # the event "reboot begins".
            if row["event"] == MAINTENANCE_BEGINS or row.get("maintenance"):
                self.maintenance.add(row["node"])
            elif row["event"] == MAINTENANCE_ENDED:
                self.maintenance.discard(row["node"])

    def resume(self, node: str, osds: Sequence[str]) -> None:
        """Take over a node's reboot from an interrupted run, which has set ``noout`` on ``osds``."""
        self.rebooting.add(node)
        if osds:
            self.noout[node] = osds

    def begin_maintenance(self, node: str) -> None:
        """Put a node into maintenance mode, and record whether this command or the operator began it.

        The journal entry is written before the request to HA, because the run may be killed between the two.
        """
        is_inherited = node in self.maintenance
        if not self.run.query_node(node, "ha_manager.at_reboot")["maintenance"]:
            self._note_maintenance(node, is_own=True)
        has_changed = ha_reboot.set_maintenance(self.run, node, enable=True)
        self._note_maintenance(node, is_own=is_inherited or has_changed)
        if node not in self.maintenance:
            self.run.backend.report_progress(format_message("reboot/operators-maintenance", node=node))

    def end_maintenance(self, node: str) -> None:
        """End the maintenance mode of a node if this command began it, and wait until HA has done so."""
        if node in self.maintenance:
            ha_reboot.set_maintenance(self.run, node, enable=False)
            ha_reboot.wait_until_online(self.run, node)
            self._note_maintenance(node, is_own=False)

    def _note_maintenance(self, node: str, is_own: bool) -> None:
        if is_own and node not in self.maintenance:
            self.run.backend.write_journal(MAINTENANCE_BEGINS, node=node)
            self.maintenance.add(node)
        elif not is_own and node in self.maintenance:
            self.run.backend.write_journal(MAINTENANCE_ENDED, node=node)
            self.maintenance.remove(node)

    def set_noout(self, node: str, osds: Sequence[str]) -> None:
        if osds:
            self.noout[node] = osds
            ceph_reboot.set_noout(self.run, node, osds)

    def unset_noout(self, node: str) -> None:
        """Remove ``noout`` from those OSDs of a node on which this run or an earlier run has set it."""
        if node in self.noout:
            ceph_reboot.unset_noout(self.run, node, self.noout[node])
            del self.noout[node]
        else:
            ceph_reboot.unset_noted_noout(self.run, [node])

    def arm(self) -> None:
        """Arm HA if a run has disarmed it."""
        findings = self.guard.after()
        self.run.add_findings(*findings)
        stop_on_findings(findings)

    @contextlib.contextmanager
    def undone_at_end(self) -> Iterator[None]:
        """Undo the remaining changes when the ``with`` block ends, even by an exception.

        Nothing is undone while a node may still be rebooting. A maintenance mode or ``noout`` flag that stays
        is reported.
        """
        has_report = True
        try:
            yield
        except BaseException as exc:
            has_report = isinstance(exc, (Stopped, Displaced))
            raise
        finally:
            if not self.rebooting:
                # A run that has lost the cluster's lock must not change anything.
                with contextlib.suppress(Displaced):
                    self._undo(waits=has_report)
            self._attempt(partial(self._name_remaining, has_report))

    def _undo(self, waits: bool) -> None:
        """Remove the ``noout`` flags, arm HA, and end the maintenance modes that this command began.

        HA is armed only if all nodes answer. While it stays disarmed, the maintenance modes stay too.

        :param waits: Whether to also wait until the guests have moved back. It is False after Ctrl-C or an
            unexpected error.
        """
        if not (self.noout or self.guard.undo or self.maintenance):
            return
        self.run.backend.report_progress(format_message("reboot/undo"))
        for node in list(self.noout):
            self._attempt(partial(self.unset_noout, node))
        self._attempt(self._arm_if_all_answer)
        # If HA is still disarmed, leave the nodes in maintenance mode: HA would ignore a request to end it.
        if self.guard.undo:
            return
        for node in sorted(self.maintenance):
            self._attempt(partial(self._return_guests if waits else self._queue_end, node))

    def _arm_if_all_answer(self) -> None:
        if self.guard.undo and set(self.run.request.nodes) <= set(self.run.observe_cluster().answered):
            self.arm()

    def _return_guests(self, node: str) -> None:
        self.end_maintenance(node)
        ha_reboot.wait_for_guests(self.run, node)

    def _queue_end(self, node: str) -> None:
        # If the request to end the maintenance changes nothing, HA may not have processed the request that
        # begins it yet. The node then stays in ``self.maintenance`` and in the journal, as a change that is
        # still to be undone.
        if ha_reboot.set_maintenance(self.run, node, enable=False):
            self._note_maintenance(node, is_own=False)

    def _attempt(self, step: Callable[[], None]) -> None:
        """Call ``step``, and only print its error.

        The error must neither prevent the other cleanup steps nor hide the reason why the run ends.
        """
        try:
            step()
        except Exception as exc:
            self.run.backend.report_progress(format_message("reboot/undo-failed", error=exc))

    def _name_remaining(self, has_report: bool) -> None:
        findings = [ha_reboot.describe_maintenance(self.run, node) for node in sorted(self.maintenance)]
        findings += [ceph_reboot.describe_noout(self.run, node, osds) for node, osds in self.noout.items()]
        self.run.add_findings(*findings)
        for item in () if has_report else findings:
            line = format_message("reboot/left", text=item["text"], command=item["command"])
            self.run.backend.report_progress(line)
