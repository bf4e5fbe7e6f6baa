"""``corosync.metrics`` through Salt's loader: the text, and the file for the textfile collector."""

import json
import os
import threading

import pytest
from pve_corosync.cluster import writes
from pve_corosync.node import etc_pve, etc_pve_client, hung_requests, subprocesses
from pve_corosync.node.processes import Process
from salt.exceptions import CommandExecutionError

from tests.support.fakes._corosync_world import Node
from tests.support.fakes._pve_world import REPO
from tests.support.fakes.fake_proc import add_process
from tests.support.salt_loaders import build_minion_opts, load_minion

pytestmark = pytest.mark.releases

PROM = "/var/lib/prometheus/node-exporter/corosync.prom"


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    return Node(tmp_path, monkeypatch)


def test_the_text_has_the_node_and_its_last_run(node):
    text = node.salt["corosync.metrics"]()
    assert "pve_corosync_quorate 1\n" in text and text.endswith("# EOF\n")
    assert 'pve_corosync_link_pings{peer="pve2",link="0"} 400\n' in text
    assert "pve_corosync_retransmits 0\n" in text and "last_run" not in text
    assert "pve_corosync_orphaned_imports 0\n" in text
    for number, ok in ((1, True), (2, False)):
        path = node.file(f"var/lib/pve-corosync/outcomes/2026-{number}.json", json.dumps({"ok": ok}))
        os.utime(path, (1000 + number, 1000 + number))
    text = node.salt["corosync.metrics"]()
    assert "pve_corosync_last_run_ok 0\n" in text and "pve_corosync_last_run_time_seconds 1002\n" in text


def test_a_damaged_outcome_costs_only_the_metrics_of_the_last_run(node):
    node.file("var/lib/pve-corosync/outcomes/2026-1.json", "{")
    text = node.salt["corosync.metrics"]()
    assert "pve_corosync_quorate 1\n" in text and "last_run" not in text


def test_a_node_that_votes_but_cannot_write(node, monkeypatch):
    monkeypatch.setattr(writes, "HANGING_S", 2.5)
    node.file("etc/pve/priv/known_hosts", "")
    refusing = node.refuse_writes(monkeypatch)
    text = node.salt["corosync.metrics"]()
    assert "pve_corosync_quorate 1\n" in text and "pve_corosync_writable 0\n" in text
    refusing.unlink()
    assert "pve_corosync_writable 1\n" in node.salt["corosync.metrics"]()


def test_a_refusal_that_passes_is_no_fault(node, monkeypatch):
    node.file("etc/pve/priv/known_hosts", "")
    threading.Timer(1.0, node.refuse_writes(monkeypatch).unlink).start()
    assert node.salt["corosync.time_write"]() == {"write_hangs": False}


@pytest.fixture
def started_writes(monkeypatch):
    """The test writes that were started."""
    started = []
    monkeypatch.setattr(writes, "HANGING_S", 0.1)
    monkeypatch.setattr(etc_pve_client, "write_samples", lambda *arguments: started.append(arguments))
    return started


def test_no_write_is_added_to_many_that_hang(node, started_writes):
    for pid in range(hung_requests.MAX_HUNG):
        add_process(node.root, pid + 100, etc_pve.command())
    assert "pve_corosync_writable 0\n" in node.salt["corosync.metrics"]()
    answer = node.salt["corosync.time_write"]()
    assert answer["write_hangs"] and answer.keys() >= {"is_resending", "write_pings", "io_pressure"}
    assert not started_writes


def test_many_requests_that_have_just_begun_are_no_sign_that_writes_hang(node, started_writes, monkeypatch):
    """The exit checklist makes its requests side by side, and some for each peer."""
    monkeypatch.setattr(Process, "age", 0.05)
    for pid in range(hung_requests.MAX_HUNG):
        add_process(node.root, pid + 100, etc_pve.command())
    assert node.salt["corosync.time_write"]() == {"write_hangs": False} and started_writes


@pytest.mark.parametrize(
    ("function", "hung", "reads"),
    [
        ("metrics", "readers", False),
        ("watch_facts", "readers", False),
        ("fleet_facts", "readers", False),
        ("watch_facts", "writers", True),
        ("facts", "readers", True),
    ],
)
def test_only_a_periodic_read_is_left_out_while_many_reads_hang(node, monkeypatch, function, hung, reads):
    started = []
    run = subprocesses.run

    def note_and_run(argv, *args, **options):
        if "etc_pve" in str(argv) or "/etc/pve" in str(argv):
            started.append(argv)
        return run(argv, *args, **options)

    monkeypatch.setattr(subprocesses, "run", note_and_run)
    node.salt["corosync.facts"]()
    for pid in range(hung_requests.MAX_HUNG):
        add_process(node.root, pid + 100, started[0] if hung == "readers" else etc_pve.command())
    started.clear()
    node.salt[f"corosync.{function}"]()
    assert bool(started) == reads


def test_a_look_of_the_watch_is_in_the_metrics_of_the_node(pair):
    pair.pillar["watch"] = {}
    text = pair.call("corosync.metrics")
    assert "pve_corosync_watch_armed 0\n" in text and "watch_looked" not in text
    pair.call("corosync.watch_facts")
    assert "pve_corosync_watch_looked_time_seconds 1" in pair.call("corosync.metrics")


def test_the_metrics_say_whether_the_watch_could_act(pair):
    pair.pillar["watch"] = {"failover": "degraded"}
    for is_blocked in (True, False):
        pair.call("corosync.note_watch", is_blocked)
        assert pair.call("corosync.watch_facts")["facts"]["watch_blocked"] is is_blocked
        assert f"pve_corosync_watch_blocked {is_blocked:d}\n" in pair.call("corosync.metrics")


def test_the_file_is_replaced_as_a_whole_and_readable_for_the_exporter(node):
    target = node.root / PROM.lstrip("/")
    target.parent.mkdir(parents=True)
    assert node.salt["corosync.metrics"](PROM) == PROM
    assert "pve_corosync_running 1\n" in target.read_text()
    assert target.stat().st_mode & 0o777 == 0o644 and os.listdir(target.parent) == ["corosync.prom"]


def test_a_folder_that_is_not_there_is_named(node):
    with pytest.raises(CommandExecutionError, match="prometheus-node-exporter installed"):
        node.salt["corosync.metrics"](PROM)


def test_what_else_keeps_the_file_from_being_written_is_told_alone(node):
    """A full disk is no exporter that is missing."""
    (node.root / PROM.lstrip("/")).mkdir(parents=True)
    with pytest.raises(CommandExecutionError, match="corosync.prom: Is a directory$"):
        node.salt["corosync.metrics"](PROM)


def stated(tmp_path, pillar, written=None):
    """Return what the state does as ``{(function, name)}``; written: the file that the job writes now."""
    jobs = {"pve-corosync-metrics": {"args": [written]}} if written else {}
    modules = load_minion(build_minion_opts(tmp_path / "root", pillar=pillar)).modules
    modules["schedule.list"] = lambda return_yaml: jobs
    rows = modules.slsutil.renderer(str(REPO / "states/corosync/metrics.sls"))
    named = [(key, fun, args) for key, row in rows.items() for fun, args in row.items()]
    return {(fun, next((a["name"] for a in args if "name" in a), key)) for key, fun, args in named}


def test_a_file_that_is_written_no_more_is_taken_away(tmp_path):
    """The exporter would tell for ever what it said last, and next to a new file each series twice."""
    job = ("schedule.present", "pve-corosync-metrics")
    folder = ("file.directory", os.path.dirname(PROM))
    assert stated(tmp_path, {}) == stated(tmp_path, {}, PROM) == {folder, job}
    assert stated(tmp_path, {}, "/old.prom") == {folder, job, ("file.absent", "/old.prom")}
    off = {"corosync_metrics": False}
    gone = ("schedule.absent", "pve-corosync-metrics")
    assert stated(tmp_path, off, PROM) == {gone, ("file.absent", PROM)}
    assert stated(tmp_path, off) == {gone}
