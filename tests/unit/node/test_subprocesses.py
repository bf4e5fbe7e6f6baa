import os
import signal

import pytest
from pve_corosync.node import subprocesses

from lab.patience import patient


def test_children_run_at_the_same_time(tmp_path):
    """Each of two waits for the other."""
    meet = 'touch "$0"; until [ -e "$1" ]; do sleep 0.02; done; sleep 0.2'
    a, b = tmp_path / "a", tmp_path / "b"
    done = subprocesses.run_all(
        {"a": ["sh", "-c", meet, a, b], "b": ["sh", "-c", meet, b, a], "c": ["echo", "x"]}, timeout=patient(5)
    )
    assert {key: result.rc for key, result in done.items()} == {"a": 0, "b": 0, "c": 0}
    assert done["c"].out == "x\n"
    assert done["a"].seconds >= 0.2


def test_output_and_exit_code_are_exact():
    result = subprocesses.run(["sh", "-c", "printf 'a\\377'; printf 'b \\n\\n' >&2; exit 3"])
    assert (result.rc, result.out, result.err, result.late) == (3, "a\xff", "b \n\n", False)
    assert result.complaint == "b"
    assert subprocesses.run(["sh", "-c", "exit 4"]).complaint == "exit code 4, no text"
    assert subprocesses.run(["sh", "-c", "kill -9 $$"]).rc == -9


def test_standard_input_is_given_or_empty():
    assert subprocesses.run(["cat"], data=b"x" * 60000).out == "x" * 60000
    assert subprocesses.run(["cat"]).out == ""
    assert subprocesses.run(["true"], data=b"x").rc == 0


def test_large_output_does_not_block():
    assert len(subprocesses.run(["head", "-c", "3000000", "/dev/zero"]).out) == 3000000


def test_a_program_that_is_not_there_is_an_answer():
    result = subprocesses.run_all({"a": ["no-such-tool"], "b": ["/no/such/tool"], "c": ["true"]})
    assert [result[key].rc for key in "abc"] == [127, 127, 0]
    assert result["a"].complaint == "no-such-tool: No such file or directory"


def test_a_late_child_is_killed_and_reported():
    result = subprocesses.run_all(
        {"a": ["sh", "-c", "echo begun; exec sleep 600"], "b": ["echo", "x"]}, timeout=patient(0.3)
    )
    assert result["a"].late and result["a"].rc is None and result["a"].out == "begun\n"
    assert result["a"].complaint == "no answer in time"
    assert result["b"].rc == 0 and not result["b"].late


def test_a_grandchild_that_keeps_the_pipe_does_not_hold_the_caller():
    result = subprocesses.run(["sh", "-c", "sleep 600 & echo $!"], timeout=patient(0.3))
    os.kill(int(result.out), signal.SIGKILL)  # it was still there
    assert result.rc == 0 and not result.late


def test_the_system_directories_are_always_searched(tmp_path, monkeypatch):
    monkeypatch.setenv("LC_ALL", "de_DE.UTF-8")
    monkeypatch.setenv("PATH", str(tmp_path))
    env = subprocesses.environment()
    assert env["LC_ALL"] == "C"
    assert env["PATH"].split(os.pathsep)[0] == str(tmp_path) and "/usr/sbin" in env["PATH"]
    monkeypatch.setenv("PATH", "/usr/sbin")
    assert subprocesses.environment()["PATH"].count("/usr/sbin") == 1
    monkeypatch.delenv("PATH")
    assert subprocesses.environment()["PATH"].startswith("/usr/local/sbin")


def test_the_last_output_of_a_child_is_kept(monkeypatch):
    """It was an exit code of 0 without a text: /etc/pve was then called unmounted."""
    monkeypatch.setattr(subprocesses, "LAST_S", patient(5))
    result = subprocesses.run(["echo", "x"], timeout=0)
    assert (result.rc, result.out, result.late) == (0, "x\n", False)


@pytest.mark.parametrize(("starved", "late"), [(0.0, True), (60.0, False)])
def test_a_child_that_gets_no_processor_is_slow_and_does_not_hang(monkeypatch, starved, late):
    monkeypatch.setattr(subprocesses, "_starved", lambda pid: starved)
    result = subprocesses.run(["sh", "-c", "read text; sleep 1; echo $text"], timeout=0.2, data=b"done\n")
    assert result.late is late and result.out == ("" if late else "done\n")
