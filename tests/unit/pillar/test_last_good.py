"""The last good pillar keeps a watch armed, unless the invalid one turns it off."""

import pytest
from pve_corosync.pillar.config import load_config
from pve_corosync.pillar.last_good import build_stand_in

from tests.support.simulator import simulated_cluster

PLAIN = simulated_cluster.pillar(simulated_cluster.NODES)
ARMED = {"failover": "degraded", "home": "auto"}


def find_mode(edit, **options):
    policy = load_config(build_stand_in(PLAIN | edit, PLAIN | {"watch": ARMED}, **options)).watch
    return "off" if policy is None else "armed" if policy.failover else "reports"


@pytest.mark.parametrize(
    ("edit", "mode"),
    [
        ({"watch": False, "token": "soon"}, "off"),
        ({"watch": False, "wacth": ARMED}, "off"),
        ({"watch": "Off"}, "off"),
        ({"watch": None, "token": "soon"}, "off"),
        ({"watch": ARMED | {"enabled": False}}, "off"),
        ({"tokn": 3000}, "off"),
        ({"watch": {"failover": False}}, "reports"),
        ({"watch": {"failover": None}}, "reports"),
        ({"watch": {"failover": "manual"}}, "reports"),
        ({"watch": {}, "token": "soon"}, "reports"),
        ({"watch": {"home": "auto"}, "tokn": 3000}, "reports"),
        ({"watch": ARMED, "token": "soon"}, "armed"),
        ({"watch": True}, "armed"),
        ({"watch": ["degraded"]}, "armed"),
        ({"watch": {"failover": "degarded"}}, "armed"),
        ({"watch": {"fail_over": "degraded"}}, "armed"),
        ({"WATCH": ARMED}, "armed"),
        ({"watch": None} | ARMED, "armed"),
        ({"firewall": {"watch": ARMED}}, "armed"),
        ({"nodes": PLAIN["nodes"] | {"watch": ARMED}}, "armed"),
    ],
)
def test_only_an_edit_that_means_off_disarms_the_watch(edit, mode):
    assert find_mode(edit) == mode


@pytest.mark.parametrize(
    ("edit", "mode"), [({}, "armed"), ({"watch": {}}, "armed"), ({"watch": False}, "off")]
)
def test_a_missing_key_means_nothing_while_a_file_does_not_compile(edit, mode):
    assert find_mode(edit, is_complete=False) == mode


@pytest.mark.parametrize("current", [None, "text", {"corosync": PLAIN | {"watch": ARMED}}])
def test_a_pillar_without_its_shape_changes_nothing(current):
    last = PLAIN | {"watch": ARMED}
    assert build_stand_in(current, last) == last
