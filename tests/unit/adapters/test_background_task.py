"""Work that hangs holds up neither its caller nor the end of the process."""

import subprocess
import sys
import threading

import pytest
from pve_corosync.adapters import background_task
from pve_corosync.adapters.background_task import BackgroundTask


def test_the_result_comes_once_the_work_has_ended():
    may_end = threading.Event()
    task = BackgroundTask(may_end.wait)
    assert not task.wait(0.01)
    may_end.set()
    assert task.wait(30) and task.get_result() is True


def test_an_error_reaches_the_caller():
    task = BackgroundTask(lambda: 1 / 0)
    assert task.wait(30)
    with pytest.raises(ZeroDivisionError):
        task.get_result()


def test_the_process_ends_before_the_work():
    program = (
        "import runpy, sys, time; runpy.run_path(sys.argv[1])['BackgroundTask'](lambda: time.sleep(600))"
    )
    subprocess.run([sys.executable, "-c", program, background_task.__file__], check=True, timeout=60)
