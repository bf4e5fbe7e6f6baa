"""run.failover: all phases as one run, and what an operator sees of them, on the model of a cluster."""

import copy

import pytest
from pve_corosync import render
from pve_corosync.history import journal, outage_report
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.render import wrapping
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run import failover
from pve_corosync.run.apply import apply
from pve_corosync.run.forecast import preview_failover
from pve_corosync.run.progress_backend import ProgressBackend

from tests.support import golden
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import NODES, cluster, pillar

AGAIN = "salt-run corosync.failover"
THREE = ("pve1", "pve2", "pve3")
UNDER_WAY = format_message("phase-under-way")


def run(backend, **how):
    """Return the report, and the lines that an operator saw meanwhile; Salt took 2 s to start."""
    written = []
    screen = ProgressScreen(written.append, lambda: 2.0 + backend.clock)
    report = failover.FailoverRun(backend.request, backend, screen, AGAIN, **how).run_all()
    return {"do": "failover"} | report, "".join(written).splitlines()


def renewing():
    """A cluster in an outage, with ``certificates: renew``."""
    backend = cluster()
    backend.request = build_request(load_config(pillar() | {"certificates": "renew"}), "degraded")
    return backend


def titles(lines):
    """What the lines are about, without their seconds."""
    return [line[8:].partition(":")[0] for line in lines if line[:8].strip()]


BACK = [format_message("quorum-back"), format_message("writes-back")]
PHASES = ["primary network", "certificates", "services", "replication", "exit checklist"]


def test_each_phase_is_a_line_and_quorum_is_announced_when_it_is_back():
    backend = cluster()
    report, lines = run(backend, by="root")
    assert (report["result"], report["retcode"]) == ("reached", 0), report
    assert titles(lines) == ["links to degraded", *BACK, *PHASES]
    seconds = [float(line.partition(" s  ")[0]) for line in lines if line[:8].strip()]
    assert seconds == sorted(seconds) and seconds[0] == 2.0, "they count from Enter"
    assert 2.0 < report["seconds"]["quorum"] < report["seconds"]["total"] == 2.0 + backend.clock


def test_the_screen_ends_with_where_the_cluster_is_and_fits_a_terminal():
    report, lines = run(cluster())
    shown = render.format_report(report)
    assert report["verdict"]["kind"] == "dead-link" and report["verdict"]["text"].startswith(shown[0])
    assert "link-dead" not in "\n".join(shown), "the first sentence has said it"
    assert lines[-1] == "" and max(map(len, lines + shown)) <= wrapping.WIDTH
    height = 2 * 25 if golden.OTHER else 25  # only the real words must fit a terminal
    assert 15 <= len(lines) + len(shown) <= height


def test_a_failback_that_keeps_quorum_announces_none():
    report, lines = run(cluster("nominal", dead=(), links={0: "public", 1: "vrack"}))
    assert titles(lines) == ["links to nominal", *PHASES[:-1], "backup link", PHASES[-1]]
    assert report["verdict"]["kind"] == "healthy" and "quorum" not in report["seconds"]


def test_replication_that_is_pinned_to_the_failed_network_follows_failover_and_failback():
    pinned = "migration: insecure,network=10.66.0.0/24\nreplication: secure,network=10.66.0.0/24\n"
    backend = cluster()
    backend.datacenter_cfg = pinned
    planned = preview_failover(backend.request, backend)
    assert "datacenter-network-elsewhere" in [item["code"] for item in planned["findings"]]
    report, lines = run(backend)
    assert report["retcode"] == 0 and "10.66.0.0/24" in " ".join(lines)
    assert backend.datacenter_cfg == "migration: secure\nreplication: secure\n"
    assert "datacenter-network-elsewhere" not in [item["code"] for item in report["findings"]], "it is done"
    home = cluster("nominal", dead=(), links={0: "public", 1: "vrack"})
    home.datacenter_cfg, home.replaced = backend.datacenter_cfg, backend.replaced
    assert run(home)[0]["retcode"] == 0 and home.datacenter_cfg == pinned


def test_quorum_that_is_lost_in_the_run_is_announced_too():
    backend = cluster("nominal", dead=(), links={0: "public", 1: "vrack"})
    backend.loses["pve1", 1] = 1.3
    assert BACK[0] in titles(run(backend)[1])


def test_nothing_follows_links_that_failed():
    backend = cluster()
    backend.fails["pve2", 1] = "corosync refused version 6"
    report, lines = run(backend)
    assert (report["result"], report["retcode"], report["failed"]) == ("failed", 1, "links")
    assert titles(lines)[-1] == "links to degraded"
    assert format_message("stopped-in-step", number=1, count=5) in lines[-2]
    shown = render.format_report(report)
    assert shown[0].startswith(f"prod, links: {report['summary']}.") and shown[1] == f"  {AGAIN}"
    assert "pve2: corosync refused version 6" in " ".join(" ".join(shown).split())


def test_nothing_follows_a_primary_network_that_failed():
    backend = cluster()
    backend.returns["pve_node.names", "pve2"] = "disk full"
    report, lines = run(backend)
    assert (report["result"], report["failed"]) == ("failed", "primary network"), "the links were moved"
    assert titles(lines)[-1] == "primary network"
    assert f"  {AGAIN}" in render.format_report(report)


def test_certificates_that_failed_stop_neither_replication_nor_the_checklist():
    backend = renewing()
    backend.returns = {("pve_certs.update", name): "disk full" for name in NODES}
    report, lines = run(backend)
    assert (report["retcode"], report["failed"]) == (1, "certificates")
    assert titles(lines)[-5:] == PHASES
    assert [row["phase"] for row in report["phases"] if row["retcode"]] == ["certificates", "exit checklist"]


def test_a_node_without_etc_pve_is_named_and_blocks_no_later_phase():
    """Its pve-cluster is dead: someone has stopped it, or it does not start."""
    backend = cluster(nodes=THREE)
    backend.sim.daemons["pve3"].mounted = False
    report, lines = run(backend)
    assert titles(lines) == ["links to degraded", *BACK, *PHASES]
    assert [row["phase"] for row in report["phases"] if row["retcode"]] == ["exit checklist"]
    public = {name: simulation.address("public", n) for n, name in enumerate(THREE, 1)}
    assert backend.sim.daemons["pve3"].hosts == public, "what its start will publish"
    assert {name: backend.published()[name] for name in NODES} == {name: public[name] for name in NODES}
    shown = render.format_report(report)
    at = shown.index("  salt pve3.site.example service.start pve-cluster")
    assert " ".join(shown[:at]) == format_message("read-only/off", cluster="prod", nodes=["pve3"])
    assert shown[at + 1 : at + 3] == ["Then go on:", f"  {AGAIN}"]
    assert [row["item"] for row in report["checklist"] if not row["ok"]] == ["cluster file system"]
    version = {name: daemon.version for name, daemon in backend.sim.daemons.items()}
    assert run(backend)[0]["failed"] == "exit checklist", "nothing more can be done now"
    # started, it takes the file of the others, and publishes what its name leads to
    started = backend.sim.daemons["pve3"]
    started.mounted, started.cluster = True, backend.sim.daemons["pve1"].cluster
    started.published = started.hosts["pve3"]
    report, _lines = run(backend)
    assert (report["result"], report["retcode"]) == ("already", 0), "its certificate is kept"
    assert version == {name: daemon.version for name, daemon in backend.sim.daemons.items()}


def test_a_layout_that_cannot_be_reached_is_refused():
    backend = cluster("nominal", links={0: "public", 1: "vrack"})
    report, _lines = run(backend)
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert not any(call[0] == "corosync.step" for call in backend.calls)
    assert "ERROR goal-cannot-carry" in "\n".join(render.format_report(report))


def test_a_run_is_one_journal_and_one_report():
    backend = cluster()
    run(backend, by="root")
    lines = [row | {"time": 1000.0 + n, "jid": "1", "cluster": "prod"} for n, row in enumerate(backend.notes)]
    assert lines[0]["command"] == AGAIN and lines[0]["by"] == "root"
    past = journal.summarize_run(lines, has_ended=True)
    assert past["result"] == "reached" and [row["phase"] for row in past["phases"]] == ["links", *PHASES]
    begun = [row["at"] for row in lines if row["event"] == "begun"]
    assert max(begun) < 1, "each phase counts its own seconds, as in an orchestration"
    page = outage_report.Account(lines, past)
    assert [phase.title for phase in page.phases] == ["links", *PHASES] and page.ok is True


def test_a_second_run_changes_nothing():
    backend = cluster()
    run(backend)
    version = {name: daemon.version for name, daemon in backend.sim.daemons.items()}
    report, lines = run(backend)
    assert (report["result"], report["retcode"]) == ("already", 0)
    assert version == {name: daemon.version for name, daemon in backend.sim.daemons.items()}


def test_a_result_stands_beside_the_time_at_which_its_phase_ended():
    backend = renewing()
    backend.takes["pve_certs.update"] = 15.0
    report, lines = run(backend)
    seconds = dict(zip(titles(lines), (int(line[:4]) for line in lines if line[:8].strip())))
    assert seconds["certificates"] >= seconds["primary network"] + 15
    assert seconds["exit checklist"] == round(report["seconds"]["total"])


def test_the_return_of_quorum_has_one_time_and_the_links_count_from_enter():
    report, lines = run(cluster(dead={"vrack"}))
    (line,) = [line for line in lines if BACK[0] in line]
    # a second number would be read as the length of the outage
    assert [word for word in line.split() if word.isdigit()] == [f"{report['seconds']['quorum']:.0f}"]
    links = report["phases"][0]
    words = [format_message("reached/all", s=2.0 + links["seconds"])]
    assert links["summary"] == format_message("reached", words=words)


def test_a_later_link_change_shows_its_own_time():
    backend = cluster("nominal", dead=(), links={0: "public", 1: "vrack"})
    backend.takes["corosync.refresh_services"] = 80
    ended = []
    screen = ProgressScreen(lambda text: None, lambda: 2.0 + backend.clock)
    screen.end_phase = lambda report: ended.append(dict(report))
    failover.FailoverRun(backend.request, backend, screen, AGAIN).run_all()
    removal = [report for report in ended if report["result"] == "reached"][-1]
    assert removal["seconds"]["total"] < 10 < backend.clock
    assert format_message("reached/all", s=removal["seconds"]["total"]) in removal["summary"]


def test_a_run_reports_as_changed_what_it_changed():
    """The links are in place already, and the cluster has no datacenter.cfg."""
    backend = cluster()
    apply(backend.request, backend)
    report, _lines = run(backend)
    changed = {row["phase"]: row["changed"] for row in report["phases"]}
    assert report["result"] == "reached" and changed["links"] == []
    names = format_message("names-to", network="public")
    assert changed["primary network"] == [names, format_message("publish")]
    assert (changed["certificates"], changed["services"]) == ([], [format_message("reload-services")])


def test_a_terminal_shows_the_running_phase_until_its_result_covers_it():
    written = []
    screen = ProgressScreen(written.append, iter([3, 9]).__next__, is_terminal=True)
    screen.begin_phase("services")
    screen.end_phase({"result": "done", "retcode": 0, "summary": "ok"})
    assert written == ["   3 s  services:\r", "   9 s  services: ok\n"]


def test_a_slow_phase_shows_what_it_waits_for():
    written = []
    clock = iter(range(11, 200, 11))
    screen = ProgressScreen(written.append, lambda: next(clock))
    backend = ProgressBackend(cluster(), screen)
    screen.begin_phase("links")
    backend.report_progress("  no answer yet: pve2")
    backend.report_progress("  still at work: pve2")
    backend.write_journal("ended", result="reached")
    backend.report_progress("reached and verified")
    assert "".join(written).splitlines() == [f"  33 s  links: {UNDER_WAY}", "  44 s  still at work: pve2"]


@pytest.mark.parametrize("works", [True, False])
def test_a_slow_phase_still_shows_its_result(works):
    backend = renewing()
    backend.settings = backend.settings | {"phase_timeout": 60}
    backend.takes["pve_certs.facts"] = 30.0
    if not works:
        backend.returns["pve_certs.facts", "pve1"] = "disk full"
    _report, lines = run(backend)
    at = titles(lines).index("certificates")
    shown = [line[8:] for line in lines if line[:8].strip()][at:]
    shown = shown[: shown.index(next(line for line in shown if line.startswith("services")))]
    result = (
        format_message("certificates/done", nodes=NODES)
        if works
        else f"FAILED: {format_message('certificates/failed')}"
    )
    assert shown[0] == f"certificates: {UNDER_WAY}" and shown[-1].startswith(
        f"certificates: {result[:30]}"
    ), shown


def test_slow_nodes_are_named_promptly_and_once_and_no_result_is_lost():
    backend = cluster()
    gather, slow = backend.gather, format_message("no-answer-yet/slow", nodes=["pve2"])
    backend.gather = lambda: backend.warn(slow) or gather()
    shown = [line[8:] for line in run(backend)[1]]
    assert shown[:2] == [f"links to degraded: {UNDER_WAY}", slow] and shown.count(slow) == 1
    assert shown[2].startswith("links to degraded: 5 steps")


def test_no_phase_changes_the_request():
    """Each one fits it to the cluster that it sees: here without a node that has no /etc/pve."""
    backend = cluster(nodes=THREE)
    backend.sim.daemons["pve3"].mounted = False
    before = copy.deepcopy(vars(backend.request))
    run(backend)
    assert vars(backend.request) == before


def test_a_test_run_lists_every_phase():
    backend = renewing()
    backend.datacenter_cfg = "migration: secure,network=10.66.0.0/24\n"
    backend.jobs["pve1"] = {"100-0": {"enabled": True, "target": "pve2"}}
    backend.foreign = {"pve2"}
    report = preview_failover(backend.request, backend)
    assert [*report["changes"]["later"]] == PHASES and backend.notes == []
    shown = " ".join(" ".join(render.format_report(report)).split())
    for text in (
        format_message("forecast/hosts", network="public", nodes=NODES),
        format_message("forecast/publish", nodes=NODES),
        format_message("forecast/datacenter"),
        format_message("forecast/renew", nodes=["pve1"]),
        format_message("forecast/keep", nodes=["pve2"]),
        format_message("forecast/reload", nodes=NODES),
        format_message("forecast/reload-proxy", nodes=["pve1"]),
        format_message("forecast/jobs", jobs=["100-0"]),
    ):
        assert text in shown


def test_a_test_run_shows_the_next_thing_and_writes_nothing():
    backend = cluster()
    report = preview_failover(backend.request, backend)
    assert report["result"] == "test" and report["diffs"] and backend.notes == []
    run(backend)
    assert preview_failover(backend.request, backend)["result"] == "true", "nothing is open: the checklist"
    backend.sim.daemons["pve1"].hosts = backend.sim.daemons["pve2"].hosts = dict.fromkeys(NODES, "10.66.0.9")
    report = preview_failover(backend.request, backend)
    assert (report["result"], report["changes"]["hosts"]) == ("test", ["pve1", "pve2"])
