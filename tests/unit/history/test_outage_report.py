"""The account of a run: out of the journal of the simulated cluster, and as pages."""

import html.parser
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pve_corosync.findings import CODES
from pve_corosync.history import journal, outage_report
from pve_corosync.messages import format_finding, format_message
from pve_corosync.plan import planner

from tests.support.builders.clusters import as_cluster
from tests.support.builders.journal_notes import HEAD, notes


def phase(title, begun, *deeds, result="done", **ended):
    """The lines of a phase after the links, whose clock starts anew; ``deeds`` are (text, from, to)."""
    rows = [{"event": "begun", "at": 0.0, "phase": title, "layout": "degraded"}]
    for number, (text, start, end) in enumerate(deeds, 1):
        row = {"number": number, "text": text, "ok": True, "seconds": end - start, "nodes": {"pve1": "ok"}}
        rows.append({"event": f"{text} ended", "at": end} | row)
    last = max([end for _text, _start, end in deeds], default=0.0)
    end = {"result": result, "summary": f"{title}: {result}", "codes": []} | ended
    rows.append({"event": "ended", "at": last} | end)
    return [HEAD | {"time": begun + row["at"]} | row for row in rows]


def orchestrated(*more, codes=("link-dead",), **last):
    """The journal of a whole failover: 143 s, of which no phase takes half."""
    end = {"codes": list(codes)} | last
    return [
        *notes(),
        *phase("primary network", 1040.0, ("names to public", 1.0, 2.0), ("restart pve-cluster", 2.0, 5.5)),
        *phase("replication", 1080.0, ("replication jobs", 0.7, 61.0)),
        *more,
        *phase("exit checklist", 1142.0, ("ask", 0.0, 1.0), **({"result": "true"} | end)),
    ]


@pytest.fixture(scope="module")
def failover():
    return outage_report.Account(notes())


def test_the_report_of_a_failover_has_the_findings_and_the_steps(failover):
    assert (failover.runs, failover.cluster, failover.layout) == (["20261126"], "prod", "degraded")
    assert (failover.result, failover.ok, failover.by) == ("reached", True, "root")
    (links,) = failover.phases
    assert len(failover.deeds) == 5 and links.title == "links"
    assert all(deed.ok and deed.ended >= deed.begun for deed in failover.deeds)
    assert failover.found and failover.links == {"0": "public", "1": "vrack"}
    about = {"link": 1, "network": "vrack", "pairs": "pve1 and pve2"}
    assert failover.open[0] == "{1}. Why: {0}".format(*format_finding("link-dead", "", about))
    assert all(item["ok"] for item in failover.checklist) and failover.checklist
    assert "ring1_addr" in failover.diffs["pve1"]


def test_every_phase_stands_in_the_time_of_the_whole_run():
    report = outage_report.Account(orchestrated())
    assert [part.title for part in report.phases] == [
        "links",
        "primary network",
        "replication",
        "exit checklist",
    ]
    begun = [deed.begun for deed in report.deeds]
    assert begun == sorted(begun) and report.length == 143.0
    jobs = report.deeds[-2]
    assert (jobs.begun, jobs.ended) == (80.7, 141.0)
    page = outage_report.markdown(report)
    assert page.index("names to public") > page.index(
        format_message("step/add-quick", link=0, network="public")
    )
    assert "2 min 23 s" in page


def test_a_clock_that_is_set_back_in_the_run_reorders_no_phase():
    rows = [*notes(), *phase("services", 900.0, ("look again", 0.0, 2.0))]
    report = outage_report.Account(rows)
    assert report.phases[1].begun >= report.phases[0].ended and report.length == report.phases[1].ended


def test_a_complete_failover_is_a_success_and_names_what_is_left():
    report = outage_report.Account(orchestrated())
    assert (report.result, report.ok) == ("reached", True)
    assert report.open == [CODES["link-dead"]["title"]]
    page = outage_report.html(report)
    assert 'class="head good"' in page and "bad" not in re.sub("<style>.*?</style>", "", page, flags=re.S)
    assert "link-dead" not in page


def test_final_findings_are_shown_with_their_remedies():
    item = {
        "severity": "warning",
        "code": "link-dead",
        "text": "link 1 (vrack) is dead",
        "remedy": "repair it",
    }
    info = item | {"severity": "info", "text": "nothing to do"}
    report = outage_report.Account(orchestrated(findings=[item, info]))
    assert report.open == ["repair it. Why: link 1 (vrack) is dead"]


def test_informational_and_repeated_codes_are_not_open():
    codes = ["link-dead", "link-dead", "network-dead", "a-code-of-tomorrow"]
    report = outage_report.Account(orchestrated(codes=codes))
    assert len(report.open) == 1


def test_a_failed_phase_fails_the_report_although_the_last_one_succeeded():
    text = {"severity": "error", "code": "phase-failed", "text": "pve2: no answer", "remedy": "type it again"}
    broken = phase("services", 1141.0, result="failed", findings=[text], codes=["phase-failed"])
    report = outage_report.Account(orchestrated(*broken, codes=()))
    assert (report.result, report.ok) == ("failed", False)
    assert report.open == ["type it again. Why: pve2: no answer"]
    assert 'class="head bad"' in outage_report.html(report)


def test_each_node_was_without_quorum_until_it_saw_it_again(failover):
    first = failover.deeds[0]
    for node in ("pve1", "pve2"):
        spans = failover.lanes[node]["quorum"]
        assert [state for *_, state in spans] == [False, True]
        assert spans[0][0] == 0.0 and first.begun <= spans[0][1] <= first.ended
        assert failover.without(node, "quorum") == spans[0][1]
        assert failover.from_before(node, "quorum") and failover.from_before(node, "/etc/pve")


def test_a_file_system_that_only_looked_writable_counts_from_the_write_that_proved_it():
    rows = notes()
    for row in rows:
        for outcome in (row.get("outcomes") or {}).values():
            outcome["seen"] |= {"quorate": True, "writable": True}
            outcome["seconds"] = {"quorate": 0.1} | ({"writable": 0.2} if row["number"] > 1 else {})
            outcome["delivery_s"] = 0.05
    report = outage_report.Account(rows)
    second = report.deeds[1]
    assert report.without("pve1", "/etc/pve") == round(second.begun + 0.25, 2)
    assert report.without("pve1", "quorum") == round(report.deeds[0].begun + 0.15, 2)


def test_a_planned_move_was_never_without_quorum():
    report = outage_report.Account(notes(dead=()))
    for node in ("pve1", "pve2"):
        assert report.without(node, "quorum") == report.without(node, "/etc/pve") == 0.0
        assert not report.from_before(node, "quorum")


def test_quorum_that_was_lost_during_the_run_is_in_the_report():
    report = outage_report.Account(notes(dead=(), loses={("pve1", 2): 0.2}))
    assert report.without("pve1", "quorum") == pytest.approx(0.2) and report.without("pve2", "quorum") == 0


def test_a_killed_run_is_reported_as_killed():
    rows = notes()
    rows = rows[: [row["event"] for row in rows].index("step 1 begun") + 1]
    report = outage_report.Account(rows)
    assert (report.result, report.ok) == ("broken off", False) and report.deeds[-1].ended is None
    assert "not known" in outage_report.markdown(report) and "broken off" in outage_report.html(report)
    at_work = outage_report.Account(rows, journal.summarize_run(rows, False))
    assert (at_work.result, at_work.ok) == ("under way", None)


def test_a_step_that_came_late_counts_as_done():
    rows = notes()
    place = next(n for n, row in enumerate(rows) if row["event"] == "step 2 ended")
    late = rows[place] | {"event": "step 2 is done after all"}
    rows[place] |= {"ok": False, "nodes": {"pve1": "ok", "pve2": "no answer"}}
    rows.insert(place + 1, {key: late[key] for key in (*HEAD, "time", "at", "event", "outcomes")})
    deed = outage_report.Account(rows).deeds[1]
    assert deed.ok and deed.nodes == {"pve1": "ok", "pve2": "ok"}


def test_a_journal_of_the_first_release_gives_a_correct_report():
    """It had no state, no diffs, no findings; its nodes told no seconds but those of the quorum."""
    rows = notes()
    for row in rows:
        for key in ("state", "diffs", "findings", "origin", "tag"):
            row.pop(key, None)
        for outcome in (row.get("outcomes") or {}).values():
            outcome["seconds"] = {"quorate": 0.1}
            outcome.pop("delivery_s", None)
        if row["event"] == "ended":
            row["seconds"]["quorate"] = 3.1
            row["codes"] = ["link-dead", "link-dead"]
    report = outage_report.Account(rows)
    first = report.deeds[0]
    assert report.ok and report.open == [CODES["link-dead"]["title"]]
    assert report.from_before("pve1", "quorum")
    assert report.without("pve1", "quorum") == round(first.begun + 0.1, 2)
    assert report.without("pve1", "/etc/pve") == first.ended
    planned = [row | {"partitions": [["pve1", "pve2"]]} if "partitions" in row else row for row in rows]
    assert outage_report.Account(planned).lanes["pve1"]["quorum"][0][2] is None, (
        "nobody looked before the first step"
    )
    assert outage_report.html(report) and outage_report.markdown(report)


def test_the_report_of_a_rebuild_has_its_steps():
    begun = HEAD | {"event": "begun", "time": 5.0, "at": 0.0, "layout": "nominal", "rebuild": "pve2"}
    text = "take pve2 out of the cluster"
    row = {"number": 1, "text": text, "ok": True, "seconds": 2.0, "nodes": {"pve1": "ok"}}
    end = HEAD | {"event": "ended", "time": 9.0, "at": 4.0, "result": "rebuilt", "summary": "x", "codes": []}
    for line in ({"event": text} | row, {"event": text}):  # the second one as 4a41133 wrote it
        report = outage_report.Account([begun, HEAD | {"time": 8.0, "at": 3.0} | line, end])
        (deed,) = report.deeds
        assert (deed.text, deed.ended, deed.ok) == (text, 3.0, True) and report.ok
        assert report.phases[0].title == "rebuild of pve2"


@pytest.mark.parametrize(
    ("work", "title"),
    [({"reboot": "pve1,pve2"}, "reboot of pve1,pve2"), ({"phase": journal.DEVICE_PHASE}, "quorum device")],
)
def test_work_on_members_is_no_move_to_a_layout(work, title):
    report = outage_report.Account(
        [HEAD | {"event": "begun", "time": 5.0, "at": 0.0, "layout": "nominal"} | work]
    )
    assert (report.title, report.phases[0].title) == (f"Cluster prod: {title}", title)


@pytest.mark.parametrize(
    ("samples", "end", "expected"),
    [
        ([], 3.0, []),
        ([(1.0, False)], 3.0, [(0.0, 3.0, False)]),
        ([(1.0, False), (2.0, True)], 3.0, [(0.0, 2.0, False), (2.0, 3.0, True)]),
        ([(1.0, True), (2.0, True)], 3.0, [(0.0, 3.0, True)]),
        (
            [(1.0, True), (2.0, None), (2.5, False)],
            3.0,
            [(0.0, 2.0, True), (2.0, 2.5, None), (2.5, 3.0, False)],
        ),
    ],
)
def test_a_state_lasts_until_another_one_is_seen(samples, end, expected):
    assert outage_report.spans(samples, end) == expected


class Page(html.parser.HTMLParser):
    """Collects the tags and their attributes."""

    def __init__(self, text):
        super().__init__()
        self.tags, self.open = [], []
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        self.tags.append((tag, dict(attrs)))
        if tag not in ("meta",):
            self.open.append(tag)

    def handle_endtag(self, tag):
        assert self.open.pop() == tag


def test_the_page_needs_nothing_from_outside(failover):
    page = outage_report.html(failover)
    parsed = Page(page)
    assert parsed.open == []
    assert not {"script", "link", "img", "iframe", "object"} & {tag for tag, _ in parsed.tags}
    assert not re.search(r"https?:|url\(|@import", page)
    assert "<svg" in page and "print" in page


NASTY = st.text(alphabet=st.sampled_from("<>&\"'|`*_[]()#\\\n\r~ ab"), max_size=30)


@given(NASTY, NASTY, NASTY)
def test_everything_is_escaped(text, node, diff):
    rows = [
        {"event": "begun", "time": 1.0, "at": 0.0, "jid": "1", "cluster": text, "layout": text, "user": text},
        {
            "event": "planned",
            "time": 1.0,
            "at": 0.5,
            "findings": [{"severity": "error", "text": text, "code": text}],
            "diffs": {node: diff},
            "state": [{"node": node, "quorate": False, "writable": None}],
        },
        {"event": "step 1 begun", "time": 1.0, "at": 1.0, "text": text, "act": "local"},
        {"event": "step 1 ended", "time": 2.0, "at": 2.0, "ok": False, "nodes": {node: text}, "outcomes": {}},
        {
            "event": "verified",
            "time": 2.0,
            "at": 2.0,
            "items": [{"item": text, "ok": False, "seen": text, "expected": text}],
        },
        {"event": "ended", "time": 3.0, "at": 3.0, "result": "failed", "summary": text, "codes": [text]},
    ]
    report = outage_report.Account(rows)
    page = Page(outage_report.html(report))
    allowed = {"html", "head", "meta", "title", "style", "body", "h1", "h2", "p", "svg", "rect", "text"}
    assert {tag for tag, _ in page.tags} <= allowed | {"table", "tr", "th", "td", "pre", "ul", "li"}
    for line in re.sub(r"~~~+diff.*?~~~+\n", "", outage_report.markdown(report), flags=re.S).splitlines():
        assert not line.startswith("|") or line.endswith("|")


def test_a_secret_key_is_in_no_diff():
    old = "totem {\n  version: 2\n  key: c2VjcmV0\n}\n"
    new = old.replace("c2VjcmV0", "bmV3")
    text = planner.diffs(new, as_cluster({"nodes": {"pve1": {"local": {"text": old}}}}))["pve1"]
    assert "key: secret" in text and "c2VjcmV0" not in text and "bmV3" not in text


def later(jid, lines):
    """The same lines as those of a later run."""
    return [line | {"jid": str(jid), "time": line["time"] + 200 * jid} for line in lines]


def account_of(*runs):
    """The account of several runs for one outage, as ``corosync.report`` makes it."""
    return outage_report.Account(
        [line for lines in runs for line in lines], journal.summarize_run(runs[-1], True)
    )


def failed_failover():
    why = {"severity": "error", "text": "pve2 has no certificate", "remedy": "renew it"}
    lines = orchestrated(*phase("certificates", 1141.5, result="failed", findings=[why]), result="not true")
    item = {"item": "certificates", "ok": False, "seen": "pve2: missing", "expected": "one each"}
    return [*lines[:-1], lines[-1] | {"event": "verified", "items": [item]}, lines[-1]]


def test_a_failure_stays_open_after_a_run_that_did_not_repair_it():
    report = account_of(failed_failover(), later(1, notes()))
    assert report.ok is False and "**Not done: certificates: " in outage_report.markdown(report)
    assert [item["item"] for item in report.checklist if not item["ok"]] == ["certificates"]
    assert {"certificates: pve2: missing; expected: one each", "renew it. Why: pve2 has no certificate"} < {
        *report.open
    }


def test_a_phase_without_an_end_stays_open_too():
    broken_off = [*notes(), *phase("primary network", 1040.0)[:-1]]
    report = account_of(broken_off, later(1, notes()))
    assert (report.ok, report.summary) == (False, "primary network: broken off")


def test_a_failure_is_closed_by_the_run_that_does_that_phase_and_check_well():
    lines = orchestrated(*phase("certificates", 1141.5))
    item = {"item": "certificates", "ok": True, "seen": "ok", "expected": "one each"}
    repaired = [*lines[:-1], lines[-1] | {"event": "verified", "items": [item]}, lines[-1]]
    report = account_of(failed_failover(), later(1, notes()), later(2, repaired))
    assert report.ok and not any("certificate" in text for text in report.open)


def test_seconds_that_round_up_to_a_minute_are_carried_over():
    report = outage_report.Account(notes())
    report.length = 119.7
    assert "took 2 min 0 s" in outage_report.markdown(report)
