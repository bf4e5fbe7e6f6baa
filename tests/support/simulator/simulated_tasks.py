"""Proxmox VE's tasks on simulated nodes, and what a restart of pve-cluster does to them."""

import dataclasses
import functools
import math

KINDS = {"qmigrate": "migration", "startall": "startall"}


@dataclasses.dataclass
class Task:
    node: str
    type: str
    boot: str  #: it does not outlive this boot of its node
    ends: float
    #: the address that its node had before a restart of pve-cluster that has broken it.
    broken_at: str = ""

    @property
    def upid(self):
        return f"UPID:{self.node}:00001267:0A:6B000000:{self.type}:100:root@pam:"


class TaskFunctions:
    """A part of ``SimulatedCluster``."""

    @functools.cached_property
    def started_tasks(self):
        return []

    def start_task(self, name, task_type="vzdump", seconds=math.inf):
        self.started_tasks.append(Task(name, task_type, self.sim.daemons[name].boot, self.clock + seconds))
        return self.started_tasks[-1]

    def list_running_tasks(self, name):
        tasks = [task for task in self.started_tasks if task.node == name and self.clock < task.ends]
        return [task for task in tasks if task.boot == self.sim.daemons[name].boot]

    def break_tasks(self, name):
        """Call this right before a node's pve-cluster restarts."""
        for task in self.list_running_tasks(name):
            task.broken_at, task.ends = self.sim.daemons[name].published, self.clock

    def pve_node_awaited_tasks(self, name, kinds):
        rows = []
        for task in self.list_running_tasks(name):
            rows.append({"kind": KINDS.get(task.type, "task"), "guest": "100", "task": task.upid})
        return [row for row in rows if row["kind"] in kinds]
