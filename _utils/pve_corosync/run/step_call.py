"""Execution of one round of a step on the nodes, with a time limit."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from pve_corosync.cluster.step_outcome import (
    CARRIER_FAILED,
    StepResult,
    decode_outcome,
    decode_result,
    is_still_running,
    is_success,
    select_outcomes,
)
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Step
from pve_corosync.plan.rounds import compute_step_timeout
from pve_corosync.render import progress
from pve_corosync.run.backend import RunBackend
from pve_corosync.verification import step_effects

#: seconds without a node's response to a step, after which the call may have been lost, and the master begins
#: to poll the node. A step takes up to 2.4 s.
SILENCE_S = 4.0
#: replaces ``SILENCE_S`` for a restart of Corosync, which takes 5 to 8 s.
RESTART_SILENCE_S = 10.0
#: seconds that a polled node waits for its step to end, before it answers that the step is still running.
POLL_WAIT_S = 3.0
#: replaces ``POLL_WAIT_S`` in the first poll if the master checks whether the step's network has failed. That
#: check starts only once a poll has shown that all nodes have received the step, so the poll is short.
FIRST_POLL_WAIT_S = 0.1


class StepCall:
    """One round of a step: call the nodes, then poll for missing outcomes until a deadline.

    A node that reports the step as running is polled again. A node that does not know the step (the call was
    lost, or its minion restarted) is called again. No step runs twice, because the node stores its outcome.
    An outcome's ``delivery_s`` is the elapsed time minus the work on the node.
    """

    def __init__(
        self, backend: RunBackend, txn: str, step: Step, writer: str, phase: str, nodes: Sequence[str]
    ):
        self.backend = backend
        self.txn = txn
        self.step = step
        self.writer = writer
        self.phase = phase
        self.nodes = nodes
        self.started = backend.elapsed()
        self.results: dict[str, StepResult] = {}
        #: the nodes that answered the last poll that they do not know the step
        self.idle: set[str] = set()
        #: the nodes that answered the last poll that they are still running the step
        self.running: set[str] = set()
        self.reported: set[str] = set()
        #: whether the master may still tell the nodes to give up the step
        self.may_give_up = False

    def execute(self, is_hopeless: Callable[[Collection[str]], bool] | None = None) -> dict[str, StepResult]:
        """Send the step to the nodes, and return ``{node: result}`` once all have ended or the time is over.

        A node that has not reported a result by then is left out. So is a node that answers no poll, as soon
        as the step has failed on all others and none of them can write.

        :param is_hopeless: Called between polls, with the nodes that have not answered the last one; returns
            whether to give up the step. If it returns True, or if one node has given up, the step is ended
            on all nodes. Without this callback, each node decides for itself.
        """
        backend = self.backend
        settings = backend.settings
        call = {"txn": self.txn, "step": self.step.to_dict(), "writer": self.writer, "phase": self.phase}
        poll = {"txn": self.txn, "number": self.step.number, "phase": self.phase}
        self.may_give_up = bool(is_hopeless)
        poll_wait = FIRST_POLL_WAIT_S if is_hopeless else POLL_WAIT_S
        wait = compute_step_timeout(self.step, settings)
        end = backend.elapsed() + wait + settings["outcome_patience"]
        silence = RESTART_SILENCE_S if self.phase == "restart" else SILENCE_S
        self._call(self.nodes, "corosync.step", call, min(wait, silence))
        while (pending := self._list_pending()) and (polled_at := backend.elapsed()) < end:
            if silent := sorted(set(pending) - self.running):
                self._report_once(progress.format_wait(silent, "corosync.step"))
            self.idle = set()
            self.running = set()
            wait = max(0.1, min(POLL_WAIT_S + settings["gather_timeout"], end - polled_at))
            question = poll | {"wait": poll_wait}
            self._call(pending, "corosync.outcome", question, wait, settings["answer_grace"])
            if self.running:
                self._report_once(format_message("still-at-work", nodes=sorted(self.running)))
            poll_wait = POLL_WAIT_S
            if is_hopeless and self.may_give_up and self._must_give_up(is_hopeless):
                self.may_give_up = False
                self._give_up()
            if self._list_pending() == self._list_unreachable() and self._has_failed_without_writes():
                break
            lost = [name for name in self._list_pending() if name in self.idle]
            if lost and end - backend.elapsed() > 1:
                self._call(lost, "corosync.step", call, SILENCE_S)
            if self._list_pending() and backend.elapsed() - polled_at < 1:
                backend.sleep(1)
        return self.results

    def _call(
        self, nodes: Sequence[str], function: str, kwarg: dict, wait: float, grace: float | None = None
    ) -> None:
        self.backend.call_nodes(nodes, function, kwarg, wait, on_response=self._handle_return, grace=grace)

    def _must_give_up(self, is_hopeless: Callable[[Collection[str]], bool]) -> bool:
        if not self.running:
            return False
        return self._has_node_given_up() or (not self.idle and is_hopeless(self._list_unreachable()))

    def _has_node_given_up(self) -> bool:
        return any(row.get("code") == CARRIER_FAILED for row in select_outcomes(self.results).values())

    def _list_unreachable(self) -> list[str]:
        """Return the nodes without a result that have not answered the last poll."""
        return [name for name in self._list_pending() if name not in self.running | self.idle]

    def _has_failed_without_writes(self) -> bool:
        outcomes = select_outcomes(self.results).values()
        return bool(outcomes) and not any(row["ok"] or row["seen"].get("writable") for row in outcomes)

    def _give_up(self) -> None:
        """Tell the nodes that still run the step to end it. One that misses this runs until its deadline."""

        def handle_outcome(name: str, event: dict) -> None:
            if decode_outcome(event.get("return")):
                self._handle_return(name, event)

        call = {"txn": self.txn, "number": self.step.number, "wait": POLL_WAIT_S}
        wait = POLL_WAIT_S + self.backend.settings["gather_timeout"]
        self.backend.call_nodes(sorted(self.running), "corosync.give_up_step", call, wait, handle_outcome)

    def _report_once(self, text: str) -> None:
        """Write a line of progress, unless this ``StepCall`` has written it in an earlier poll."""
        if text not in self.reported:
            self.reported.add(text)
            self.backend.report_progress(f"  {text}")

    def _list_pending(self) -> list[str]:
        """Return the nodes whose result is still awaited.

        If the step changes /etc/pve/corosync.conf, and the node that writes that file has failed, no node is
        awaited any more. The remaining nodes then get an error as their result. But if the step was given up,
        the master must first have them end it, or the next plan would wait for their deadline.
        """
        pending = [n for n in self.nodes if n not in self.results]
        has_writer_failed = self.writer in self.results and not is_success(self.results[self.writer])
        must_be_told = self.may_give_up and self._has_node_given_up()
        if has_writer_failed and not must_be_told and self.step.act in ("cluster", "publish"):
            error = format_message("not-waited-for", writer=self.writer)
            self.results |= dict.fromkeys(pending, error)
            return []
        return pending

    def _handle_return(self, name: str, event: dict) -> None:
        value = event.get("return")
        if value is None:
            self.idle.add(name)
        elif is_still_running(value):
            self.running.add(name)
        else:
            self._record_result(name, decode_result(value, self.step.number, self.phase))

    def _record_result(self, name: str, result: StepResult) -> None:
        self.results[name] = result
        if isinstance(result, str):
            self.backend.report_progress(progress.format_step_error(name, result))
            return
        work_s = result["seconds"].get("total", 0.0)
        result["delivery_s"] = round(max(0.0, self.backend.elapsed() - self.started - work_s), 2)
        missing = step_effects.list_missing_effects(name, self.step, result, self.phase)
        self.backend.report_progress(progress.format_step_outcome(name, result["seconds"], missing))
