"""A simulated cluster with replicated guests, a scheduler, and an HA manager that needs its rounds.

pve2 was reinstalled; of two nodes, pve3. HA follows ``Manager.pm`` and ``LRM.pm``, and the scheduler
``Replication.pm``.
"""

import json
import time

from pve_corosync.cluster import guest_inventory, ha_services
from pve_corosync.members import rebuild as rebuilds
from pve_corosync.members import recover as recoveries
from pve_corosync.members import remove as removals
from pve_corosync.plan.request import build_request
from pve_corosync.tools.guests import KINDS

from tests.support.joining_cluster import Joining

STORAGES = "zfspool: tank\n\tpool tank/data\n\nnfs: nas\n\tserver 192.0.2.9\n"
ROUND_S = 10
#: a start waits so long for a missing disk, and blocks all other requests for that guest.
DISK_WAIT_S = 300
OPERATIONS = {"rebuild": rebuilds.rebuild, "recover": recoveries.recover, "remove": removals.remove}


def disk(vmid, number=0):
    return f"tank:vm-{vmid}-disk-{number}"


class GuestCluster(Joining):
    def __init__(self, kind="quorum"):
        super().__init__(kind)
        self.begun = int(time.time())
        self.configs = {}  # {VMID: [node, folder, text]}
        self.pools = {name: {} for name in self.numbers}  # {node: {disk: volume}}, None without the pool
        self.replication = {}  # {job: options}
        self.resources = {}  # {service: options}
        self.status = {}  # {service: the manager's row}
        self.texts = {}  # other files
        self.running = set()  # (VMID, node)
        self.blocked = {}  # {VMID: end of the start that waits for a disk}
        self.last_round = 0
        self.progress = []

    def add_guest(self, vmid, node, replicas, folder="qemu-server", disks=1, ha=None, **options):
        """Add a guest. :param replicas: ``{node: age}``. :param ha: the manager's state."""
        names = [disk(vmid, number) for number in range(disks)]
        self.configs[vmid] = [node, folder, "".join(f"scsi{n}: {name}\n" for n, name in enumerate(names))]
        self.guests = self.guests | {f"{node}/{folder}/{vmid}.conf": "0"}
        for number, (target, age) in enumerate(replicas.items()):
            self.pools[target] |= {name: {"synced": self.begun - age, "is_written": False} for name in names}
            if target != node:
                self.replication[f"{vmid}-{number}"] = {"target": target, "source": node}
        if ha:
            service = f"{KINDS[folder]}:{vmid}"
            self.resources[service] = {"state": "started"} | options
            self.status[service] = {"node": node, "state": ha}
        if node in replicas and ha == "started":
            self.running.add((vmid, node))

    def type(self, operation, subject=None, force=(), test=False):
        """Return the report of a command; the journal of one that failed is kept for the next."""
        self.jid = str(int(self.jid) + 1)
        self.notes = []
        request = build_request(self.request.config, force=force)
        try:
            report = OPERATIONS[operation](request, self, subject or self.node, test=test)
        finally:
            self.earlier = [*self.earlier, *self.notes]
        if not report["retcode"] and not test:
            self.earlier = []
        return report

    def report_progress(self, text):
        self.progress.append(text)

    # ---- what Proxmox VE does by itself

    def wait(self, seconds):
        self.clock += seconds
        self.wake()

    def wake(self):
        super().wake()
        while self.last_round + ROUND_S <= self.clock:
            self.last_round += ROUND_S
            self.run_scheduler()
            self.run_manager()

    def is_member(self, name):
        return self.sim.daemons[name].runs and self.writable(name)

    def run_scheduler(self):
        for name, job in list(self.replication.items()):
            vmid = name.partition("-")[0]
            node = self.configs[vmid][0]
            if not self.is_member(node):
                continue
            if job["source"] != node:
                job.update(source=node, target=job["source"] if job["target"] == node else job["target"])
            if job.get("remove_job") == "full":
                volumes = self.pools[job["target"]]
                self.pools[job["target"]] = {key: row for key, row in volumes.items() if vmid not in key}
            if "remove_job" in job:
                del self.replication[name]

    def run_manager(self):
        for service, options in self.resources.items():
            vmid, request = service.partition(":")[2], options["state"]
            home = self.configs[vmid][0]
            if request == "ignored":
                self.status.pop(service, None)
                continue
            row = self.status.setdefault(service, {"node": home, "state": "stopped"})
            if row["state"] == "freeze" and self.is_member(row["node"]):
                row["state"] = "started"
            elif (row["state"], request) == ("error", "disabled"):
                row["state"] = "stopped"
            elif row["state"] == "stopped":
                row.update(node=home, state="started" if request == "started" else "stopped")
            elif row["state"] == "started" and request != "started":
                row.update(state="request_stop", running=0)
            elif self.is_member(row["node"]) and self.last_round >= self.blocked.get(vmid, 0):
                self.run_agent(vmid, row, home)

    def run_agent(self, vmid, row, home):
        has_waited = self.blocked.pop(vmid, None)
        if row["state"] not in ("started", "request_stop"):
            return
        if row["node"] != home:
            row["state"] = "error"
        elif row["state"] == "request_stop":
            self.running.discard((vmid, home))
            row["state"] = "stopped"
        elif all(line.split()[1] in (self.pools[home] or ()) for line in self.configs[vmid][2].splitlines()):
            self.running.add((vmid, home))
            row["running"] = 1
        elif has_waited:
            row["state"] = "error"
        else:
            self.blocked[vmid] = self.last_round + DISK_WAIT_S

    # ---- functions of the nodes

    def pve_guests_describe(self, name, node=None, guest=None):
        def format_sections(sections, prefix=""):
            return "".join(
                f"{prefix}{head.replace(':', ': ')}\n"
                + "".join(f"\t{k} {v}\n" for k, v in rows.items())
                + "\n"
                for head, rows in sections.items()
            )

        texts = dict.fromkeys(guest_inventory.FILES, "") | {
            "storage.cfg": STORAGES,
            "replication.cfg": format_sections(self.replication, "local: "),
            ha_services.RESOURCES: format_sections(self.resources),
            ha_services.MANAGER: json.dumps({"service_status": self.status}),
        }
        configs = {(home, folder, vmid): text for vmid, (home, folder, text) in self.configs.items()}
        selected = {key: text for key, text in configs.items() if node or key[2] == guest}
        return guest_inventory.build_inventory(selected, texts | self.texts)

    def pvecm_old_keys(self, name, names, keys, host_keys):
        return {"authorized_keys": [], "known_hosts": []}

    def pve_guests_volumes(self, name, pools):
        return {"tank": self.pools[name]}

    def pve_guests_request_state(self, name, guest, state):
        self.effect()
        service = f"{KINDS[self.configs[guest][1]]}:{guest}"
        if self.status.get(service, {}).get("state") == "error" and state != "disabled":
            return f"service '{service}' in error state, must be disabled and fixed first"
        self.resources[service]["state"] = state
        return True

    def pve_guests_take(self, name, guest, source):
        self.effect()
        assert self.configs[guest][0] == source and self.writable(name)
        self.configs[guest][0] = name
        return True

    def pve_node_tasks(self, name):
        vmids = [vmid for vmid, end in self.blocked.items() if end > self.clock]
        return [f"UPID:{name}:00000001:00000001:00000001:qmstart:{vmid}:root@pam:" for vmid in vmids]
