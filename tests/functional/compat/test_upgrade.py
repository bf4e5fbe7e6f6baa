"""A process that lives on, as that of a minion, while newer files of this project are synced."""

import json
import pathlib
import subprocess
import sys

import pytest
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.public_function import internal

from lab.package import copy_as_served
from lab.patience import patient
from tests.support.minion_process import compute_code_digest
from tests.support.repeats import repeat_nightly

REPO = pathlib.Path(__file__).resolve().parents[3]

from tests.compat import releases

pytestmark = [pytest.mark.slow, pytest.mark.releases]


def ended(folder, *trees):
    """What a process has that lived while these trees were synced."""
    command = [
        sys.executable,
        str(REPO / "tests/support/minion_process.py"),
        str(folder),
        *map(str, trees),
    ]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=patient(60))
    assert done.returncode == 0 and "TOLD" in done.stdout, done.stderr[-3000:]
    return json.loads(done.stdout.split("TOLD")[1])


@pytest.fixture(scope="module")
def fresh(tmp_path_factory):
    """What a minion has that was restarted after the upgrade."""
    found = ended(tmp_path_factory.mktemp("fresh") / "x", REPO)
    assert len(found["modules"]) > 90 and len(found["states"]) > 5, found
    return found


@pytest.fixture(scope="module", params=["checkout", "packed"])
def today(request, tmp_path_factory):
    return REPO if request.param == "checkout" else copy_as_served(tmp_path_factory.mktemp("packed"))


def test_a_stale_internal_function_differs_in_its_digest():
    def compute_digest(source):
        return compute_code_digest(internal(public(eval(source))))

    assert compute_digest("lambda: 1") == compute_digest("lambda: 1") != compute_digest("lambda: 2")


@pytest.mark.parametrize("release", repeat_nightly(releases.PREVIOUS, releases.LAST_UNPACKED))
def test_a_minion_that_was_not_restarted_has_the_new_code_and_nothing_else(release, today, fresh, tmp_path):
    old = releases.unpack(release, tmp_path / release)
    assert ended(tmp_path / "x", old, today) == fresh


def test_a_minion_with_the_archive_of_the_last_release_has_the_new_code(today, fresh, tmp_path):
    """That release packs itself, so the minion has its importer in memory too."""
    old = copy_as_served(tmp_path / "served", releases.unpack(releases.PREVIOUS, tmp_path / "old"))
    assert (old / "_utils/pve_corosync/__code__.zip").exists()
    assert ended(tmp_path / "x", old, today) == fresh


def test_a_minion_that_was_not_restarted_goes_back_to_the_previous_release(today, tmp_path):
    old = releases.unpack(releases.PREVIOUS, tmp_path / "old")
    assert ended(tmp_path / "x", today, old) == ended(tmp_path / "y", old)


def fail_over_beside_the_previous_release(tmp_path, sync):
    """Return the report of a failover after the only link was cut; pve2 has missed the upgrade."""
    old = releases.unpack(releases.PREVIOUS, tmp_path / "old")
    (tmp_path / "world").mkdir()
    command = [sys.executable, REPO / "tests/compat/fleet.py", tmp_path / "world", old, sync]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=patient(180))
    assert done.returncode == 0 and "TOLD" in done.stdout, done.stderr[-3000:]
    report = json.loads(done.stdout.split("TOLD")[1])
    assert report["quorate"] == [True, True] and "corosync.step" in report["called"], report["summary"]
    return report


def test_a_node_of_the_previous_release_regains_quorum_and_is_synced_before_its_name_moves(tmp_path):
    report = fail_over_beside_the_previous_release(tmp_path, "syncs")
    assert report["result"] == "reached" and report["published"] == report["public"], report["findings"]
    assert report["called"][-2:] == ["saltutil.sync_all", "saltutil.refresh_modules"]
    assert "pve_node.names" not in report["called"]


def test_if_the_sync_fails_that_name_stays_and_the_run_names_the_sync(tmp_path):
    report = fail_over_beside_the_previous_release(tmp_path, "fails")
    assert report["retcode"] == 1 and "salt pve2 saltutil.sync_all" in report["findings"][0]["remedy"]
    assert [name for name, address in report["public"].items() if report["published"][name] != address] == [
        "pve2"
    ]
    assert "pve_node.restart_pve_cluster" not in report["called"]
