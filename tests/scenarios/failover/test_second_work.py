"""Work on a second network does not end the announced work on the first in silence."""

import pytest

from tests.support.simulator.protected_cluster import open_cluster, succeed

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("first", "hours", "second", "networks"),
    [
        ("avoid-lan-via-bulk", 0, "failover avoid-ring1 until=2h", [["lan"]]),
        ("avoid-lan-via-bulk", 0, "failover avoid-ring1 test=True", [["lan"]]),
        ("avoid-ring0", 0, "failover avoid-ring1 until=2h", [["ring0"]]),
        ("avoid-lan-via-bulk", 0, "failover avoid-lan+ring1-via-bulk until=2h", []),
        ("avoid-lan-via-bulk", 3, "failover avoid-ring1 test=True", []),
        ("avoid-lan-via-bulk", 0, "failback test=True", []),
    ],
)
def test_a_failover_that_returns_to_a_network_under_work_warns(first, hours, second, networks):
    with open_cluster("recommended/2", protect=False) as world:
        succeed(world, f"failover {first} until=2h")
        world.nodes.sleep(3600 * hours)
        warnings = [item for item in succeed(world, second)["findings"] if item["code"] == "work-announced"]
        assert [item["data"]["networks"] for item in warnings] == networks
