"""diagnosis.verdict: runs that failed, were interrupted, or are in progress."""

import pytest
from pve_corosync import timespec
from pve_corosync.history import journal
from pve_corosync.messages import format_message

from tests.support.builders.verdicts import AT, TWO, judge, run, sim

pytestmark = pytest.mark.usefixtures("golden_verdicts")


@pytest.mark.parametrize("result", ["failed", "interrupted", "broken off"])
def test_a_failed_last_run_is_reported(result):
    verdict = judge(sim(), past=[run("nominal", result)])
    assert (verdict["kind"], verdict["ok"]) == ("last-run", False)
    assert verdict["command"] == "salt-run corosync.failback"
    assert verdict["also"] == [format_message("run/show", show="salt-run corosync.journal 7")]
    verdict = judge(sim({0: "public", 1: "vrack"}, dead={"vrack"}), past=[run("degraded", result)])
    assert verdict["command"] == "salt-run corosync.failover", "names and certificates may be open"
    assert verdict["also"][1] == format_message(
        "besides", what=format_message("down", networks=["vrack"], nodes=TWO)
    )
    verdict = judge(sim(), past=[run("gone from the pillar", result)])
    assert verdict["kind"] == "healthy" and "salt-run corosync.journal 7" in verdict["also"][0]


@pytest.mark.parametrize("links", [{0: "vrack", 2: "public"}, {0: "public", 1: "vrack"}])
def test_an_interrupted_run_on_a_healthy_cluster_can_be_resumed_or_undone(links):
    verdict = judge(sim(links), past=[run("degraded", "interrupted")])
    assert verdict["command"] == "salt-run corosync.failover"
    home = [format_message("run/home", layout="nominal"), "  salt-run corosync.failback"]
    assert verdict["also"][:2] == home
    verdict = judge(sim(links, dead={"vrack"}), past=[run("degraded", "interrupted")])
    assert home[0] not in verdict["also"], "what is dead leads nowhere"
    verdict = judge(sim(links), past=[run("nominal", "interrupted")])
    assert verdict["command"] == home[1].strip() and home[0] not in verdict["also"]


@pytest.mark.parametrize("result", ["failed", "interrupted", "broken off"])
def test_a_failover_that_changed_nothing_is_not_resumed(result):
    """A healthy cluster is not told to leave the network that carries it."""
    verdict = judge(sim(), past=[run("degraded", result)])
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("healthy", True, "")
    assert format_message("ended/apply", layout="degraded") in verdict["also"][0]
    assert verdict["also"][0].endswith(": salt-run corosync.journal 7")


@pytest.mark.parametrize("links", [{0: "vrack"}, {0: "public", 1: "vrack"}])
def test_a_running_run_is_neither_called_interrupted_nor_reversed(links):
    """Only the links hold locks on the nodes; certificates, replication and checklist follow for minutes."""
    verdict = judge(sim(links), past=[run("degraded", "under way"), run("nominal", "failed")])
    assert (verdict["kind"], verdict["also"]) == ("busy", [])
    since = format_message("since", time=timespec.format_short(AT - 60, AT))
    assert verdict["text"] == format_message(
        "busy", cluster="prod", quorum=format_message("quorum"), run="7", since=since
    )
    assert verdict["command"] == "salt-run corosync.journal 7"


@pytest.mark.parametrize(
    ("does", "node", "given"),
    [
        ("device", None, ""),
        ("rebuild", "pve2", " pve2"),
        ("remove", "pve9", " pve9"),
        ("restart", None, " nominal"),
    ],
)
def test_an_interrupted_run_is_resumed_by_its_own_command(does, node, given):
    """A run to the layout would say "healthy", and the third vote or the node would still be missing."""
    verdict = judge(sim(), past=[run("nominal", "broken off", does=does, node=node)])
    assert (verdict["kind"], verdict["command"]) == ("last-run", f"salt-run corosync.{does}{given}")
    assert format_message("ended/broken-off") in verdict["text"]


#: what an operator typed, the first line of its journal, and what runs at the time.
TYPED = [
    ("salt-run corosync.failover until=2h", {"layout": "degraded"}, {0: "public", 1: "vrack"}),
    ("salt-run corosync.failback", {"layout": "nominal"}, None),
    ("salt-run corosync.apply nominal confirm=60", {"layout": "nominal", "strategy": "live"}, None),
    ("salt-run corosync.restart", {"layout": "nominal", "strategy": "restart"}, None),
    ("salt-run corosync.replicate timeout=600", {"layout": "nominal", "phase": "replication"}, None),
    ("salt-run corosync.rebuild pve2", {"layout": "nominal", "rebuild": "pve2"}, None),
    ("salt-run corosync.remove pve3 force=remove-guests", {"layout": "nominal", "remove": "pve3"}, None),
    ("salt-run corosync.device", {"layout": "nominal", "phase": "quorum device"}, None),
    (
        "salt-run corosync.reboot pve1,pve2 timeout=900",
        {"layout": "nominal", "phase": "reboot", "reboot": "pve1,pve2"},
        None,
    ),
    ("salt-run state.orchestrate orch.nominal", {"layout": "nominal"}, None),
]


@pytest.mark.parametrize(("typed", "first", "links"), TYPED)
def test_after_ctrl_c_the_command_to_resume_is_the_one_that_was_typed(typed, first, links):
    line = {"event": "begun", "jid": "7", "cluster": "prod", "time": AT - 60, "command": typed} | first
    ended = {"event": "ended", "result": "interrupted", "time": AT - 50}
    refused = run("nominal", "refused", does="apply", phases=[{"phase": "links"}])
    for lines in ([line], [line, ended]):
        past = [refused, journal.summarize_run(lines, has_ended=True)]
        verdict = judge(sim(links), past=past)
        assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("last-run", False, typed)


def test_a_failover_interrupted_on_the_pillars_layout_is_a_note():
    typed = "salt-run corosync.failover until=2h"
    verdict = judge(sim(), past=[run("degraded", "interrupted", command=typed)])
    assert (verdict["kind"], verdict["command"]) == ("healthy", "")
    assert verdict["also"][1:] == [format_message("run/again"), f"  {typed}"]


def test_a_reboot_that_stopped_waits_for_the_node_and_is_over_after_a_day():
    stopped = run("nominal", "failed", does="reboot", node="pve2")
    away = judge(sim(silent={"pve2"}), past=[stopped])
    assert away["kind"] == "silent" and "salt-run corosync.journal 7" in away["also"][-1]
    assert judge(sim(), past=[stopped])["command"] == "salt-run corosync.reboot pve2"
    assert judge(sim(), past=[stopped | {"begun_at": AT - 90000}])["kind"] == "healthy"


def test_the_time_of_a_failover_is_not_that_of_a_run_that_was_undone():
    """A failover was gone back from; later the nodes came to the layout by other means."""
    past = [run("nominal", "reached", 1), run("degraded", "reached", 5)]
    verdict = judge(sim({0: "public", 1: "vrack"}, dead={"vrack"}), past=past)
    assert "degraded" in verdict["text"] and format_message("since", time="") not in verdict["text"]


def test_a_probe_or_a_checklist_that_failed_has_left_nothing_open():
    asked = [run("degraded", "failed", phases=[{"phase": name}]) for name in ("probe", "exit checklist")]
    verdict = judge(sim(), past=asked)
    assert (verdict["kind"], verdict["also"]) == ("healthy", [])
    verdict = judge(sim(), past=[*asked, run("nominal", "failed", phases=[{"phase": "links"}])])
    assert verdict["kind"] == "last-run", "the run before them is what counts"
