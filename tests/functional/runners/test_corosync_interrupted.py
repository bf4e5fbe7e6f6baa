"""Ctrl-C in a function of the runner, and in an orchestration: Salt without a daemon."""

import json
import os
import subprocess
import sys

import pytest

from tests.support.fakes._pve_world import REPO

pytestmark = [pytest.mark.slow, pytest.mark.nightly]

RUN = "from salt.scripts import salt_run; salt_run()"
#: a function of the runner in whose work Ctrl-C is pressed.
RUNNER = '''
import os, signal
from pve_corosync.api.arguments import Flag, Name
from pve_corosync.adapters.salt_master import public
from pve_corosync.run.run import at_work

@public
def failover(layout: Name | None = None, brief: Flag = False) -> dict:
    """Move the links."""
    with at_work("step 1, add link 2 on public"):
        os.kill(os.getpid(), getattr(signal, os.environ["SIGNAL"]))
'''


@pytest.mark.parametrize("number", ["SIGINT", "SIGTERM", "SIGHUP"])
@pytest.mark.parametrize("typed", ["corosync.failover degraded", "state.orchestrate orch.failover"])
def test_ctrl_c_prints_one_sentence_on_how_to_resume(tmp_path, typed, number):
    for name in ("runners", "cache/proc", "pillar"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "runners/corosync.py").write_text(RUNNER)
    config = {
        "root_dir": str(tmp_path),
        "cachedir": str(tmp_path / "cache"),
        "pki_dir": str(tmp_path / "pki"),
        "file_roots": {"base": [str(REPO / "states")]},
        "pillar_roots": {"base": [str(tmp_path / "pillar")]},
        "utils_dirs": [str(REPO / "_utils")],
        "runner_dirs": [str(tmp_path / "runners")],
        "states_dirs": [str(REPO / "_states")],
        "outputter_dirs": [str(REPO / "_output")],
    }
    (tmp_path / "master").write_text(json.dumps(config))
    done = subprocess.run(
        [sys.executable, "-c", RUN, "-c", str(tmp_path), *typed.split()],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
        env=os.environ | {"PYTHONPATH": str(REPO / "_utils"), "SIGNAL": number},
    )
    loaded, found, rest = (done.stdout + done.stderr).partition("interrupted")
    said = (found + rest).strip()
    wanted = f"interrupted: step 1, add link 2 on public; the nodes finish it. Go on: salt-run {typed}"
    assert done.returncode == 1 and " ".join(said.split()) == wanted, done
    assert "Traceback" not in loaded, done
    assert len(said.splitlines()) == 2, "it does not fit one line of a terminal"
