"""Whose file an orchestration is, and what an operator's own SLS may do with it: Salt without a daemon."""

import json
import os
import subprocess
import sys

import pytest
import salt.config
from pve_corosync.adapters import salt_master, salt_pillar
from pve_corosync.fleet import parallel_runs

from tests.support.fakes._pve_world import REPO

pytestmark = pytest.mark.slow

OWN = """
include: [orch.failover]
a look of mine:
  test.nop:
    - require_in: [{corosync_run: 1 links}]
a veto of mine:
  test.fail_without_changes:
    - require_in: [{sls: orch.failover}]
"""


@pytest.fixture
def master(tmp_path):
    """The folder of the operator's own files, which the master serves before those of this project."""
    own = tmp_path / "own"
    (own / "orch").mkdir(parents=True)
    (tmp_path / "cache/proc").mkdir(parents=True)  # the daemon makes it
    config = {
        "root_dir": str(tmp_path),
        "cachedir": str(tmp_path / "cache"),
        "pki_dir": str(tmp_path / "pki"),
        "file_roots": {"base": [str(own), str(REPO / "states")]},
        "pillar_roots": {"base": [str(tmp_path)]},
        "utils_dirs": [str(REPO / "_utils")],
        "runner_dirs": [str(REPO / "_runners")],
        "states_dirs": [str(REPO / "_states")],
    }
    (tmp_path / "master").write_text(json.dumps(config))
    return own


def orchestrate(master, name, *words):
    """``{id: (result, comment)}`` of an orchestration."""
    run = [sys.executable, "-c", "from salt.scripts import salt_run; salt_run()", "-c", str(master.parent)]
    done = subprocess.run(
        [*run, "state.orchestrate", name, "--out=json", *words],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
        env=os.environ | {"PYTHONPATH": str(REPO / "_utils")},
    )
    assert done.stdout.startswith("{"), done
    (rows,) = json.loads(done.stdout)["data"].values()
    return {row["__id__"]: (row["result"], row["comment"]) for row in rows.values()}


def test_an_operators_sls_can_still_include_and_require_the_orchestration(master):
    (master / "own.sls").write_text(OWN)
    rows = orchestrate(master, "own")
    assert rows["a look of mine"][0] is True
    assert rows["1 links"] == (False, "One or more requisite failed: own.a veto of mine"), rows


@pytest.mark.nightly
def test_an_operators_sls_can_still_import_the_macros(master):
    (master / "own.sls").write_text(
        "{% from 'corosync/orch/phases.jinja' import phases with context %}\n{{ phases('spare') }}\n"
    )
    assert "corosync.pillar" in orchestrate(master, "own")["1 links"][1]
    (master / "own.sls").write_text(
        "{% from 'corosync/orch/many.jinja' import many with context %}\n{{ many('nominal') }}\n"
    )
    assert "clusters=''" in orchestrate(master, "own")["nominal of many clusters"][1]


@pytest.mark.nightly
def test_a_foreign_orch_failover_does_not_replace_ours(master):
    (master / "orch/failover.sls").write_text("the database: test.nop\n")
    assert list(orchestrate(master, "orch.failover")) == ["the database"]
    rows = orchestrate(master, "corosync.orch.failover")
    assert "corosync.pillar" in rows["1 links"][1], rows
    assert "state.orchestrate orch." not in json.dumps(rows), "that would be the database"


def codes(opts):
    return [item["code"] for item in salt_master.check_served(opts)]


def test_status_reports_a_foreign_orchestration(master):
    opts = salt.config.master_config(str(master.parent / "master"))
    assert codes(opts) == []
    (master / "orch/nominal.sls").write_text("the database: test.nop\n")
    (found,) = salt_master.check_served(opts)
    assert found["code"] == "orch-other" and found["data"] == {"orchestrations": ["nominal"]}
    assert found["remedy"].endswith("salt-run state.orchestrate corosync.orch.nominal")


def test_a_gitfs_that_does_not_work_is_one_line_and_no_traceback(master, monkeypatch):
    """So it is with pygit2 1.21, and with an address that the provider refuses."""

    def refused(_remote):
        raise TypeError("the address is wrong")

    said = []
    monkeypatch.setattr("salt.utils.gitfs.GitPython.init_remote", refused)
    monkeypatch.setattr(salt_pillar.log, "warning", lambda text, why: said.append(text % why))
    opts = salt.config.master_config(str(master.parent / "master"))
    opts.update(fileserver_backend=["roots", "gitfs"], gitfs_provider="gitpython")
    opts["gitfs_remotes"] = ["https://git.example/pve-corosync.git"]
    (master / "orch/nominal.sls").write_text("the database: test.nop\n")
    assert codes(opts) == ["orch-other"], "the other files are served"
    assert salt_pillar.compiled(opts, "pve1") == {}
    (line,) = said
    assert "going on without GitFS" in line and "the address is wrong" in line


@pytest.mark.nightly
@pytest.mark.parametrize(("given", "code"), [({"until": "soon"}, "until='soon'"), ({"why": ""}, "why=''")])
def test_a_planned_failover_is_refused_before_anything_is_asked(master, given, code):
    said = orchestrate(master, "orch.failover", f"pillar={json.dumps(given)}")["1 links"][1]
    assert code in said and "allowed:" in said


@pytest.mark.nightly
def test_time_and_reason_of_an_orchestration_reach_its_first_phase_as_typed(master):
    why = """a "new" switch, it's 😀\nand a line"""
    given = json.dumps({"until": "23:30", "why": why}, ensure_ascii=False)
    said = orchestrate(master, "orch.failover", f"pillar={given}")["1 links"][1]
    assert "corosync.pillar" in said, "both are allowed; this master has no cluster"


def test_one_of_many_clusters_is_a_process_that_prints_its_report(master):
    """It knows who typed the command of all, and is one that can be typed itself."""
    given = {"cluster": "123", "why": "it's # 7"}
    words = parallel_runs.command(str(master.parent / "master"), "failover", given)
    environment = os.environ | {"PYTHONPATH": str(REPO / "_utils")}
    done = subprocess.run(words, capture_output=True, text=True, timeout=120, check=False, env=environment)
    report = json.loads(done.stdout)
    assert (done.returncode, report["retcode"], report["do"]) == (2, 2, "failover"), done
    assert len(report["findings"]) == 1 and "corosync.pillar" in json.dumps(report), report
