"""The master's settings, ``pve_corosync`` in its configuration, and the timeouts that follow from them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pve_corosync import timespec
from pve_corosync.api.errors import RunError
from pve_corosync.findings import Finding, found

#: The keys of ``pve_corosync`` in the master's configuration, with their defaults. Times are in seconds; the
#: operator may also write them as durations with a unit.
SETTINGS = {
    "minions": "*",  # glob that selects the accepted minions which may be cluster nodes
    "gather_timeout": 5,  # how long each request for the nodes' facts waits for an unresponsive node
    "stage_timeout": 15,  # how long the nodes may take to validate the corosync.conf of every step of a run
    "step_margin": 3,  # how long the master waits for a node's answer after the step's deadline
    # how long a poll for a step's outcome waits for more answers after the latest one, before it is repeated
    "answer_grace": 5,
    # how much longer the master polls for a step's outcome if a node's answer has not arrived
    "outcome_patience": 30,
    "verify_timeout": 10,  # how long the exit checklist may take to pass
    # how long the nodes may take to gather the facts for the full exit checklist, including SSH tests
    "exit_timeout": 45,
    "phase_timeout": 20,  # how long the nodes may take for one call in the phases after the links
    "certs_timeout": 100,  # how long the nodes may take to make certificates
    "services_timeout": 120,  # how long the nodes may take to reload their services
    # how long a run waits for one replication job; after that, the job continues in the background
    "replication_timeout": 150,
    "replication_budget": 580,  # how long all replication jobs of a node together may take
    "ha_timeout": 200,  # how long HA may take to be disarmed or stopped, or to be back in service
}

#: the most seconds that the programs on a node may take to report its facts; a short ``gather_timeout``
#: lowers the limit.
FACTS_S = 3.0
#: seconds of ``gather_timeout``, but at most half of it, that are reserved for Salt, which must start a
#: process for the call and deliver the response to the master.
FACTS_MARGIN_S = 2.0
#: how long a node that takes over a dead run's lock waits for a step of that run to end, in seconds.
TAKE_OVER_S = 60.0


def compute_facts_timeout(gather_timeout: float) -> float:
    """Return the timeout for a node's tools, given how long the master waits for its facts."""
    return min(FACTS_S, max(gather_timeout / 2, gather_timeout - FACTS_MARGIN_S))


def build_facts_call(settings: dict[str, Any], quick: bool = True) -> dict[str, Any]:
    """Return the arguments with which a master calls ``corosync.facts``."""
    return {"timeout": compute_facts_timeout(settings["gather_timeout"]), "keep_pillar": True, "quick": quick}


def parse_settings(raw: Any) -> dict:
    """Return the settings of the master, defaults filled in.

    Unknown keys are left out, so that a leftover of another release cannot stop a failover.
    :func:`check_setting_names` warns of them.

    :param raw: the value of the master config key ``pve_corosync``, or None.
    :raises RunError: bad values, all at once.
    """
    raw = {} if raw is None else raw
    problems = []
    if not isinstance(raw, Mapping):
        raise RunError(
            found("setting-bad", "no-mapping", words={"known": list(SETTINGS), "given": repr(raw)})
        )
    settings = dict(SETTINGS)
    for key, given in raw.items():
        if key not in SETTINGS:
            continue
        details = {"key": key, "given": repr(given), "or_duration": timespec.OR_DURATION}
        value = settings[key] = given if key == "minions" else timespec.convert_duration(given)
        if key == "minions" and not (isinstance(value, str) and value):
            problems.append(found("setting-bad", "minions", words=details))
        elif key != "minions" and not (type(value) in (int, float) and 0 < value <= 600):
            problems.append(found("setting-bad", words=details))
    if problems:
        raise RunError(problems)
    return settings


def check_setting_names(raw: Mapping[str, Any] | None) -> list[Finding]:
    """Return a warning for each unknown key in the master's settings."""
    return [
        found("setting-bad", "no-key", severity="warning", words={"key": key, "known": list(SETTINGS)})
        for key in raw or ()
        if key not in SETTINGS
    ]
