"""Recovering a guest: its configuration moves to the node with the newest copy of its disks (pvesr(1)).

Proxmox VE then reverses the replication job (``job_status`` in PVE/ReplicationState.pm). HA accepts the
guest's new node only if HA has stopped the service, or has not managed it during the move. If the
configuration file moves sooner, the service ends in the state ``error`` (pve-ha-manager, ``Manager.pm`` and
``LRM.pm``).
"""

from __future__ import annotations

import dataclasses
import shlex
from collections.abc import Callable, Collection

from pve_corosync import commands
from pve_corosync.cluster import ha_services
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_loss import DiskLoss, compute_age
from pve_corosync.cluster.disk_survey import GuestSurvey
from pve_corosync.cluster.guest_inventory import GuestRecord, Inventory, ServiceRecord, get_storage
from pve_corosync.cluster.ha_placement import (
    describe_certainty,
    format_request,
    plan_start,
    predict_moves,
)
from pve_corosync.findings import Finding, errors, found
from pve_corosync.members.guest_survey import read_inventory
from pve_corosync.members.nodelist_entry import check_quorum_without, is_listed
from pve_corosync.members.procedure import WAIT, Procedure, Stopped, procedure
from pve_corosync.members.receives import end_receives, end_refused
from pve_corosync.members.stranded_guests import advise_on_guest, list_ha_targets
from pve_corosync.messages import format_message
from pve_corosync.results import Result
from pve_corosync.rules.nodes import busy
from pve_corosync.run.guest_disks import add_needs, survey_guests
from pve_corosync.tools.guests import PROGRAMS
from pve_corosync.tools.storage import get_zpool, is_allowed
from pve_corosync.verification.guest_disks import format_recovery, format_step, list_words

#: seconds for HA to stop a guest. HA does not stop a guest while a start of that guest is running (LRM.pm),
#: and a start waits up to 300 s for a missing disk (ZFSPoolPlugin.pm). The limit allows for two starts,
#: because HA by default repeats a failed start once.
STOP_S = 660
#: seconds for HA to start a guest, which takes several of its rounds of 10 s.
START_S = 180
#: seconds for ZFS to discard a partly received incremental stream.
DISCARD_S = 60
POLL_S = 1.5
#: the age in seconds above which a copy is used only by force. Its replication has probably been failing.
STALE_S = 24 * 3600
#: the requested states in which HA leaves a guest alone.
PAUSED = ("disabled", "ignored")


@procedure()
def recover(run: Procedure, vmid: str, test: bool = False, to: str | None = None) -> Result:
    """Move a guest that has lost its disks to the node that has their newest copy.

    After an interruption, the same command resumes.

    :param to: The node whose copy to use. By default, the run chooses the best copy.
    """
    # ``Procedure`` has stored the VMID as the report's "node". The real node is filled in below.
    del run.report["node"]
    cluster = run.take_over_dead_runs(test, applies_pillar=False)
    writers = [name for name, node in cluster.answered.items() if node.quorate and node.writable]
    run.refuse_on([*busy(cluster), *([] if writers else _explain_no_quorum(cluster))])
    inventory = read_inventory(run, *writers, guest=vmid)
    guest = inventory["guests"].get(vmid)
    if not guest:
        run.refused([found("recover-refused", "unknown", guest=vmid, words={"node": writers[0]})])
        return "refused"
    # HA starts the guest of an offline node by itself, whatever this run decides.
    may_start = bool(guest["ha"] and guest["disks"]) and _is_gone(guest["node"], cluster)
    has_ended = may_start and not test and end_receives(run, writers, [vmid])
    survey = survey_guests(run.backend, cluster, inventory)
    loss = survey.find_loss(vmid, to)
    node = loss.holder if loss and loss.holder else guest["node"]
    service = _HaService(run, vmid, node if loss else writers[0], guest["ha"])
    if loss:
        findings = _check_recovery(loss, survey, cluster, run.request.force, test)
        if not errors(findings, run.request.force):
            findings += _check_renamed_pools(run, loss)
        # _check_failback reports that HA would move the recovered guest away again, and its remedy ends by
        # starting the guest. So check that only if the new node has a copy of every disk, and no other error
        # blocks the recovery.
        if service.earlier == "started" and not (loss.lacking or errors(findings, run.request.force)):
            again = format_recovery(vmid, to, [item["code"] for item in findings])
            with_needs = add_needs(run.backend, survey, writers)
            findings += _check_failback(loss, with_needs, cluster, writers, again)
            findings += _check_prediction(inventory, vmid)
        if run.refused(findings):
            return end_refused(run, has_ended)
    elif _is_gone(node, cluster):
        advice = advise_on_guest(survey, cluster, vmid, test)
        if list_ha_targets(survey, cluster, vmid):
            run.report["node"] = node
            return run.ends("test" if test else "already", advice)
        run.refused([found("recover-refused", "gone", guest=vmid, words={"node": node, "advice": advice})])
        return end_refused(run, has_ended)
    run.report["node"] = node
    words = (list_words(loss) if loss else {}) | {"guest": vmid, "holder": node, "state": service.earlier}
    is_exposed = not loss and vmid in cluster.node(node).receiving_guests
    if is_exposed and not test:
        end_receives(run, [node], [vmid])
    if not loss and not service.is_unfinished:
        if is_exposed:
            result: Result = "test" if test else "done"
            return run.ends(result, format_message(f"recover/{result}-receives", **words))
        return run.ends("test" if test else "already", format_message("recover/already", **words))
    if test:
        key = "recover/test-ha" if service.is_managed else "recover/test"
        return run.ends("test", format_message(key if loss else "recover/test-resume", **words))
    if loss:
        _move(run, loss, node, service, writers)
    return _finish(run, guest, service, loss, words | {"minion": cluster.get_minion(node)})


def _explain_no_quorum(cluster: Cluster) -> list[Finding]:
    findings = [found("recover-refused", "quorum")]
    if cluster.reinstalled:
        findings += check_quorum_without(cluster.reinstalled[0], cluster)
    return findings


def _check_recovery(
    loss: DiskLoss, survey: GuestSurvey, cluster: Cluster, force: Collection[str], test: bool
) -> list[Finding]:
    """Return the findings that prevent moving a guest to the node that has the copy of its disks.

    Only the findings of :func:`_list_doubts` can be forced, because the operator may know more about the copy
    than the run.
    """
    guest = survey.inventory["guests"][loss.guest]
    is_gone = _is_gone(loss.node, cluster)
    is_managed = guest["ha"] and guest["ha"]["requested"] != "ignored"
    if is_gone:
        loss = dataclasses.replace(loss, unreadable=[])
    holder = cluster.node(loss.holder or "")
    words = list_words(loss) | {
        "error": survey.errors.get(loss.node, format_message("disks/not-in-pillar")),
        "minion": holder.minion,
    }
    storages = sorted(set(map(get_storage, loss.held)))
    forbidden = [name for name in storages if not is_allowed(loss.pools[name], holder.name)]
    reason = ""
    if not is_gone and (loss.node in survey.errors or loss.node not in survey.volumes):
        reason = "silent"
    elif loss.holder and not loss.held:
        reason = "no-copy"
    elif loss.unreadable and (loss.surviving or not loss.holder):
        reason = "storage"
    elif not loss.has_copy(loss.missing):
        reason = "unasked" if loss.unasked else "none"
    elif loss.surviving:
        reason = "surviving"
    elif holder.name in survey.errors:
        reason = "unasked"
    elif not (holder.quorate and holder.writable):
        reason = "fresh" if holder.fresh else "holder"
    elif forbidden:
        reason = "forbidden"
        words["steps"] = [format_step(holder.name, name, loss.pools[name]) for name in forbidden]
    elif is_managed and survey.inventory["is_disarmed"] and not is_gone:
        reason = "disarmed"
    if reason:
        findings = [found("recover-refused", reason, guest=loss.guest, words=words)]
    else:
        is_left_to_ha = is_gone and bool(list_ha_targets(survey, cluster, loss.guest, loss))
        findings = _list_doubts(loss, force, is_left_to_ha)
    if not is_gone:
        return findings
    # The run does not move a guest off an unreachable node, but prints the commands for the operator. A node
    # that is only cut off looks the same as one that is off, and still runs its guests.
    words["advice"] = advise_on_guest(survey, cluster, loss.guest, test, loss)
    if reason == "none":
        return [found("recover-refused", "gone-no-copy", guest=loss.guest, words=words)]
    variant = "gone-doubt" if errors(findings, force) else "gone"
    return [found("recover-refused", variant, guest=loss.guest, words=words), *findings]


def _list_doubts(loss: DiskLoss, force: Collection[str], is_left_to_ha: bool) -> list[Finding]:
    """Return a finding for each reason why the chosen copy may be incomplete, old or not the newest.

    :param is_left_to_ha: Whether HA will start the guest on that copy by itself, however old it is.
    """
    doubts = {
        "recover-unasked": loss.unasked,
        "recover-storage": loss.unreadable,
        "recover-older": loss.rivals,
        "recover-unfinished": loss.unfinished,
        "recover-partial": loss.lacking,
    }
    codes = [code for code, doubt in doubts.items() if doubt]
    # Ask about the age last, because the answer to any other doubt may lead to another copy.
    if {*codes} <= {*force} and not is_left_to_ha and (compute_age(loss.held, loss.now) or 0) > STALE_S:
        codes.append("recover-stale")
    accepted = [code for code in codes if code in force or code == "recover-older"]
    words = list_words(loss) | {"choose": format_recovery(loss.guest, "NODE", accepted)}
    return [found(code, guest=loss.guest, words=words) for code in codes]


def _check_renamed_pools(run: Procedure, loss: DiskLoss) -> list[Finding]:
    """Return a finding if the guest's disks may have survived a reinstallation, in a pool of another name.

    The installer renames a pool ``rpool`` on another disk to ``rpool-OLD-ID`` (pve-installer, Install.pm).
    """
    prefixes = tuple(f"{get_zpool(pool)}-OLD-" for pool in loss.pools.values() if pool["type"] == "zfspool")
    if not prefixes:
        return []
    answers, failures = run.ask([loss.node], "pve_guests.importable_pools", {}, WAIT)
    words = list_words(loss) | {"error": failures.get(loss.node)}
    if failures:
        return [found("recover-storage", "unscanned", guest=loss.guest, words=words)]
    renamed = [name for name in answers[loss.node] if name.startswith(prefixes)]
    return [found("recover-storage", "renamed", guest=loss.guest, pool=name, words=words) for name in renamed]


def _is_gone(node: str, cluster: Cluster) -> bool:
    """Return whether a node does not answer Salt, and is also unreachable for Corosync or was removed."""
    return node not in cluster.answered and not (cluster.may_run(node) and is_listed(cluster, node))


def _check_failback(
    loss: DiskLoss, survey: GuestSurvey, cluster: Cluster, writers: list[str], again: str
) -> list[Finding]:
    """Return a finding if HA would move the recovered guest off its new node, and that may be slow or fail.

    The move is slow if a disk has no replica on HA's target, and fails if the target lacks something that the
    guest needs, such as a storage or a bridge. A move is also reported if such a need could not be checked,
    but not if it is known to cost no more than a restart of the guest.

    :param writers: The nodes with quorum and a writable ``/etc/pve``, among which HA chooses its target.
    :param again: The command that repeats this recovery.
    """
    inventory = survey.inventory
    service = inventory["guests"][loss.guest]["ha"]
    holder = loss.holder or ""
    if not service:
        return []
    online = [name for name in writers if name not in (inventory.get("in_maintenance") or ())]
    moves = predict_moves(survey, cluster, loss.guest, holder, online)
    # Do not report moves that only HA's load balancer may make. It moves a guest only after its start, so it
    # cannot keep the recovered guest from starting.
    costly = [move for move in moves if not (move.is_quick or move.is_for_load)]
    if not costly:
        return []
    move = max(costly, key=lambda move: move.is_blocked)
    words = list_words(loss) | {"target": move.target, "obstacles": move.describe_obstacles(inventory)}
    words |= {"would": describe_certainty(service), "again": again}
    if holder not in online:
        variant = "maintenance"
    else:
        variant = "" if move.is_blocked else "slow"
        program = PROGRAMS[inventory["guests"][loss.guest]["folder"]]
        # If an HA rule is not understood, the remedy keeps HA from moving the guest by starting it outside
        # HA, after the HA requests ``disabled`` and ``ignored``. The command sleeps until the HA manager's
        # next round has dropped the ignored service. Before that, the node's HA agent (LRM) would stop the
        # guest again (``next_state_stopped`` in Manager.pm).
        call = f"cmd.run 'sleep 30 && {program} start {loss.guest}'"
        start = commands.salt([cluster.get_minion(holder)], call)
        words["commands"], words["undo"] = plan_start(service, holder, again, start)
    severity = "error" if move.is_blocked else "warning"
    return [found("recover-failback", variant, severity=severity, guest=loss.guest, words=words)]


def _check_prediction(inventory: Inventory, vmid: str) -> list[Finding]:
    """Return a warning if it is not known where HA will start a guest."""
    service = inventory["guests"][vmid]["ha"]
    causes = service["unknown"] if service else []
    if inventory.get("balances_on_start"):
        causes.append(format_message("ha-unknown/on-start"))
    return [found("ha-unpredictable", guests=[vmid], causes=causes)] if causes else []


def _move(run: Procedure, loss: DiskLoss, holder: str, service: _HaService, writers: list[str]) -> None:
    """Move the guest's configuration to ``holder``, once HA and the old node's tasks have let go of it.

    :param holder: The node that has the copy of the guest's disks.
    :param writers: The nodes with quorum, in the order in which :func:`recover` asked them to describe the
        guest. The move stops if the guest's disks have changed since then. So the same node must answer
        again, because different releases describe a guest differently.
    """
    # If the node that has the guest's configuration now is a member, wait for its HA agent and its tasks,
    # which may still be working on the guest.
    is_member = loss.node in writers
    if service.is_managed:
        service.pause(is_member)
    if is_member:
        _wait_for_tasks(run, loss.node, loss.guest)
    # Check the disks again: waiting for HA and the tasks can take minutes, in which somebody may have
    # imported a ZFS pool that has the lost disks.
    inventory = read_inventory(run, *writers, guest=loss.guest)
    cluster = run.observe_cluster()
    survey = survey_guests(run.backend, cluster, inventory)
    if loss.guest not in inventory["guests"] or survey.find_loss(loss.guest, holder) != loss:
        raise Stopped(format_message("recover/changed", guest=loss.guest))
    if any(pool["type"] == "zfspool" for pool in loss.pools.values()):
        end_receives(run, [holder], [loss.guest])
    if survey.list_receiving(loss.guest, holder):
        _wait_for_zfs(run, cluster, inventory, holder, loss.guest)
    text = format_message("recover/move", **list_words(loss))
    run.run_on_node(holder, text, "pve_guests.take", {"guest": loss.guest, "source": loss.node})


def _wait_for_zfs(run: Procedure, cluster: Cluster, inventory: Inventory, node: str, vmid: str) -> None:
    """Wait until a node has no ``zfs receive`` into the guest's disks, whichever program started it."""
    alone = cluster.without([name for name in cluster.answered if name != node])

    def describe_pending() -> str:
        survey = survey_guests(run.backend, alone, inventory)
        disks = survey.list_receiving(vmid, node)
        return format_message("recover/receiving", disks=disks) if disks else survey.errors.get(node, "")

    _wait(run, node, format_message("recover/wait-receives", node=node), DISCARD_S, describe_pending)


def _wait_for_tasks(run: Procedure, node: str, vmid: str) -> None:
    """Wait until the guest's old node has no running task for the guest.

    A start task may still be waiting there for the missing disk. After the move, replication would deliver
    that disk, and the guest would run on two nodes.
    """

    def list_tasks() -> str:
        tasks, failures = run.ask([node], "pve_node.tasks")
        return failures.get(node) or ", ".join(upid for upid in tasks[node] if f":{vmid}:" in upid)

    if list_tasks():
        _wait(run, node, format_message("recover/wait-tasks", guest=vmid, node=node), STOP_S, list_tasks)


def _finish(
    run: Procedure, guest: GuestRecord, service: _HaService, loss: DiskLoss | None, words: dict
) -> Result:
    """Restore the guest's requested HA state, or report the command that starts the guest.

    A guest that still lacks disks is left stopped.
    """
    program = PROGRAMS[guest["folder"]]
    start = f"{program} start {words['guest']}"
    if loss and loss.lacking:
        if service.is_managed:
            service.request("disabled")
        may_exist = loss.has_copy(loss.lacking) or loss.unreadable or loss.unasked
        key = "recover/partial-kept" if may_exist else "recover/partial"
    elif not service.is_managed:
        key = "recover/done"
    elif not service.resume():
        return run.ends("waiting", _summarize("recover/moving", words))
    elif guest["ha"] and service.earlier == "disabled":
        key = "recover/done-ha"
        start = format_request(guest["ha"], "started")
    else:
        return run.ends("done", _summarize("recover/done-ha", words))
    command = commands.salt([words["minion"]], f"cmd.run {shlex.quote(start)}")
    run.report["next"] = [format_message("recover/start", command=command)]
    return run.ends("done", _summarize(key, words))


def _summarize(key: str, words: dict) -> str:
    """Return the summary of a recovery, with the age of the copy if this run has moved the guest."""
    summary = format_message(key, **words)
    return format_message("recover/from", summary=summary, **words) if "copy" in words else summary


def _wait(run: Procedure, node: str, text: str, seconds: float, find_pending: Callable[[], str]) -> None:
    """Say what the run waits for, and wait until ``find_pending`` returns ""."""

    def poll() -> str:
        run.backend.sleep(POLL_S)
        return find_pending()

    run.backend.report_progress(format_message("recover/waiting", text=text, seconds=seconds))
    if pending := run.wait_for(node, text, seconds, poll):
        raise Stopped(format_message("recover/late", text=text, seconds=seconds, pending=pending))


class _HaService:
    """The HA service of the guest, if it has one.

    :param member: The node that sends the requests to HA.
    :param service: The service as it was at the start of the run, or None if the guest has none.
    """

    def __init__(self, run: Procedure, vmid: str, member: str, service: ServiceRecord | None):
        self.run = run
        self.vmid = vmid
        self.member = member
        self.name = service["name"] if service else ""
        requested = service["requested"] if service else "ignored"
        journal = run.backend.read_unfinished_attempts(run.does, vmid)
        noted = [line["ha_state"] for line in journal if "ha_state" in line]
        #: whether an earlier run has paused the service and not resumed it, or has failed to start it.
        self.is_unfinished = bool(service and noted and (requested in PAUSED or service["state"] == "error"))
        self.earlier = noted[-1] if self.is_unfinished else requested
        self.is_managed = self.earlier != "ignored"

    def pause(self, is_member: bool) -> None:
        """Make HA stop or ignore the guest, so that its configuration file can be moved.

        Only the HA agent on the guest's node can confirm a stop. If that node has not joined yet, HA must
        ignore the service instead. HA accepts that request in any state but ``error``.

        :param is_member: Whether the guest's node is a member with quorum.
        """
        self.run.backend.write_journal("HA state noted", tag=self.run.does, ha_state=self.earlier)
        if is_member:
            self.request("disabled")
            self._wait("recover/wait-stop", STOP_S, "stopped")
        else:
            self._clear_error()
            self.request("ignored")
            self._wait("recover/wait-release", START_S, "")

    def resume(self) -> bool:
        """Request the HA state from before the recovery. If that is ``started``, wait for the start.

        Return False if HA is still moving the guest when the wait times out.
        """
        self._clear_error()
        self.request(self.earlier)
        if self.earlier != "started":
            return True
        try:
            state = self._wait("recover/wait-start", START_S, "started", "error")
        except Stopped:
            if self._read_state() in ha_services.MOVING:
                return False
            raise
        if state == "error":
            raise Stopped(format_message("recover/no-start", service=self.name, node=self.member))
        return True

    def request(self, state: str) -> None:
        text = format_message("recover/request", service=self.name, state=state)
        call = {"guest": self.vmid, "state": state}
        self.run.run_on_node(self.member, text, "pve_guests.request_state", call)

    def _clear_error(self) -> None:
        if self._read_state() == "error":
            self.request("disabled")
            self._wait("recover/wait-stop", START_S, "stopped", "freeze")

    def _read_state(self) -> str:
        guest = read_inventory(self.run, self.member, guest=self.vmid)["guests"].get(self.vmid)
        return guest["ha"]["state"] if guest and guest["ha"] else ""

    def _wait(self, key: str, seconds: float, *states: str) -> str:
        """Wait until HA's manager reports one of ``states`` for the service, and return that state."""
        state = ""

        def describe_pending() -> str:
            nonlocal state
            state = self._read_state()
            return "" if state in states else format_message("recover/state", state=state or "queued")

        _wait(self.run, self.member, format_message(key, service=self.name), seconds, describe_pending)
        return state
