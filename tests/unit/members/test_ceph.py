"""Reboots on a cluster with Ceph: the node's own code asks a stand-in that lags and hangs."""

import pytest
from pve_corosync.members import reboot as reboots
from pve_corosync.node import ceph as node_ceph
from pve_corosync.node import children, files
from pve_corosync.run.request import Request
from pve_corosync.tools import ceph
from pve_corosync.tools.corosync import OutputError

from tests.support.ceph_standin import CephStandIn, check_contract
from tests.support.simulated_cluster import cluster, pillar

NODES = ("pve1", "pve2", "pve3")


@pytest.fixture
def ports(tmp_path, monkeypatch):
    """Three nodes with Ceph; ``ports.stops`` has (node, OSDs that served, flags) for each reboot."""
    ports = cluster("nominal", dead=(), nodes=NODES)
    ports.ceph = site = CephStandIn(NODES, ports.passed, ports.sleep)
    ports.stops = []
    ready_facts, reboot_node = ports.corosync_ready_facts, ports.corosync_reboot_node
    monkeypatch.setattr(children, "run", lambda argv, *_: site.run(argv[3:-2]))

    def enter(name):
        monkeypatch.setattr(files, "root", lambda: str(tmp_path / name))

    def with_ceph(name, brief=False):
        enter(name)
        facts = ready_facts(name, brief)
        if brief:
            return facts | {"noout": node_ceph.read_undo_note()}
        try:
            return facts | {"ceph": {"configured": True} | ceph.survey(name, site.run_all, site.now())}
        except OutputError as error:
            return facts | {"ceph": None, "problems": {"ceph": str(error)}}

    def noout(name, osds=None):
        enter(name)
        node_ceph.set_noout(osds) if osds else node_ceph.unset_noout()
        return {}

    def reboot_with_ceph(name, boot):
        ports.stops.append((name, len(site.running("osd", lagging=True)), sorted(site.noout)))
        for kind in ("osd", "mon", "mgr"):
            site.switch(kind, name, False)
            site.switch(kind, name, True, at=ports.clock + ports.boots_for + 40)
        return reboot_node(name, boot)

    ports.corosync_ready_facts, ports.corosync_reboot_node = with_ceph, reboot_with_ceph
    ports.corosync_ceph_noout = noout
    return ports


def reboot(ports, *nodes, force=()):
    return reboots.reboot(Request(pillar(NODES), force=force), ports, *nodes, patience=900)


def codes(report):
    return [item["code"] for item in report["findings"]]


def test_the_stand_in_keeps_the_contract(ports):
    check_contract(ports.ceph)


def test_the_next_node_waits_for_ceph_and_only_our_own_flags_are_removed(ports):
    ports.ceph.noout = {"osd.2"}
    assert reboot(ports, *NODES)["result"] == "done"
    flags = [["osd.0", "osd.2"], ["osd.1", "osd.2"], ["osd.2"]]
    assert ports.stops == [(node, 3, row) for node, row in zip(NODES, flags)]
    assert ports.ceph.noout == {"osd.2"} and len(ports.ceph.running("osd")) == 3


@pytest.mark.parametrize("kind", ["osd", "mon"])
@pytest.mark.parametrize("seconds_ago", [0, 10, 25, 600])
def test_a_daemon_that_is_down_elsewhere_refuses_it_also_while_ceph_still_says_yes(ports, kind, seconds_ago):
    ports.ceph.switch(kind, "pve3", False, at=-seconds_ago)
    report = reboot(ports, "pve2", force=["reboot-unread"])
    assert (report["result"], codes(report), ports.stops) == ("refused", ["reboot-ceph"], [])


@pytest.mark.parametrize("kind", ["mgr", "mon"])
def test_no_answer_is_not_known_and_can_be_forced(ports, kind):
    for node in NODES:
        ports.ceph.switch(kind, node, False)
    assert codes(reboot(ports, "pve2")) == ["reboot-unread"]
    assert reboot(ports, "pve2", force=["reboot-unread"])["result"] == "done"
    assert ports.ceph.noout == set()


@pytest.mark.parametrize("same_command", [True, False])
def test_the_next_run_removes_the_flag_of_an_interrupted_one(ports, same_command):
    ports.called = 20.0
    assert reboot(ports, "pve1")["result"] == "failed" and ports.ceph.noout == {"osd.0"}
    ports.called = 1e9
    if same_command:
        ports.earlier = ports.notes
    else:
        ports.sleep(600)
    assert reboot(ports, "pve1" if same_command else "pve2")["result"] == "done"
    assert ports.ceph.noout == set()


@pytest.mark.parametrize("elsewhere", [True, False])
def test_a_node_of_an_earlier_release_is_not_known_if_another_has_ceph(ports, elsewhere):
    with_ceph = ports.corosync_ready_facts

    def mixed(name, brief=False):
        facts = with_ceph(name, brief)
        if name == "pve2":
            return {key: value for key, value in facts.items() if key not in ("ceph", "noout")}
        return facts if elsewhere else facts | {"ceph": {"configured": False}}

    ports.corosync_ready_facts = mixed
    if elsewhere:
        (item,) = reboot(ports, "pve2")["findings"]
        assert item["code"] == "reboot-unread" and "salt pve2 saltutil.sync_all" in item["text"]
    assert reboot(ports, "pve2", force=["reboot-unread"] if elsewhere else [])["result"] == "done"
