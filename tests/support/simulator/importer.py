"""A simulated node with an import that can roll back or destroy a disk, or keep a VM from starting."""

VOLUME = "tank:vm-100-disk-0"
IMPORT = {"kind": "receive", "pid": 4711, "guest": "100", "job": "", "volume": VOLUME, "task": ""}
STALL = {"peer": "pve2", "address": "10.66.0.2", "seconds": 60, "cause": "orphaned"}


class Importer:
    """pve1 with one import, whose node functions it stands for."""

    def __init__(self, world):
        self.world = world
        self.imports = [IMPORT]
        self.is_orphan = True
        self.stall = STALL
        self.more_facts = {}
        nodes = world.nodes
        facts, exit_facts = world.sim.facts, nodes.corosync_exit_facts
        world.sim.facts = lambda name, group: facts(name, group) | self.report_facts(name)
        nodes.corosync_exit_facts = lambda name, primary: (
            exit_facts(name, primary) | {"stalls": self.list_orphans(name)}
        )
        nodes.pvesr_stalled = self.list_orphans
        nodes.pvesr_end_orphans = self.end_orphans
        nodes.pvesr_end_receives = lambda name, guests: self.end_orphans(name)
        nodes.pvesr_end_stalled = self.end_stalled
        nodes.pvesr_guard_replicas = lambda name: None

    def report_facts(self, name):
        return {"transfers": self.imports} | self.more_facts if name == "pve1" and self.imports else {}

    def list_orphans(self, name):
        return [row | self.stall for row in self.imports if self.is_orphan and name == "pve1"]

    def end_orphans(self, name, test=False):
        ended = self.list_orphans(name)
        if "half_written" in self.stall:
            return {"ended": [], "left": ended}
        if ended and not test:
            self.imports = []
        return {"ended": ended, "left": []}

    def end_stalled(self, name, nodes=None, roll_back=None):
        if roll_back:
            del self.stall["half_written"]
        return self.end_orphans(name)

    def recover_guest(self):
        """Make it a replication into a guest that HA has recovered onto the node."""
        self.imports = [IMPORT | {"job": "100-0"}]
        self.more_facts = {"receiving_guests": ["100"]}

    def leave_qemu(self, owner):
        """Make it the QEMU of a live migration; ``owner`` is the node that has the VM's file."""
        self.imports = [IMPORT | {"volume": ""}]
        self.stall = STALL | {"peer": owner}

    def check(self):
        """Run a check of the watch; return its report, and the last words of its events' tags."""
        self.world.events.clear()
        report = self.world.run("corosync.watch_look")
        return report, [tag.rpartition("/")[2] for tag, _data in self.world.events]
