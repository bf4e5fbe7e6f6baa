"""The units of the timer that watches the watch."""

import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys

import pytest
from pve_corosync.node import files, subprocesses, watch_timer


@pytest.fixture
def systemd(tmp_path, monkeypatch):
    """The verbs of ``systemctl`` that have changed something; the last one decides on the timer's state."""
    verbs = []

    def run(argv, *_more):
        if argv[1].startswith("is-"):
            return subprocesses.Result(int(verbs[-1:] != ["enable"]), "", "", 0.0)
        verbs.append(argv[1])
        return subprocesses.Result(0, "", "", 0.0)

    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(subprocesses, "run", run)
    return verbs


def test_a_preview_changes_nothing(systemd, tmp_path):
    assert watch_timer.install(test=True) and not watch_timer.remove(test=True)
    assert not systemd and not [*tmp_path.iterdir()] and watch_timer.measure_silence() is None


def test_the_timer_is_installed_once_started_again_and_removed_whole(systemd, tmp_path):
    assert watch_timer.install(test=False) and not watch_timer.install(test=False)
    assert systemd == ["daemon-reload", "enable"] and watch_timer.measure_silence() < 60
    systemd.append("stop")
    assert watch_timer.install(test=False) and systemd[-1] == "enable"
    files.write_json(files.path(watch_timer.RECORD), {})
    assert watch_timer.remove(test=False) and systemd[-2:] == ["disable", "daemon-reload"]
    assert not [path for path in tmp_path.rglob("*") if path.is_file()]


@pytest.mark.slow
def test_the_service_still_starts_after_a_sync_has_deleted_the_code(systemd, tmp_path, monkeypatch):
    package = tmp_path / "extmods/utils/pve_corosync"
    shutil.copytree(pathlib.Path(watch_timer.__file__).parent.parent, package)
    monkeypatch.setattr(watch_timer, "__file__", f"{package}/node/watch_timer.py")
    watch_timer.install(test=False)
    (package / "new.py").touch()
    assert watch_timer.install(test=False), "an upgrade renews the copy"
    shutil.rmtree(package)

    text = pathlib.Path(files.path(watch_timer.SERVICE_FILE)).read_text()
    assert all(map(os.path.exists, re.findall(r"(?m)^ConditionPathExists=(.*)", text)))
    _python, *words, _limit, named = shlex.split(text.partition("ExecStart=")[2])
    # without its arguments it loads all of its code, and ends before it reads a file
    result = subprocess.run([sys.executable, *words], capture_output=True, text=True, check=False)
    assert "IndexError" in result.stderr and named == str(package)
