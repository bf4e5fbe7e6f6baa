"""The outcome of a step on one node: the record, and how it is built and decoded. Pure.

The record is sent, stored and journaled as it is, and the previous release sends it too: do not rename a key.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypedDict, cast

from pve_corosync.cluster import response_schemas
from pve_corosync.texts import clean

#: the code of a step whose deadline passed before it had its effect.
TIMED_OUT = "timed-out"
#: the code of a step whose test writes did not get through.
WRITES_STALLED = "writes-stalled"
#: the code of a step that was given up, because the network on which Corosync was sending has failed.
CARRIER_FAILED = "carrier-failed"


class ObservedState(TypedDict, total=False):
    """The state of a node at the end of a step or a wait. A key is absent if it was not checked."""

    version: int | None  #: the ``config_version`` of the running daemon
    connected: dict[int, dict[str, bool]]  #: ``{link: {peer: connected}}``
    quorate: bool | None
    ring_id: str | None
    writable: bool | None
    file_version: int | None  #: the ``config_version`` of the local corosync.conf


class _OptionalKeys(TypedDict, total=False):
    code: str  #: the cause of ``error`` as a code, if callers act on it; ``corosync.step`` lists the codes
    #: the seconds that the call and its response spent in transit: the elapsed time minus the work on the
    #: node. The caller of the step adds this key.
    delivery_s: float
    # The following keys exist only if the node has executed the step itself.
    txn: str
    started: float  #: in seconds since the epoch
    without_quorum_s: float
    notes: list[str]
    backups: list[str]
    log: list[str]  #: Corosync's error messages, after a failure


class StepOutcome(_OptionalKeys):
    """The outcome of one step on one node, either reported by the node or derived from its facts."""

    node: str
    number: int
    act: str
    phase: str  #: ``files`` or ``restart`` in a step that restarts Corosync; otherwise ""
    ok: bool
    error: str
    seen: ObservedState
    missing: list[str]  #: the conditions that the step waited for, and that were not met
    seconds: dict[str, float]  #: ``{milestone: seconds since the start of the step}``


#: an outcome, or the reason why a node gave none.
StepResult = StepOutcome | str


class StillRunning(TypedDict):
    """The response to a poll for the outcome of a step that has not ended."""

    under_way: bool


def make_outcome(node: str, number: int, act: str, phase: str, txn: str | None = None) -> StepOutcome:
    """Return a blank outcome, for the caller to fill.

    :param txn: The ID of the run, if the node executes the step itself. None for an outcome that is derived
        from the node's facts.
    """
    outcome = StepOutcome(
        node=node, number=number, act=act, phase=phase, ok=False, error="", seen={}, missing=[], seconds={}
    )
    if txn is not None:
        outcome |= {"txn": txn, "started": 0.0, "without_quorum_s": 0.0}
        outcome |= {"notes": [], "backups": [], "log": []}
    return outcome


def decode_outcome(value: object) -> StepOutcome | None:
    """Return a response or a journal entry as an outcome with all required keys; None if it is no outcome."""
    record = response_schemas.checked(value, response_schemas.OUTCOME)[0]
    if record is None:
        return None
    defaults = make_outcome("", record["number"], "", "")
    return cast(
        StepOutcome, record | {key: item for key, item in defaults.items() if record.get(key) is None}
    )


def decode_result(value: object, number: int, phase: str) -> StepResult:
    """Decode a node's response to a step. Anything but the outcome of that step and phase is an error."""
    outcome = decode_outcome(value)
    if outcome and (outcome["number"], outcome["phase"]) == (number, phase):
        return outcome
    return clean(str(value))


def is_still_running(value: object) -> bool:
    """Return whether a node's response is :class:`StillRunning`."""
    return isinstance(value, dict) and bool(value.get("under_way"))


def select_outcomes(results: Mapping[str, StepResult]) -> dict[str, StepOutcome]:
    """Return the outcomes among the nodes' results, without the errors."""
    return {name: result for name, result in results.items() if not isinstance(result, str)}


def is_success(result: StepResult) -> bool:
    """Return whether a node gave an outcome, and reports the step as done."""
    return not isinstance(result, str) and result["ok"]
