"""What uses each network, and which networks connect the nodes where no link shows it."""

import json

import pytest
from pve_corosync.cluster.networks import reach, substitutes
from pve_corosync.cluster.networks.external_servers import describe_servers
from pve_corosync.cluster.networks.network_usage import Usage, find_unlocated_storages, find_usage
from pve_corosync.run.survey import complete_facts
from pve_corosync.tools import corosync

from tests.support.builders.clusters import as_observed
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import cluster

NODES = ("pve1", "pve2", "pve3")
MIGRATION = "migration: secure,network=192.0.2.1/24\n"
STORAGES = """dir: local
\tpath /var/lib/vz

nfs: nas
\texport /srv
\tserver 192.0.2.50

# server 10.66.0.50
pbs: backup
\tserver 198.51.100.60
\tpassword hunter2

iscsi: san
\tdisable
\tportal 10.66.0.70:3260

cifs: share
\tserver 10.66.0.71
\tnodes pve7

rbd: guests
\tpool guests
"""
CEPH = """[global]
\tcluster network = 10.66.0.1/24 # the replicas
\tmon_host = [v2:192.0.2.1:3300/0,v1:192.0.2.1:6789/0] 192.0.2.2
\tpublic_network = 192.0.2.1/24
[client]
\tkey = hunter2
"""


def site(datacenter_cfg="", **sim):
    backend = cluster("nominal", dead=(), nodes=NODES)
    backend.datacenter_cfg = datacenter_cfg
    vars(backend.sim).update(sim)
    return backend


def seen(backend, **facts):
    """The cluster with all three networks in its pillar."""
    observed = backend.gather()[0].toward(simulation.layout({0: "vrack"}, NODES))
    return observed.with_nodes(*(node.with_facts(**facts) for node in observed.members.values()))


def users(observed):
    """``{network: its users}`` of those that are in use."""
    unused = vars(Usage(""))
    return {
        name: {key: value for key, value in [*vars(usage).items()][2:] if value != unused[key]}
        for name, usage in find_usage(observed).items()
        if usage.is_used
    }


def test_by_default_migration_and_replication_go_with_the_names():
    assert users(seen(site())) == {
        "vrack": {"links": {0}, "names": True, "migration": True, "replication": True}
    }


@pytest.mark.parametrize(
    ("text", "on_third"),
    [
        (MIGRATION, {"migration", "replication"}),
        (MIGRATION + "replication: secure\n", {"migration"}),
        ("replication: network=192.0.2.0/24\n", {"replication"}),
    ],
)
def test_datacenter_cfg_takes_them_to_another_network(text, on_third):
    found = users(seen(site(text)))
    assert set(found["third"]) == on_third
    assert set(found["vrack"]) == {"links", "names", "migration", "replication"} - on_third


def test_a_network_that_the_pillar_lacks_is_named_by_its_subnet():
    backend = site(MIGRATION)
    usage = find_usage(backend.gather()[0].toward(backend.request.layout))["192.0.2.0/24"]
    assert usage.migration and usage.addresses == {f"pve{n}": f"192.0.2.{n}" for n in (1, 2, 3)}


def test_storages_and_ceph_are_found_on_their_networks():
    found = users(seen(site(storage_cfg=STORAGES, ceph_conf=CEPH)))
    assert found["third"] == {"ceph": True, "ceph_storages": {"guests"}, "storages": {"nas"}}
    assert found["public"] == {"storages": {"backup"}}
    assert found["vrack"]["ceph"] and "storages" not in found["vrack"]


def test_no_secret_of_their_files_is_in_the_facts():
    assert "hunter2" not in json.dumps(as_observed(site(storage_cfg=STORAGES, ceph_conf=CEPH).gather()[0]))


@pytest.mark.parametrize(
    ("line", "servers"),
    [
        ("monhost 10.1.1.1 10.1.1.2:6789;mon3", ["10.1.1.1", "10.1.1.2", "mon3"]),
        ("monhost [v2:[fd00::1]:3300/0,v1:[fd00::1]:6789/0]", ["fd00::1"]),
        ("portal [FD00::5]:3260", ["fd00::5"]),
        ("server fd00::6", ["fd00::6"]),
        ("server admin:hunter2@nas", []),
    ],
)
def test_servers_are_read_in_every_spelling(line, servers):
    assert describe_servers("pve1", f"rbd: far\n\t{line}\n")["storages"]["far"]["servers"] == servers


def test_a_mount_keeps_its_address_when_the_name_of_its_server_moves():
    mounts = "pve2:/tank /mnt/pve/tank nfs4 rw,addr=10.66.0.2 0 0\n"
    text = "nfs: tank\n\tserver pve2\n"
    servers = describe_servers("pve1", text, hosts_file="198.51.100.2 pve2\n", mounts=mounts)
    assert servers["storages"]["tank"]["servers"] == ["10.66.0.2"]


def test_a_host_name_is_resolved_by_the_hosts_file_or_the_mount_and_is_otherwise_not_known():
    text = "".join(f"nfs: {name}\n\tserver {name}.example\n\n" for name in ("listed", "mounted", "neither"))
    mounts = "mounted.example:/srv /mnt/pve/mounted nfs4 rw,clientaddr=10.66.0.1,addr=198.51.100.9 0 0\n"
    servers = describe_servers("pve1", text, hosts_file="192.0.2.9 listed.example\n", mounts=mounts)
    observed = seen(site(), servers=servers)
    assert (users(observed)["third"], users(observed)["public"]) == (
        {"storages": {"listed"}},
        {"storages": {"mounted"}},
    )
    assert find_unlocated_storages(observed) == ["neither"]


def test_a_server_behind_a_router_is_on_the_network_of_its_route():
    routes = "head\neth1 00000000 FE6433C6 0003 0 0 0 00000000\neth2 0000140A FE0200C0 0003 0 0 0 0000FFFF\n"
    servers = describe_servers("pve1", "nfs: far\n\tserver 10.20.3.4\n", arbiter="203.0.113.7", routes=routes)
    found = users(seen(site(), servers=servers))
    assert (found["third"], found["public"]) == ({"storages": {"far"}}, {"arbiter": True})


def test_a_node_with_an_older_release_reports_links_and_names_only():
    assert users(seen(site(), servers=None, datacenter=None)) == {"vrack": {"links": {0}, "names": True}}


# ---- pings


def failed(cluster):
    return reach.view_networks(cluster).failed


def pinged(backend):
    return complete_facts(backend.request, backend, seen(backend))


def test_a_network_in_use_without_a_link_is_pinged():
    assert failed(pinged(site(MIGRATION))) == {}
    backend = site(MIGRATION, dead={("third", "pve1", "pve3")})
    assert failed(pinged(backend)) == {"third": [("pve1", "pve3")]}


def test_nothing_is_pinged_if_links_show_all_that_is_used():
    backend = site()
    pinged(backend)
    assert backend.calls == []


def test_networks_are_pinged_without_quorum():
    view = reach.view_networks(pinged(site(MIGRATION, dead={"vrack", "third"})))
    assert ([*view.failed], view.is_up("public")) == (["vrack", "third"], True)


def test_nodes_that_cannot_ping_raise_no_alarm():
    backend = site(MIGRATION, dead={"third"})
    backend.returns = {("corosync.ping", name): "'corosync.ping' is not available." for name in NODES}
    assert failed(pinged(backend)) == {}


def test_a_missing_answer_behind_a_router_counts_only_if_ssh_is_needed():
    silence = {f"192.0.2.{n}": None for n in (1, 2, 3)}
    assert [*failed(seen(site(MIGRATION), pings=silence))] == ["third"]
    assert failed(seen(site(ceph_conf=CEPH), pings=silence)) == {}


# ---- interfaces


def test_a_bridge_with_guests_alone_has_no_port():
    bridge = {"linkinfo": {"info_kind": "bridge"}}
    rows = [{"ifname": name} | bridge for name in ("vmbr0", "vmbr1", "vmbr2", "fwbr100i0")]
    rows += [{"ifname": "eno1", "master": "vmbr0"}, {"ifname": "tap101i0", "master": "vmbr1"}]
    rows += [{"ifname": "fwpr100p0", "master": "vmbr1", "link": "fwln100i0"}]
    rows += [{"ifname": "fwln100i0", "master": "fwbr100i0", "link": "fwpr100p0"}]
    rows += [{"ifname": f"{name}.5", "link": name} for name in ("vmbr0", "vmbr2")]
    portless = corosync.find_portless(json.dumps(rows))
    assert [name for name in portless if name.startswith("vmbr")] == ["vmbr1", "vmbr2", "vmbr2.5"]


@pytest.mark.parametrize(
    ("sim", "helps"),
    [
        ({}, True),
        ({"portless": {"public"}}, False),
        ({"interfaces": {"public": "eth0"}}, False),
        ({"interfaces": {"vrack": "eth1.4000"}}, True),
    ],
)
def test_only_a_network_with_a_port_and_an_interface_of_its_own_can_replace_another(sim, helps):
    assert substitutes.can_replace(seen(site(**sim)), "public", "vrack") is helps
