"""Publishing a Salt job to minions and collecting their answers.

Salt's own timeout is no deadline, and its client neither tells a slow minion from one that is gone nor
survives a restart of the master. This module does not import Salt: client and event bus are passed in.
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

#: seconds in which answers are read that came in time, from the moment at which the time is seen to be over:
#: a process that got no processor until then has not read them.
DRAIN_S = 0.3
#: seconds in which minions connect to a master that was started again: each of them waits for 1 to 22 s by
#: chance (Salt's ``recon_default`` and ``recon_max``, and what ZeroMQ adds). Until then a call may not reach
#: them, and is repeated.
CONNECT_S = 25.0
REPEAT_S = 1.0
#: functions that only read, and may be called once more
READS = ("corosync.exit_facts", "corosync.facts", "corosync.outcome", "corosync.watch_facts")
#: seconds of silence after which minions are asked whether they still work on a call, and between two such
#: questions; seconds after which one that said no is asked again, as its answer may be on its way.
ALIVE_S = 10.0
AGAIN_S = 3.0
#: seconds from a call until a minion that is still at work on it is given up; Salt's own ``timeout``, if that
#: is longer. HA's watchdog ends a node 60 s after it has lost quorum.
SLOW_S = 30.0
#: functions whose caller asks again by itself.
POLLED = ("corosync.outcome", "corosync.step")
#: functions whose caller can do with the answers of some minions, and so waits for no slow one.
SAMPLED = ("config.option", "corosync.read_journals", "grains.items")
#: an answer is not waited for any more after two times in a row in which the minion said no, or four in which
#: it said nothing: what each of them counts, and how much is too much.
DENIAL = 2
SILENCE = 1
GONE = 4


@dataclass(eq=False)
class JobPublisher:
    """Calls functions on minions through a master's client and event bus."""

    opts: dict  #: the master's configuration
    client: Any  #: publishes jobs, as ``run_job`` of Salt's LocalClient does
    bus: Callable  #: gives a context manager of the event bus, subscribed
    _: KW_ONLY
    new_jid: Callable[[], str | None] = lambda: None  #: the id of a new job
    #: is called with the awaited minions while a call waits; it may publish, and end the wait by an exception
    on_wait: Callable[[Collection[str]], None] = lambda awaited: None
    #: ``([minion]) -> {those whose machines are up and reachable}``, by an address of their own
    reached: Callable[[list[str]], set[str]] = lambda minions: set()
    stuck: set[str] = field(default_factory=set)  #: minions that were given up though their machines are up
    called: set[str] = field(default_factory=set)  #: all minions that were called so far
    jobs: dict[str, PublishedJob] = field(default_factory=dict)  #: all so far, by their ids
    job_cache: JobCache | None = None  #: proves who has sent an answer

    @contextlib.contextmanager
    def subscribe(self) -> Iterator[AnswerReader]:
        """Read the answers to the jobs that are published in this context."""
        with self.bus() as bus:
            yield AnswerReader(bus, self.jobs, self.job_cache)

    def started(self) -> float:
        """Return when the master was started, in seconds of the epoch; 0 if that is not known."""
        return files.changed(self.opts.get("pidfile") or "")

    def connecting(self) -> float:
        """Return for how many seconds more the minions may be connecting to a master that has started."""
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

        Ends when all but the ``optional`` ones have answered, after ``wait`` seconds, or ``grace`` seconds
        after the last of some answers; Salt's own timeout is no deadline. ``on_response(minion, event)``
        is called at once for every answer.

        A wait that takes long asks the minions whether they still work on the call. One that does, or whose
        machine is up, is slow, and is waited for up to :data:`SLOW_S`. One that was restarted, or is gone, is
        not waited for: an event of its own, with ``gone``, says so among the answers.
        ``on_silence(minions, slow)`` is called whenever they are asked, and once when the time is over and
        some are slow.

        If the master is started again meanwhile, it gets the same call until the minions have had the time to
        connect to it: their silence proves nothing before.
        """
        self.called.update(ids)
        with self.subscribe() as answers:
            # the bus is subscribed before the publish, so that no answer is lost
            call = Call(self, fun, kwarg)
            if not call.publish(ids):
                return {}
            # the wait begins now: a master that is overloaded takes its time to publish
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
                # what a call to do something has done is asked for otherwise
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
                gone = {}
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
        """Publish a call to minions; return its job id, None if Salt takes none of them.

        The id is our own. A call is sent again that the master does not take in time, and Salt would give it
        a new id each time; a minion carries out what has one id once (``Minion._handle_decoded_payload``).
        """
        more = {"tgt_type": "list", "kwarg": kwarg, "listen": False}
        minions = list(ids)
        published = self.client.run_job(minions, fun, list(arg), jid=jid or self.new_jid(), **more)
        if jid := (published or {}).get("jid"):
            self.jobs.setdefault(jid, PublishedJob(fun)).minions.update(minions)
        return jid


def _make_lost_events(reasons: dict[str, str], code: str = "") -> dict[str, dict]:
    """Return events in place of the answers of minions, with the reasons."""
    event = {"success": False, "retcode": 1, "gone": True, "code": code}
    return {minion: event | {"id": minion, "return": text} for minion, text in reasons.items()}


class Deadline:
    """Until when answers are waited for; ``wait`` and ``patience`` for slow minions count from now."""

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
        """Give the time to read what has come, and return it in seconds."""
        self.draining = True
        self.end = time.monotonic() + DRAIN_S
        return DRAIN_S


class Call:
    """A call to minions, which a master that is started again gets again.

    It keeps its job id, so a minion carries it out once. A function of :data:`READS` gets a new one: its
    answer may be lost with the old master.
    """

    def __init__(self, publisher: JobPublisher, fun: str, kwarg: dict):
        self.publisher = publisher
        self.fun = fun
        self.kwarg = kwarg
        self.jids: list[str] = []
        self.started = 0.0  #: when the master was started that has the call
        self.repeat_at = 0.0  #: when the call may be repeated, on the monotonic clock

    def publish(self, minions: Collection[str]) -> bool:
        """Give the master the call; tell whether it takes it."""
        before = self.started
        self.started = self.publisher.started()
        anew = not self.jids or (before != self.started and self.fun in READS)
        jid = self.publisher.call(minions, self.fun, kwarg=self.kwarg, jid=None if anew else self.jids[-1])
        if jid and jid not in self.jids:
            self.jids.append(jid)
        self.repeat_at = time.monotonic() + REPEAT_S
        return bool(jid)


class LivenessCheck:
    """Whether minions still work on a call, asked when it has been silent for a while.

    ``saltutil.find_job`` returns the call as long as it runs, and ``{}`` when it does not.

    :param first: seconds until the first question. :param on_silence: see :meth:`JobPublisher.publish`.
    """

    def __init__(self, call: Call, first: float, on_silence: Callable[[list[str], bool], None] | None):
        self.call = call
        self.on_silence = on_silence
        self.due = time.monotonic() + first
        self.question: str | None = None
        self.unanswered: set[str] = set()  #: who was asked last, and has not answered that
        self.responsive: set[str] = set()  #: who has answered the last question, or the one before
        self.reported_slow = False  #: whether slow minions were reported
        self.doubts: collections.Counter[str] = collections.Counter()

    def seconds_left(self) -> float:
        """Return the seconds until the next question."""
        return max(0.0, self.due - time.monotonic())

    def handle_answer(self, answer: Answer) -> None:
        """Take an answer to the last question."""
        minion = answer.minion
        self.unanswered.discard(minion)
        self.responsive.add(minion)
        if answer.event.get("return") or not answer.event.get("success", True):
            del self.doubts[minion]
        else:
            if self.call.fun in READS:  # a minion that was reconnecting has never got the call
                self.call.publish([minion])
            self.doubts[minion] += DENIAL
            self.due = min(self.due, time.monotonic() + AGAIN_S)

    def find_slow(self, minions: Collection[str]) -> set[str]:
        """Return those of some minions without an answer that are up: one that is overloaded needs as long to
        say that it works on the call, but its machine takes what it is sent."""
        left = set(minions) - self.call.publisher.stuck
        late = self.responsive & left
        if unanswered := left - late:
            late |= unanswered & self.call.publisher.reached(sorted(self.call.publisher.called))
        if late and self.on_silence and not self.reported_slow:
            self.on_silence(sorted(late), True)
        self.reported_slow = self.reported_slow or bool(late)
        return late

    def give_up(self, minions: Collection[str]) -> dict[str, str]:
        """Return why the slow ones have no answer; the next call does not wait longer for them."""
        late = self.find_slow(minions)
        self.call.publisher.stuck |= late
        return dict.fromkeys(late, f"its machine is up, and too slow to answer {self.call.fun}")

    def ask(self, minions: Collection[str]) -> dict[str, str]:
        """Ask those that have not answered the call, if it is time; return why some are not waited for any
        more: ``{minion: text}``."""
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
