"""What ``tests/run`` does to the machine, and what it says where it can install nothing."""

import importlib.machinery
import subprocess
import sys
import types

import pytest

from tests.support.package_layout import REPO


@pytest.fixture
def script(monkeypatch, tmp_path):
    """The script as a module. Its only programs, units and policy are those in ``tmp_path``."""
    module = types.ModuleType("run_script")
    module.__file__ = str(REPO / "tests/run")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    importlib.machinery.SourceFileLoader(module.__name__, module.__file__).exec_module(module)
    module.UNITS = tmp_path
    module.POLICY = tmp_path / "policy-rc.d"
    monkeypatch.setenv("PATH", str(tmp_path))
    return module


def write_program(path, line):
    path.write_text(f"#!/bin/sh\n{line}\n")
    path.chmod(0o755)


def test_without_dpkg_one_line_names_the_packages(script):
    (line,) = script.provide_packages(["corosync"])
    assert "dpkg" in line and "corosync" in line


def test_another_user_goes_on_without_the_missing_packages(script, tmp_path):
    script.ROOT = False
    write_program(tmp_path / "dpkg-query", "echo installed nftables")
    (line,) = script.provide_packages(["corosync", "nftables"])
    assert "corosync" in line and "nftables" not in line


def test_only_a_service_that_was_there_before_stays_enabled(script, tmp_path):
    script.ROOT = True
    wants = tmp_path / "multi-user.target.wants"
    wants.mkdir()
    (wants / "ssh.service").touch()
    write_program(tmp_path / "dpkg-query", "echo installed openssh-server")
    write_program(tmp_path / "apt-get", f': > {wants}/corosync.service; echo "$@" > {tmp_path}/arguments')
    assert script.provide_packages(["corosync", "openssh-server"]) == []
    assert "corosync" in (tmp_path / "arguments").read_text()
    assert [link.name for link in wants.iterdir()] == ["ssh.service"] and not script.POLICY.exists()


def test_counting_the_cpu_seconds_keeps_the_exit_code(script):
    child = subprocess.Popen([sys.executable, "-c", "raise SystemExit(3)"])
    assert script.measure_cpu_seconds(child) > 0
    assert child.wait() == 3
