"""``tests/run --coverage`` notes the calls of every process, and lists the functions without one."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.support import function_coverage
from tests.support.package_layout import CORE

pytestmark = pytest.mark.slow

#: a forked job that ends without any exit handler, as Salt's do.
JOB = """
import os
from pve_corosync import texts
assert texts.__file__.startswith(os.getcwd())
assert texts.split_lines.__doc__ and texts.split_lines.__code__.co_filename == texts.__file__
if not os.fork():
    texts.split_lines("a")
    os._exit(0)
os.wait()
"""


def test_a_call_in_a_forked_job_of_a_synced_copy_counts_for_the_checkout(tmp_path):
    folder = tmp_path / "coverage"
    environment = os.environ | function_coverage.prepare(folder)
    before = set(function_coverage.format_unreached(folder).splitlines()[:-1])
    shutil.copytree(CORE, tmp_path / CORE.name)
    for _compiled_then_cached in range(2):
        subprocess.run([sys.executable, "-c", JOB], cwd=tmp_path, env=environment, check=True)
    report = function_coverage.format_unreached(folder)
    reached = before - set(report.splitlines())
    assert [row.split()[1] for row in reached if "/pve_corosync/texts.py:" in row] == ["split_lines"]
    assert " replace\n" in report.partition("may write, kill or delete")[2]
