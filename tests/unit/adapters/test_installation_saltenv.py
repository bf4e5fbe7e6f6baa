"""The command that syncs the master names the environment of this code: from another, it removes the code."""

import os

import pytest
from pve_corosync import commands
from pve_corosync.report import Report

salt_master = pytest.importorskip("pve_corosync.adapters.salt_master")


@pytest.mark.parametrize(
    "synced, argument",
    [
        ([], ""),
        (["base"], ""),
        (["prod"], " saltenv=prod"),
        (["base", "prod"], " saltenv=prod"),
        (["dev", "base"], ""),
    ],
)
def test_the_sync_names_the_environment_that_was_synced_last(tmp_path, monkeypatch, synced, argument):
    for age, saltenv in enumerate(synced):
        copy = tmp_path / "files" / saltenv / "_runners/corosync.py"
        copy.parent.mkdir(parents=True)
        copy.touch()
        os.utime(copy, (age, age))
    monkeypatch.setitem(globals(), "__opts__", {"cachedir": str(tmp_path)})
    monkeypatch.setitem(globals(), "__context__", {})

    def name_sync() -> Report:
        return {"result": "done", "retcode": 0, "summary": commands.salt_run(commands.SYNC)}

    assert salt_master.public(name_sync)()["summary"] == f"salt-run saltutil.sync_all{argument}"
