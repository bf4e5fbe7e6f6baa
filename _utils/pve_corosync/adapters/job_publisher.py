"""Publishing a Salt job to minions and collecting their answers.

Salt's own timeout is not a hard deadline. Salt's client also cannot distinguish a slow minion from one that
is gone, and does not survive a restart of the master. This module does not import Salt: the client and the
event bus are passed in.
"""

from __future__ import annotations

import collections
import contextlib
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

from pve_corosync.adapters.job_returns import MOST_S, Answer, AnswerReader, JobCache, PublishedJob
from pve_corosync.node import files

#: extra seconds, after the deadline is found to be over, for reading answers that have already arrived. A
#: process that got no CPU time before the deadline has not read them yet.
DRAIN_S = 0.3
#: seconds that minions need to reconnect to a restarted master. Each minion waits for a random 1 to 22 s
#: (Salt's ``recon_default`` and ``recon_max``, plus ZeroMQ's own delay). A call may not reach the minions
#: during this time, so it is repeated.
CONNECT_S = 25.0
REPEAT_S = 1.0
#: read-only Salt functions, which are safe to run a second time.
READS = ("corosync.exit_facts", "corosync.facts", "corosync.outcome", "corosync.watch_facts")
#: seconds without an answer after which minions are asked whether they still work on a call, and between two
#: such questions. The first question comes earlier if the call's wait is short.
ALIVE_S = 10.0
#: seconds after which a minion that denied working on a call is asked again, because its answer to the call
#: may still be in transit.
AGAIN_S = 3.0
#: seconds after a call at which the wait for a slow minion ends; Salt's own ``timeout`` applies if it is
#: longer. HA's watchdog resets a node 60 s after it has lost quorum.
SLOW_S = 30.0
#: Salt functions whose caller asks for the result later, so the wait is not extended for a slow minion.
POLLED = ("corosync.begin_write", "corosync.outcome", "corosync.step")
#: Salt functions whose caller does not need every answer, so the wait is not extended for a slow minion.
SAMPLED = ("config.option", "corosync.read_journals", "grains.items")
#: points of doubt that a minion gets for replying that it does not work on a call.
DENIAL = 2
#: points of doubt that a minion gets for not replying to the question whether it still works on a call.
SILENCE = 1
#: at this many points of doubt, a minion is no longer waited for. A reply that it still works on the call
#: resets its points.
GONE = 4


@dataclass(eq=False)
class JobPublisher:
    """Calls functions on minions through a master's client and event bus."""

    opts: dict  #: the master's configuration
    client: Any  #: publishes jobs, as ``run_job`` of Salt's LocalClient does
    bus: Callable  #: returns a context manager that yields the subscribed event bus
    _: KW_ONLY
    new_jid: Callable[[], str | None] = lambda: None  #: returns the id for a new job
    #: called with the pending minions during a wait. It may publish jobs, or raise to end the wait.
    on_wait: Callable[[Collection[str]], None] = lambda awaited: None
    #: returns those of the given minions whose machines are up and reachable. Only an address that belongs to
    #: a single minion counts as evidence.
    reached: Callable[[list[str]], set[str]] = lambda minions: set()
    #: minions whose machines are up, but which were too slow for an earlier call. Later calls give them no
    #: extra time.
    stuck: set[str] = field(default_factory=set)
    called: set[str] = field(default_factory=set)  #: all minions that were called so far
    jobs: dict[str, PublishedJob] = field(default_factory=dict)  #: all jobs published so far, by job id
    job_cache: JobCache | None = None  #: Salt's job cache, which proves that an answer is not forged

    @contextlib.contextmanager
    def subscribe(self) -> Iterator[AnswerReader]:
        """Subscribe to the event bus, and yield a reader for the answers to jobs published in this block."""
        with self.bus() as bus:
            yield AnswerReader(bus, self.jobs, self.job_cache)

    def started(self) -> float:
        """Return when the master was started, in seconds of the epoch; 0 if that is not known."""
        return files.changed(self.opts.get("pidfile") or "")

    def connecting(self) -> float:
        """Return the seconds that minions may still need to reconnect after a start of the master, or 0."""
        passed = time.time() - self.started()
        return CONNECT_S - passed if 0 <= passed < CONNECT_S else 0.0

    def publish(
        self,
        ids: Collection[str],
        fun: str,
        kwarg: dict,
        wait: float,
        optional: Iterable[str] = (),
        on_response: Callable[[str, dict], None] | None = None,
        grace: float | None = None,
        on_silence: Callable[[list[str], bool], None] | None = None,
    ) -> dict[str, dict]:
        """Call a function on minions, once, and return ``{minion: return event}``.

        The wait ends when all required minions have answered, or the time is over. Salt's own timeout would
        not be a hard deadline.

        During a long wait, the minions are asked whether they still work on the call. A minion that does, or
        whose machine is up, counts as slow and is waited for up to :data:`SLOW_S`. A minion that was
        restarted or is gone is no longer waited for. In place of its answer, the result has an event with the
        key ``gone``.

        If the master restarts meanwhile, the call is repeated until the minions have had time to reconnect.
        Before then, a missing answer proves nothing.

        :param wait: Seconds to wait for the answers.
        :param optional: Minions that are called, but not waited for.
        :param on_response: Called with ``(minion, event)`` as soon as an answer arrives.
        :param grace: If set, each answer limits the remaining wait to this many seconds.
        :param on_silence: Called with ``(minions, False)`` when minions are asked whether they still work on
            the call, and once with ``(minions, True)`` when the time is over and these minions are slow.
        """
        self.called.update(ids)
        with self.subscribe() as answers:
            # the bus is subscribed before the publish, so that no answer is lost
            call = Call(self, fun, kwarg)
            if not call.publish(ids):
                return {}
            # Start the deadline only after the job is published, because an overloaded master is slow to
            # publish.
            patience = 0.0 if fun in POLLED + SAMPLED else max(SLOW_S, float(self.opts.get("timeout") or 0))
            deadline = Deadline(wait, patience)
            liveness = LivenessCheck(call, min(ALIVE_S, wait / 2) if patience > wait else ALIVE_S, on_silence)
            pending = set(ids)
            events: dict[str, dict] = {}
            while missing := pending - set(optional):
                if not deadline.draining:
                    self.on_wait(missing)
                connecting = self.connecting()
                if connecting and time.monotonic() >= call.repeat_at:
                    call.publish(missing)
                left = deadline.seconds_left()
                # After a restart of the master, extend the wait until the minions can have reconnected, but
                # only for calls that read. The effect of a call that changes something is queried separately.
                if fun in READS or (fun in SAMPLED and not events):
                    left = max(left, connecting)
                if left <= 0:
                    if deadline.is_patient() and liveness.find_slow(missing):
                        deadline.extend()
                        continue
                    if deadline.draining:
                        break
                    left = deadline.begin_drain()
                answer = answers.read_next(min(left, liveness.seconds_left() or MOST_S))
                if answer and answer.jid in call.jids and answer.minion in pending:
                    pending.discard(answer.minion)
                    events[answer.minion] = answer.event
                    if grace:
                        deadline.shorten(grace)
                    if on_response:
                        on_response(answer.minion, answer.event)
                elif answer and answer.jid == liveness.question:
                    liveness.handle_answer(answer)
                if not (deadline.draining or connecting):
                    gone = liveness.ask(pending - set(optional))
                    events |= _make_lost_events(gone)
                    pending -= gone.keys()
            if patience > wait:
                events |= _make_lost_events(liveness.give_up(missing), code="slow")
        return events

    def call(
        self,
        ids: Iterable[str],
        fun: str,
        arg: Iterable = (),
        kwarg: dict | None = None,
        jid: str | None = None,
    ) -> str | None:
        """Publish a call without waiting for answers; return its job id, or None if Salt accepts no target.

        The job id is chosen here. A call is sent again if the master does not accept it in time, and Salt
        would give each attempt a new id. With one id, a minion runs the job only once
        (``Minion._handle_decoded_payload``).
        """
        more = {"tgt_type": "list", "kwarg": kwarg, "listen": False}
        minions = list(ids)
        published = self.client.run_job(minions, fun, list(arg), jid=jid or self.new_jid(), **more)
        if jid := (published or {}).get("jid"):
            self.jobs.setdefault(jid, PublishedJob(fun)).minions.update(minions)
        return jid


def _make_lost_events(reasons: dict[str, str], code: str = "") -> dict[str, dict]:
    """Return a substitute return event for each minion that is no longer waited for.

    :param reasons: ``{minion: why it has not answered}``.
    """
    event = {"success": False, "retcode": 1, "gone": True, "code": code}
    return {minion: event | {"id": minion, "return": text} for minion, text in reasons.items()}


class Deadline:
    """The end of the wait for answers.

    :param wait: Seconds from now until the normal end.
    :param patience: Seconds from now up to which the wait can be extended for slow minions.
    """

    def __init__(self, wait: float, patience: float):
        now = time.monotonic()
        self.end = self.latest = now + wait
        self.slowest = now + max(wait, patience)
        self.draining = False

    def seconds_left(self) -> float:
        return self.end - time.monotonic()

    def is_patient(self) -> bool:
        return time.monotonic() < self.slowest

    def extend(self) -> None:
        self.end = min(self.slowest, time.monotonic() + MOST_S)

    def shorten(self, grace: float) -> None:
        self.end = min(self.latest, time.monotonic() + grace)
        self.draining = False

    def begin_drain(self) -> float:
        """Start the short extra time for reading answers that have already arrived; return it in seconds."""
        self.draining = True
        self.end = time.monotonic() + DRAIN_S
        return DRAIN_S


class Call:
    """A call to minions that can be published again after a restart of the master.

    A repeated call keeps its job id, so a minion runs it only once. A function of :data:`READS` gets a new id
    after the restart, because its answer may have been lost with the old master process.
    """

    def __init__(self, publisher: JobPublisher, fun: str, kwarg: dict):
        self.publisher = publisher
        self.fun = fun
        self.kwarg = kwarg
        self.jids: list[str] = []
        self.started = 0.0  #: the start time of the master process that the call was last sent to
        self.repeat_at = 0.0  #: when the call may be repeated, on the monotonic clock

    def publish(self, minions: Collection[str]) -> bool:
        """Send the call to the master, and return whether the master has accepted it."""
        before = self.started
        self.started = self.publisher.started()
        anew = not self.jids or (before != self.started and self.fun in READS)
        jid = self.publisher.call(minions, self.fun, kwarg=self.kwarg, jid=None if anew else self.jids[-1])
        if jid and jid not in self.jids:
            self.jids.append(jid)
        self.repeat_at = time.monotonic() + REPEAT_S
        return bool(jid)


class LivenessCheck:
    """Asks minions that have not answered a call for a while whether they still work on it.

    The question is ``saltutil.find_job``, which returns the job while it runs, and otherwise ``{}``.

    :param first: Seconds until the first question.
    :param on_silence: See :meth:`JobPublisher.publish`.
    """

    def __init__(self, call: Call, first: float, on_silence: Callable[[list[str], bool], None] | None):
        self.call = call
        self.on_silence = on_silence
        self.due = time.monotonic() + first
        self.question: str | None = None
        self.unanswered: set[str] = set()  #: minions that owe a reply to the last ``saltutil.find_job``
        #: minions that replied to the last ``saltutil.find_job``, or to the one before
        self.responsive: set[str] = set()
        #: whether a minion has counted as slow; ``on_silence`` is not called again
        self.reported_slow = False
        self.doubts: collections.Counter[str] = collections.Counter()

    def seconds_left(self) -> float:
        """Return the seconds until the pending minions are next asked whether they still run the job."""
        return max(0.0, self.due - time.monotonic())

    def handle_answer(self, answer: Answer) -> None:
        """Record a minion's reply to the last question whether it still works on the call."""
        minion = answer.minion
        self.unanswered.discard(minion)
        self.responsive.add(minion)
        if answer.event.get("return") or not answer.event.get("success", True):
            del self.doubts[minion]
        else:
            # The minion says that it is not running the job. It may have missed the call while it was
            # reconnecting, so send a read-only call again.
            if self.call.fun in READS:
                self.call.publish([minion])
            self.doubts[minion] += DENIAL
            self.due = min(self.due, time.monotonic() + AGAIN_S)

    def find_slow(self, minions: Collection[str]) -> set[str]:
        """Return which of these pending minions are only slow, and not gone.

        A minion is slow if it has replied to a recent question, or if its machine is up. An overloaded minion
        is late with that reply too, but its machine still acknowledges the master's packets. A minion that
        was too slow for an earlier call is never returned.
        """
        left = set(minions) - self.call.publisher.stuck
        late = self.responsive & left
        if unanswered := left - late:
            late |= unanswered & self.call.publisher.reached(sorted(self.call.publisher.called))
        if late and self.on_silence and not self.reported_slow:
            self.on_silence(sorted(late), True)
        self.reported_slow = self.reported_slow or bool(late)
        return late

    def give_up(self, minions: Collection[str]) -> dict[str, str]:
        """Stop waiting for the slow minions among these, and return ``{minion: reason}``.

        A minion is slow if its answer is overdue, but it or its machine still responds. Later jobs of this
        publisher give these minions no extra time.
        """
        late = self.find_slow(minions)
        self.call.publisher.stuck |= late
        return dict.fromkeys(late, f"its machine is up, and too slow to answer {self.call.fun}")

    def ask(self, minions: Collection[str]) -> dict[str, str]:
        """Ask the pending minions whether they still work on the call, if that question is due.

        :returns: ``{minion: reason}`` for the minions that now count as gone.
        """
        due = not self.seconds_left()
        if due:
            self.doubts.update(dict.fromkeys(self.unanswered, SILENCE))
        gone = {minion: self._explain_loss(minion) for minion in minions if self.doubts[minion] >= GONE}
        if due and (left := sorted(set(minions) - set(gone))):
            if self.on_silence and not self.reported_slow:
                self.on_silence(left, False)
            self.responsive -= self.unanswered
            self.question = self.call.publisher.call(left, "saltutil.find_job", [self.call.jids[-1]])
            self.unanswered = set(left)
            self.due = time.monotonic() + ALIVE_S
        return gone

    def _explain_loss(self, minion: str) -> str:
        if minion in self.unanswered:
            return f"the minion is silent: it did not tell whether it still works on {self.call.fun}"
        return f"the minion does not work on {self.call.fun} any more: it was restarted, or its job killed"
