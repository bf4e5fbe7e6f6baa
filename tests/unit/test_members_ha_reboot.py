"""HA only queues the end of a maintenance; a rolling reboot waits until it has happened."""

import pytest
from pve_corosync.members import reboot
from pve_corosync.run.request import Request
from simulated_cluster import ARMED, cluster, pillar

NODES = ("pve1", "pve2", "pve3")


@pytest.mark.parametrize("delay, result", [(22, "done"), (1e6, "failed")])
def test_the_next_node_waits_until_the_last_one_is_online_for_ha(delay, result):
    ports = cluster("nominal", dead=(), nodes=NODES)
    ports.ha = dict.fromkeys(NODES, ARMED)
    for daemon in ports.sim.daemons.values():
        daemon.ha = {"configured": True}
    online_at = {}
    change = ports.ha_manager_maintenance
    report = ports.ha_manager_at_reboot

    def change_slowly(name, node, enable, timeout):
        if enable:
            assert all(then <= ports.clock for then in online_at.values())
        else:
            online_at[node] = ports.clock + delay
        return change(name, node, enable, timeout)

    def report_state(name):
        return report(name) | {"state": "maintenance" if ports.clock < online_at.get(name, 0) else "online"}

    ports.ha_manager_maintenance = change_slowly
    ports.ha_manager_at_reboot = report_state
    done = reboot.reboot(Request(pillar(NODES)), ports, *NODES, patience=900, maintenance=True)
    assert done["result"] == result
