"""Waits for the Salt jobs and reboots that a stopped run has left in progress on the nodes.

The journals of earlier runs show whether there may be any such work, and the nodes then report what is still
running. The steps that restore quorum never wait for it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from pve_corosync.history.leftovers import LEFTOVER_S, Leftovers
from pve_corosync.messages import format_message
from pve_corosync.run.backend import MasterBackend, ask_nodes
from pve_corosync.run.survey import WAIT_S

#: a job is waited for if its function has one of these prefixes: this project's modules, and the installation
#: of the QDevice's packages.
AWAITED_PREFIXES = ("corosync", "ha_manager.", "pmxcfs.", "pve", "pkg.install")
#: jobs that a run does not wait for, although they match ``AWAITED_PREFIXES``. A replication can start at any
#: moment anyway, ``go_back`` is itself only waiting for a run, and ``begin_write`` for a test write.
HARMLESS_JOBS = ("pvesr.run", "pvesr.run_all", "corosync.go_back", "corosync.begin_write")
#: the function and keyword arguments of the call whose answer has a node's boot ID under ``boot``.
BOOT_ID_CALL = ("corosync.ready_facts", {"brief": True})
#: seconds to wait for a reboot to begin. If the node still answers with its old boot ID then, the wait ends.
BEGINS_S = 60
PAUSE_S = 1.0
#: how many times to call a node that does not answer. A busy node may miss a call while its job still runs.
ATTEMPTS = 5


class SaltJob(NamedTuple):
    """A Salt job that a node is working on."""

    node: str
    function: str
    jid: str | None


def await_leftovers(backend: MasterBackend, nodes: Sequence[str], leftovers: Leftovers) -> list[str]:
    """Wait for the Salt jobs and reboots that a stopped run has left in progress on these nodes.

    :returns: A description of each one that has not ended in time.
    """
    unfinished = _await_jobs(backend, nodes) if leftovers.has_jobs else []
    for node, boot in leftovers.reboots.items():
        if node in nodes:
            unfinished += _await_reboot(backend, node, boot)
    if unfinished:
        backend.warn(format_message("leftover/unfinished", work=unfinished))
    return unfinished


def is_awaited(function: str) -> bool:
    return function.startswith(AWAITED_PREFIXES) and function not in HARMLESS_JOBS


def _await_jobs(backend: MasterBackend, nodes: Sequence[str]) -> list[str]:
    """Wait for the jobs that are running now, and describe those that have not ended in time.

    Jobs that start later, such as the checks of the watch, do not prolong the wait.
    """
    end = backend.elapsed() + LEFTOVER_S
    jobs = _list_jobs(backend, nodes)
    if jobs:
        backend.warn(format_message("leftover/wait", work=_describe_jobs(jobs)))
    while jobs and backend.elapsed() < end:
        backend.sleep(PAUSE_S)
        jobs &= _list_jobs(backend, sorted({job.node for job in jobs}))
    return _describe_jobs(jobs)


def _list_jobs(backend: MasterBackend, nodes: Sequence[str]) -> set[SaltJob]:
    running = _ask_repeatedly(backend, nodes, "saltutil.running", {})
    # Convert "fun" to a string, because Salt reports a list there for a job that calls several functions.
    jobs = {
        SaltJob(node, str(row.get("fun")), row.get("jid")) for node, rows in running.items() for row in rows
    }
    return {job for job in jobs if is_awaited(job.function)}


def _describe_jobs(jobs: set[SaltJob]) -> list[str]:
    return sorted({format_message("leftover/job", node=job.node, function=job.function) for job in jobs})


def _await_reboot(backend: MasterBackend, node: str, boot: str) -> list[str]:
    """Wait until a node that is about to reboot is back; return a description if it is not back in time.

    A node that is already offline is not waited for, because a run cannot mistake it for a working node.
    The wait also ends, with an empty list, if the node reports that its reboot has failed.

    :param boot: The node's boot ID before the reboot.
    """

    def is_over(answer: dict[str, Any]) -> bool:
        return answer["boot"] != boot or bool(answer.get("refused"))

    answer = _ask_repeatedly(backend, [node], *BOOT_ID_CALL).get(node)
    if not answer or is_over(answer):
        return []
    work = [format_message("leftover/reboot", node=node)]
    backend.warn(format_message("leftover/wait", work=work))
    start = backend.elapsed()
    while backend.elapsed() - start < (BEGINS_S if answer else LEFTOVER_S):
        backend.sleep(PAUSE_S)
        answer = _ask_repeatedly(backend, [node], *BOOT_ID_CALL).get(node)
        if answer and is_over(answer):
            return []
    return work


def _ask_repeatedly(
    backend: MasterBackend, nodes: Sequence[str], function: str, kwarg: dict
) -> dict[str, Any]:
    """Return ``{node: answer}``, without the nodes that have missed :data:`ATTEMPTS` calls in a row."""
    answers: dict[str, Any] = {}
    for _ in range(ATTEMPTS):
        missing = [node for node in nodes if node not in answers]
        answers |= ask_nodes(backend, missing, function, kwarg, WAIT_S)[0]
    return answers
