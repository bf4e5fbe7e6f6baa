"""The clusters of ``tests/bench fleet`` are healthy: it measures no command that fails."""

import pytest

from benchmarks import bench_fleet


@pytest.mark.slow
@pytest.mark.parametrize("words", [["corosync.status", "cluster=c001"], ["corosync.fleet"]])
def test_a_command_of_the_benchmark_succeeds(tmp_path, words):
    assert bench_fleet.measure(bench_fleet.write_master(tmp_path, 2), *words) > 0
