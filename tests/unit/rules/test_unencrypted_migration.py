"""What datacenter.cfg does with guests' data in a failover: it would cross the Internet in clear, or stay on
the network that failed."""

import pytest
from pve_corosync.diagnosis import status
from pve_corosync.findings import errors
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.rules.nodes import in_clear
from pve_corosync.tools import datacenter

from tests.support.builders.clusters import as_cluster, plan_to
from tests.support.builders.rules_world import PUBLIC, VRACK, conf, layout, observed, pillar


def having(text, world=None):
    """All nodes have this datacenter.cfg."""
    world = world or observed()
    for row in world["nodes"].values():
        row["datacenter"] = datacenter.settings(text)
    return world


def select_warnings(findings):
    return [item for item in findings if item["code"] == "migration-clear"]


@pytest.mark.parametrize(
    ("text", "who"),
    [
        ("migration: insecure", ["migration", "replication"]),
        ("migration: type=insecure", ["migration", "replication"]),
        ("migration: insecure\nreplication: secure", ["migration"]),
        ("migration: secure\nreplication: type=insecure", ["replication"]),
        ("migration: insecure,network=10.66.0.0/24", None),
        ("migration: secure", None),
        ("keyboard: de", None),
        ("", None),
    ],
)
def test_a_move_to_a_public_primary_network_warns_if_migration_stays_insecure(text, who):
    for_good = layout("degraded") | {"name": "moved", "home": "moved", "abandoned_addresses": []}
    assert select_warnings(plan_to(for_good, having(text)).findings) == []
    cluster = as_cluster(having(text), for_good)
    found = select_warnings(in_clear(cluster, can_encrypt=False))
    assert [item["severity"] for item in found] == ([] if who is None else ["info"])
    if who:
        assert found[0]["data"] == {"layout": "moved", "users": who}
        assert (
            "--migration type=secure" in found[0]["remedy"]
            or "--replication type=secure" in found[0]["remedy"]
        )
    assert select_warnings(plan_to(layout(), having(text)).findings) == []


def test_a_failover_gets_no_warning_because_it_makes_the_line_secure():
    found = status.build_status("prod", parse_pillar(pillar()), as_cluster(having("migration: insecure")), [])
    assert (found["retcode"], found["verdict"]["kind"]) == (0, "healthy")
    assert select_warnings(found["findings"]) == []
    assert select_warnings(plan_to(layout("degraded"), having("migration: insecure")).findings) == []


def test_after_the_failover_unencrypted_migration_is_a_warning():
    world = having("migration: insecure")
    for row in world["nodes"].values():
        for name, entry in row["pmxcfs"]["members"]["nodelist"].items():
            entry["ip"] = PUBLIC[name]
    (item,) = select_warnings(plan_to(layout("degraded"), world).findings)
    assert item["severity"] == "warning" and errors([item]) == []


def test_private_addresses_and_old_nodes_cause_no_warning():
    """Nodes of an earlier release do not tell datacenter.cfg."""
    assert select_warnings(plan_to(layout("degraded"), observed()).findings) == []
    goal = layout("degraded") | {"name": "moved", "home": "moved", "abandoned_addresses": []}
    for name, address in (("pve1", "172.20.0.1"), ("pve2", "fd00::2")):
        goal["networks"]["public"][name] = address
    assert not [*in_clear(as_cluster(having("migration: insecure"), goal), can_encrypt=False)]


PINNED = "replication: secure,network=10.66.0.0/24"


def test_replication_that_is_still_on_the_old_network_is_a_warning_with_its_command():
    names = ("pve1", "pve2")
    links = {
        number: {"addresses": {name: addresses[name] for name in names}, "options": {}}
        for number, addresses in enumerate((PUBLIC, VRACK))
    }
    world = having(PINNED, observed(text=conf(links)))
    items = plan_to(layout("degraded"), world).findings
    (item,) = [item for item in items if item["code"] == "datacenter-network-elsewhere"]
    assert (item["severity"], item["command"]) == ("warning", "salt-run corosync.move_primary degraded")
    items = plan_to(layout(), having(PINNED)).findings
    assert "datacenter-network-elsewhere" not in [item["code"] for item in items], "it is where it belongs"
