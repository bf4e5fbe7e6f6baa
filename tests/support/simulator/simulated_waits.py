"""Jobs of simulated nodes that take time, hang while writes do, and go on after the master has left."""

import functools
import math
from dataclasses import dataclass
from unittest import mock

from pve_corosync.history.leftovers import Leftovers

#: the functions that write to /etc/pve or wait for it, and the seconds for which they do at most.
HANGS_S = {
    "pve_node.names": 15,  # with Proxmox VE's firewall
    "pve_node.publish_address": 10,  # pmxcfs retries its broadcast
    "pve_node.data_network": 20,
    "pve_certs.update": 80,
    "pvesr.run_all": 150,
    "corosync.exit_facts": 6,
    "pmxcfs.wait_writable": 4,
    **dict.fromkeys(("ha_manager.disarm", "ha_manager.wait_released", "ha_manager.stop_lrm"), 140),
}
#: the functions that go on after their first effect: their usual seconds, and those without quorum.
LASTS_S = {
    "pvecm.add": (11, 240),
    "pvecm.resume": (5, 90),
    "pvecm.delnode": (3, 90),
    **dict.fromkeys(("pve_guests.request_state", "pve_guests.take", "ha_manager.maintenance"), (1, 30)),
    **dict.fromkeys(("corosync.device_start", "corosync.device_stop", "pkg.install"), (3, 60)),
}
#: the functions that have their effect only at the end of such a hang.
LATE_EFFECTS = ("pve_node.names", "pve_node.publish_address", "pve_certs.update", "ha_manager.disarm")
#: the functions that disturb a job with an effect on the same node, or are disturbed by it.
EXCLUSIVE = (*LATE_EFFECTS, *LASTS_S, "corosync.refresh_services", "ha_manager.arm")
#: seconds that an abandoned job needs once its node can write again.
REST_S = 10


@dataclass(eq=False)
class Job:
    """A job that the master no longer waits for."""

    node: str
    function: str
    kwarg: dict
    end: float = math.inf


class WaitFunctions:
    """A part of ``SimulatedCluster``, which has the attributes."""

    @functools.cached_property
    def abandoned_jobs(self):
        return []

    @functools.cached_property
    def overlaps(self):
        """``(node, abandoned function, new function)`` of the jobs that have disturbed each other."""
        return []

    def on_wait(self, awaited):
        """Called in each sleep. Only the master of a ``Scenario`` lets time pass in a call."""

    def while_waiting(self, check):
        return mock.patch.object(self, "on_wait", check)

    def read_past_runs(self):
        return []

    def read_leftovers(self):
        return Leftovers()

    def can_write(self, name):
        return self.sim.has_quorum(name) and self.sim.write_seconds(name) <= 4

    def await_job(self, names, function, kwarg, on_wait):
        """Let the time pass in which a job hangs on some of these nodes."""
        end = self.clock + (0 if kwarg.get("test") else HANGS_S.get(function, 0))
        self.finish_abandoned_jobs()
        for job in self.abandoned_jobs:
            if job.node in names and {job.function, function} <= {*EXCLUSIVE} and not kwarg.get("test"):
                self.overlaps.append((job.node, job.function, function))
        try:
            on_wait()
            while self.clock < end and not all(map(self.can_write, names)):
                self.sleep(1)
                on_wait()
        except BaseException:
            if function in LATE_EFFECTS:
                self.abandoned_jobs.extend(Job(name, function, kwarg) for name in names)
            elif function in HANGS_S:
                self.abandoned_jobs.extend(Job(name, function, kwarg, end) for name in names)
            raise

    def await_job_end(self, names, function, kwarg, on_wait):
        """Let the time pass in which a job goes on after its effect."""
        usual_s, limit_s = LASTS_S.get(function, (0, 0))
        try:
            for _ in range(usual_s):
                self.sleep(1)
                on_wait()
        except BaseException:
            self.abandoned_jobs.extend(Job(name, function, kwarg, self.clock + limit_s) for name in names)
            raise

    def finish_abandoned_jobs(self):
        for job in [*self.abandoned_jobs]:
            daemon = self.sim.daemons[job.node]
            if daemon.off:
                self.abandoned_jobs.remove(job)
                continue
            if self.can_write(job.node):
                job.end = min(job.end, self.clock + REST_S)
            if job.end <= self.clock:
                self.abandoned_jobs.remove(job)
                if job.function in LATE_EFFECTS:
                    self.call(job.node, job.function, job.kwarg)

    def pmxcfs_wait_writable(self, name, timeout):
        is_writable = self.sim.daemons[name].mounted and self.can_write(name)
        return 0.1 if is_writable else f"after {timeout:.0f} s: /etc/pve takes no write"

    def saltutil_running(self, name):
        return [{"fun": job.function, "jid": str(id(job))} for job in self.abandoned_jobs if job.node == name]
