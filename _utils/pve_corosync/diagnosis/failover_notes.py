"""Side notes of the verdict while a failover lasts: what highstate will do, and when. Pure."""

from __future__ import annotations

from pve_corosync.cluster.layouts.effective_layout import adapt_layout
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failback_wait import FailbackWait, judge_failback
from pve_corosync.diagnosis.pillar_edit import find_failover_edit
from pve_corosync.history.journal import find_ssh_failure
from pve_corosync.messages import format_message
from pve_corosync.texts import lasting


def find_failback_wait(diagnosis: Diagnosis) -> FailbackWait | None:
    """Return what the failback still waits for; None if no failover is active or the pillar is unknown."""
    config, observed = diagnosis.config, diagnosis.observed
    if not config or not (pin := diagnosis.position.pin):
        return None
    home = adapt_layout(observed.toward(config.get_layout(), diagnosis.skip), config.get_layout())
    view = view_networks(observed.toward(home, diagnosis.skip))
    return judge_failback(config, pin, view, diagnosis.now, diagnosis.watched_since)


def describe_failover(diagnosis: Diagnosis) -> list[str]:
    """Return the notes on when highstate will fail back, and on a pillar edit that is not applied yet.

    The notes on highstate appear only with ``failback: auto``. A failed test of SSH on the network of the
    failback has a note in any case. Without an active failover, the list is empty.
    """
    config, observed = diagnosis.config, diagnosis.observed
    if not config or not (wait := find_failback_wait(diagnosis)):
        return []
    notes = []
    network = config.get_layout().primary
    if test := find_ssh_failure(diagnosis.past_runs, diagnosis.layouts, network):
        ago = lasting(diagnosis.now - test["at"])
        notes.append(format_message("failback/ssh", network=network, ago=ago, layout=config.default_layout))
    if config.failback == "auto":
        notes.append(wait.describe())
        if config.failback_after is None and wait.reason not in ("until", "announced", "given-up"):
            notes.append(format_message("auto-failback/advice"))
    if edit := find_failover_edit(config, observed):
        notes.append(edit.describe())
    return notes
