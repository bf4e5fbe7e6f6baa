"""Track whether HA makes progress in moving the guests off a node in maintenance mode. Pure.

HA never gives up, so it reports no failure (pve-ha-manager Manager.pm). It repeats a failed migration at
once, under a new uid. If the rules allow no other node, it silently leaves the guest where it is.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from pve_corosync.cluster.ha_services import MOVING

#: ``{service type: number of failed migrations}`` at which waiting for HA is useless. One failure is enough
#: for a container, because it is down during each attempt.
MAX_FAILURES = {"vm": 3, "ct": 1}
#: seconds in maintenance mode without any move, after which the evacuation counts as stalled. The HA manager
#: makes six rounds in that time, and normally orders the moves in the first round.
STALL_S = 60


def is_in_maintenance(report: Mapping[str, Any]) -> bool:
    """Return whether the maintenance of a node has begun, by its answer to ``ha_manager.at_reboot``."""
    return bool(report["maintenance"]) and report["state"] == "maintenance"


class Evacuation:
    """The progress of HA in emptying one node, from successive answers of ``ha_manager.at_reboot``."""

    def __init__(self, now: float) -> None:
        self.started_at = now
        self.failing: list[str] = []  #: services whose migration has failed too often
        self.is_stalled = False  #: services remain on the node, and HA has moved none for STALL_S seconds
        self._attempts: dict[str, set[str]] = defaultdict(set)
        self._last_move = now

    def observe(self, report: Mapping[str, Any], now: float) -> None:
        """Update ``failing`` and ``is_stalled`` from the node's next answer to ``ha_manager.at_reboot``.

        ``failing`` lists the services whose migration has failed too often. ``is_stalled`` means that
        services remain, and none has been moving for :data:`STALL_S`.
        """
        attempts = report["attempts"]
        for service, uid in attempts.items():
            self._attempts[service].add(uid)
        self.failing = list(filter(self._has_failed_too_often, attempts))
        states = report["services"].values()
        if not is_in_maintenance(report) or not states or any(state in MOVING for state in states):
            self._last_move = now
        self.is_stalled = now - self._last_move > STALL_S

    def _has_failed_too_often(self, service: str) -> bool:
        return len(self._attempts[service]) > MAX_FAILURES[service.partition(":")[0]]
