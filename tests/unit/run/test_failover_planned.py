"""A failover on purpose: until when, why, and that nothing moves the cluster before that."""

import time
from dataclasses import replace
from datetime import datetime

import pytest
from pve_corosync import commands, timespec
from pve_corosync.api import arguments, exit_codes
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.diagnosis import status, verdict
from pve_corosync.fleet import metrics
from pve_corosync.history import outage_report
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.plan.request import build_request
from pve_corosync.render import state_comments
from pve_corosync.run import name_phase
from pve_corosync.run.request_commands import format_command, format_master_command

from tests.support.builders.clusters import as_cluster
from tests.support.builders.watch_world import Watch, seen
from tests.support.package_layout import REPO
from tests.support.simulator.simulated_cluster import NODES, SimulatedCluster, cluster, pillar, run

WHY = "OVH ticket 4711"


@pytest.fixture(autouse=True)
def zone(monkeypatch):
    monkeypatch.setenv("TZ", "Europe/Paris")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


def at(text, fold=0):
    return datetime.fromisoformat(text).replace(fold=fold).timestamp()


# ---- what people type

EVENING = "2026-12-22 22:50"


@pytest.mark.parametrize(
    ("typed", "time_"),
    [
        ("01:30", "2026-12-23 01:30"),
        ("1:30", "2026-12-23 01:30"),
        ("23:30", "2026-12-22 23:30"),
        (1410, "2026-12-22 23:30"),  # what Salt makes of 23:30
        ("22:50", "2026-12-23 22:50"),
        ("2026-12-23 01:30", "2026-12-23 01:30"),
        ("2026-12-23T01:30", "2026-12-23 01:30"),
        ("90m", "2026-12-23 00:20"),
        ("2h", "2026-12-23 00:50"),
        (" 1d ", "2026-12-23 22:50"),
    ],
)
def test_until_accepts_times_as_people_type_them(typed, time_):
    found = timespec.parse(typed, at(EVENING))
    assert found == at(time_)
    assert timespec.parse(timespec.format_argument(found), at(EVENING)) == found


@pytest.mark.parametrize(
    "typed",
    ["", "soon", "25:00", "12:60", "0m", "90", 90, 7200, 1.5, True, None, [], "-5m", "2026-12-22 22:49"]
    + ["2026-02-30 10:00", "2028-01-01 00:00", "999999d", "01:30 or so", "٠١:٣٠", "2026-12-22 22:50"],
)
def test_until_refuses_what_is_not_a_future_time(typed):
    with pytest.raises(ValueError):
        timespec.parse(typed, at(EVENING))


def test_until_handles_the_repeated_hour_of_a_clock_change():
    first, second = at("2026-10-25 02:30"), at("2026-10-25 02:30", fold=1)
    assert second - first == 3600
    assert timespec.parse("02:30", first - 60) == first
    assert timespec.parse("02:30", first + 60) == second


@pytest.mark.parametrize(
    ("typed", "reason"),
    [
        (WHY, WHY),
        (4711, "4711"),
        ('a "new" switch, it\'s 😀', 'a "new" switch, it\'s 😀'),
        ("two\nlines\t here ", "two lines here"),
        ("\x1b[31mred\x1b[0m", "red"),
    ],
)
def test_a_reason_is_one_clean_line_and_can_be_typed_again(typed, reason):
    kind, _ = arguments.get_argument_type(arguments.Reason)
    assert kind.parse(typed) == reason
    assert "\n" not in commands.command("failover", "", why=reason)


@pytest.mark.parametrize("typed", ["", " \n", "x" * 201, True, [], {}])
def test_an_invalid_reason_is_refused(typed):
    kind, _ = arguments.get_argument_type(arguments.Reason)
    with pytest.raises((TypeError, ValueError)):
        kind.parse(typed)


# ---- the run


def planned(until=None, why=WHY, **how):
    return build_request(load_config(pillar()), "degraded", until=until or time.time() + 7200, why=why, **how)


def again(backend, request):
    after = SimulatedCluster(request, backend.sim)
    after.reached = backend.reached
    return after


def failed_over(**how):
    backend = again(cluster(dead=()), planned(**how))
    report = run(backend)
    name_phase.move_primary(backend.request, backend)
    return backend, report


def test_a_run_notes_time_and_reason_on_every_node_and_in_its_journal():
    backend, report = failed_over()
    until = backend.request.purpose["until"]
    assert report["result"] == "reached"
    for name in NODES:
        assert (backend.reached[name]["until"], backend.reached[name]["why"]) == (until, WHY)
    assert (backend.notes[0]["until"], backend.notes[0]["why"]) == (until, WHY)


def test_another_time_replaces_the_first_and_keeps_the_reason():
    backend, _ = failed_over()
    later = again(backend, planned(time.time() + 9999, why=None))
    assert run(later)["result"] == "already"
    assert later.reached["pve1"]["until"] == later.request.purpose["until"]
    assert later.reached["pve1"]["why"] == WHY
    same = again(later, build_request(load_config(pillar()), "degraded"))
    assert run(same)["result"] == "already" and same.calls == [], "the same command again changes nothing"


def test_a_typed_failback_ends_a_planned_failover():
    backend, _ = failed_over()
    home = again(backend, build_request(load_config(pillar())))
    assert run(home)["result"] == "reached"
    assert pinned_layout.get_planned_failover(home.request.config, as_cluster(home.gather()[0])) is None
    assert home.reached["pve1"]["until"] is None


def test_the_pillars_layout_needs_no_end():
    with pytest.raises(RunError, match=r"nominal is the pillar's layout") as caught:
        build_request(load_config(pillar()), "nominal", until=time.time() + 60)
    assert caught.value.retcode == exit_codes.USAGE


def test_the_command_to_resume_has_time_and_reason_and_the_rollback_has_not():
    request = planned(at("2026-12-23 01:30"))
    words = "until=2026-12-23T01:30 why='OVH ticket 4711'"
    assert format_master_command(request) == f"salt-run corosync.failover {words}"
    assert format_command(request, "apply") == f"salt-run corosync.apply degraded {words}"
    assert format_command(request, "plan") == "salt-run corosync.plan degraded"
    on, _, back = commands.next_commands("degraded", ["nominal"], **request.options, **request.purpose)
    assert words in on and back == "go back: salt-run corosync.apply nominal"


@pytest.mark.parametrize("function", ["plan", "apply", "verify", "move_primary", "update_certs", "replicate"])
def test_a_remedy_repeats_the_strategy_only_for_a_function_that_takes_it(function):
    request = replace(planned(at("2026-12-23 01:30")), strategy="restart")
    runners = "".join(path.read_text() for path in (REPO / "_runners").glob("corosync*.py"))
    signature = runners.partition(f"\ndef {function}(")[2].partition(") -> Report:")[0]
    assert "layout:" in signature
    assert ("strategy=restart" in format_command(request, function)) == ("strategy:" in signature)


def test_the_report_of_the_run_has_time_and_reason():
    backend, _ = failed_over(until=at("2026-12-23 01:30"))
    lines = [note | {"time": 1.8e9, "at": 0.0, "jid": "1", "cluster": "prod"} for note in backend.notes]
    text = outage_report.markdown(outage_report.Account(lines))
    assert "Planned until 2026-12-23 01:30 CET (OVH ticket 4711)." in text


# ---- what is shown


def look(backend, now=None):
    config, observed = backend.request.config, backend.gather()[0]
    return verdict.of_request(backend.request, as_cluster(observed), now=now), config, observed


def test_the_verdict_shows_until_when_and_why_and_afterwards_the_failback():
    backend, _ = failed_over()
    until = backend.request.purpose["until"]
    decision = look(backend, until - 60)[0]
    clock = timespec.format_with_zone(until, timespec.get_utc_offset(until), until - 60)
    about = {"layout": "degraded", "planned": f"on purpose until {clock} (OVH ticket 4711)"}
    assert decision["text"] == format_message("on-purpose", cluster="prod", networks=["vrack"], **about)
    assert (decision["kind"], decision["ok"], decision["command"]) == ("away", True, "")
    decision = look(backend, until)[0]
    assert "on purpose" not in decision["text"] and decision["command"] == "salt-run corosync.failback"


def test_a_node_in_another_time_zone_says_the_same(monkeypatch):
    backend, _ = failed_over(until=at("2026-12-23 01:30"))
    before = at(EVENING)
    here = look(backend, before)[0]["text"]
    monkeypatch.setenv("TZ", "America/New_York")
    time.tzset()
    assert look(backend, before)[0]["text"] == here and "until 01:30 UTC+01:00" in here


def test_a_network_that_is_down_during_the_work_is_reported_with_the_plan():
    backend, _ = failed_over()
    backend.sim.dead.add("vrack")
    decision = look(backend)[0]
    assert decision["kind"] == "dead-link" and any(WHY in text for text in decision["also"])


def test_status_and_metrics_show_a_planned_failover():
    backend, _ = failed_over(why='a "b"')
    until = backend.request.purpose["until"]
    observed = backend.gather()[0]
    report = status.build_status("prod", parse_pillar(pillar()), as_cluster(observed), [])
    assert report["planned"] == {
        "layout": "degraded",
        "until": until,
        "offset": timespec.get_utc_offset(until),
        "why": 'a "b"',
    }
    layouts = backend.request.config.layouts
    facts = observed.answered["pve1"].facts

    def text(now):
        return metrics.text(facts, layouts, "nominal", None, now)

    line = 'planned_until_time_seconds{layout="degraded",why="a \\"b\\""}'
    assert line in text(until - 1) and "planned_until" not in text(until)


def test_highstate_shows_time_and_reason():
    backend, _ = failed_over()
    away = pinned_layout.find_pin(backend.request.config, as_cluster(backend.gather()[0]))
    lines = " ".join(state_comments.format_pinned_layout(away.to_dict() | {"command": "x"}))
    assert WHY in lines and "until" in lines


# ---- the watch


def at_work(watch, layout="degraded", left=3600.0, **more):
    note = {"layout": layout, "until": watch.now + left, "why": WHY}
    return lambda **how: seen(**{"layout": layout} | how) | {"planned": note} | more


def test_the_watch_leaves_a_planned_failover_alone_whatever_the_cable_does():
    watch = Watch()
    look_ = at_work(watch)
    for number in range(50):
        decision = watch.look(look_(dead=("vrack",) if number % 2 else ()), 60)
        assert (decision["do"], decision["code"]) == ("wait", "watch-planned")
        assert WHY in decision["text"]


def test_a_time_that_was_brought_forward_is_noticed_within_a_minute():
    for left, due in ((9999.0, 60), (30.0, 30)):
        watch = Watch()
        assert watch.look(at_work(watch, left=left)())["again_in"] == due


def test_after_the_planned_end_the_usual_failback_rule_applies():
    for home, code in (("auto", "watch-home"), ("ask", "watch-home-ready")):
        watch = Watch()
        watch.policy["home"] = home
        look_ = at_work(watch, left=60)
        assert watch.code(look_()) == "watch-planned"
        assert watch.code(look_(), 60) == "watch-healing"
        assert watch.code(look_(), 599) == "watch-healing"
        assert watch.code(look_(dead=("vrack",)), 0) == "watch-healing", "a flap begins the time again"
        assert watch.code(look_(), 1) == "watch-healing"
        assert watch.code(look_(), 600) == code


def test_the_watch_forgets_a_failback_that_it_had_begun():
    watch = Watch()
    watch.state["goal"] = {"layout": "nominal", "kind": "home", "tries": 1, "next": 0.0}
    assert watch.code(at_work(watch)()) == "watch-planned" and watch.state["goal"] is None


def test_the_watch_brings_quorum_back_if_the_planned_layout_loses_its_only_network():
    watch = Watch()
    look_ = at_work(watch, "nominal")  # stands for any layout that is not the one to fail over to
    watch.home = "double"
    assert watch.code(look_()) == "watch-planned"
    assert watch.code(look_(dead=("vrack",)), 60) == "watch-second-look"
    assert watch.code(look_(dead=("vrack",)), 6) == "watch-failover"


def test_a_failover_layout_that_is_down_is_reported():
    watch = Watch()
    assert watch.code(at_work(watch)(dead=("vrack", "public"))) == "watch-nothing-left"
