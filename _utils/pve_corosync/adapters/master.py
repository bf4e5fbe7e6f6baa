"""One cluster as its Salt master sees it: its nodes, and how to ask them all at once.

The runner's files share this part. It does not import Salt: what the master offers comes in as a
:class:`Master`, so that a test can be the master as well. Lock and journals lie in the folder of the cluster
(``adapters.cluster_store``), which need not be there.
"""

from __future__ import annotations

import collections
import contextlib
import json
import os
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from pve_corosync import commands
from pve_corosync.adapters import base, cluster_store, lookup
from pve_corosync.api.errors import RunError
from pve_corosync.api.settings import compute_facts_timeout, parse_settings
from pve_corosync.cluster import compat, sync_state
from pve_corosync.cluster.answers import LAST_PILLAR, checked
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import SLOW
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.diagnosis import status
from pve_corosync.findings import Finding, errors, found
from pve_corosync.history.journal import RESUME_WINDOW_S
from pve_corosync.messages import format_message
from pve_corosync.node import files
from pve_corosync.pillar import schema
from pve_corosync.results import SUCCESSFUL
from pve_corosync.run.apply import AGAIN
from pve_corosync.run.request import Request, build_request
from pve_corosync.run.run import journal_command

#: in a runner's ``__context__``: ``{"jid", "command"}`` of the orchestration that a function is a phase of.
ORCHESTRATED = "corosync_orchestrated"
#: in a runner's ``__context__``: a node asked for this work, and nobody typed it.
ASKED = "corosync_asked"
#: a wait that is longer than this is cut short where the work gives way to an operator's.
LONG_S = 30
GIVES_WAY = "an operator's command goes first: this work has ended here, and can be done again"
#: the shortest wait for an event, in seconds, as to Salt 0 is without end; and the longest.
LEAST_S = 0.01
MOST_S = 1.0
#: seconds in which answers are read that came in time, from the moment at which the time is seen to be over:
#: a process that got no processor until then has not read them.
LAST_LOOK_S = 0.3
#: after the last of some answers, seconds for the last good pillar of the other nodes.
PILLAR_GRACE_S = 2.0
#: seconds in which minions connect to a master that was started again: each of them waits for 1 to 22 s by
#: chance (Salt's ``recon_default`` and ``recon_max``, and what ZeroMQ adds). Until then a call may not reach
#: them, and is repeated.
CONNECT_S = 25.0
REPEAT_S = 1.0
#: functions that only read, and may be called once more
READS = (
    "corosync.exit_facts",
    "corosync.facts",
    "corosync.outcome",
    "corosync.watch_facts",
    "corosync_look.look",
)
#: seconds for the last good pillar of nodes.
LAST_PILLAR_S = 5.0
#: seconds that the answer of one node takes on the master, beyond the wait for the nodes themselves.
ANSWER_S = 0.02
#: seconds of silence after which minions are asked whether they still work on a call, and between two such
#: questions; seconds after which one that said no is asked again, as its answer may be on its way.
ALIVE_S = 10.0
AGAIN_S = 3.0
#: seconds from a call until a minion that is still at work on it is given up; Salt's own ``timeout``, if that
#: is longer. HA's watchdog ends a node 60 s after it has lost quorum.
SLOW_S = 30.0
#: functions whose caller asks again by itself.
POLLED = ("corosync.outcome", "corosync.step")
#: an answer is not waited for any more after two times in a row in which the minion said no, or four in which
#: it said nothing: what each of them counts, and how much is too much.
DENIAL = 2
SILENCE = 1
GONE = 4


@dataclass(eq=False)
class Master:
    """What a Salt master offers to a runner."""

    opts: dict  #: its configuration
    client: Any  #: publishes jobs, as ``run_job`` of Salt's LocalClient does
    bus: Callable  #: gives a context manager of the event bus, subscribed
    accepted: Callable[[Any, str], set[str]]  #: ``(target, kind) -> {minion id}`` of the accepted keys
    pillar: Callable[[str], dict]  #: ``(minion id) -> pillar``
    fire: Callable[[dict, str], None]  #: ``(data, tag)`` sends an event
    jid: str  #: the name of the job that the runner is
    user: str = ""  #: who started it
    command: str = ""  #: the command line that did
    code: dict = field(default_factory=dict)  #: the digest of this project's code here, {} to compare none
    new_jid: Callable[[], str | None] = lambda: None  #: the id of a new job
    #: tells whether an operator waits for the lock of work that gives way
    gives_way: Callable[[], bool] = lambda: False
    #: ``([minion]) -> [those whose grains the master does not know]``
    without_grains: Callable[[list[str]], list[str]] = lambda minions: []
    served: Callable[[], list[Finding]] = list  #: findings on files that stand in place of this project's
    #: ``([minion]) -> {those whose machines are up and reachable}``, by an address of their own
    reached: Callable[[list[str]], set[str]] = lambda minions: set()
    stuck: set[str] = field(default_factory=set)  #: minions that were given up though their machines are up
    called: set[str] = field(default_factory=set)  #: all minions that were called so far

    def state_dir(self) -> str:
        """Return the directory of locks and journals on the master."""
        return os.path.join(self.opts["cachedir"], "pve-corosync")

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
        heard: Callable[[str, dict], None] | None = None,
        grace: float | None = None,
        silent: Callable[[list[str], bool], None] | None = None,
    ) -> dict[str, dict]:
        """Call a function on minions, once, and return ``{minion: return event}``.

        Ends when all but the ``optional`` ones have answered, after ``wait`` seconds, or ``grace`` seconds
        after the last of some answers; Salt's own timeout is no deadline. ``heard(minion, event)`` is
        called at once for every answer.

        A wait that takes long asks the minions whether they still work on the call. One that does, or whose
        machine is up, is slow, and is waited for up to :data:`SLOW_S`. One that was restarted, or is gone, is
        not waited for: an event of its own, with ``gone``, says so among the answers.
        ``silent(minions, slow)`` is called whenever they are asked, and once when the time is over and some
        are slow.

        If the master is started again meanwhile, it gets the same call until the minions have had the time to
        connect to it: their silence proves nothing before.
        """
        self.called.update(ids)
        with self.bus() as bus:
            # the bus is subscribed before the publish, so that no answer is lost
            call = Call(self, fun, kwarg)
            if not call.publish(ids):
                return {}
            # the wait begins now: a master that is overloaded takes its time to publish
            patience = 0.0 if fun in POLLED else max(SLOW_S, float(self.opts.get("timeout") or 0))
            deadline = Deadline(wait, patience)
            alive = Alive(call, min(ALIVE_S, wait / 2) if patience > wait else ALIVE_S, silent)
            pending = set(ids)
            got = {}
            while missing := pending - set(optional):
                connecting = self.connecting()
                if connecting and time.monotonic() >= call.repeat_at:
                    call.publish(missing)
                left = deadline.left()
                if fun in READS:  # what a call to do something has done is asked for otherwise
                    left = max(left, connecting)
                if left <= 0:
                    if deadline.is_patient() and alive.slow(missing):
                        deadline.extend()
                        continue
                    if deadline.last_look:
                        break
                    left = deadline.begin_last_look()
                tag, data = _next_event(bus, min(left, alive.left() or MOST_S))
                if call.answered_by(tag) and data.get("id") in pending:
                    pending.discard(data["id"])
                    got[data["id"]] = data
                    if grace:
                        deadline.shorten(grace)
                    if heard:
                        heard(data["id"], data)
                alive.hear(tag, data)
                gone = {}
                if not (deadline.last_look or connecting):
                    gone = alive.ask(pending - set(optional))
                if wait > LONG_S and self.gives_way():
                    gone = dict.fromkeys(pending, GIVES_WAY)
                got |= _given_up(gone)
                pending -= gone.keys()
            if patience > wait:
                got |= _given_up(alive.give_up(missing))
        return got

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
        jid = jid or self.new_jid()
        return (self.client.run_job(list(ids), fun, list(arg), jid=jid, **more) or {}).get("jid")

    def facts(self, minions: Collection[str], function: str, wait: float) -> dict[str, dict]:
        """Return what minions report of their nodes, as return events.

        :param function: that tells the facts. :param wait: seconds for the nodes.
        """
        call = {"timeout": compute_facts_timeout(wait)}
        most = wait + ANSWER_S * len(minions)
        return self.publish(sorted(minions), function, call, most) if minions else {}

    def last_pillars(self, minions: Collection[str]) -> dict[str, dict]:
        """Return who minions say they are, with their last good pillar, those that do."""
        call = {"brief": True}
        events = self.publish(minions, "corosync.fleet_facts", call, LAST_PILLAR_S, grace=PILLAR_GRACE_S)
        answers = {minion: checked(event.get("return"), LAST_PILLAR) for minion, event in events.items()}
        return {minion: answer for minion, (answer, wrong) in answers.items() if not wrong}


def _next_event(bus: Any, wait: float) -> tuple[str, dict]:
    """Return tag and data of the next event of any job, both empty if none comes in time.

    One subscription serves a call and the questions about it: the bus drops what it is not asked for.
    """
    wait = max(LEAST_S, min(wait, MOST_S))
    event = bus.get_event(wait=wait, tag="salt/job/", match_type="startswith", full=True)
    return (event["tag"], event["data"]) if event else ("", {})


def _given_up(why: dict[str, str]) -> dict[str, dict]:
    """Return events in place of the answers of minions, with the reasons."""
    event = {"success": False, "retcode": 1, "gone": True}
    return {minion: event | {"id": minion, "return": text} for minion, text in why.items()}


class Deadline:
    """Until when answers are waited for; ``wait`` and ``patience`` for slow minions count from now."""

    def __init__(self, wait: float, patience: float):
        now = time.monotonic()
        self.end = self.latest = now + wait
        self.slowest = now + max(wait, patience)
        self.last_look = False

    def left(self) -> float:
        return self.end - time.monotonic()

    def is_patient(self) -> bool:
        return time.monotonic() < self.slowest

    def extend(self) -> None:
        self.end = min(self.slowest, time.monotonic() + MOST_S)

    def shorten(self, grace: float) -> None:
        self.end = min(self.latest, time.monotonic() + grace)
        self.last_look = False

    def begin_last_look(self) -> float:
        """Give the time to read what has come, and return it in seconds."""
        self.last_look = True
        self.end = time.monotonic() + LAST_LOOK_S
        return LAST_LOOK_S


class Call:
    """A call to minions, which a master that is started again gets again.

    It keeps its job id, so a minion carries it out once. A function of :data:`READS` gets a new one: its
    answer may be lost with the old master.
    """

    def __init__(self, master: Master, fun: str, kwarg: dict):
        self.master = master
        self.fun = fun
        self.kwarg = kwarg
        self.jids: list[str] = []
        self.started = 0.0  #: when the master was started that has the call
        self.repeat_at = 0.0  #: when the call may be repeated, on the monotonic clock

    def publish(self, minions: Collection[str]) -> bool:
        """Give the master the call; tell whether it takes it."""
        before = self.started
        self.started = self.master.started()
        anew = not self.jids or (before != self.started and self.fun in READS)
        jid = self.master.call(minions, self.fun, kwarg=self.kwarg, jid=None if anew else self.jids[-1])
        if jid and jid not in self.jids:
            self.jids.append(jid)
        self.repeat_at = time.monotonic() + REPEAT_S
        return bool(jid)

    def answered_by(self, tag: str) -> bool:
        return any(tag.startswith(f"salt/job/{jid}/ret/") for jid in self.jids)


class Alive:
    """Whether minions still work on a call, asked when it has been silent for a while.

    ``saltutil.find_job`` returns the call as long as it runs, and ``{}`` when it does not.

    :param first: seconds until the first question. :param silent: see :meth:`Master.publish`.
    """

    def __init__(self, call: Call, first: float, silent: Callable[[list[str], bool], None] | None):
        self.call = call
        self.silent = silent
        self.due = time.monotonic() + first
        self.question: str | None = None
        self.unheard: set[str] = set()  #: who was asked last, and has not answered that
        self.there: set[str] = set()  #: who has answered the last question, or the one before
        self.said = False  #: whether slow minions were told
        self.doubts: collections.Counter[str] = collections.Counter()

    def left(self) -> float:
        """Return the seconds until the next question."""
        return max(0.0, self.due - time.monotonic())

    def hear(self, tag: str, data: dict) -> None:
        """Take an event of the bus, if it is an answer to the last question."""
        if not self.question or not tag.startswith(f"salt/job/{self.question}/ret/"):
            return
        minion = data["id"]
        self.unheard.discard(minion)
        self.there.add(minion)
        if data.get("return") or not data.get("success", True):
            del self.doubts[minion]
        else:
            self.doubts[minion] += DENIAL
            self.due = min(self.due, time.monotonic() + AGAIN_S)

    def slow(self, minions: Collection[str]) -> set[str]:
        """Return those of some minions without an answer that are up: one that is overloaded needs as long to
        say that it works on the call, but its machine takes what it is sent."""
        left = set(minions) - self.call.master.stuck
        late = self.there & left
        if unheard := left - late:
            late |= unheard & self.call.master.reached(sorted(self.call.master.called))
        if late and self.silent and not self.said:
            self.silent(sorted(late), True)
        self.said = self.said or bool(late)
        return late

    def give_up(self, minions: Collection[str]) -> dict[str, str]:
        """Return why the slow ones have no answer; the next call does not wait longer for them."""
        late = self.slow(minions)
        self.call.master.stuck |= late
        return dict.fromkeys(late, f"its machine is up, and {SLOW} {self.call.fun}")

    def ask(self, minions: Collection[str]) -> dict[str, str]:
        """Ask those that have not answered the call, if it is time; return why some are not waited for any
        more: ``{minion: text}``."""
        due = not self.left()
        if due:
            self.doubts.update(dict.fromkeys(self.unheard, SILENCE))
        gone = {minion: self._why(minion) for minion in minions if self.doubts[minion] >= GONE}
        if due and (left := sorted(set(minions) - set(gone))):
            if self.silent and not self.said:
                self.silent(left, False)
            self.there -= self.unheard
            self.question = self.call.master.call(left, "saltutil.find_job", [self.call.jids[-1]])
            self.unheard = set(left)
            self.due = time.monotonic() + ALIVE_S
        return gone

    def _why(self, minion: str) -> str:
        if minion in self.unheard:
            return f"the minion is silent: it did not tell whether it still works on {self.call.fun}"
        return f"the minion does not work on {self.call.fun} any more: it was restarted, or its job killed"


class ManagedCluster(base.BaseBackend):
    """One cluster: its pillar and its nodes, and what a run of it needs from outside (see ``run.backend``).

    :param cluster: the cluster's name; None if there is to be one only.
    :param skip: nodes that are not waited for.
    :param for_state: its state can be shown without a good pillar, too.
    :raises RunError: no such cluster, unknown nodes, bad settings.
    """

    def __init__(
        self,
        master: Master,
        cluster: str | None,
        skip: Iterable[str] | None = None,
        for_state: bool = False,
    ):
        self.master = master
        self.jid = master.jid
        self.settings = parse_settings(master.opts.get("pve_corosync"))
        self.skip = list(skip or ())
        known = lookup.cluster(master, self.settings["minions"], cluster, for_state)
        self.name, self.pillar, self.findings = known
        #: of lock and journals
        self.folder = os.path.join(master.state_dir(), lookup.folder_name(self.name))
        self.minions = schema.map_minions(self.pillar)
        self.reported: dict[str, Collection[str]] = {}  #: ``{node: keys of its facts}``
        unknown = []
        for name in self.skip:
            if name not in self.minions:
                words = {"allowed": sorted(self.minions), "given": name}
                unknown.append(found("skip-unknown", "argument", words=words))
        if unknown:
            raise RunError(unknown)
        self.accepted = master.accepted(list(self.minions.values()), "list")
        self.boot = files.boot_id()  #: of this machine
        self.bus_gone = False
        super().__init__()  # the run begins now

    # -- the nodes

    def gather(self, quick: bool = True) -> tuple[Cluster, list[Finding]]:
        """Return what all nodes report, and the findings on how they answered and on the cluster's pillars;
        skipped nodes are not waited for.

        :param quick: no node waits for ``ifquery``; what it would say may be "not known" then.
        """
        return base.gather_until_settled(lambda: self._look(quick))

    def _look(self, quick: bool) -> tuple[Cluster, list[Finding]]:
        wait = self.settings["gather_timeout"]
        call = {"timeout": compute_facts_timeout(wait), "keep_pillar": True, "quick": quick}
        begun = time.monotonic()
        late = dict[str, float]()

        def heard(name: str, _event: dict) -> None:
            if (passed := time.monotonic() - begun) > wait:
                late[name] = passed

        answers = self.call_nodes(list(self.minions), "corosync.facts", call, wait, heard)
        cluster, findings = self.observe(answers)
        if late:
            look = commands.salt([self.minions[name] for name in sorted(late)], "status.loadavg")
            findings.append(found("node-slow", nodes=sorted(late), seconds=max(late.values()), command=look))
        return cluster, findings

    def observe(self, answers: dict[str, dict]) -> tuple[Cluster, list[Finding]]:
        """Return what :meth:`gather` does, from ``{minion: return event}`` of ``corosync.facts``.

        From now on a node with an earlier release gets only the arguments that it takes.
        """
        cluster, findings = decode_cluster(self.minions, answers, self.accepted, self.master.code, self.skip)
        nodes = cluster.answered
        self.reported = {name: node.facts.keys() for name, node in nodes.items()}
        findings += sync_state.check_pillar(self.minions, nodes, self.pillar, self.skip)
        return cluster, findings + self.findings

    def call_nodes(
        self,
        names: Collection[str],
        fun: str,
        kwarg: dict,
        wait: float,
        on_response: Callable[[str, dict], None] | None = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        """Call a function on nodes at once and return ``{minion: return event}``.

        :param heard, grace: as for :meth:`Master.publish`, but with the name of the node.
        """
        node_of = {self.minions[name]: name for name in names}

        def silent(minions: list[str], slow: bool) -> None:
            nodes = [node_of[minion] for minion in minions]
            self.warn("  " + format_message("no-answer-yet/slow" if slow else "no-answer-yet", nodes=nodes))

        answers: dict[str, dict] = {}
        for some, taken in compat.split_call(fun, kwarg, names, self.reported):
            if reachable := [minion for name in some if (minion := self.minions[name]) in self.accepted]:
                answers |= self.master.publish(
                    reachable,
                    fun,
                    taken,
                    wait,
                    optional={self.minions[name] for name in names if name in self.skip},
                    heard=on_response and (lambda minion, event: on_response(node_of[minion], event)),
                    grace=grace,
                    silent=silent,
                )
        return answers

    def call_outside_minion(self, minion: str, function: str, kwarg: dict, wait: float) -> dict | None:
        if minion not in self.master.accepted([minion], "list"):
            return None
        return self.master.publish([minion], function, kwarg, wait).get(minion)

    def gather_unlocked(self) -> tuple[Cluster, list[Finding]]:
        """Return what :meth:`gather` does, without the locks of runs that are dead, for who holds no lock.

        It waits for ``ifquery``, so it does not belong on the way to quorum.
        """
        over = self.dead_runs()
        cluster, findings = self.gather(quick=False)
        cluster, _held, dead = drop_dead_locks(cluster, over)
        return cluster, findings + dead

    # -- one run at a time

    @contextlib.contextmanager
    def lock(self, progress: bool = False, gives_way: bool = False) -> Iterator[ManagedCluster]:
        """Hold the cluster's lock on this master for a run, which begins now.

        :param progress: whether it writes what happens to standard error.
        :param gives_way: whether it ends where an operator's command waits for the lock; other work does not.
        :raises RunError: another run holds it.
        """
        with cluster_store.locked(self.folder, self.jid, gives_way) as wanted:
            self.master.gives_way = wanted
            self.begun = time.monotonic()
            self.progress = progress
            with base.ignore_hangup():
                yield self

    def is_preempted(self) -> bool:
        return self.master.gives_way()

    def dead_runs(self) -> frozenset[str]:
        """Return :attr:`finished_runs` for who holds no lock: none is dead for sure while someone holds
        it."""
        if not cluster_store.is_idle(self.folder):
            return frozenset()
        return self.finished_runs

    @property
    def finished_runs(self) -> frozenset[str]:
        """The names that runs with a journal here have on the nodes, this one's not among them.

        For who holds the lock, or knows that nobody does: then none of them is alive any more.
        """
        names = set()
        for path in self._earlier_journals():
            jid = os.path.basename(path).removesuffix(".jsonl")
            names |= {jid, f"{jid}{AGAIN}"}
        return frozenset(names)

    # -- its journal and its progress

    @property
    def journal(self) -> str:
        return os.path.join(self.folder, f"{self.jid}.jsonl")

    def _earlier_journals(self) -> list[str]:
        return [path for path in cluster_store.list_journals(self.folder) if path != self.journal]

    def read_origin_layouts(self) -> list[str]:
        """Return the layouts that the last run of this master began with, if it ended half-way: where none is
        in force, that is where the cluster came from."""
        for rows in map(cluster_store.read_journal, self._earlier_journals()):
            planned = [row["origin"] for row in rows if row["event"] == "planned" and "origin" in row]
            if planned:
                return [] if rows[-1].get("result") in SUCCESSFUL else planned[0]
        return []

    def list_active_runs(self) -> list[str]:
        """Return the run that holds the lock of this cluster, if it is another one."""
        jid = cluster_store.find_lock_holder(self.folder)
        if jid is None or jid == self.jid:
            return []
        return [jid]

    def read_unfinished_attempts(self, does: str, node: str) -> list[dict]:
        """Return what the runs of one work noted since it was last done, those of the last hours."""
        since = time.time() - RESUME_WINDOW_S
        noted: list[dict] = []
        for rows in map(cluster_store.read_journal, self._earlier_journals()):
            if rows and rows[-1]["time"] < since:
                break
            if rows and rows[0].get(does) == node:
                if rows[-1].get("result") in SUCCESSFUL and rows[-1]["result"] != "test":
                    break
                noted = rows + noted
        return noted

    def write_journal(self, event: str, tag: str | int = "run", **data: Any) -> None:
        """Write one line to the journal of the run, on disk before anything goes on, and fire it as an
        event."""
        about = {"jid": self.jid, "cluster": self.name}
        if event == "begun":
            about |= {"by": self.master.user, "command": self.master.command}
        row = {"event": event, "time": round(time.time(), 2), "at": self.elapsed()} | about | data
        files.append_line(self.journal, json.dumps(row, default=str))
        try:
            self.master.fire(row, f"corosync/{self.name}/run/{self.jid}/{tag}")
        except Exception as exc:
            # the line is on disk; a master that was killed must not end the run in the middle
            if not self.bus_gone:
                self.warn(f"the master's bus cannot be reached ({exc!r}); the run goes on")
            self.bus_gone = True
        if event == "ended":
            cluster_store.prune_journals(self.folder)
            if self.bus_gone:
                self.warn(f"the report may be lost; it is in the journal: {journal_command(self.jid)}")


def for_status(here: Master, name: str | None, skip: list[str] | None) -> ManagedCluster:
    """Return a cluster without the nodes that its pillar skips; the rest of that may be wrong."""
    managed = ManagedCluster(here, name, skip, for_state=True)
    loaded, _broken = status.load(managed.pillar)
    managed.skip = list(dict.fromkeys([*managed.skip, *((loaded or {}).get("skip") or ())]))
    return managed


def request(
    master: Master,
    layout: str | None = None,
    skip: Iterable[str] | None = None,
    force: Iterable[str] | None = None,
    cluster: str | None = None,
    strategy: str = "live",
    until: float | None = None,
    why: str | None = None,
) -> tuple[ManagedCluster, Request]:
    """Return the cluster and what is asked for; all of it is checked before anything is asked of a node."""
    managed = ManagedCluster(master, cluster, skip)
    try:
        wanted = build_request(managed.pillar, layout, strategy, managed.skip, force or (), until, why)
    except schema.LayoutError as exc:
        raise schema.LayoutError([*errors(managed.findings), *exc.findings]) from exc
    managed.skip = wanted.skip
    return managed, wanted
