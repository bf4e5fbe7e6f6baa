"""Deciding whether this highstate fails back, if the pillar has ``failback: auto``."""

from __future__ import annotations

import logging
import time
from collections.abc import Collection
from typing import TypedDict

from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.networks.reach import NetworkView, view_networks
from pve_corosync.diagnosis.failback_wait import FailbackWait, judge_failback
from pve_corosync.masterless.backend import LocalBackend
from pve_corosync.masterless.minion import LocalMinion
from pve_corosync.messages import format_message
from pve_corosync.node import files, runs
from pve_corosync.pillar import reader
from pve_corosync.rules.networks import describe_instability
from pve_corosync.run.survey import complete_facts

log = logging.getLogger(__name__)


class FailbackDecision(TypedDict):
    """Whether highstate fails back now."""

    due: bool
    waits_for: str  #: the code of the obstacle: a ``FailbackWait.reason``
    text: str  #: why the failback waits, as a message


NO_FAILBACK: FailbackDecision = {"due": False, "waits_for": "", "text": ""}


def decide_failback(
    minion: LocalMinion, skip: Collection[str], failures: tuple[type[Exception], ...], keeps_note: bool
) -> FailbackDecision:
    """Return whether highstate fails back now, after testing the networks of the pillar's layout.

    No failback is due unless the pillar has ``failback: auto``, the cluster has failed over and this node has
    quorum.

    :param failures: The exception types with which the minion's Salt functions report an expected failure.
    :param keeps_note: Store the state of the networks, so that a later check knows for how long they have
        been stable.
    """
    try:
        host = minion.functions["corosync.node_name"]()
        request = minion.build_request(minion.load_pillar()[0], host, skip=skip)
    except (RunError, reader.LayoutError):
        # The pillar or the state's arguments are invalid, so do not fail back. The state's later
        # ``corosync.apply`` reports the error.
        return NO_FAILBACK
    if request.config.failback != "auto":
        return NO_FAILBACK
    backend = LocalBackend(request, minion.functions, failures, jid=f"failback-{request.node_name}")
    observed = backend.gather()[0]
    pin = pinned_layout.find_pin(request.config, observed)
    if not pin or not request.get_local_node(observed).quorate:
        return NO_FAILBACK
    request = request.with_effective_layout(observed)

    def judge(cluster: Cluster) -> tuple[FailbackWait, NetworkView]:
        view = view_networks(cluster.toward(request.layout, request.skip))
        return judge_failback(request.config, pin, view, time.time()), view

    wait, view = judge(observed)
    if wait.period:
        # Facts that came over ssh lack the key ``bursts`` (results of test packets), and a path is measured
        # only if one of its nodes has that key. Add it, so that the paths between peers are measured.
        peers = [node.with_facts(bursts=node.bursts) for node in observed.answered.values()]
        wait, view = judge(complete_facts(request, backend, observed.with_nodes(*peers), is_patient=True))
    if wait.period and keeps_note:
        try:
            files.write_json(files.path(runs.STABLE), wait.period)
        except OSError as exc:
            # Only log a failure to store since when the networks are stable: the other nodes store it too.
            log.warning("%s", files.why(exc))
    return {"due": not wait.reason, "waits_for": wait.reason, "text": _explain_wait(wait, view)}


def _explain_wait(wait: FailbackWait, view: NetworkView) -> str:
    if wait.reason not in ("run", "down", "unstable", "unknown"):
        return wait.describe() if wait.reason else ""
    faults = [describe_instability(view, name) for name in wait.networks if name in view.unstable]
    cause = format_message(f"auto-failback/{wait.reason}", networks=wait.networks, faults=faults)
    return f"{cause} {wait.describe()}"
