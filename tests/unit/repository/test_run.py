"""What ``tests/run`` does to the machine, what it says where it can install nothing, and what it repeats."""

import importlib.machinery
import os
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


def test_without_the_main_python_it_says_how_to_get_it(script, tmp_path):
    (tmp_path / "env").symlink_to("/usr/bin/env")
    write_program(tmp_path / script.PYTHON, "exit 127")  # as pyenv's does for a version that is not chosen
    with pytest.raises(SystemExit, match="uv python install 3.15"):
        script.possible(script.choose(["unit"]))


def test_only_the_suites_that_stand_for_a_users_machine_take_an_older_python(script):
    pairs = {(suite.environment.release, suite.environment.python) for suite in script.NIGHTLY}
    assert pairs == {("trixie", "python3.15"), ("trixie", "python3.14"), ("bookworm", "/usr/bin/python3.11")}


def test_counting_the_cpu_seconds_keeps_the_exit_code(script):
    child = subprocess.Popen([sys.executable, "-c", "raise SystemExit(3)"])
    assert script.measure_cpu_seconds(child) > 0
    assert child.wait() == 3


#: two tests in place of the lab's. OUTCOMES has what becomes of each try of the first.
CASES = """
import os, pathlib, pytest

def note(name):
    with open("begun", "a") as file:
        print(name, os.environ["LAB_SUITES"], os.environ.get("PYTEST_XDIST_WORKER", "alone"), file=file)
    return pathlib.Path("begun").read_text().count(name)

@pytest.mark.xdist_group("unit0")
@pytest.mark.parametrize("setting", ["pvecm expected 1"])
def test_shaky(setting):
    assert os.environ["OUTCOMES"].split()[note("shaky") - 1] == "pass"

def test_sound():
    note("sound")
    if "skip" in os.environ["OUTCOMES"]:
        pytest.skip()
"""
SHAKY = "tests/lab/test_it.py::test_shaky[pvecm expected 1]"


@pytest.fixture
def play(script, tmp_path, monkeypatch, capsys):
    """A function that runs the script's main function on these tests, with real pytests and no lab."""
    for part in ("lab", "unit"):
        (tmp_path / "tests" / part).mkdir(parents=True)
        (tmp_path / "tests" / part / "test_it.py").write_text(CASES)
    (tmp_path / "pytest.ini").touch()
    script.REPO = script.CACHE = tmp_path
    script.RESULTS = tmp_path / "results"
    script.possible = lambda suites: (suites, [])
    script.provide_packages = lambda _packages: []
    script.build_root = script.build_environment = lambda *_: True
    script.Suite.read_versions = lambda _suite: "Salt 3008"
    script.Environment.folder = sys.prefix
    monkeypatch.setattr(script.signal, "signal", lambda *_: None)
    monkeypatch.setattr(script.patience, "factor", lambda: 3)
    variables = {
        "PATH": os.defpath,
        "PYTHONPATH": str(REPO / "tests"),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTEST_ADDOPTS": "-p kept_results -p xdist.plugin -p pytest_timeout",
    }
    monkeypatch.setattr(os, "environ", variables)
    run = script.Work.run
    compiled = sys.pycache_prefix or ""  # the script's own cache is empty here
    script.Work.run = lambda *args, **env: run(*args, **env, PYTHONPYCACHEPREFIX=compiled)

    def play(outcomes, *options, part="lab", workers=1):
        """Return the exit code, the tries of the first test, and the lines after the verdict."""
        variables["OUTCOMES"] = outcomes
        script.choose = lambda _words: [script.Suite(f"tests/{part}", 1, script.CORE, workers=workers)]
        monkeypatch.setattr(sys, "argv", ["tests/run", part, *options])
        code = script.main()
        tries = [line for line in (tmp_path / "begun").read_text().splitlines() if "shaky" in line]
        assert (tmp_path / "begun").read_text().count("sound") == 1
        return code, tries, capsys.readouterr().out.rpartition(", after ")[2].splitlines()[1:]

    return play


@pytest.mark.slow
def test_a_lab_case_that_passes_alone_lets_the_run_pass_and_is_named_at_the_end(play):
    code, (first, second), (line,) = play("fail pass", workers=2)
    assert code == 0 and line.endswith(SHAKY)
    assert first.startswith("shaky trixie gw") and second == "shaky trixie alone"


@pytest.mark.slow
def test_a_lab_case_gets_no_third_try(play):
    code, tries, (line,) = play("fail fail pass")
    assert (code, len(tries)) == (1, 2) and line.endswith(SHAKY)


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("outcomes", "part", "code"), [("pass", "lab", 0), ("fail pass", "unit", 1), ("fail pass skip", "lab", 1)]
)
def test_a_pass_a_unit_test_and_a_run_with_a_skip_are_not_repeated(play, outcomes, part, code):
    assert play(outcomes, part=part) == (code, ["shaky trixie alone"], [])


@pytest.mark.nightly
def test_no_second_try_hides_a_broken_file(play, tmp_path):
    (tmp_path / "tests/lab/test_broken.py").write_text("import missing")
    code, tries, lines = play("fail pass", workers=2)
    assert (code, len(tries), lines) == (1, 1, [])


@pytest.mark.nightly
def test_no_second_try_begins_after_the_time_is_up(play, script):
    left = iter([10, 0])
    script.count_minutes_left = lambda _arguments: next(left)
    code, tries, (line,) = play("fail pass", "--minutes=10")
    assert (code, len(tries)) == (1, 1) and line.endswith(SHAKY)


@pytest.mark.parametrize("words", [["ci"], ["lab"], ["rest"]])
def test_ci_plays_the_core_of_the_lab_in_one_pytest(script, words):
    (suite,) = [suite for suite in script.choose(words) if suite.part == "lab"]
    assert suite.marks == "core or not nightly" and script.split_by_load(suite) == [suite]
