"""Reboots on a cluster with Ceph: the node's own code asks a stand-in that lags and hangs."""

import pytest
from pve_corosync.members import reboot as reboots
from pve_corosync.node import ceph as node_ceph
from pve_corosync.node import files, subprocesses
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.tools import ceph
from pve_corosync.tools.corosync import OutputError

from tests.support.ceph_standin import CephStandIn, check_contract
from tests.support.simulated_cluster import cluster, pillar

NODES = ("pve1", "pve2", "pve3")


@pytest.fixture
def backend(tmp_path, monkeypatch):
    """Three nodes with Ceph; ``backend.stops`` has (node, OSDs that served, flags) for each reboot."""
    backend = cluster("nominal", dead=(), nodes=NODES)
    backend.ceph = site = CephStandIn(NODES, backend.elapsed, backend.sleep)
    backend.stops = []
    ready_facts, reboot_node = backend.corosync_ready_facts, backend.corosync_reboot_node
    monkeypatch.setattr(subprocesses, "run", lambda argv, *_: site.run(argv[3:-2]))

    def enter(name):
        monkeypatch.setattr(files, "root", lambda: str(tmp_path / name))

    def with_ceph(name, brief=False):
        enter(name)
        facts = ready_facts(name, brief)
        if brief:
            return facts | {"noout": node_ceph.read_undo_record()}
        try:
            return facts | {
                "ceph": {"configured": True} | ceph.survey_daemons(name, site.run_all, site.now())
            }
        except OutputError as error:
            return facts | {"ceph": None, "problems": {"ceph": str(error)}}

    def noout(name, osds=None):
        enter(name)
        node_ceph.set_noout(osds) if osds else node_ceph.unset_noout()
        return {}

    def reboot_with_ceph(name, boot):
        backend.stops.append((name, len(site.running("osd", lagging=True)), sorted(site.noout)))
        for kind in ("osd", "mon", "mgr"):
            site.switch(kind, name, False)
            site.switch(kind, name, True, at=backend.clock + backend.boots_for + 40)
        return reboot_node(name, boot)

    backend.corosync_ready_facts, backend.corosync_reboot_node = with_ceph, reboot_with_ceph
    backend.corosync_ceph_noout = noout
    return backend


def reboot(backend, *nodes, force=()):
    return reboots.reboot(
        build_request(load_config(pillar(NODES)), force=force), backend, *nodes, patience=900
    )


def codes(report):
    return [item["code"] for item in report["findings"]]


def test_the_stand_in_keeps_the_contract(backend):
    check_contract(backend.ceph)


def test_the_next_node_waits_for_ceph_and_only_our_own_flags_are_removed(backend):
    backend.ceph.noout = {"osd.2"}
    assert reboot(backend, *NODES)["result"] == "done"
    flags = [["osd.0", "osd.2"], ["osd.1", "osd.2"], ["osd.2"]]
    assert backend.stops == [(node, 3, row) for node, row in zip(NODES, flags)]
    assert backend.ceph.noout == {"osd.2"} and len(backend.ceph.running("osd")) == 3


@pytest.mark.parametrize("kind", ["osd", "mon"])
@pytest.mark.parametrize("seconds_ago", [0, 10, 25, 600])
def test_a_daemon_that_is_down_elsewhere_refuses_it_also_while_ceph_still_says_yes(
    backend, kind, seconds_ago
):
    backend.ceph.switch(kind, "pve3", False, at=-seconds_ago)
    report = reboot(backend, "pve2", force=["reboot-unread"])
    assert (report["result"], codes(report), backend.stops) == ("refused", ["reboot-ceph"], [])


@pytest.mark.parametrize("kind", ["mgr", "mon"])
def test_no_answer_is_not_known_and_can_be_forced(backend, kind):
    for node in NODES:
        backend.ceph.switch(kind, node, False)
    assert codes(reboot(backend, "pve2")) == ["reboot-unread"]
    assert reboot(backend, "pve2", force=["reboot-unread"])["result"] == "done"
    assert backend.ceph.noout == set()


@pytest.mark.parametrize("same_command", [True, False])
def test_the_next_run_removes_the_flag_of_an_interrupted_one(backend, same_command):
    backend.called = 20.0
    assert reboot(backend, "pve1")["result"] == "failed" and backend.ceph.noout == {"osd.0"}
    backend.called = 1e9
    if same_command:
        backend.earlier = backend.notes
    else:
        backend.sleep(600)
    assert reboot(backend, "pve1" if same_command else "pve2")["result"] == "done"
    assert backend.ceph.noout == set()


@pytest.mark.parametrize("elsewhere", [True, False])
def test_a_node_of_an_earlier_release_is_not_known_if_another_has_ceph(backend, elsewhere):
    with_ceph = backend.corosync_ready_facts

    def mixed(name, brief=False):
        facts = with_ceph(name, brief)
        if name == "pve2":
            return {key: value for key, value in facts.items() if key not in ("ceph", "noout")}
        return facts if elsewhere else facts | {"ceph": {"configured": False}}

    backend.corosync_ready_facts = mixed
    if elsewhere:
        (item,) = reboot(backend, "pve2")["findings"]
        assert item["code"] == "reboot-unread" and "salt pve2 saltutil.sync_all" in item["text"]
    assert reboot(backend, "pve2", force=["reboot-unread"] if elsewhere else [])["result"] == "done"
