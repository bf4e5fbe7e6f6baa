"""What a Salt master offers to a runner: its minions, their pillars, jobs and events.

This module does not import Salt, so a test can be the master. ``adapters.salt_master`` builds the real one.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Any

from pve_corosync.adapters.background_task import BackgroundTask
from pve_corosync.adapters.job_publisher import JobPublisher
from pve_corosync.adapters.kept_pillar import ReadSentDigest
from pve_corosync.adapters.minion_restart import await_restarts
from pve_corosync.api.settings import compute_facts_timeout
from pve_corosync.cluster.response_schemas import LAST_PILLAR, checked
from pve_corosync.findings import Finding

#: in a runner's ``__context__``: ``{"jid", "command"}`` of the orchestration that a function is a phase of.
ORCHESTRATED = "corosync_orchestrated"
#: in a runner's ``__context__``: a node asked for this work, and nobody typed it.
ASKED = "corosync_asked"
#: after the last of some answers, seconds for the last good pillar of the other nodes.
PILLAR_GRACE_S = 2.0
#: seconds for the last good pillar of nodes.
LAST_PILLAR_S = 5.0
#: seconds that the answer of one node takes on the master, beyond the wait for the nodes themselves.
ANSWER_S = 0.02


@dataclass(eq=False)
class Master(JobPublisher):
    """A Salt master, as the job of one runner uses it."""

    accepted: Callable[[Any, str], set[str]]  #: ``(target, kind) -> {minion id}`` of the accepted keys
    pillar: Callable[[str], dict]  #: ``(minion id) -> pillar``
    fire: Callable[[dict, str], None]  #: ``(data, tag)`` sends an event
    jid: str  #: the name of the job that the runner is
    user: str = ""  #: who started it
    command: str = ""  #: the command line that did
    code: dict = field(default_factory=dict)  #: the digest of this project's code here, {} to compare none
    saltenv: str = ""  #: the environment from which the master has synced that code; "" for ``base``
    #: as ``PillarInputs.collect``: prepares the pillars of minions, and returns the order to compile them in
    collect_inputs: Callable[..., list[str]] = lambda minions, one_is_enough=False: list(minions)
    #: ``([minion]) -> [those whose grains the master does not know]``
    without_grains: Callable[[list[str]], list[str]] = lambda minions: []
    served: Callable[[], list[Finding]] = list  #: findings on files that stand in place of this project's
    read_mines: Callable[[Collection[str]], dict[str, dict]] = lambda minions: {}  #: from the master's cache
    read_sent_digest: ReadSentDigest = lambda minion, since: None

    def publish(self, ids: Collection[str], *args: Any, **options: Any) -> dict[str, dict]:
        """Call a function on minions. The first call to a minion waits for its announced restart."""
        if uncalled := {*ids} - self.called - {*options.get("optional", ())}:
            await_restarts(self, self.read_mines(uncalled))
        return super().publish(ids, *args, **options)

    def start_task(self, work: Callable[[], Any]) -> BackgroundTask:
        return BackgroundTask(work)

    def state_dir(self) -> str:
        """Return the directory of locks and journals on the master."""
        return os.path.join(self.opts["cachedir"], "pve-corosync")

    def facts(self, minions: Collection[str], function: str, wait: float) -> dict[str, dict]:
        """Return what minions report of their nodes, as return events.

        :param function: the Salt function that returns the facts. :param wait: seconds for the nodes.
        """
        call = {"timeout": compute_facts_timeout(wait)}
        timeout = wait + ANSWER_S * len(minions)
        return self.publish(sorted(minions), function, call, timeout) if minions else {}

    def last_pillars(self, minions: Collection[str]) -> dict[str, dict]:
        """Return the identity and the last good pillar of each minion that reports them."""
        call = {"brief": True}
        events = self.publish(minions, "corosync.fleet_facts", call, LAST_PILLAR_S, grace=PILLAR_GRACE_S)
        answers = {minion: checked(event.get("return"), LAST_PILLAR) for minion, event in events.items()}
        return {minion: answer for minion, (answer, problem) in answers.items() if not problem}
