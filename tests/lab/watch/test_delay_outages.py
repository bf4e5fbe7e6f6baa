"""The cases of ``tests/bench delay``. Each prints the seconds without a write, and where they went."""

import os

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from benchmarks.bench_chase import print_profile
from benchmarks.bench_delay import CASES, play_case, prepare_case
from lab import base, host
from tests.support.chased_lab import ChasedLab

pytestmark = [pytest.mark.nightly, pytest.mark.main_release, pytest.mark.timeout(1200)]


@pytest.fixture(scope="module")
def booted(lab_prefix):
    suite = os.environ.get("LAB_SUITES", base.SUITES[0]).split()[0]
    with ChasedLab(f"{lab_prefix}-delay", suite, host.REPO) as lab:
        yield lab


@pytest.mark.parametrize("case", CASES)
def test_the_first_run_of_the_watch_brings_a_sound_network(booted, case):
    if booted.faulty:
        booted.start_over()
    prepare_case(booted, case)
    outcome = play_case(booted, case)
    print(f"\n{case}: {outcome.gap_s:.1f} s without a write")
    print_profile(booted, outcome.fault_at, outcome.decisions.items())
    assert outcome.runs == 1 and outcome.network not in booted.faulty
    assert [row["event"] for row in booted.read_runs()[-1]].count("step 1 begun") == 1
    assert outcome.gap_s < SAFE_LOSS
