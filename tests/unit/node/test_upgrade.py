"""What a process forgets when files of this project change under it; each test is a process of its own."""

import pathlib
import shutil
import subprocess
import sys

import pytest

CORE = pathlib.Path(__file__).resolve().parents[3] / "_utils/pve_corosync"
BEGIN = """
import os, sys, threading, time
sys.path.append("here/utils")
salts = {"__name__": "corosync", "__file__": os.path.abspath("here/modules/corosync.py")}
from pve_corosync.node.upgrade import renew
renew(salts)
from pve_corosync import findings, texts
"""


@pytest.fixture
def process(tmp_path):
    """Run the rest of a program that has loaded the first of Salt's files."""
    shutil.copytree(CORE, tmp_path / "here/utils/pve_corosync", ignore=shutil.ignore_patterns("__pycache__"))
    (tmp_path / "here/modules").mkdir()
    (tmp_path / "here/modules/corosync.py").touch()

    def run(program):
        command = [sys.executable, "-c", BEGIN + program]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=60)
        assert done.returncode == 0, done.stderr

    return run


def test_files_that_stay_as_they_are_are_not_imported_again(process):
    process("""
renew(salts)
from pve_corosync import findings as again
assert again is findings
""")


def test_after_an_upgrade_all_modules_are_the_new_ones(process):
    process("""
open("here/utils/pve_corosync/texts.py", "a").write("NEW = True")
os.unlink("here/utils/pve_corosync/render/progress.py")
renew(salts)
from pve_corosync import findings as again, texts as new
assert new.NEW and again is not findings and again.found is not findings.found
""")


def test_functions_that_only_the_older_file_of_salt_had_are_gone(process):
    process("""
exec("def old(): pass", salts)
renew(salts)
assert "old" in salts, "another loader of this process has loaded the same file"
os.utime("here/utils/pve_corosync/texts.py")
renew(salts)
assert "old" not in salts and "__file__" in salts
""")


def test_a_file_synced_before_the_core_reports_the_upgrade_until_the_core_arrives(process):
    """And so does the rest of the same module: of one that is there in part, Salt says other things."""
    process("""
from pve_corosync.node.upgrade import UNDER_WAY

def load(name):
    path = os.path.abspath(f"here/modules/{name}.py")
    try:
        renew({"__name__": name, "__file__": path})
    except ImportError as exc:
        return str(exc)

with open("here/modules/corosync_more.py", "w") as file:
    file.write("from pve_corosync.node.upgrade import renew\\nrenew(globals())\\n")
    file.write("from pve_corosync.texts import NEW")
with open("here/modules/corosync_mine.py", "w") as file:
    file.write("1 / 0  # of the operator's own")
assert [load("corosync"), load("corosync_more")] == [UNDER_WAY] * 2
open("here/utils/pve_corosync/texts.py", "a").write("NEW = True")
assert [load("corosync"), load("corosync_more")] == [None, None]
""")


def test_an_old_fault_is_no_upgrade(process):
    process("""
for folder, _folders, names in os.walk("here"):
    for name in names:
        os.utime(os.path.join(folder, name), (1e9, 1e9))
with open("here/modules/corosync.py", "w") as file:
    file.write("1 / 0")
os.utime("here/modules/corosync.py", (1e9, 1e9))
renew(salts)
""")


def test_synced_code_takes_the_place_of_an_installed_package(process):
    process("""
import shutil, pve_corosync
shutil.copytree("here", "synced")
renew(salts | {"__file__": os.path.abspath("synced/modules/corosync.py")})
import pve_corosync
from pve_corosync import findings as again
for module in (pve_corosync, again):
    assert module.__file__.startswith(os.path.abspath("synced")), module.__file__
""")


def test_a_thread_that_imports_meanwhile_does_not_fail(process):
    """As the reactor of a master has them."""
    process("""
errors, end = [], time.monotonic() + 2

def work():
    while time.monotonic() < end:
        try:
            from pve_corosync.history import outage_report
            from pve_corosync.members import rebuild
        except BaseException as exc:
            errors.append(repr(exc))

threads = [threading.Thread(target=work) for _ in range(3)]
for thread in threads:
    thread.start()
while time.monotonic() < end:
    os.utime("here/utils/pve_corosync/texts.py")
    from pve_corosync.node import upgrade
    upgrade.IMPORT_WAIT_S = 45  # without bytecode, a busy machine imports for longer than renew() waits
    upgrade.renew(salts)
    time.sleep(0.05)
for thread in threads:
    thread.join()
assert not errors, errors
""")
