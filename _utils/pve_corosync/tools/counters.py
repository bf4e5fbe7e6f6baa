"""The counters of ``corosync-cmapctl -m stats`` that show an unstable link (``exec/stats.c``).

They are totals since the daemon started, or since a link was added.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

COMMAND = ("corosync-cmapctl", "-m", "stats", "stats.knet.", "stats.srp.")
#: the states of Corosync's Totem protocol. Each has its own counter, ``stats.srp.STATE_token_lost``.
TOTEM_STATES = ("operational", "gather", "commit", "recovery")


@dataclass(frozen=True)
class Counters:
    """The statistics of one node's Corosync, as parsed by the function ``cmap`` in ``tools/corosync.py``."""

    stats: Mapping[str, Any]

    @property
    def lost_tokens(self) -> int | None:
        counts = [self.stats.get(f"stats.srp.{state}_token_lost") for state in TOTEM_STATES]
        return None if None in counts else sum(count or 0 for count in counts)

    @property
    def retransmits(self) -> int | None:
        return self.stats.get("stats.srp.mcast_retx")

    @property
    def token_round_ms(self) -> int | None:
        """The mean time between the latest tokens, including the time that an idle cluster holds a token."""
        return self.stats.get("stats.srp.mtt_rx_token")

    def get_max_latency_us(self, nodeid: int, number: int) -> int | None:
        """Return the highest value that a link's average latency has reached.

        This is not the latency of the slowest single ping (knet's ``threads_heartbeat.c``).
        """
        return self.stats.get(f"stats.knet.node{nodeid}.link{number}.latency_max")
