"""Replicated guests in a ``Scenario``, as far as a removal and a recovery ask for them.

``simulator/guest_cluster.py`` has the whole of storages and HA, but no master.
"""

from pve_corosync.cluster import guest_inventory

from tests.support.simulator.guest_cluster import disk, format_sections

REPLICA_AGE_S = 300


class Guests:
    def __init__(self, world):
        self.world = world
        self.synced = int(world.now) - REPLICA_AGE_S
        self.homes = {}  # {VMID: node}
        self.copies = {}  # {VMID: the nodes that have its disk}
        self.jobs = {}  # {job: its options in replication.cfg}
        functions = [name for name in vars(Guests) if name.startswith("pve")]  # it answers for the nodes
        vars(world.nodes).update({name: getattr(self, name) for name in functions})

    def add(self, vmid, node, replica):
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

    def run_scheduler(self):
        """Reverse the jobs of guests that have moved, and carry out removals.

        A full removal begins on the target, over SSH (pve-guest-common, Replication.pm, ``replicate``).
        """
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
        configs = {}
        for vmid, home in self.homes.items():
            if node or vmid == guest:
                configs[home, "qemu-server", vmid] = f"scsi0: {disk(vmid)}\n"
        return guest_inventory.build_inventory(configs, texts)

    def pve_guests_volumes(self, name, pools):
        row = {"synced": self.synced, "is_written": False}
        volumes = {disk(vmid): row for vmid, nodes in self.copies.items() if name in nodes}
        return dict.fromkeys(pools, volumes)
