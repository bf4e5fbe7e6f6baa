"""The files of the runner ``corosync``, without a master: arguments, the account of a run, the checklist."""

import importlib.util
import json
import pathlib

import pytest
from pve_corosync import commands, render
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run import checks

from tests.support.builders.clusters import as_cluster
from tests.support.builders.journal_notes import notes
from tests.support.builders.plain_findings import finding
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import pillar

errors = pytest.importorskip("salt.exceptions")

REPO = pathlib.Path(__file__).resolve().parents[3]


def runner(name):
    """A file of the runner, as a module."""
    spec = importlib.util.spec_from_file_location(f"runner_{name}", REPO / "_runners" / f"{name}.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def test_an_unknown_argument_is_refused_with_the_known_ones():
    module = runner("corosync")
    module.__context__ = {}
    result = module.confirm(skp="pve3", __pub_jid="1", brief=False)
    assert result["retcode"] == module.__context__["retcode"] == 2
    (item,) = result["findings"]
    about = {"function": "corosync.confirm", "given": ["'skp'"], "allowed": ["cluster", "skip", "brief"]}
    assert item["text"] == format_message("argument-unknown", **about)
    assert module.confirm("prod", None, False, "more")["findings"][0]["code"] == "argument-unknown"


@pytest.fixture
def report(tmp_path):
    """``corosync.report`` of a master with one run."""
    module = runner("corosync_journal")
    module.__opts__, module.__context__ = {"cachedir": str(tmp_path)}, {}
    journal = tmp_path / "pve-corosync/prod/20261126.jsonl"
    journal.parent.mkdir(parents=True)
    journal.write_text("".join(json.dumps(row) + "\n" for row in notes()))
    return module.report


def test_the_report_is_shown_or_written_as_a_page(report, tmp_path):
    assert "Run 20261126." in report(None, None)["text"]
    page = tmp_path / "night.html"
    summary = report("20261126", str(page))
    assert (summary["result"], summary["run"], summary["retcode"]) == ("written", "20261126", 0)
    assert page.read_text().startswith("<!doctype html>") and "20261126" in page.read_text()


def test_the_runs_of_the_watch_in_one_outage_are_one_report(report, tmp_path):
    """It moves the links, and an orchestration does the rest: that one alone never saw the quorum lost."""
    folder = tmp_path / "pve-corosync/prod"
    links = notes()
    begun = {"jid": "20261127", "cluster": "prod", "layout": "degraded", "at": 0.0}
    rest = [
        begun | {"event": "begun", "time": links[-1]["time"] + 15},
        begun | {"event": "ended", "time": links[-1]["time"] + 18, "result": "already", "codes": []},
    ]
    (folder / "20261127.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rest))
    pages = {run: report(run)["text"] for run in ("20261126", "20261127", None)}
    assert len(set(pages.values())) == 1
    assert "Runs 20261126, 20261127." in pages[None] and "of the run, and for an unknown time" in pages[None]
    assert report("20261127")["run"] == "20261127"


@pytest.mark.parametrize(
    "run, out", [("nosuch", None), (None, "/nowhere/x.html"), (None, "x.pdf"), (None, "/proc/x.html")]
)
def test_an_unknown_run_or_an_unwritable_file_is_refused_with_a_remedy(report, run, out):
    summary = report(run, out)
    (item,) = summary["findings"]
    assert summary["retcode"] == 2
    assert item["code"] == "argument-bad" and item["remedy"]


CLI = {"fun": "corosync.pillar"}


@pytest.mark.parametrize("opts", [CLI | {"output": "txt"}, CLI, CLI | {"output": "json"}, {}], ids=str)
def test_a_refusal_is_not_saved_as_the_text_that_was_asked_for(opts, capsys):
    module = runner("corosync")
    module.__context__, module.__opts__ = {}, opts
    if opts.get("output") == "txt":
        with pytest.raises(errors.NotImplemented, match="^$"):
            module.pillar("pve*", timeout="soon")
    else:
        result = module.pillar("pve*", timeout="soon")
    if opts.get("fun") and opts.get("output") != "json":
        out, err = capsys.readouterr()
        assert err.startswith("corosync.pillar: no pillar\n\nERROR argument-bad: timeout='soon'") and not out
        assert opts.get("output") or result == {"data": {"retcode": 2}, "outputter": "corosync_table"}
    else:
        assert (result["outputter"], result["result"], result["retcode"]) == ("corosync_table", "refused", 2)


class Site:
    """Nodes that tell what the simulation has, and nothing more."""

    settings = {"exit_timeout": 1}

    def __init__(self, observed, findings=()):
        self.observed, self.findings = observed, list(findings)

    def gather_unlocked(self):
        return as_cluster(self.observed), self.findings

    def call_nodes(self, names, fun, kwarg, wait):
        return {}


def verified(observed, layout=None, findings=(), **how):
    report = {"do": "verify"} | checks.verify_layout(
        build_request(load_config(pillar()), layout, **how), Site(observed, findings)
    )
    return report, render.format_report(report)


def test_without_quorum_the_first_line_says_so_and_how_to_bring_it_back():
    report, lines = verified(simulation.Sim({0: "vrack"}, ("pve1", "pve2"), dead={"vrack"}).observed())
    assert (report["retcode"], report["verdict"]["kind"]) == (1, "no-quorum")
    cause = format_message("down", networks=["vrack"], nodes=["pve1", "pve2"])
    assert " ".join(lines).startswith(format_message("lost", cluster="prod", cause=cause))
    assert "  salt-run corosync.failover" in lines


def test_files_are_not_mentioned_if_no_node_answers():
    report, lines = verified({"nodes": {}, "silent": ["pve1", "pve2"]})
    text = "\n".join(lines)
    assert (report["retcode"], report["verdict"]["kind"]) == (1, "unreachable")
    assert " ".join(lines).startswith(format_message("unreachable", cluster="prod", nodes=["pve1", "pve2"]))
    assert "missing" not in text and "?     pve1, pve2 could not be asked: " in text


def test_on_another_layout_the_last_line_verifies_the_active_one():
    world = simulation.Sim({0: "public", 1: "vrack"}, ("pve1", "pve2")).observed()
    report, lines = verified(world)
    assert report["retcode"] == 1
    verify = "salt-run corosync.verify degraded"
    assert lines[-1] == format_message("next-other-layout", layout="degraded", command=verify)
    with commands.for_cluster("prod"):
        assert verified(world)[1][-1].endswith(" corosync.verify degraded cluster=prod")
    assert "active layout" not in "\n".join(verified(world, "degraded")[1])


def test_a_forced_finding_is_shown_and_does_not_fail_a_passed_checklist(monkeypatch):
    monkeypatch.setattr(checks.checklist, "passed", lambda items: True)
    world = simulation.Sim({0: "vrack"}, ("pve1", "pve2")).observed()
    other = [finding("code-differs", "pve2 has other code", data={"node": "pve2"})]
    report, lines = verified(world, findings=other)
    assert (report["retcode"], report["verdict"]["kind"]) == (1, "other-code")
    assert report["verdict"]["text"].startswith(lines[0])
    report, lines = verified(world, findings=other, force=["code-differs"])
    assert (report["retcode"], report["result"]) == (0, "true") and "verdict" not in report
    assert any("code-differs" in line for line in lines)


def test_many_runs_are_listed_once(tmp_path, monkeypatch):
    module = runner("corosync_journal")
    module.__opts__, module.__context__ = {"cachedir": str(tmp_path)}, {}
    for cluster, jid in (("a", 1), ("a", 2), ("b", 3), ("a", 4)):
        folder = tmp_path / "pve-corosync" / cluster
        folder.mkdir(parents=True, exist_ok=True)
        row = {"event": "begun", "jid": str(jid), "cluster": cluster, "time": 1e9}
        (folder / f"{jid}.jsonl").write_text(json.dumps(row) + "\n")
    listed, journals = [], module.cluster_store.list_journals
    monkeypatch.setattr(
        module.cluster_store, "list_journals", lambda folder: listed.append(folder) or journals(folder)
    )
    assert [run["jid"] for run in module.journal(last=3)["runs"]] == ["4", "3", "2"]
    assert len(listed) == 2
    assert module.journal("1")["runs"][0]["notes"] and module.journal("7")["retcode"] == 2
