"""The pillars for work that may be a rescue, which must not wait for them.

A pillar can need a secret store or a DNS server on the very network that has failed, and Salt compiles it
without a time limit. So it is compiled in the background. While it is late, it counts as broken, and the
last good copy stands in (``adapters.lookup``).
"""

from __future__ import annotations

import functools
import math
import time
from collections.abc import Callable
from typing import TypeVar

from pve_corosync.adapters.background_task import BackgroundTask
from pve_corosync.adapters.master import Master
from pve_corosync.api.errors import RunError
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.pillar import last_good, reader
from pve_corosync.pillar.digest import compute_digest

Loaded = TypeVar("Loaded")
Result = TypeVar("Result")

#: seconds of waiting for pillars before the nodes are asked, and between two later attempts.
FIRST_WAIT_S = 2.0
LATER_WAIT_S = 10.0
#: news ends a wait within this many seconds.
NEWS_S = 0.5


class PillarCompiler:
    """Takes over ``master.pillar`` for one command: each pillar is compiled once, and one at a time.

    :param say: shows the operator a line.
    """

    def __init__(self, master: Master, say: Callable[[str], None] = lambda text: None):
        self.master = master
        self.say = say
        self.is_late = False  #: whether the present attempt has had to do without a pillar
        self._has_news: Callable[[], bool] = lambda: False
        self._compile = master.pillar
        self._tasks: dict[str, BackgroundTask] = {}
        self._latest = ""  #: the only minion whose task may still be running
        self._is_hurried = False
        self._seconds_left = FIRST_WAIT_S
        master.pillar = self._get_pillar

    @property
    def has_arrived(self) -> bool:
        """Whether the pillar that the present attempt lacks has been compiled meanwhile."""
        return self.is_late and self._tasks[self._latest].wait(0)

    def is_outdated(self, copy: object) -> bool:
        """Return whether the late pillar has arrived meanwhile, with another key ``corosync`` than a copy."""
        if not self.has_arrived:
            return False
        try:
            pillar = self._tasks[self._latest].get_result() or {}
        except Exception:  # whatever an external pillar raises, the rescue goes on with the copy
            return False
        is_lost = pillar.get("_errors") and "corosync" not in pillar
        return not is_lost and compute_digest(pillar.get("corosync")) != compute_digest(copy)

    def run(
        self,
        load: Callable[[], Loaded],
        use: Callable[[Loaded], Result | None],
        limit_s: float = math.inf,
        has_news: Callable[[], bool] = lambda: False,
    ) -> Result:
        """Load what depends on the pillars, and use it. Repeat both until there is a result.

        :param use: while :attr:`is_late`, it returns None if its work can wait for the real pillar. A refusal
            counts as that, too: the copy may lack what was asked for.
        :param has_news: whether something has happened that calls for the next attempt at once.
        :raises RunError: also if there is no result after ``limit_s``.
        """
        begun = time.monotonic()
        is_announced = False
        while True:
            try:
                if (result := use(self._load(load))) is not None:
                    return result
            except (RunError, reader.LayoutError):
                if not self.is_late:
                    raise
            if time.monotonic() - begun >= limit_s:
                raise RunError(found("pillar-render", "late", words={"used": ""}, minions=[self._latest]))
            if not (is_announced or self.has_arrived):
                self.say(format_message("waiting-for-pillar"))
                is_announced = True
            self._seconds_left = LATER_WAIT_S
            self._has_news = has_news

    def _load(self, load: Callable[[], Loaded]) -> Loaded:
        self.is_late = False
        self._is_hurried = True
        try:
            loaded = load()
            if self.has_arrived:  # while the nodes were asked for their copies
                self.is_late = False
                loaded = load()
        finally:
            self._is_hurried = False
        return loaded

    def _get_pillar(self, minion: str) -> dict:
        if minion not in self._tasks and self._await_latest():
            self.master.collect_inputs([minion])  # only this thread may publish
            self._tasks[minion] = self.master.start_task(functools.partial(self._compile, minion))
            self._latest = minion
        if minion in self._tasks and (minion != self._latest or self._await_latest()):
            return self._tasks[minion].get_result()
        self.is_late = True
        self._seconds_left = 0
        return {"_errors": [last_good.LATE]}

    def _await_latest(self) -> bool:
        """Wait for the latest compilation as long as this attempt may; return whether it came in time."""
        if self._is_hurried and self.is_late:
            return False
        task = self._tasks.get(self._latest)
        while task and not task.wait(0):
            if self._is_hurried and (self._seconds_left <= 0 or self._has_news()):
                return False
            begun = time.monotonic()
            task.wait(NEWS_S)
            self._seconds_left -= time.monotonic() - begun
        return True
