"""Reading config.db must not disturb a pmxcfs that has it open, and holds no lock."""

import subprocess
import sys

import pytest
from pve_corosync.node import database, files

from tests.support.package_layout import REPO

#: the stand-in's store; it writes each line of its input into one file, and answers with the version.
WRITER = """
import runpy, sys
store = runpy.run_path(sys.argv[1])["Store"](sys.argv[2])
for version, line in enumerate(sys.stdin.buffer, 1):
    store.change([(0, 0, version, 0, 0, 8, "__version__", None), (2, 0, version, 0, 0, 8, "note", line)])
    print(version, flush=True)
"""


@pytest.fixture
def pmxcfs(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    path = tmp_path / database.CONFIG_DB.lstrip("/")
    path.parent.mkdir(parents=True)
    command = [sys.executable, "-c", WRITER, REPO / "lab/standins/pmxcfs_lib/store.py", path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process


def write_note(pmxcfs):
    print("text", file=pmxcfs.stdin, flush=True)
    return int(pmxcfs.stdout.readline())


@pytest.mark.parametrize("read", [database.index, lambda: database.save("run1")], ids=["index", "save"])
def test_a_reader_sees_the_last_write_and_leaves_the_shared_index_alone(pmxcfs, tmp_path, read):
    version = write_note(pmxcfs)
    index = tmp_path / f"{database.CONFIG_DB.lstrip('/')}-shm"
    before = (index.read_bytes(), index.stat().st_mtime_ns)

    assert read()["version"] == version

    assert (index.read_bytes(), index.stat().st_mtime_ns) == before
    assert write_note(pmxcfs) == version + 1


def test_a_reader_sees_the_last_write_of_a_pmxcfs_that_was_killed(pmxcfs):
    version = write_note(pmxcfs)
    pmxcfs.kill()
    pmxcfs.wait()

    assert database.index()["version"] == version
