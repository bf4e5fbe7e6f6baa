"""Executing one step of a plan on this node: act, wait for the effect, and store the outcome.

Exit codes are not trusted: since 3.1.9 ``corosync-cfgtool -R`` exits with 0 after a refused reload, and it
reports on this node only.
"""

from __future__ import annotations

import contextlib
import logging
import math
import time
from collections.abc import Iterator

from pve_corosync import conf
from pve_corosync.cluster.step_outcome import TIMED_OUT, WRITES_STALLED, StepOutcome, make_outcome
from pve_corosync.node import (
    cluster_file,
    daemon,
    etc_pve_client,
    files,
    link_block,
    process_group,
    runs,
    sent_files,
    subprocesses,
    systemd_timer,
    write_guard,
)
from pve_corosync.node.carrier_check import watching_carrier
from pve_corosync.node.facts import is_watchdog_open
from pve_corosync.node.trial import TRIAL_S, run_trial
from pve_corosync.node.wait import MAX_DEADLINE, wait
from pve_corosync.tools.corosync import OutputError

log = logging.getLogger(__name__)

#: seconds between pmxcfs writing the local corosync.conf and its reload of Corosync (dcdb.c).
RELOAD_DELAY = 1.0
#: if pmxcfs has not reloaded Corosync this many seconds after writing the file, the step reloads it.
RELOAD_OVERDUE = 2.5
#: seconds between two checks while a new file or a reload is expected.
POLL_S = 0.03
#: grace period after the step's deadline for a write or restart in progress. After the grace period, the
#: write or restart keeps running, and the outcome reports this. The runner polls for the outcome for 33 s
#: after the deadline (``api``: step_margin, outcome_patience); the final checks and the journal of a failed
#: step take up to 14 s of that.
GRACE_S = 15.0
#: seconds after the step's deadline for which a hanging write of ``/etc/pve/corosync.conf`` is still awaited
#: while HA is active, in place of ``GRACE_S``. It is short, because a failover must still fit into the 60 s
#: of HA's watchdog.
ARMED_GRACE_S = 2.0
#: the least seconds that a step waits for its new links to connect after Corosync has taken the reload. If
#: they do not connect, the step blocks the unstable links.
CONNECT_S = 1.5
BUSY_DAEMON_S = 0.5
#: seconds that a step waits for writes to work again, after it has blocked a link that failed the test
#: writes. knet needs time to mark that link as down, and the rollback must not take it for a working link.
RECOVERY_S = 5.0
#: the most seconds that a step tries to free the lock on ``/etc/pve/corosync.conf`` that an aborted write has
#: left. pmxcfs may refuse that for 7 s after an outage.
FREE_LOCK_S = 10.0


def execute_step(txn: str, step: dict, writer: str, phase: str) -> StepOutcome:
    """Execute one step of a run on this node. See ``corosync.step`` for the arguments and the result.

    The run must be *staged*: ``corosync.stage`` has validated its files here, and taken this node's run lock.
    """
    runs.check_step(step)
    phase = phase or step.get("phase") or ""
    if step["act"] == "restart" and not phase:
        raise files.BadArgument("act restart: phase 'files' or 'restart' is needed")
    budget = min(float(step.get("deadline_s") or 20.0), MAX_DEADLINE)
    with runs.locked("step", budget + GRACE_S):
        # a repeated call waits for the first call to finish, and then returns the stored outcome
        if stored := runs.outcome(txn, int(step["number"]), phase):
            return stored
        data = runs.checked_conf(step["conf"])
        run_digests = _require_stage(txn, data)
        return StepExecutor(txn, step, data, writer, phase, budget, run_digests).execute()


def _require_stage(txn: str, data: bytes) -> set[str]:
    """Require that the run ``txn`` holds this node's run lock, from ``corosync.stage``, and renew that lock.

    Corosync validates ``data``, the step's corosync.conf, unless it has already done so for this run. Return
    the digests of all files that this run writes.
    """
    digest = files.sha256(data)
    with runs.locked("run", 10.0):
        runs.refuse_other(txn)
        run = runs.holder()
        if not run:
            raise files.Failed(f"run {txn} is not staged on this node: call corosync.stage first")
        if digest not in run["checked"]:
            check = daemon.check_config(data)
            if not check["ok"]:
                raise files.Failed(f"corosync -t refuses the configuration of this step: {check['text']}")
            run["checked"].append(digest)
        runs.renew(run)
        return set(run["checked"])


class StepExecutor:
    """The execution of one step, with its clock and its outcome so far."""

    def __init__(
        self, txn: str, step: dict, data: bytes, writer: str, phase: str, budget: float, run_digests: set[str]
    ):
        self.step = step
        self.data = data
        self.version = int(step["version"])
        expected = set(step.get("starts_from") or ())
        #: digests of each corosync.conf that the step may overwrite: those that the plan saw or this run
        #: writes. Empty if the step has no ``starts_from``; edits since planning are then not detected.
        self.may_replace = expected | run_digests if expected else set()
        self.path = files.path(files.LOCAL_CONF)
        self.start = time.monotonic()
        self.end = self.start + budget
        # On an unstable network the daemon may not answer. A short timeout is enough there, because the
        # node's name can also be found from the step's file and the node's addresses.
        self.node = daemon.find_own_name(step["conf"], BUSY_DAEMON_S if step.get("block") else daemon.TIMEOUT)
        self.is_writer = bool(writer) and writer == self.node
        self.outcome = make_outcome(self.node, int(step["number"]), step["act"], phase, txn)
        self.outcome["started"] = time.time()

    def execute(self) -> StepOutcome:
        """Act, wait, and store and return the outcome, with any failure as its error.

        The outcome is returned even if it cannot be stored, because the step has been executed.
        """
        result = self.outcome
        acts = {
            "local": self.run_local,
            "cluster": self.run_cluster,
            "publish": self.run_publish,
            "restart": self.run_restart,
        }
        try:
            with watching_carrier(self.node, self.step.get("carrier") or {}, result["txn"], result["number"]):
                acts[self.step["act"]]()
        except (OSError, files.Failed, OutputError) as exc:
            if code := getattr(exc, "code", None):
                result["code"] = code
            self.fail(files.why(exc))
        finally:
            link_block.lift()
        if self.step.get("trial") and "version" in result["seconds"] and result.get("code") != WRITES_STALLED:
            self.try_links(self.step["trial"])
        if result["missing"] and not result["error"]:
            result["code"] = TIMED_OUT
            self.fail(f"not seen within {self.end - self.start:g} s: " + "; ".join(result["missing"]))
        result["ok"] = not result["error"]
        self.record_time("total")
        if result["ok"] and self.step["act"] in ("cluster", "publish"):
            sent_files.clear()
        if not result["ok"]:
            result["log"] = daemon.read_errors(result["started"])
            log.error("step %(number)s of %(txn)s (%(act)s): %(error)s", result)
        try:
            runs.keep_outcome(result["txn"], result["number"], result["phase"], result)
        except OSError as exc:
            result["notes"].append(f"the outcome could not be kept: {files.why(exc)}")
        return result

    # -- one method for each value of a step's ``act``: local, cluster, publish and restart

    def run_local(self) -> None:
        """Write the local corosync.conf, reload Corosync, and wait for the step's links and quorum.

        The reload reaches all nodes in this node's membership. If Corosync refuses the new file, the previous
        file is restored.
        """
        before = self.write_local()
        # ``block`` says when each node blocks its unstable links. A node whose Corosync is stopped is not in
        # ``block["after_s"]``, and blocks nothing.
        block = self.step.get("block")
        if block and self.node in block["after_s"] and self.reload_or_block(block):
            self.wait()
            return
        refusals, text = self.reload_until_running()
        if refusals is None:
            self.wait()
            return
        self.record_state()
        if refusals:
            self.restore_local(before, refusals[-1])
        else:
            self.fail(f"the running corosync did not take version {self.version}: {text}")

    def run_cluster(self) -> None:
        """Replace ``/etc/pve/corosync.conf`` if this node is the writer; wait until Corosync runs it here."""
        before = files.read(self.path)
        if before is not None and before != self.data:
            # Back up the local corosync.conf, because pmxcfs is about to replace it with the new file.
            self.back_up(before)
        self.write_cluster()
        self.await_reload()
        # If test writes follow, cut the wait for links and quorum short. A peer may have found the new link
        # faulty and blocked it, and the link then cannot connect however long this node waits.
        self.wait(max(TRIAL_S, self.remaining() / 3) if self.step.get("trial") else MAX_DEADLINE)
        if not self.outcome["missing"] and files.read(self.path) != self.data:
            text = "does not hold the bytes of the cluster file: see journalctl -u pve-cluster"
            self.fail(f"{self.path} {text}")

    def run_publish(self) -> None:
        """Replace ``/etc/pve/corosync.conf`` if this node is the writer; wait for the new content here."""
        self.write_cluster()
        unmet = []
        while True:
            try:
                current = cluster_file.read()
                state = f"has version {current['version']}" if current else "does not exist"
            except etc_pve_client.NoAnswer as exc:
                # Keep trying to read the file until the deadline, because pmxcfs may stall for some seconds.
                current = None
                state = f"could not be read ({exc})"
            if current and current["sha256"] == files.sha256(self.data):
                break
            if self.remaining() <= 0:
                unmet = [f"/etc/pve/corosync.conf {state}, version {self.version} wanted"]
                break
            time.sleep(POLL_S)
        self.record_time("publish")
        self.wait()
        self.outcome["missing"] = unmet + self.outcome["missing"]

    def run_restart(self) -> None:
        """Execute one of the two calls of a restart step, as its phase says.

        Phase ``files`` writes the local corosync.conf. Phase ``restart`` restarts Corosync, and waits for the
        step's version, links and quorum.

        The two calls are separate because no daemon may start before every node has the file.
        """
        if self.outcome["phase"] == "files":
            self.write_local()
            self.outcome["seen"] = {"file_version": self.version}
            return
        if files.read(self.path) != self.data:
            raise files.Failed(
                f"{self.path} does not hold version {self.version} of this step: run phase files on"
                " every node first; a daemon that starts with an older file than its peers exits"
            )
        limit = self.remaining() + self.grace()
        result = subprocesses.run(["systemctl", "restart", "corosync"], timeout=limit)
        self.record_time("restart")
        if result.rc != 0:
            if result.late:
                reason = f"did not end within {limit:.0f} s, and goes on: see journalctl -u corosync"
            else:
                reason = result.complaint + daemon.describe_start_failure(self.outcome["started"])
            raise files.Failed(f"systemctl restart corosync: {reason}")
        systemd_timer.start_qdevice()
        self.end = max(self.end, time.monotonic() + 1.0)
        while True:
            self.wait(limit=2.0)
            state = daemon.read_unit_state()
            if not self.outcome["missing"] or state not in ("active", "activating") or self.remaining() <= 0:
                break
        if state not in ("active", "activating"):
            self.fail(
                f"corosync is {state} after the restart. It exits when a peer announces a higher"
                " config_version: compare the local files of all nodes, write the newest here, then start it"
            )

    # -- links that lose packets

    def reload_or_block(self, block: dict) -> bool:
        """Reload Corosync, and block the unstable links if the reload has no effect in time.

        Return whether the reload has brought the daemon to the step's version. If ``block["after_s"]`` is 0
        for this node, block the links at once and return False, without a reload.

        The links are also blocked if the reload works, but the awaited peers do not connect in time. Nothing
        is blocked if Corosync refuses the reload or is not running.

        With the links blocked, the node can form a working membership, if necessary as its only member.
        """
        if not block["after_s"][self.node]:
            self.block_links(block)
            return False
        end = time.monotonic() + min(block["after_s"][self.node], self.remaining())
        answer = daemon.reload(timeout=end - time.monotonic())
        if answer["refused"] or not answer["running"]:
            return False
        is_taken = answer["ok"] and self.has_version()
        patience = max(CONNECT_S, end - time.monotonic())
        if not is_taken or not wait(connected=self.list_awaited_peers(), deadline=patience)["ok"]:
            self.block_links(block)
        return is_taken

    def compute_block_s(self, block: dict) -> float:
        return min(self.remaining(), block.get("until_s", math.inf) - self.elapsed())

    def block_links(self, block: dict) -> None:
        with self.noting_block_failure():
            link_block.block(block["sockets"][self.node], self.compute_block_s(block))
            self.record_time("blocked")

    def try_links(self, trial: dict) -> None:
        """Make test writes over the links that have taken over the traffic.

        If the writes fail because of the network, fail the step and also block the tested links, unless that
        would cut off a peer.

        :param trial: ``links`` has the numbers of the links to test, and ``sockets`` each node's addresses
            and ports on them.
        """
        # ``paths`` makes the trial verify that the writes went over the new links. Leave it empty if the step
        # has an error or an unmet condition, because these links may then not be connected at all.
        is_ready = not (self.outcome["missing"] or self.outcome["error"])
        awaited = self.list_awaited_peers().items() if is_ready else ()
        paths = {int(link): peers for link, peers in awaited if int(link) in trial["links"]}
        try:
            with subprocesses.interruptible(write_guard.check_run):
                error, is_network = run_trial(self.node, trial, paths)
        except write_guard.NetworkFailed as exc:
            error, is_network = str(exc), True
        if not is_network:
            # If the test writes have failed but the network is not to blame, try one more write. The step
            # passes if that write succeeds.
            if is_ready and error:
                self.outcome["notes"].append(f"{error}, but nothing speaks against the network")
                if why := etc_pve_client.why_no_write(max(RECOVERY_S, self.remaining())):
                    self.outcome["missing"] = [f"a write to /etc/pve ({why})"]
            if is_ready and not self.outcome["missing"]:
                self.record_time("trial")
            return
        self.outcome["code"] = WRITES_STALLED
        self.fail(error)
        with self.noting_block_failure():
            if link_block.abandon(trial, self.node):
                self.record_time("blocked")
                etc_pve_client.why_no_write(RECOVERY_S)

    @contextlib.contextmanager
    def noting_block_failure(self) -> Iterator[None]:
        """Turn a failure to block links into a note in the outcome. For example, nft may not be installed."""
        try:
            yield
        except (OSError, files.Failed) as exc:
            self.outcome["notes"].append(f"the links could not be blocked: {files.why(exc)}")

    # -- files

    def back_up(self, data: bytes) -> None:
        self.outcome["backups"].append(files.back_up(files.LOCAL_COPIES, data))

    def write_local(self) -> bytes | None:
        """Back up and replace the local file, and return its previous content.

        Refuse to lower the version, or to overwrite an edit made since planning.
        """
        before = files.read(self.path)
        if before != self.data:
            runs.refuse_edited(self.path, before, self.may_replace)
            current_version = None if before is None else runs.version_of(before.decode("latin-1"))
            # A restart step may change the file without raising ``config_version``: a restarted Corosync
            # joins peers that have the same version. A reload needs a higher version, because the running
            # version is what shows that the reload has worked.
            may_reuse_version = self.step["act"] == "restart" and self.may_replace
            highest_allowed = self.version if may_reuse_version else self.version - 1
            if current_version is not None and current_version > highest_allowed:
                raise files.Failed(
                    f"{self.path} has version {current_version}, with other bytes than version"
                    f" {self.version} of this step: plan again with a version above every copy"
                )
            if before is not None:
                self.back_up(before)
            files.install(self.path, self.data, None)
        self.record_time("write")
        return before

    def free_lock(self) -> None:
        """Free the lock that an earlier step may have left.

        An aborted write keeps the lock on ``/etc/pve/corosync.conf`` for 120 s. Only the node that made the
        write can free the lock earlier.
        """
        end = time.monotonic() + min(FREE_LOCK_S, self.remaining())
        while sent_files.read() and (left := end - time.monotonic()) > 0:
            try:
                etc_pve_client.clean_up(left)
                break
            except etc_pve_client.NoAnswer:  # if the lock stays, the write's error will report it
                time.sleep(0.25)

    def write_cluster(self) -> None:
        """If this node is the writer, replace the cluster file as PVE does, with a backup of its content.

        Every node notes the file in :mod:`.sent_files`, so that the next plan recognizes it if an aborted
        write arrives late.
        """
        self.free_lock()
        sent_files.add(self.data, self.version)
        if not self.is_writer:
            return
        written = cluster_file.write(
            self.step["conf"],
            wait=max(0.0, self.remaining()),
            timeout=self.remaining() + (ARMED_GRACE_S if is_watchdog_open() else self.grace()),
            known=sorted(self.may_replace),
        )
        self.record_time("write")
        if written["backup"]:
            self.outcome["backups"].append(written["backup"])
        if not written["changed"]:
            self.outcome["notes"].append("the cluster file had these bytes already")

    # -- the daemon

    def await_reload(self) -> None:
        """Wait until the daemon runs the cluster file, and reload if pmxcfs does not.

        Each query of the daemon costs a process and a connection. So the daemon is polled quickly only once
        the reload is due.
        """
        overdue = None
        while self.remaining() > 0 and not self.has_version():
            if overdue is None:
                if not self.await_local_file(min(subprocesses.CHECK_S, self.remaining())):
                    continue
                overdue = time.monotonic() + RELOAD_OVERDUE
                self.record_time("write")
            if time.monotonic() > overdue:
                answer = daemon.reload(timeout=max(1.0, self.remaining()))
                self.record_time("reload")
                reason = "" if answer["ok"] else f": {answer['error']}"
                text = f"pmxcfs wrote the local file but no reload came: reloaded here{reason}"
                self.outcome["notes"].append(text)
                overdue = math.inf
            due_s = min(files.changed(self.path) + RELOAD_DELAY - time.time(), subprocesses.CHECK_S)
            time.sleep(max(due_s, POLL_S if overdue < math.inf else 0.1))

    def await_local_file(self, seconds: float) -> bool:
        """Return whether pmxcfs writes this step's local file within some seconds."""
        end = time.monotonic() + seconds
        while files.read(self.path) != self.data:
            if time.monotonic() >= end:
                return False
            time.sleep(POLL_S)
        return True

    def reload_until_running(self) -> tuple[list[str] | None, str]:
        """Reload until the daemon runs the version. Return the refusals (None on success) and last message.

        A peer's reload can come before or after this node's file is written. So success is judged by the
        version that the daemon runs, and a refused reload is tried once more.

        If a reload hangs under a block for longer than a new membership takes, that one is formed anew.
        """
        refusals: list[str] = []
        block = self.step["block"] if "blocked" in self.outcome["seconds"] else {}
        turn_s = process_group.find_turn_s(self.node, block.get("after_s", ()))
        stuck_s = block.get("stuck_s", math.inf) + turn_s
        for attempt in range(3):
            may_be_stuck = not attempt and stuck_s < self.compute_block_s(block)
            usual_s = min(daemon.RELOAD_TIMEOUT, max(1.0, self.remaining()))
            answer = daemon.reload(timeout=stuck_s if may_be_stuck else usual_s)
            text = answer["error"] or "the reload was accepted"
            self.record_time("reload")
            pause = time.monotonic() + (0.25 if answer["refused"] else 1.0 if answer["running"] else 0.0)
            while (
                not (is_running := self.has_version()) and time.monotonic() < pause and self.remaining() > 0
            ):
                time.sleep(0.05)
            if is_running:
                if answer["error"]:
                    self.outcome["notes"].append(f"the version runs, but the reload said: {answer['error']}")
                return None, text
            if not answer["running"]:
                return [], f"{text}. The new file is in place: systemctl start corosync"
            if answer["refused"]:
                refusals += [answer["error"]]
            elif may_be_stuck and not answer["ok"]:
                process_group.form_membership(BUSY_DAEMON_S)
            if len(refusals) > 1 or self.remaining() <= 0:
                break
        return refusals, text

    def restore_local(self, before: bytes | None, refusal: str) -> None:
        """Fail the step after a refused reload, and restore and reload the previous local file, if any.

        A refused reload leaves cmap damaged until another reload succeeds.
        """
        text = f"corosync refused version {self.version} ({refusal})"
        if before is None or conf.says_nothing(before.decode("latin-1")):
            self.fail(f"{text}; there was no local file before, so the refused one stays: plan again")
            return
        files.replace(self.path, before, None)
        answer = daemon.reload(timeout=max(1.0, self.remaining()) + self.grace())
        self.record_time("taken_back")
        self.record_state()
        current_version = runs.version_of(before.decode("latin-1"))
        reload_status = "reloaded" if answer["ok"] else f"its reload failed too ({answer['error']})"
        self.fail(
            f"{text}; the previous file, version {current_version}, is back and {reload_status}."
            " Peers may run the refused version: gather the facts and plan again"
        )

    def wait(self, limit: float = MAX_DEADLINE) -> None:
        """Wait until this node runs the step's version, and has the links and the quorum that the step wants.

        Wait for at most ``limit`` seconds, and not beyond the step's deadline. Unmet conditions go into
        ``missing`` of the outcome.
        """
        wanted = self.step.get("wait") or {}
        offset = self.elapsed()
        gone = self.step.get("remove") or []
        waited = wait(
            version=self.version,
            connected=self.list_awaited_peers(),
            gone=[] if self.step["act"] == "publish" else gone,
            quorate=bool(wanted.get("quorate")),
            writable=bool(wanted.get("writable")) and not self.step.get("trial"),
            deadline=max(0.0, min(limit, self.remaining())),
        )
        self.outcome["seen"] = waited["seen"]
        self.outcome["missing"] = waited["missing"]
        self.outcome["without_quorum_s"] += waited["without_quorum_s"]
        for part, seconds in waited["seconds"].items():
            self.outcome["seconds"].setdefault(part, round(offset + seconds, 3))

    def list_awaited_peers(self) -> dict[int, list[str]]:
        """Return ``{link: peers}`` of the connections that the step waits for on this node."""
        connected = (self.step.get("wait") or {}).get("connected") or {}
        return {
            link: [b if a == self.node else a for a, b in pairs if self.node in (a, b)]
            for link, pairs in connected.items()
        }

    def record_state(self) -> None:
        """Put Corosync's running version, links and quorum into ``seen`` of the outcome, without waiting."""
        self.outcome["seen"] = wait(deadline=0)["seen"]

    def has_version(self) -> bool:
        """Return whether the daemon runs this step's version, and record when that was first seen."""
        if daemon.read_running_version() != self.version:
            return False
        self.record_time("version")
        return True

    # -- the clock, and the outcome

    def elapsed(self) -> float:
        return time.monotonic() - self.start

    def remaining(self) -> float:
        return self.end - time.monotonic()

    def grace(self) -> float:
        """Return how many seconds past the step's deadline a write, reload or restart is still awaited.

        A short step gets less than ``GRACE_S``.
        """
        return min(GRACE_S, 2.0 + self.end - self.start)

    def record_time(self, part: str) -> None:
        self.outcome["seconds"].setdefault(part, round(self.elapsed(), 3))

    def fail(self, text: str) -> None:
        self.outcome["error"] = "; ".join(filter(None, (self.outcome["error"], text)))
