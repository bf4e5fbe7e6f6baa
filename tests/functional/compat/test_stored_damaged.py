"""A damaged stored file ends nothing else, is kept, and is named with its backup."""

import pathlib
import shlex
import shutil
import subprocess

import pytest
from pve_corosync.adapters import cluster_store
from pve_corosync.cluster import response_schemas
from pve_corosync.node import data_network, files, last_pillar, services, stored_records
from salt.exceptions import CommandExecutionError

from tests.support.fakes._pve_world import REPO, put

pytestmark = pytest.mark.slow

LEFT_BY_FAILOVER = REPO / "tests/compat/stored/05c8d87c-node"
DAMAGED_NOTES = ['{"migration": {"lay', "", "[]", '{"migration": {"value": 1, "layout": "nominal"}}']


@pytest.fixture
def failed_over(pair):
    """A node as a failover of an earlier release left it, with the backup of its datacenter.cfg."""
    shutil.copytree(LEFT_BY_FAILOVER / "var", pair.one.root / "var", dirs_exist_ok=True)
    for name in (data_network.CONFIG, data_network.RECORD):
        put(pair.one.pve / name, (LEFT_BY_FAILOVER / "etc/pve" / name).read_text())
    (backup,) = pair.one.root.glob("var/lib/pve-corosync/backups/datacenter.cfg.*")
    return backup


def fail_back(pair):
    return pair.call("pve_node.data_network", "nominal", "nominal", [])


def test_a_failback_restores_the_file_from_the_note_of_an_earlier_release(pair, failed_over):
    assert fail_back(pair)["restored"] == ["10.66.0.0/24"]
    assert (pair.one.pve / data_network.CONFIG).read_bytes() == failed_over.read_bytes()


@pytest.mark.parametrize("text", DAMAGED_NOTES)
def test_a_failback_names_a_damaged_note_and_the_backup(pair, failed_over, text):
    put(pair.one.pve / data_network.RECORD, text)
    with pytest.raises(CommandExecutionError) as error:
        fail_back(pair)
    assert data_network.RECORD in str(error.value) and str(failed_over) in str(error.value)
    assert (pair.one.pve / data_network.RECORD).read_text() == text


def test_a_damaged_note_does_not_stop_a_failover(pair, failed_over):
    put(pair.one.pve / data_network.CONFIG, failed_over.read_text())
    put(pair.one.pve / data_network.RECORD, "[]")
    moved = pair.call("pve_node.data_network", "degraded", "nominal", ["10.66.0.1"])
    assert moved["replaced"] == ["10.66.0.0/24"]
    assert (pair.one.pve / data_network.DAMAGED_RECORD).read_text() == "[]"
    with pytest.raises(CommandExecutionError, match="damaged"):
        fail_back(pair)
    assert (pair.one.pve / data_network.CONFIG).read_bytes() == failed_over.read_bytes()


def test_a_second_damaged_note_does_not_replace_the_copy_of_the_first(pair, failed_over):
    put(pair.one.pve / data_network.CONFIG, failed_over.read_text())
    put(pair.one.pve / data_network.DAMAGED_RECORD, DAMAGED_NOTES[0])
    put(pair.one.pve / data_network.RECORD, "[]")
    pair.call("pve_node.data_network", "degraded", "nominal", ["10.66.0.1"])
    assert DAMAGED_NOTES[0] in (pair.one.pve / data_network.DAMAGED_RECORD).read_text()


def test_metrics_go_on_beside_a_damaged_rehearsal(pair):
    path = pair.one.file("var/lib/pve-corosync/rehearsed.json", '{"layout": [], "ok": true, "time": "x"}')
    text = pair.call("corosync.metrics")
    assert "pve_corosync_quorate" in text and "\npve_corosync_failover_rehearsed" not in text
    (backup,) = path.parent.glob("rehearsed.json.damaged-*")
    assert backup.read_bytes() == path.read_bytes()


@pytest.mark.parametrize("data", [b"", b"\xff\0", b"[]", b"{}", b"[" * 100_000], ids=len)
def test_the_log_names_a_damaged_file_and_its_backup(tmp_path, caplog, data):
    path = tmp_path / "note.json"
    path.write_bytes(data)
    assert stored_records.read(str(path), {"time!": response_schemas.number}) is None
    (backup,) = tmp_path.glob("note.json.damaged-*")
    assert backup.read_bytes() == path.read_bytes() == data and str(backup) in caplog.text


def test_damaged_lines_of_a_journal_are_left_out(tmp_path):
    path = tmp_path / "1.jsonl"
    path.write_bytes(b'\xff\n7\n{}\n{"event": "x", "time": "y"}\n{"event": "begun", "time": 1}\n{"ev')
    assert cluster_store.read_journal(str(path)) == [{"event": "begun", "time": 1}]


def damaged_in(report):
    return [item for item in report["findings"] if item["code"] == "file-damaged"]


def test_status_names_the_damaged_records_of_a_node_until_its_remedy_is_typed(pair):
    texts = {
        "run/pve-corosync/run.json": '{"txn": "run1", "by": "root", "since": 1, "until": "soon"}',
        "run/pve-corosync/back.json": '{"txn": "run1", "layout": "nominal", "due": "soon"}',
        "var/lib/pve-corosync/undo.json": '{"txn": "run1", "since": 1, "undo": 7}',
        "var/lib/pve-corosync/reached.json": '{"format": 1, "lay',
        "var/lib/pve-corosync/proof.json": "[]",
    }
    paths = {str(pair.one.file(name, text)): text for name, text in texts.items()}
    assert pair.call("corosync.proved")["unproved"]
    report = pair.call("corosync.status")
    findings = {item["data"]["path"]: item for item in damaged_in(report)}
    assert report["retcode"] == 0 and set(findings) == set(paths)
    for path, item in findings.items():
        assert files.read_text(item["data"]["backup"]) == paths[path]
        assert item["data"]["backup"] in item["text"]
        subprocess.run(shlex.split(item["remedy"].rpartition(": ")[2]), check=True)
    assert damaged_in(pair.call("corosync.status")) == []


def test_status_names_the_backup_of_a_damaged_pause_after_a_new_one(plain_world):
    world = plain_world()
    world.pillar["watch"] = {}
    world.run("corosync.watch", pause=60)
    (path,) = pathlib.Path(world.cache).rglob("watch-pause.json")
    path.write_text('{"until": "x"}')
    (item,) = damaged_in(world.run("corosync.status"))
    assert item["text"].startswith(f"the master: {path} is damaged")
    world.run("corosync.watch", pause=60)
    (item,) = damaged_in(world.run("corosync.status"))
    assert item["remedy"].endswith(f": rm {item['data']['backup']}"), "the new pause stays"


@pytest.mark.parametrize(
    "name, read", [(last_pillar.PATH, last_pillar.load), (services.STAMP, services.read_reload_stamp)]
)
def test_a_damaged_note_of_a_node_counts_as_missing_and_is_kept(tmp_path, monkeypatch, name, read):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    files.write_json(files.path(name), [1])
    assert not read()
    assert [row["path"] for row in stored_records.find_damaged(str(tmp_path))] == [files.path(name)]
