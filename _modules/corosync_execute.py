"""
The node's side of a run: taking the run lock, executing steps, waiting for their effect, releasing the lock.

Part of the execution module ``corosync``. Salt loads the files of one virtual name in alphabetical order
until it finds the function. This file must sort first, and import no planner, because a run waits for each of
these calls.

A step waits on the node for its own effect and returns the evidence, so the master needs one round trip per
step. The outcome is stored on disk: a node that loses the master finishes the step, and the master asks for
the outcome again.

:depends: corosync

.. versionadded:: 0.1.0
"""

import logging
import time
from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.arguments import Data, Flag, Name, Number, Rows, Seconds, Text
from pve_corosync.api.public_function import internal
from pve_corosync.cluster.majority import WriteTest
from pve_corosync.cluster.step_outcome import StepOutcome, StillRunning
from pve_corosync.node import carrier_check, daemon, files, link_block, runs, systemd_timer, write_guard
from pve_corosync.node import stage as staging
from pve_corosync.node import step as step_executor
from pve_corosync.node import step_back as stepping_back
from pve_corosync.node.runs import Phase, Txn, Txns
from salt.exceptions import CommandExecutionError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __salt__

log = logging.getLogger(__name__)

__virtualname__ = "corosync"

#: the longest wait in one call of ``outcome``, in seconds.
MAX_WAIT_S = 60.0


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "corosync-cfgtool", "corosync")


# ---- the run ----


@internal
@public
def stage(
    txn: Txn,
    steps: Rows,
    by: Text = "",
    ttl: Seconds = 900,
    takes_over: Txns = (),  # type: ignore[assignment]
    back: Data | None = None,
    rehearsal: Data | None = None,
) -> dict:
    """Check the configurations of all steps, back up the local file and take this node's run lock.

    :param txn: The ID of the run: at most 64 letters, digits, ``.``, ``_`` or ``-``.
    :param steps: The steps of the plan; ``number``, ``version`` and ``conf`` are read from each.
    :param by: Who started the run. Another run that finds the node locked shows this in its error.
    :param ttl: Seconds until the lock expires; every step renews it.
    :param takes_over: IDs of runs known to be dead, whose lock may be taken over. If a step of such a run is
        still running here, wait up to 60 s for its end. The dead run cannot start a further step.
    :param back: The rollback to arm, ``{"layout", "pillar", "quiet", "confirm"}`` as for
        ``_arm_back``. Another run's rollback is cancelled either way.
    :param rehearsal: ``{node: address}`` of all nodes. If given, the function only checks the steps, and
        connects to each peer over SSH as replication would. Nothing is stored or locked. ``ssh`` in the
        result is ``{peer: error or ""}``, and ``no_forwarding`` lists the peers that forbid forwarding.

    The function also tests the disks that the steps write to. The local corosync.conf must be a version that
    the plan has seen (the digests in the steps' ``starts_from``). No configuration is changed.

    Returns ``{"ok": bool, "checks": [{"version", "sha256", "ok", "text"}], "back": text}``.
    ``back`` is "" or why the rollback could not be armed. The check of an edited file also has
    ``code``. The lock is taken only if all checks pass. Raises CommandExecutionError if another run holds the
    lock.
    """
    if rehearsal is not None:
        checks = staging.check_steps(steps)
        return {"ok": all(check["ok"] for check in checks), "checks": checks} | _test_ssh(rehearsal)
    ok, checks = staging.stage_run(txn, steps, by, ttl, takes_over)
    return {"ok": ok, "checks": checks, "back": _replace_rollback(txn, back) if ok else ""}


def _test_ssh(addresses: dict[str, str]) -> dict:
    """Try PVE's SSH connection to each peer's address; return the keys ``ssh`` and ``no_forwarding``."""
    local_name = files.host()
    probes = {
        peer: lambda peer=peer, address=address: __salt__["pvesr.probe"](peer, address)
        for peer, address in sorted(addresses.items())
        if peer != local_name
    }
    answers, problems = shell.together(probes)
    rows = {peer: row for peer, row in answers.items() if peer not in problems}
    return {
        "ssh": {peer: row["error"] for peer, row in rows.items()} | problems,
        "no_forwarding": [peer for peer, row in rows.items() if row["forwards"] is False],
    }


@public
def finish(
    txn: Txn,
    confirm: Seconds | None = 0,
    reached: Data | None = None,
    rehearsed: Data | None = None,
    facts: Data | None = None,
) -> bool | dict:
    """
    Release the lock of a run on this node, and return whether that run held it.

    txn
        The ID of the run. The lock of any other run is kept.

    confirm
        Seconds after which this node rolls back, unless ``corosync.disarm_back`` is called first. By
        default, the run's rollback is cancelled now. If the node cannot roll back, the function releases
        the lock and raises CommandExecutionError.

    reached
        The record of the layout that the run has reached, to save on this node. Highstate then keeps that
        layout. Omit it if the layout did not change.

    rehearsed
        The result of a failover rehearsal, ``{"layout", "ok"}``, for this node's metrics.

    facts
        Arguments for ``corosync.facts``, which is then called last. The result is ``{"held", "facts"}``;
        ``facts`` is None if that call fails.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' corosync.finish run1
    """
    try:
        if confirm:
            _await_confirm(txn, confirm)
        else:
            disarm_back(txn)
    finally:
        with runs.locked("run", 10.0):
            held = runs.give_back(txn)
        if reached:
            _save_layout_record(reached)
        if rehearsed:
            files.write_json(files.path(runs.REHEARSED), rehearsed | {"time": time.time()})
    return held if facts is None else {"held": held, "facts": _try_facts(facts)}


def _try_facts(arguments: dict) -> dict | None:
    try:
        return __salt__["corosync.facts"](**arguments)
    except Exception:
        # ``corosync.finish`` has already released the run lock, and must not fail over the facts. Without
        # them, the master calls ``corosync.facts`` itself, and sees any error there.
        log.debug("no facts after the run", exc_info=True)
        return None


def _save_layout_record(reached: dict) -> None:
    try:
        runs.keep_reached(reached)
    except OSError as exc:
        # Only log the failed write: the run is over, and the other nodes store the layout record too.
        log.warning("%s", files.why(exc))


@internal
@public
def outcome(
    txn: Txn, number: Number, phase: Phase = "", wait: Seconds = 0
) -> StepOutcome | StillRunning | None:
    """Return the stored outcome of a step, or None if this node has none.

    :param txn: The ID of the run.
    :param number: The number of the step.
    :param phase: ``files`` for the first half of a restart step.
    :param wait: Seconds to wait for a running step, at most 60. If it is still running then, the result is
        ``{"under_way": True}``. With ``wait``, None means that no step is running, so the call that was to
        start the step has been lost.
    """
    end = time.monotonic() + min(wait, MAX_WAIT_S)
    while True:
        # Test the step lock before reading the outcome. In the other order, a step that ends between the two
        # would look as if it had never started.
        is_running = bool(wait) and runs.is_locked("step")
        stored = runs.outcome(txn, number, phase)
        if stored is not None or not is_running:
            return stored
        if time.monotonic() >= end:
            return StillRunning(under_way=True)
        time.sleep(0.1)


@internal
@public
def keep_undo(txn: Txn, entries: Rows) -> bool:
    """Store the actions that a run must undo at its end, replacing any stored before.

    :param txn: The ID of the run.
    :param entries: ``[{"function", "nodes", "kwargs", "text"}]``, in calling order.

    Raises CommandExecutionError if the write fails. The caller must then do nothing that needs undoing.
    """
    # The run stores these actions, such as arming HA again, before it takes HA out of service. The next run
    # then finds them even if this run is killed right after that change.
    files.write_json(files.path(runs.UNDO), {"txn": txn, "since": time.time(), "undo": list(entries)})
    return True


@internal
def drop_undo() -> bool:
    """Remove the record that ``corosync.keep_undo`` stored, and return whether there was one.

    The record lists the calls that put HA back in service after a run. Remove it once they are done.
    """
    return files.remove(files.path(runs.UNDO))


def _replace_rollback(txn: str, rollback: dict | None) -> str:
    """Cancel an earlier run's rollback, and arm this run's rollback if there is one.

    Return why the rollback could not be armed, or "".
    """
    if rollback is None:
        systemd_timer.cancel_rollback()
        return ""
    try:
        _arm_back(txn, **rollback)
    except CommandExecutionError as exc:
        return str(exc)
    return ""


# ---- the rollback of a run ----


@public
def _arm_back(txn: Txn, layout: Name | None, pillar: Data, quiet: Seconds, confirm: Flag = False) -> None:
    """Arm the rollback of a run: a timer that restores a layout on this node if the run is lost.

    :param txn: The ID of the run.
    :param layout: The layout to restore.
    :param pillar: The pillar ``corosync`` that defines the layout.
    :param quiet: Seconds without contact after which the run counts as lost.
    :param confirm: Whether the operator must confirm the change. If so, a lost run is always rolled back.
        Otherwise it is rolled back only if the node had quorum before the change and has lost it.

    Raises CommandExecutionError if the timer could not be set.
    """
    quorum = __salt__["corosync.quorum"]() or {}
    record = {"txn": txn, "layout": layout, "pillar": pillar, "quiet": quiet, "confirm": confirm}
    _arm_timer(record | {"quorate": bool(quorum.get("quorate")), "due": None}, quiet)


@public
def disarm_back(txn: Txn | None = None) -> str | None:
    """
    Cancel this node's pending rollback, and return the layout that it would have restored, or None.

    Without ``txn``, the function also stops the node's write guard, and unblocks the links that the guard has
    blocked. If the rollback has already started, a call without ``txn`` raises CommandExecutionError instead.

    txn
        Cancel only the rollback of the run with this ID. Default: any rollback.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' corosync.disarm_back
    """
    record = systemd_timer.cancel_rollback(txn)
    if txn is None:
        if not record and runs.is_locked(runs.GOING_BACK):
            raise CommandExecutionError("it is too late: this node is going back now")
        write_guard.release()
    return record["layout"] if record else None


def _await_confirm(txn: str, seconds: float) -> None:
    """Set the rollback timer to the deadline for a run's confirmation.

    A change made with ``confirm`` stays only if the operator runs ``corosync.confirm`` in time. The node
    rolls back at the deadline, unless ``corosync.disarm_back`` is called first.

    :param txn: The finished run whose rollback is pending.
    :param seconds: The time allowed for the confirmation.
    """
    record = systemd_timer.ROLLBACK.read_record()
    if not record or record["txn"] != txn:
        raise CommandExecutionError("no way back is ready here any more")
    _arm_timer(record | {"due": time.time() + seconds}, seconds)


def _arm_timer(record: dict, delay: float) -> None:
    """Set the timer for this node's rollback."""
    systemd_timer.ROLLBACK.arm(record, [*_build_rollback_command(), record["txn"]], delay)


def _build_rollback_command() -> list[str]:
    """Return the command line that rolls this node back. The caller appends the ID of the run."""
    call = shell.salt_call()
    # The rollback uses the pillar that was stored with its timer (see ``_arm_back``), and needs no other. So
    # point salt-call at a folder with no pillar to compile.
    command = [call[0], f"--pillar-root={files.path(files.RUN_DIR)}", *call[1:]]
    return [*command, "--retcode-passthrough", "corosync.go_back"]


@internal
@public
def guard_writes(request: Text) -> dict:
    """Start or stop the write guard, which takes this node off a network that fails during a change.

    :param request: The JSON object ``{"guard": record}`` in hexadecimal digits, because the call may come
        over SSH. The record names the run, the guarded network and any layout to roll back to. Its
        ``sockets`` is ``{node: [[address, port]]}`` of Corosync's links on that network. A record of None
        stops the guard, unless the guard has already found that its network failed.

    Returns ``{"armed": bool}``. Raises CommandExecutionError if the guard could not be started.
    """
    with shell.open_request(request, "guard with sockets for this node") as given:
        if guard := given["guard"]:
            name = daemon.find_own_name(files.read_text(files.path(files.LOCAL_CONF)))
            guard |= {"sockets": guard["sockets"][name], "command": _build_rollback_command()}
    if guard:
        write_guard.arm(guard)
    return {"armed": bool(guard) or write_guard.release_unless_fired()}


# ---- a step ----


@internal
@public
def step(txn: Txn, step: Data, writer: Text = "", phase: Phase = "") -> StepOutcome:
    """Execute one step of a staged run on this node, wait for its effect, and return the outcome.

    :param txn: The run, as given to ``corosync.stage``.
    :param step: The step from the plan: ``number``, ``act``, ``version``, ``conf`` (the new corosync.conf),
        ``wait`` (the conditions to wait for), ``deadline_s`` and ``remove`` (link numbers). ``act`` is
        ``local`` (write the local file, reload the partition), ``cluster`` (the writer replaces the cluster
        file, pmxcfs distributes and reloads), ``publish`` (the writer copies the local files' content to the
        cluster file, nothing reloads) or ``restart``. With ``block``, unstable links are blocked if the
        reload has no effect. With ``trial``, test writes follow the step. ``carrier``, if present, is
        ``{node: address}`` of the network that Corosync sends on meanwhile; the step ends early if that
        network fails.
    :param writer: The corosync name of the node that writes the cluster file.
    :param phase: For ``restart``: ``files`` only writes the local file, ``restart`` restarts corosync. It may
        also be given in the step.

    Returns ``{"node", "txn", "number", "act", "ok", "error", "seen", "missing", "notes", "backups", "log",
    "started", "seconds", "without_quorum_s"}``; ``seen`` is the state that the node observed, and ``missing``
    lists the conditions that were not met. ``seconds`` counts from the start of this call. A failure may have
    a ``code``: ``timed-out``, ``file-edited``, ``writes-stalled`` or ``carrier-failed``. A repeated call for
    the same step only returns the stored outcome. Raises CommandExecutionError, before anything is written,
    if the run is not staged here.
    """
    return step_executor.execute_step(txn, step, writer, phase)


@internal
@public
def give_up_step(txn: Txn, number: Number, wait: Seconds = 0) -> StepOutcome | StillRunning | None:
    """Abort a running step, because the network that Corosync sends on during the step has failed.

    The step's outcome gets the code ``carrier-failed``. The files that the step has written stay.

    The arguments and the result are those of ``corosync.outcome``.
    """
    carrier_check.give_up_step(txn, number)
    return outcome(txn, number, wait=wait)


@internal
@public
def abandon_links(request: Text) -> dict:
    """Block links on this node for 30 s. A peer whose writes stall on these links calls this over SSH.

    :param request: The JSON object ``{"ends": {"links", "sockets"}}``, with the numbers of the links to
        block, and ``{node: [[address, port]]}`` of these links. It is encoded in hexadecimal digits, so that
        no shell interprets any of its characters.

    Returns ``{"blocked": bool}``. Nothing is blocked unless other links connect this node with every peer.
    """
    with shell.open_request(request, "links and sockets") as given:
        name = daemon.find_own_name(files.read_text(files.path(files.LOCAL_CONF)))
        return {"blocked": link_block.abandon(given["ends"], name)}


# ---- a node that stalls the majority ----


@internal
@public
def begin_write() -> bool:
    """Wait until ``/etc/pve`` takes a write, on behalf of a later ``try_write``. Nobody awaits the answer."""
    stepping_back.begin_write()
    return True


@internal
@public
def try_write(request: Text) -> WriteTest:
    """Wait until ``/etc/pve`` takes a write, and return a ``cluster.majority.WriteTest``.

    :param request: The JSON object ``{"seconds", "stops", "due_s", "is_after_stop"}``, encoded as for
        ``abandon_links``. It has the longest wait, any nodes that the watch will stop if no write passes, the
        shortest wait if the time of ``begin_write`` may count, and whether nodes were just stopped.
    """
    with shell.open_request(request, "seconds") as test:
        seconds = float(test["seconds"])
        stops = test.get("stops")
    claim = stepping_back.claim_stop(stops, seconds) if stops else {}
    return claim | stepping_back.try_write(seconds, test.get("due_s"), bool(test.get("is_after_stop")))


@internal
@public
def step_back(request: Text) -> dict:
    """Stop Corosync on this node because it stalls the other nodes, or undo that; return the request.

    :param request: The JSON object ``{"action"}``, encoded as for ``abandon_links``. The action is ``stop``,
        ``start``, ``restore`` with the ``digest`` of an earlier local corosync.conf to put back, or
        ``unblock``, which ends a member's ``abandon_links``. With the ``txn`` of a run, the node leaves that
        run, whose lock would hinder a rejoin if the run died.
    """
    actions = {"stop": stepping_back.stop_corosync, "start": stepping_back.start_corosync}
    actions["restore"] = lambda: stepping_back.restore_file(order.get("digest"))
    actions["unblock"] = link_block.lift
    with shell.open_request(request, "action") as order:
        act = actions[order["action"]]
    act()
    if order.get("txn"):
        finish(order["txn"])
    return order
