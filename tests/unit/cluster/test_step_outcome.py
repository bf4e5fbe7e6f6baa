"""cluster.step_outcome: building and decoding the outcome of a step."""

import json

import pytest
from pve_corosync.cluster.step_outcome import (
    decode_outcome,
    decode_result,
    is_still_running,
    make_outcome,
)


def executed(**fields):
    return make_outcome("pve1", 2, "local", "", "run1") | fields


def test_an_outcome_is_decoded_and_encoded_without_a_change():
    outcome = executed(ok=True, seen={"version": 6, "connected": {2: {"pve2": True}}}, of_a_later_release=1)
    sent = json.dumps(outcome)
    result = decode_result(json.loads(sent), 2, "")
    assert result == outcome
    assert json.dumps(result) == sent


def test_only_an_executed_step_has_the_details_of_its_execution():
    details = executed().keys() - make_outcome("pve1", 2, "local", "").keys()
    assert details == {"txn", "started", "without_quorum_s", "notes", "backups", "log"}


def test_required_keys_that_are_absent_or_null_are_filled():
    assert decode_outcome({"number": 2, "ok": False, "seen": None}) == make_outcome("", 2, "", "")


@pytest.mark.parametrize(
    "value", [executed(number=1), executed(phase="files"), executed(seconds=[1]), {"number": 2}, "x", None]
)
def test_anything_but_the_outcome_of_this_step_and_phase_is_an_error(value):
    assert decode_result(value, 2, "") == str(value)


def test_control_characters_are_removed():
    text = "bad\x1b[2J\x1b]0;title\x07 word\x9b"
    outcome = decode_outcome(executed(error=text, missing=[text], notes=[text], log=[text]))
    assert outcome == executed(error="bad word", missing=["bad word"], notes=["bad word"], log=["bad word"])
    assert decode_result(text, 2, "") == "bad word"


def test_a_step_that_is_still_running_is_recognised():
    assert is_still_running({"under_way": True})
    assert not any(map(is_still_running, (executed(), "under_way", None)))
