"""Proxmox VE's tasks on simulated nodes, and what a restart of pve-cluster does to them."""

import dataclasses
import functools
import math

#: the types that move data. A replication is no task of Proxmox VE.
REPLICATION = "replication"
TRANSFERS = {"qmigrate": "migration", "vzdump": "backup", REPLICATION: "send"}


@dataclasses.dataclass
class Task:
    node: str
    type: str
    boot: str  #: it does not outlive this boot of its node
    ends: float
    target: str  #: the address that another node had when it began
    hangs: bool = False
    #: a live migration whose last second has fallen into an outage. Its VM stays paused and locked.
    freezes: bool = False

    @property
    def upid(self):
        return f"UPID:{self.node}:00001267:0A:6B000000:{self.type}:100:root@pam:"

    def describe_transfer(self):
        row = {"kind": TRANSFERS[self.type], "pid": 4711, "guest": "100", "job": "", "volume": "", "task": ""}
        return row | ({"job": "100-0"} if self.type == REPLICATION else {"task": self.upid})


class TaskFunctions:
    """A part of ``SimulatedCluster``."""

    @functools.cached_property
    def started_tasks(self):
        return []

    def start_task(self, name, task_type="vzdump", seconds=math.inf):
        target = next((row.published for peer, row in self.sim.daemons.items() if peer != name), "")
        boot = self.sim.daemons[name].boot
        self.started_tasks.append(Task(name, task_type, boot, self.clock + seconds, target))
        return self.started_tasks[-1]

    def list_running_tasks(self, name):
        tasks = [task for task in self.started_tasks if task.node == name and self.clock < task.ends]
        return [task for task in tasks if task.boot == self.sim.daemons[name].boot]

    def report_work(self, name):
        """Return the facts on a node's transfers."""
        rows = [task.describe_transfer() for task in self.list_running_tasks(name) if task.type in TRANSFERS]
        return {"transfers": rows} if rows else {}

    def pvesr_stalled(self, name):
        stall = {"peer": "", "address": "192.0.2.1", "seconds": 30, "cause": "unanswered"}
        return [task.describe_transfer() | stall for task in self.list_running_tasks(name) if task.hangs]

    def pvesr_end_stalled(self, name, nodes=None, test=False):
        stalls = self.pvesr_stalled(name)
        for task in self.list_running_tasks(name):
            if task.hangs and task.type == REPLICATION and not test:
                task.ends = self.clock
        ended = [row for row in stalls if row["job"]]
        answer = {"ended": ended, "left": [row for row in stalls if row not in ended]}
        running = [
            task for task in self.list_running_tasks(name) if task.type == "qmigrate" and not task.hangs
        ]
        migrations = [{"guest": "100", "task": task.upid, "addresses": [task.target]} for task in running]
        return answer | {"migrations": migrations} if migrations else answer

    def pve_guests_interrupted(self, name):
        tasks = [task for task in self.started_tasks if task.node == name]
        frozen = ["100"] if any(task.freezes for task in tasks) else []
        return {"locked": dict.fromkeys(frozen, "qm"), "stale_locks": {}, "unstarted": [], "running": frozen}

    def list_task_ids(self, name):
        return [task.upid for task in self.list_running_tasks(name) if task.type != REPLICATION]
