"""Jobs and reboots of recent runs that may still be in progress on the nodes, by the journals. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from pve_corosync.history.journal import DISPLACED, OUTAGE

#: seconds after a run's last journal line for which its job or reboot may still be in progress: a join waits
#: for quorum, and a server takes minutes to reboot. It is also the timeout of a later run's wait for
#: such a job or reboot.
LEFTOVER_S = 600
#: the event in a run's journal before a node is told to reboot.
REBOOT_BEGINS = "reboot begins"
#: the event in a run's journal after a rebooted node has answered with a new boot ID.
REBOOTED = "rebooted"


@dataclass(frozen=True)
class Leftovers:
    """The work of earlier runs that may still be in progress on the nodes; false if there is none."""

    has_jobs: bool = False  #: a run stopped without waiting for its last Salt job, which may still be running
    reboots: dict[str, str] = field(default_factory=dict)  #: ``{node: its boot ID before the reboot}``

    def __bool__(self) -> bool:
        return self.has_jobs or bool(self.reboots)


def find_leftovers(journals: Iterable[list[dict]], own_jid: str, now: float) -> Leftovers:
    """Return the jobs and reboots that runs of the last :data:`LEFTOVER_S` seconds may have left running.

    :param journals: The lines of each run, the newest run first.
    :param own_jid: The job ID of the calling run. Its journal has no end yet, which is not an interruption.
    """
    has_jobs = False
    last_lines: dict[str, dict] = {}
    for lines in filter(None, journals):
        if lines[-1]["time"] < now - LEFTOVER_S:
            break
        events = [line["event"] for line in lines]
        has_no_end = events.count("begun") > events.count("ended") and lines[0].get("jid") != own_jid
        was_interrupted = any(line.get("result") == "interrupted" for line in lines)
        has_jobs |= has_no_end or was_interrupted or OUTAGE in events or DISPLACED in events
        for line in reversed(lines):
            if line["event"] in (REBOOT_BEGINS, REBOOTED):
                last_lines.setdefault(line["node"], line)
    reboots = {node: line["boot"] for node, line in last_lines.items() if line["event"] == REBOOT_BEGINS}
    return Leftovers(has_jobs, reboots)
