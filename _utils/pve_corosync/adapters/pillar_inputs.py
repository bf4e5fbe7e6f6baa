"""What a minion sends with its request for the pillar: its grains, ``saltenv`` and ``pillarenv``.

The master needs all three to compile the pillar that the minion gets (``_pillar`` in salt/master.py). It
caches grains, unless ``minion_data_cache`` is off, but never the environments. So the minions are asked for
whatever the master lacks. Only Salt's built-in functions are used, because a new node has no others. A master
with one pillar environment and cached grains asks nothing.

A minion reads its environments when it starts, and then requests its pillar. So a stored answer stays valid
until that minion requests its pillar again. A request by a peer ends its validity too: the minion may be
dead, and the other nodes may have changed their environments.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from pve_corosync.adapters import lookup
from pve_corosync.cluster import response_schemas

ENVIRONMENTS = ("saltenv", "pillarenv")
_FORM = {"saltenv! pillarenv!": response_schemas.maybe(response_schemas.text)}
_STORED_FORM = _FORM | {"asked!": response_schemas.number}
_OPTIONS = {"value": "[ps]*env", "wildcard": True, "omit_grains": True, "omit_pillar": True}
#: seconds to wait for the first answer when minions are asked for their grains or environments.
WAIT_S = 5.0
#: seconds to wait for a further minion's grains or environments, if those of all minions are needed.
GRACE_S = 1.0
#: seconds to wait for a further minion's grains or environments, if one minion's are enough.
SHORT_GRACE_S = 0.2


def has_environments(opts: dict) -> bool:
    """Return whether a minion's pillar on this master can depend on its ``saltenv`` or ``pillarenv``."""
    return bool(opts.get("ext_pillar")) or set(opts.get("pillar_roots") or ()) != {"base"}


@dataclass(eq=False)
class PillarInputs:
    """The grains and environments of minions, for one command.

    :param publish: Calls minions, as ``JobPublisher.publish`` does.
    :param read_grains: Returns a minion's grains from the master's cache.
    :param read_request_time: Returns the time of a minion's last request for its pillar, or None if unknown.
    :param asks_environments: Whether the environments matter on this master; see :func:`has_environments`.
    """

    publish: Callable[..., dict[str, dict]]
    read_grains: Callable[[str], dict | None]
    read_request_time: Callable[[str], float | None]
    state_dir: str
    asks_environments: bool

    def __post_init__(self) -> None:
        #: ``{minion: {"saltenv", "pillarenv", "asked"}}``, where ``asked`` is when the master asked the
        #: minion for these two settings. It has this command's answers, and the stored ones that are newer
        #: than the minions' last pillar request.
        self.reported: dict[str, dict] = {}
        stored = lookup.get(self.state_dir, lookup.ENVIRONMENTS) if self.asks_environments else {}
        #: the minions' environments as earlier commands have stored them, in the form of ``reported``
        self.stored = {
            name: row for name, row in stored.items() if not response_schemas.checked(row, _STORED_FORM)[1]
        }
        self.grains: dict[str, dict] = {}
        self.offline: set[str] = set()

    def collect(self, minions: Iterable[str], one_is_enough: bool = False) -> list[str]:
        """Ask minions for the grains and environments that the master lacks.

        :param one_is_enough: The minions belong to one cluster, so wait only for the minion that is most
            likely to answer.
        :returns: The minions, sorted so that those whose inputs are known come first.
        """
        minions = sorted(minions, key=self._rank)
        if self.asks_environments:
            self._collect_environments(minions, one_is_enough)
            minions.sort(key=self._rank)
        if not (one_is_enough and minions and self.get_grains(minions[0])):
            lacking = [minion for minion in minions if not self.get_grains(minion)]
            self.grains |= self._ask(lacking, "grains.items", {}, one_is_enough)
        return sorted(minions, key=self._rank)

    def get_grains(self, minion: str) -> dict:
        """Return a minion's grains; empty if neither the cache nor the minion has supplied them."""
        if minion not in self.grains:
            self.grains[minion] = self.read_grains(minion) or {}
        return self.grains[minion]

    def get_environments(self, minion: str) -> dict[str, str | None]:
        """Return ``saltenv`` and ``pillarenv`` of a minion.

        For an offline minion, these are the values that it reported last, or else the values on which all
        other minions agree. If they disagree, or none has answered, both values are None.
        """
        known = self.stored | self.reported
        others = [_parse_environments(row) or {} for row in self.reported.values() or known.values()]
        is_unanimous = others and all(row == others[0] for row in others)
        row = known.get(minion) or (others[0] if is_unanimous else {})
        return {key: row.get(key) for key in ENVIRONMENTS}

    def _rank(self, minion: str) -> tuple[bool, ...]:
        lacks_grains = not self.get_grains(minion)
        return minion in self.offline, minion not in self.reported, lacks_grains, minion not in self.stored

    def _collect_environments(self, minions: list[str], one_is_enough: bool) -> None:
        if self.reported.keys().isdisjoint(minions):
            self.reported |= self._find_valid_answers(minions)
        if one_is_enough and not self.reported.keys().isdisjoint(minions):
            return
        lacking = [minion for minion in minions if minion not in self.reported]
        asked = time.time()
        answers = self._ask(lacking, "config.option", _OPTIONS, one_is_enough)
        for name, value in answers.items():
            if row := _parse_environments(value):
                self.reported[name] = row | {"asked": asked}
            else:
                # The minion's answer has no valid environments. Treat it as offline, so that it is not asked
                # again.
                self.offline.add(name)
        stored = self.stored | self.reported
        if one_is_enough and answers and lacking[0] in self.offline:
            # The first-ranked minion gave no valid answer, but another minion answered. ``_rank`` prefers
            # minions whose environments are stored, so drop those of the first-ranked minion. The next
            # command then waits for another one.
            stored.pop(lacking[0], None)
        if stored != self.stored:
            lookup.put(self.state_dir, lookup.ENVIRONMENTS, stored)

    def _find_valid_answers(self, minions: list[str]) -> dict[str, dict]:
        """Return the ``saltenv`` and ``pillarenv`` that earlier commands stored, where still valid.

        A minion reads these settings when it starts, and then requests its pillar. So a stored answer is
        valid if the master asked for it after the latest pillar request of any of these minions.

        Only minions with known grains count. The result is empty if the time of the last request is unknown
        for one of them.
        """
        requests = {name: self.read_request_time(name) for name in minions if self.get_grains(name)}
        times = [at for at in requests.values() if at is not None]
        if not times or len(times) < len(requests):
            return {}
        rows = {name: row for name, row in self.stored.items() if name in requests}
        return {name: row for name, row in rows.items() if max(times) + 1 < row["asked"] < time.time()}

    def _ask(self, minions: list[str], function: str, kwarg: dict, one_is_enough: bool) -> dict[str, dict]:
        """Call a function on minions, and return their answers; do not ask again a minion that timed out."""
        minions = [minion for minion in minions if minion not in self.offline]
        if not minions:
            return {}
        optional = minions[1:] if one_is_enough else []
        grace = SHORT_GRACE_S if one_is_enough else GRACE_S
        events = self.publish(minions, function, kwarg, WAIT_S, optional=optional, grace=grace)
        returns = {name: event.get("return") for name, event in events.items()}
        answers = {name: value for name, value in returns.items() if value and isinstance(value, dict)}
        self.offline |= set(minions) - set(answers) - set(optional if answers else ())
        return answers


def _parse_environments(options: Any) -> dict | None:
    row = {key: options.get(key) for key in ENVIRONMENTS} if isinstance(options, dict) else None
    return None if row is None or response_schemas.checked(row, _FORM)[1] else row
