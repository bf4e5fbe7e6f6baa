"""Compiling pillars in the background, so that a failover in an outage does not have to wait for them.

A pillar can need a secret store or a DNS server on the very network that has failed, and Salt compiles it
without a time limit. A pillar that is not compiled in time is called *late*. It counts as broken, and the
last good copy is used instead (``adapters.lookup``).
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

#: seconds that the first attempt waits for pillars to compile, before they count as late and the last good
#: copy is used.
FIRST_WAIT_S = 2.0
#: seconds that each further attempt waits for pillars to compile.
LATER_WAIT_S = 10.0
#: seconds between two calls of ``has_news`` while a pillar is waited for.
NEWS_S = 0.5


class PillarCompiler:
    """Replaces ``master.pillar`` for one command: each pillar is compiled once, and one at a time.

    :param say: Shows a line of text to the operator.
    """

    def __init__(self, master: Master, say: Callable[[str], None] = lambda text: None):
        self.master = master
        self.say = say
        #: whether the current attempt of :meth:`run` has stopped waiting for a pillar to compile, so that the
        #: last good copy is used instead
        self.is_late = False
        self._has_news: Callable[[], bool] = lambda: False
        self._compile = master.pillar
        self._tasks: dict[str, BackgroundTask] = {}
        self._latest = ""  #: the only minion whose pillar may still be compiling in the background
        self._is_hurried = False
        self._seconds_left = FIRST_WAIT_S
        master.pillar = self._get_pillar

    @property
    def has_arrived(self) -> bool:
        """Whether a pillar that :meth:`run` stopped waiting for in this attempt has now been compiled."""
        return self.is_late and self._tasks[self._latest].wait(0)

    def is_outdated(self, copy: object) -> bool:
        """Return whether a late pillar has now been compiled, and differs from the copy used in its place.

        A pillar is late if :meth:`run` stopped waiting for it, and left it compiling in the background.

        The result is False if the compilation raised an error, or had errors and lacks ``corosync``.

        :param copy: The last good pillar ``corosync`` that is in use.
        """
        if not self.has_arrived:
            return False
        try:
            pillar = self._tasks[self._latest].get_result() or {}
        except Exception:
            # An external pillar can raise anything. The failover then keeps the last good pillar.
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
        """Return ``use(load())``. While a pillar is late, repeat both calls until there is a result.

        A pillar is late if it does not compile within an attempt's time limit. ``load`` then uses the last
        good copy of that pillar, while the compilation continues in the background.

        :param load: Loads the data that depends on the pillars.
        :param use: Does the work. While :attr:`is_late` is true, it returns None if the work can wait for the
            compiled pillar. While a pillar is late, a refusal (``RunError`` or ``LayoutError``) causes
            another attempt too, because the last good copy may lack what was requested.
        :param has_news: Returns whether something has happened that calls for the next attempt at once.
        :raises RunError: There is no result after ``limit_s`` seconds, or ``load`` or ``use`` raised it.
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
            if self.has_arrived:
                # The late pillar finished compiling while the nodes were asked for their copies. Load again,
                # so that the real pillar is used.
                self.is_late = False
                loaded = load()
        finally:
            self._is_hurried = False
        return loaded

    def _get_pillar(self, minion: str) -> dict:
        if minion not in self._tasks and self._await_latest():
            # Ask the minion for its grains and environments before the background thread starts, because only
            # the calling thread may publish jobs.
            self.master.collect_inputs([minion])
            self._tasks[minion] = self.master.start_task(functools.partial(self._compile, minion))
            self._latest = minion
        if minion in self._tasks and (minion != self._latest or self._await_latest()):
            return self._tasks[minion].get_result()
        self.is_late = True
        self._seconds_left = 0
        return {"_errors": [last_good.LATE]}

    def _await_latest(self) -> bool:
        """Wait for the pillar that is being compiled, and return whether the compilation has finished.

        While ``load`` runs, the wait ends at the attempt's time limit, or when ``has_news`` returns true. At
        any other time it has no limit.
        """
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
