"""What of the lab needs no lab: why a machine can run none, what is real in one, the lines of the story."""

import contextlib
import itertools
import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab import cgroups, host, pve, seed, story
from lab.shell import LabError
from lab.state import Record


def test_the_example_pillar_is_that_of_a_lab_of_two_nodes():
    assert (host.REPO / "pillar/corosync/nodes.sls").read_text() == seed.nodes_sls(["pve1", "pve2"])


@pytest.fixture
def machine(monkeypatch):
    """A machine of root's that has every program, and where a program does what the test says."""
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(host, "install_missing", lambda: None)
    monkeypatch.setattr(host, "load", lambda module: None)
    fails = set()

    def run(argv, **_more):
        return subprocess.CompletedProcess(argv, int(bool(fails.intersection(map(str, argv)))), "", "")

    monkeypatch.setattr(host, "run", run)
    return fails


def test_a_machine_that_can_run_no_lab_says_why(machine, monkeypatch, tmp_path):
    monkeypatch.setattr(host, "HOME", tmp_path)
    monkeypatch.setattr(cgroups, "root", lambda: tmp_path)
    machine.add("overlay")
    if Path("/dev/fuse").exists():
        with pytest.raises(LabError, match="no overlay can be mounted.*LAB_HOME"):
            host.prepare()
        monkeypatch.setattr(cgroups, "root", lambda: tmp_path / "none")
        with pytest.raises(LabError, match="no cgroup can be made in"):
            host.prepare()
        monkeypatch.setattr(cgroups, "root", lambda: None)
        with pytest.raises(LabError, match="no cgroup2 hierarchy"):
            host.prepare()
    machine.add("unshare")
    with pytest.raises(LabError, match="may not mount.*CAP_SYS_ADMIN"):
        host.prepare()
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(LabError, match="needs root"):
        host.prepare()


def test_stand_ins_replace_the_programs_that_a_proxmox_folder_lacks(tmp_path):
    assert pve.describe(None).startswith("real: none; stand-ins: pmxcfs, ")
    (tmp_path / "usr/sbin").mkdir(parents=True)
    (tmp_path / "usr/sbin/ha-manager").touch()
    assert pve.describe(tmp_path) == (
        "real: ha-manager; stand-ins: pmxcfs, pvecm, pvesr, pvesm, qm, pct, pvesh, pve-cluster.service, "
        "pve-ha-lrm.service, pve-ha-crm.service"
    )


def test_a_folder_without_any_of_the_programs_is_refused(tmp_path):
    record = Record("none")
    with pytest.raises(LabError, match="there is no such folder"):
        pve.provide(record, tmp_path / "none")
    with pytest.raises(LabError, match="dpkg-deb -x"):
        pve.provide(record, tmp_path)
    assert not record.folder.exists()


@pytest.mark.parametrize("exit_code", [0, 3])
def test_a_build_names_its_stage_and_shows_its_output_only_if_it_fails(tmp_path, monkeypatch, exit_code):
    """The program ends when the stage has been named twice. What is only for a terminal is never shown."""
    code = rf"""
import pathlib, time
print('\x1b[33mWARNING: building -\x08 \x08\\\x08 \x08done\x1b[0m', flush=True)
while not pathlib.Path('named').exists():
    time.sleep(0.01)
raise SystemExit({exit_code})
"""
    lines = []

    def note(text):
        lines.append(text)
        if len(lines) == 2:
            (tmp_path / "named").touch()

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(cgroups, "TELL_EVERY", 0.05)
    monkeypatch.setattr(cgroups, "note", note)
    (tmp_path / "cgroup.procs").touch()
    with pytest.raises(LabError, match="building Salt .* 3") if exit_code else contextlib.nullcontext():
        cgroups.run_long("building Salt", [sys.executable, "-c", code], tmp_path / "log", tmp_path)
    output = [line for line in lines if "building Salt" not in line]
    assert output == (["WARNING: building done"] if exit_code else [])


def test_a_demonstration_takes_a_name_that_is_free(monkeypatch):
    taken = itertools.cycle([True, True, False])
    monkeypatch.setattr(Record, "exists", lambda self: next(taken))
    assert story.free("demo") == "demo-3"
