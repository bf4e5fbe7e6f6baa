"""Side notes of the verdict while a failover lasts: what highstate will do, and when. Pure."""

from __future__ import annotations

from pve_corosync.cluster.effective_layout import adapt_layout
from pve_corosync.cluster.pinned_layout import find_pin
from pve_corosync.cluster.reach import view_networks
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failback_wait import judge_failback
from pve_corosync.diagnosis.pillar_edit import find_failover_edit
from pve_corosync.messages import format_message
from pve_corosync.texts import lasting


def describe_failover(diagnosis: Diagnosis) -> list[str]:
    """Return the notes on networks that are not proven yet, the automatic failback, and a pending edit."""
    config, observed = diagnosis.config, diagnosis.observed
    if not config or not (pin := find_pin(config, observed)):
        return []
    home = adapt_layout(observed.toward(config.get_layout(), diagnosis.skip), config.get_layout())
    wait = judge_failback(config, pin, view_networks(observed.toward(home, diagnosis.skip)), diagnosis.now)
    notes = []
    if wait.reason == wait.rule:
        time = lasting(wait.remaining_s)
        notes.append(format_message("auto-failback/unproven", networks=wait.networks, time=time))
    if config.failback == "auto":
        notes.append(wait.describe())
        if config.failback_after is None and not pin.is_held(diagnosis.now):
            notes.append(format_message("auto-failback/advice"))
    if edit := find_failover_edit(config, observed):
        notes.append(edit.describe())
    return notes
