"""Real Ceph on the nodes of a lab: a monitor, a manager and an OSD on each, and a pool of three copies.

It is laid out as by Proxmox VE: ``/etc/pve/ceph.conf``, and daemons that are named after their node. It uses
the lab's vRack, without authentication. Telemetry is off.
"""

from __future__ import annotations

import json
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor

from lab.cluster import Lab, wait_for
from lab.network import VRACK, address, number
from lab.patience import patient

#: for ``Lab(packages=…)``.
PACKAGES = ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-common")
POOL = "guests"
PGS = 8
CONF = """[global]
fsid = {fsid}
mon_host = {monitors}
public_network = 10.66.0.0/24
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
mon_data_avail_crit = 1
mgr_initial_modules =
osd_pool_default_pg_autoscale_mode = off
bluestore_block_size = 2147483648
osd_memory_target = 939524096
# the default scheduler begins with a benchmark of the disk
osd_op_queue = wpq
"""
#: runs on a node, with the id and the uuid of its OSD as arguments.
CREATE_OSD = """
mkdir -p /var/lib/ceph/osd/ceph-$1
ceph-osd --id $1 --mkfs --osd-uuid $2 --no-mon-config
chown -R ceph:ceph /var/lib/ceph/osd
systemctl enable --now ceph-osd@$1
"""
#: runs on a node, with its name and the options of monmaptool as arguments.
CREATE_MONITOR = """
node=$1; shift
monmaptool --create "$@" /tmp/monmap
mkdir -p /var/lib/ceph/mon/ceph-$node /var/lib/ceph/mgr/ceph-$node
ceph-mon --id $node --mkfs --monmap /tmp/monmap
chown -R ceph:ceph /var/lib/ceph /var/log/ceph
systemctl enable ceph.target ceph-mon.target ceph-mgr.target ceph-osd.target
systemctl enable --now ceph-mon@$node ceph-mgr@$node
"""


def osd_id(node: str) -> int:
    """Return the id of a node's OSD."""
    return number(node) - 1


def ceph(lab: Lab, *words: str, node: str = "pve1") -> subprocess.CompletedProcess:
    """Run a command of Ceph that has to succeed."""
    return lab.exec(node, ["ceph", *words], timeout=patient(60), check=True)


def create(lab: Lab) -> None:
    """Set Ceph up, and return when all data has its three copies."""
    fsid = str(uuid.uuid4())
    conf = CONF.format(fsid=fsid, monitors=" ".join(address(node, VRACK) for node in lab.nodes))
    lab.write(lab.nodes[0], "/etc/pve/ceph.conf", conf)
    monmap = ["--fsid", fsid]
    for node in lab.nodes:
        lab.write(node, "/etc/ceph/ceph.conf", conf)  # a copy: the daemons do not wait for /etc/pve here
        monmap += ["--addv", node, f"[v2:{address(node, VRACK)}:3300,v1:{address(node, VRACK)}:6789]"]
    _run_everywhere(lab, CREATE_MONITOR, {node: [node, *monmap] for node in lab.nodes})
    ceph(lab, "config", "set", "mgr", "mgr/telemetry/enabled", "false", "--force")
    osds = {node: [str(osd_id(node)), str(uuid.uuid4())] for node in lab.nodes}
    for osd, osd_uuid in osds.values():
        ceph(lab, "osd", "new", osd_uuid, osd)
    _run_everywhere(lab, CREATE_OSD, osds)
    ceph(lab, "osd", "pool", "create", POOL, str(PGS))
    wait_until_clean(lab)


def wait_until_clean(lab: Lab) -> None:
    """Wait until all daemons are up and every placement group is active and clean."""

    def is_clean() -> bool:
        status = json.loads(ceph(lab, "status", "-f", "json").stdout)
        states = {row["state_name"] for row in status["pgmap"].get("pgs_by_state", ())}
        daemons = (len(status["quorum"]), status["osdmap"]["num_up_osds"])
        return states == {"active+clean"} and daemons == (len(lab.nodes),) * 2

    wait_for(is_clean, 120, every=3, what="Ceph to be clean")


def _run_everywhere(lab: Lab, script: str, arguments: dict[str, list[str]]) -> None:
    def run(node: str) -> None:
        lab.exec(node, ["sh", "-ec", script, "sh", *arguments[node]], timeout=patient(120), check=True)

    with ThreadPoolExecutor() as pool:
        list(pool.map(run, arguments))
