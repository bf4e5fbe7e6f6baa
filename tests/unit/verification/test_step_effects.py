"""verification.step_effects: what the outcomes of a step mean."""

import json
from dataclasses import replace

import pytest
from pve_corosync.cluster.step_outcome import decode_result, make_outcome
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Step, Wait
from pve_corosync.plan.rounds import Round, describe_round, list_rounds
from pve_corosync.verification import quorum_history, step_effects

from tests.support.builders.clusters import as_cluster


def answer(value, retcode=0, success=True):
    return {"return": value, "retcode": retcode, "success": success}


CONF = "totem {\n  config_version: 6\n  interface {\n    linknumber: 2\n  }\n}\n"
WAIT = Wait({2: [["pve1", "pve2"]]}, quorate=True)
STEP = Step("local", 6, CONF, "add link 2", number=2, wait=WAIT)


def outcome(ok=True, version=6, connected=True, quorate=True, **more):
    seen = {"version": version, "connected": {2: {"pve2": connected}}, "quorate": quorate}
    return make_outcome("pve1", 2, "local", "") | {"ok": ok, "seconds": {"quorate": 0.5}, "seen": seen} | more


@pytest.mark.parametrize(
    ("seconds", "is_tried"),
    [({"version": 1, "trial": 2}, True), ({}, True), ({"version": 1}, False)],
    ids=["it wrote too", "it took the step late", "its link was down"],
)
def test_the_test_writes_of_one_node_do_not_stand_for_a_peer_that_lacked_its_link(seconds, is_tried):
    step = replace(STEP, trial={"links": [2], "sockets": {}})
    outcomes = {"pve1": outcome(seconds={"version": 1, "trial": 2}), "pve2": outcome(seconds=seconds)}
    assert step_effects.is_tried(step, outcomes) is is_tried


def test_a_good_outcome_lacks_nothing():
    assert step_effects.list_missing_effects("pve1", STEP, outcome()) == []


@pytest.mark.parametrize(
    "bad, words",
    [
        (outcome(version=5), format_message("lacks/version", have=5, version=6)),
        (outcome(connected=False), format_message("lacks/link", link=2, peer="pve2")),
        (outcome(quorate=False), format_message("lacks/quorate")),
        (outcome(ok=False, error="corosync refused it"), "corosync refused it"),
        (outcome(ok=False), format_message("lacks")),
        (outcome(seen={}), format_message("lacks/version", have=None, version=6)),
    ],
)
def test_the_evidence_counts_and_not_ok_alone(bad, words):
    assert words in "; ".join(step_effects.list_missing_effects("pve1", STEP, bad))
    (item,) = step_effects.check_step(STEP, {"pve1": bad}, ["pve1"])
    assert item["code"] == "step-failed" and item["data"]["node"] == "pve1"


def test_a_new_link_that_does_not_connect_may_be_filtered_on_the_way():
    (item,) = step_effects.check_step(replace(STEP, add=[2]), {"pve1": outcome(connected=False)}, ["pve1"])
    assert "UDP 5407" in item["remedy"] and "corosync.probe" in item["remedy"]
    added = replace(STEP, add=[2], conf=CONF.replace("  }", "    mcastport: 6000\n  }"))
    (item,) = step_effects.check_step(added, {"pve1": outcome(connected=False)}, ["pve1"], layout="degraded")
    assert "UDP 6000" in item["remedy"] and "salt-run corosync.probe degraded" in item["remedy"]
    (item,) = step_effects.check_step(STEP, {"pve1": outcome(connected=False)}, ["pve1"])
    assert item["remedy"] == ""


def test_a_pair_of_other_nodes_is_not_asked_of_a_node():
    step = replace(STEP, wait=Wait({2: [["pve2", "pve3"]]}, quorate=True))
    assert step_effects.list_missing_effects("pve1", step, outcome(connected=False)) == []


def test_a_restart_writes_first_and_the_file_counts():
    written = outcome(seen={"file_version": 6}, phase="files")
    assert step_effects.list_missing_effects("pve1", STEP, written, "files") == []
    old = outcome(seen={"file_version": 4})
    assert format_message("lacks/file", have=4, version=6) in step_effects.list_missing_effects(
        "pve1", STEP, old, "files"
    )


def test_judge_names_nodes_without_outcome_and_with_an_error():
    items = step_effects.check_step(
        STEP, {"pve2": "Traceback\nCommandExecutionError: not staged"}, ["pve1", "pve2"]
    )
    assert [(item["code"], item["data"]["node"]) for item in items] == [
        ("step-unanswered", "pve1"),
        ("step-failed", "pve2"),
    ]
    assert items[1]["text"].endswith("pve2: CommandExecutionError: not staged")


UNMET = ["link 2 to pve2 not connected", "not quorate"]


def test_a_timeout_is_known_by_its_code_and_names_each_condition_once():
    late = outcome(ok=False, code="timed-out", error=f"too late: {'; '.join(UNMET)}", missing=UNMET)
    assert step_effects.is_late(late)
    assert step_effects.list_missing_effects("pve1", STEP, late) == [late["error"]]


def test_another_failure_is_no_timeout_and_is_followed_by_the_unmet_conditions():
    failed = outcome(ok=False, error="corosync is failed after the restart", missing=UNMET)
    assert not step_effects.is_late(failed)
    assert step_effects.list_missing_effects("pve1", STEP, failed) == [failed["error"], *UNMET]


EVIL = "bad\x1b[2J\x1b]0;title\x07 word\x9b"


@pytest.mark.parametrize("told", [outcome(ok=False, error=EVIL), f"Traceback\n{EVIL}"])
def test_what_failed_in_a_step_is_told_without_control_characters(told):
    (item,) = step_effects.check_step(STEP, {"pve1": decode_result(told, 2, "")}, ["pve1"])
    assert "bad word" in item["text"] and not set("\x1b\x07\x9b") & set(item["text"] + str(item["data"]))
    assert "x1b" not in repr(item)


def test_a_round_says_what_it_does():
    step = Step("restart", 8, "", "put layout nominal into every local file, restart")
    assert format_message("round-files", version=8) in describe_round(step, "files")
    assert format_message("round-restart") in describe_round(step, "restart")
    assert describe_round(replace(step, act="local", text="add link 1"), "") == "add link 1"


def test_rounds():
    nodes = ["a", "b", "c"]
    assert list_rounds(Step("cluster", 6, "", ""), nodes) == [("", nodes)]
    assert list_rounds(Step("local", 6, "", "", nodes=["c", "a"]), nodes) == [("", ["a", "c"])]
    assert list_rounds(Step("restart", 6, "", "", mode="together"), nodes) == [
        ("files", nodes),
        ("restart", nodes),
    ]
    assert list_rounds(Step("restart", 6, "", "", mode="rolling"), nodes) == [
        ("files", nodes),
        ("restart", ["a"]),
        ("restart", ["b"]),
        ("restart", ["c"]),
    ]


def test_who_refuses_the_files():
    checks = {"ok": False, "checks": [{"ok": False, "text": "bad token"}, {"ok": False, "text": "bad token"}]}
    answers = {
        "pve1": answer({"ok": True, "checks": []}),
        "pve2": answer(checks),
        "pve3": answer("error: held", 1, False),
    }
    _, items = step_effects.check_staging(answers, ["pve1", "pve2", "pve3", "pve4"])
    assert [item["data"]["node"] for item in items] == ["pve2", "pve3", "pve4"]
    assert [item["data"].get("error") for item in items] == ["bad token", "error: held", None]


STAGED = {
    "ok": False,
    "checks": [{"version": 6, "sha256": "0", "ok": False, "text": "bad", "code": "file-edited"}],
    "back": "no timer",
}
ODD = (None, [], {}, "", "x", -1, 0, True, False, 3.5, b"x", ["x"], {"x": 1}, [None], ["x", {"ok": 1}], ...)


@pytest.mark.parametrize(
    "path", [(), *[(key,) for key in STAGED], *[("checks", 0, k) for k in STAGED["checks"][0]]]
)
def test_no_answer_of_stage_is_a_traceback_and_none_costs_another_node(path):
    for value in ODD:
        for ok in (True, False):
            told = json.loads(json.dumps(STAGED | {"ok": ok}))
            inner = told
            for key in path[:-1]:
                inner = inner[key]
            if path and value is ...:
                del inner[path[-1]]
            elif path:
                inner[path[-1]] = value
            else:
                told = value
            answers = {"pve1": answer({"ok": True, "checks": [], "back": ""}), "pve2": answer(told)}
            rows, items = step_effects.check_staging(answers, ["pve1", "pve2"])
            assert {item["data"]["node"] for item in items} <= {"pve2"}, (path, value)
            if not items:
                assert isinstance(rows["pve2"].get("back") or "", str)


@pytest.mark.parametrize(
    "bad", [{"back": [1]}, {"back": {"x": 1}}, {"checks": 5}, {"checks": [5]}, {"ok": "yes"}]
)
def test_an_answer_of_stage_that_has_not_its_shape_is_a_refusal(bad):
    _, (item,) = step_effects.check_staging({"pve1": answer({"ok": True, "checks": []} | bad)}, ["pve1"])
    assert item["code"] == "stage-failed" and f"its answer cannot be used: {next(iter(bad))}" in item["text"]


def test_what_stage_says_has_no_control_characters():
    told = {"ok": False, "checks": [{"ok": False, "text": "a\x1b[2Jb"}], "back": "a\x1b[2Jb"}
    rows, (item,) = step_effects.check_staging({"pve1": answer(told)}, ["pve1"])
    assert rows["pve1"]["back"] == "ab"
    assert item["text"].startswith("pve1: ab;") and item["data"]["error"] == "ab"


def outcome_of(delivery, **seconds):
    return outcome(delivery_s=delivery, seconds=seconds, without_quorum_s=0.0)


def test_quorum_seconds_take_the_slowest_node_of_the_first_step_that_tells():
    """A node counts from the start of its call: what that took to get there is part of the time."""
    one = {"a": outcome_of(1.5), "b": outcome_of(1.5, quorate=0.2)}
    two = {"a": outcome_of(1.5, quorate=0.9), "b": outcome_of(2.0, quorate=0.3)}
    three = {"a": outcome_of(0.5, quorate=0.1, writable=0.5), "b": "an error"}
    rows = [Round(None, "", begun, row) for begun, row in ((1.0, one), (4.0, two), (8.0, three))]
    assert quorum_history.measure_recovery(rows) == {"quorate": 6.4, "writable": 9.0}


def test_quorum_that_was_lost_on_the_way_counts_from_when_it_came_back():
    one = {"a": outcome_of(0.5, quorate=0.1), "b": outcome_of(0.5, quorate=0.1)}
    two = {"a": outcome_of(0.5, quorate=0.8) | {"without_quorum_s": 0.7}, "b": "lost"}
    rows = [Round(None, "", 1.0, one), Round(None, "", 7.5, two)]
    assert quorum_history.measure_recovery(rows) == {"quorate": 8.8}
    assert quorum_history.measure_quorum_loss(rows) == {"a": 0.7}
    seconds, rings = {"quorate": 8.8, "verified": 12.0}, ["1.1", "1.2"]
    words = [
        format_message("reached/without", nodes=["a", "b"], seconds=0.9),
        format_message("reached/quorate", s=8.8),
    ]
    words.append(format_message("reached/all", s=12.0))
    assert quorum_history.summarize_success(seconds, rings, {"a": 0.7, "b": 0.9}) == format_message(
        "reached", words=words
    )
    assert format_message("reached/many-without", count=12, seconds=1) in quorum_history.summarize_success(
        seconds, rings, dict.fromkeys(range(12), 1)
    )


def test_rings_in_the_order_seen():
    def seen(ring):
        return {"nodes": {"a": {"quorum": {"ring_id": ring}}, "b": {"quorum": None}}}

    done = [Round(None, "", 1.0, {"a": {"seen": {"ring_id": "1.2"}}, "b": "error", "c": {"seen": {}}})]
    assert quorum_history.list_ring_ids(as_cluster(seen("1.1")), done, as_cluster(seen("1.2"))) == [
        "1.1",
        "1.2",
    ]
    assert quorum_history.list_ring_ids(as_cluster(seen("1.2")), done, as_cluster(seen("1.2"))) == ["1.2"]
    assert format_message("reached/kept") in quorum_history.summarize_success({"verified": 1.0}, ["1.2"], {})
    assert quorum_history.summarize_success({"verified": 1.0, "quorate": 0.5}, ["1.1", "1.2"], {}) == (
        format_message(
            "reached", words=[format_message("reached/quorate", s=0.5), format_message("reached/all", s=1.0)]
        )
    )
