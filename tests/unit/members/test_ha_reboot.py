"""A reboot watches what HA does: it waits for what is only queued, and not for what will never happen."""

import pytest
from pve_corosync.members import reboot
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.simulator.simulated_cluster import ARMED, cluster, pillar

NODES = ("pve1", "pve2", "pve3")


@pytest.fixture
def backend():
    backend = cluster("nominal", dead=(), nodes=NODES)
    backend.ha = dict.fromkeys(NODES, ARMED)
    for daemon in backend.sim.daemons.values():
        daemon.ha = {"configured": True}
    return backend


@pytest.mark.parametrize("delay, result", [(22, "done"), (1e6, "failed")])
def test_the_next_node_waits_until_the_last_one_is_online_for_ha(backend, delay, result):
    online_at = {}
    change = backend.ha_manager_maintenance
    report = backend.ha_manager_at_reboot

    def change_slowly(name, node, enable, timeout):
        if enable:
            assert all(then <= backend.clock for then in online_at.values())
        else:
            online_at[node] = backend.clock + delay
        return change(name, node, enable, timeout)

    def report_state(name):
        is_free = name in backend.kept_free or backend.clock < online_at.get(name, 0)
        return report(name) | {"state": "maintenance" if is_free else "online"}

    backend.ha_manager_maintenance = change_slowly
    backend.ha_manager_at_reboot = report_state
    done = reboot.reboot(
        build_request(load_config(pillar(NODES))), backend, *NODES, patience=900, maintenance=True
    )
    assert done["result"] == result


def reboot_pve1(backend, report_more, maintenance=True, force=()):
    """Reboot pve1, which adds what a function returns to its answers about HA."""
    report = backend.ha_manager_at_reboot
    backend.ha_manager_at_reboot = lambda name: report(name) | report_more()
    request = build_request(load_config(pillar(NODES)), force=force)
    return reboot.reboot(request, backend, "pve1", patience=900, maintenance=maintenance)


@pytest.mark.parametrize("error, named", [("local cdrom image", "local cdrom image"), ("", "journalctl")])
def test_failed_migrations_end_the_run_with_their_error(backend, error, named):
    backend.ha_manager_migration_error = lambda name, service, seconds: {"cause": error}

    def try_again():
        return {"services": {"vm:100": "migrate"}, "attempts": {"vm:100": str(backend.clock // 20)}}

    failure = reboot_pve1(backend, try_again)["findings"][0]
    assert (failure["code"], backend.kept_free) == ("reboot-failed", set())
    assert named in failure["text"] and backend.clock < 120


def test_one_long_migration_is_waited_for_and_announced_once(backend):
    moving = {"services": {"vm:100": "migrate"}, "attempts": {"vm:100": "a"}}
    assert reboot_pve1(backend, lambda: moving if backend.clock < 200 else {})["result"] == "done"
    assert len([line for line in backend.said if "vm:100 (migrate)" in line]) == 1


def test_a_guest_that_ha_leaves_where_it_is_ends_the_run(backend):
    backend.stay = {"pve1"}
    failure = reboot_pve1(backend, dict)["findings"][0]
    assert "vm:100 (started)" in failure["text"] and not backend.kept_free and backend.clock < 120


def test_a_guest_that_does_not_come_back_is_a_note(backend):
    done = reboot_pve1(backend, lambda: {"staying": {"vm:101": "pve2"}})
    (note,) = done["findings"]
    assert (done["result"], note["severity"]) == ("done", "info")
    assert note["text"] == format_message("reboot-stays", node="pve1", service="vm:101", place="pve2")
