"""Replicated guests in a ``Scenario``, as far as a removal and a recovery ask for them.

``simulator/guest_cluster.py`` has the whole of storages and HA, but no master.
"""

import json

from pve_corosync.cluster import guest_inventory, ha_services

from tests.support.simulator.guest_cluster import ROUND_S, disk, format_sections
from tests.support.simulator.simulated_fencing import Fencing

REPLICA_AGE_S = 300


class Guests:
    def __init__(self, world):
        self.world = world
        self.synced = int(world.now) - REPLICA_AGE_S
        self.homes = {}  # {VMID: node}
        self.copies = {}  # {VMID: the nodes that have its disk}
        self.jobs = {}  # {job: its options in replication.cfg}
        self.resources = {}  # {HA service: its options}
        self.status = {}  # {HA service: the manager's row}
        self.last_round = world.now
        self.fencing = Fencing(
            lambda node: node in self.list_online(),
            locate=lambda service: self.homes[service.removeprefix("vm:")],
            select_node=lambda service: max(self.list_online()),  # it does not look for a replica
            move=lambda service, node: self.homes.update({service.removeprefix("vm:"): node}),
        )
        functions = [name for name in vars(Guests) if name.startswith("pve")]  # it answers for the nodes
        vars(world.nodes).update({name: getattr(self, name) for name in functions})

    def add(self, vmid, node, replica, has_ha=False):
        if has_ha:
            self.resources[f"vm:{vmid}"] = {"state": "started"}
            self.status[f"vm:{vmid}"] = {"node": node, "state": "started", "running": 1}
            self.last_round = self.world.now
        self.homes[vmid] = node
        self.copies[vmid] = {node, replica}
        self.jobs[f"{vmid}-0"] = {"source": node, "target": replica}

    def move(self, vmid, node):
        assert node in self.copies[vmid], f"{node} has no copy of guest {vmid}"
        self.homes[vmid] = node

    def delete_job(self, job, option):
        """Do what ``pvesr delete`` does (pve-manager, API2/ReplicationConfig.pm)."""
        if option == "--force":
            del self.jobs[job]
        else:
            self.jobs[job]["remove_job"] = "local" if option == "--keep" else "full"

    def list_online(self):
        return [name for name in self.world.running if self.world.sim.has_quorum(name)]

    def run_manager(self):
        """Catch up on the rounds of HA's manager."""
        while self.resources and self.last_round + ROUND_S <= self.world.now:
            self.last_round += ROUND_S
            if not (
                self.list_online() and self.fencing.run_round(self.status, self.resources, self.last_round)
            ):
                continue
            for service, options in self.resources.items():
                row = self.status.setdefault(service, {"state": "stopped"})
                if options["state"] == "ignored":
                    del self.status[service]
                elif row["state"] == "stopped" or (
                    row["state"] == "started" and row["node"] in self.list_online()
                ):
                    is_started = options["state"] == "started"
                    row["node"] = self.fencing.locate(service)
                    row.update(state="started" if is_started else "stopped", running=int(is_started))

    def wait(self, seconds):
        self.world.nodes.sleep(seconds)
        self.run_manager()

    def is_recovered(self, vmid, node):
        """Return whether a guest ends up on a node, with HA at work for it if it was before."""
        self.wait(300)
        service = f"vm:{vmid}"
        if service in self.resources and not self.status.get(service, {}).get("running"):
            return False
        return self.homes[vmid] == node and not self.fencing.aborted_rounds

    def run_scheduler(self):
        """Reverse the jobs of guests that have moved, and carry out removals.

        A full removal begins on the target, over SSH (pve-guest-common, Replication.pm, ``replicate``).
        """
        self.run_manager()
        for name, job in [*self.jobs.items()]:
            vmid = name.partition("-")[0]
            home = self.homes[vmid]
            if not self.world.sim.has_quorum(home):
                continue
            if home != job["source"]:
                job.update(target=job["source"] if job["target"] == home else job["target"], source=home)
            if job.get("remove_job") == "full" and job["target"] in self.world.running:
                self.copies[vmid].discard(job["target"])
                del self.jobs[name]
            elif job.get("remove_job") == "local":
                del self.jobs[name]

    def pve_guests_take(self, name, guest, source):
        self.move(guest, name)
        return True

    def pve_guests_request_state(self, name, guest, state):
        self.run_manager()
        self.resources[f"vm:{guest}"]["state"] = state
        return True

    def pvesr_end_receives(self, name, guests):
        return {"ended": []}

    def pvecm_guests(self, name):
        return {f"{node}/qemu-server/{vmid}.conf": "a" for vmid, node in self.homes.items()}

    def pvesr_list(self, name):
        return {job: {"target": row["target"], "enabled": True} for job, row in self.jobs.items()}

    def pve_guests_describe(self, name, node=None, guest=None):
        texts = dict.fromkeys(guest_inventory.FILES, "")
        texts["storage.cfg"] = "zfspool: tank\n\tpool tank\n"
        texts["replication.cfg"] = format_sections(self.jobs, "local: ")
        self.run_manager()
        texts[ha_services.RESOURCES] = format_sections(self.resources)
        texts[ha_services.MANAGER] = json.dumps({"service_status": self.status})
        configs = {}
        for vmid, home in self.homes.items():
            if node or vmid == guest:
                configs[home, "qemu-server", vmid] = f"scsi0: {disk(vmid)}\n"
        return guest_inventory.build_inventory(configs, texts)

    def pve_guests_volumes(self, name, pools):
        row = {"synced": self.synced, "is_written": False}
        volumes = {disk(vmid): row for vmid, nodes in self.copies.items() if name in nodes}
        return dict.fromkeys(pools, volumes)
