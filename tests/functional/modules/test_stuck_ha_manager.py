"""A node reports that HA lacks a manager only if nothing explains the old status."""

import json
import time

import pytest
from pve_corosync.node import boot

QUORUM = "pmxcfs[7]: [status] notice: node has quorum"
LOST = "pmxcfs[7]: [status] notice: node lost quorum"
MEMBERS = "pmxcfs[7]: [dcdb] notice: members: 1/7"
RESTART = "systemd[1]: Started pve-cluster.service - The Proxmox VE cluster filesystem."
NEW_CRM = "systemd[1]: Started pve-ha-crm.service - PVE Cluster HA Resource Manager Daemon."
ABORT = "pve-ha-crm[9]: got unexpected error - Configuration file 'nodes/pve2/lxc/1.conf' does not exist"

#: the log has the age of each line.
ALARMS = {
    "each round aborts": {"log": {700: MEMBERS, 15: ABORT, 5: ABORT}},
    "a node has joined since": {"log": {30: LOST, 22: MEMBERS, 21: QUORUM}},
    "a restart has not helped": {"log": {200: RESTART, 195: QUORUM}},
    "nobody follows a dead manager": {"master_node": "pve2", "log": {590: MEMBERS}},
}
EXPLAINED = {
    "a lock has yet to expire": {"age": 130},
    "a boot": {"uptime": 100},
    "a restart of pve-cluster": {"log": {100: RESTART}},
    "a new manager": {"log": {5: NEW_CRM}},
    "a long outage": {"log": {595: LOST, 300: MEMBERS, 20: QUORUM}},
    "two restarts on other nodes": {"age": 230, "log": {225: MEMBERS, 110: MEMBERS}},
    "a dead manager whose clock was behind": {"master_node": "pve2", "log": {100: MEMBERS}},
    "a clock that is ahead": {"age": -3600},
    "disarmed": {"disarm": {"mode": "freeze"}},
    "the first service": {"service_status": {}},
    "no journal": {"exit_code": 1},
}


def lacks_manager(node, monkeypatch, age=600, uptime=9000, log=None, exit_code=0, **more):
    now = time.time()
    rows = {"vm:100": {"state": "fence", "node": "pve2"}}
    status = {"master_node": "pve1", "timestamp": int(now - age), "service_status": rows}
    node.file("etc/pve/ha/resources.cfg", "vm: 100\n")
    node.file("etc/pve/ha/manager_status", json.dumps(status | more))
    lines = "".join(f"{now - seconds:.6f} pve1 {text}\n" for seconds, text in (log or {}).items())
    node.tool("journalctl", f"cat {node.file('journal', lines)}; exit {exit_code}")
    monkeypatch.setattr(boot, "read_uptime_files", lambda: f"{uptime}.00 0\n1 (systemd){' 0' * 21}")
    return bool(node.salt["corosync.facts"]()["ha"].get("lacks_manager"))


@pytest.mark.parametrize("case", [*ALARMS, *EXPLAINED])
def test_an_old_status_is_an_alarm_unless_it_is_explained(node, monkeypatch, case):
    assert lacks_manager(node, monkeypatch, **(ALARMS | EXPLAINED)[case]) == (case in ALARMS)
