"""Jobs of simulated nodes that hang while writes do, and go on after the master has stopped waiting."""

import functools
from unittest import mock

from pve_corosync.run.run import Outage

#: the functions that write to /etc/pve or wait for it, and the seconds for which they do at most.
HANGS_S = {
    "pve_node.names": 15,  # with Proxmox VE's firewall
    "pve_node.restart_pve_cluster": 40,
    "corosync.primary_gate": 40,
    "pve_node.data_network": 20,
    "pve_certs.update": 80,
    "pvesr.run_all": 150,
    "corosync.exit_facts": 6,
    "pmxcfs.wait_writable": 4,
    **dict.fromkeys(("ha_manager.disarm", "ha_manager.wait_released", "ha_manager.stop_lrm"), 140),
}
#: seconds that an abandoned job needs once its node can write again.
REST_S = 5


class WaitFunctions:
    """A part of ``SimulatedCluster``, which has the attributes."""

    @functools.cached_property
    def abandoned_jobs(self):
        """``{node: {"fun", "kwarg", "end"}}``; the end is known once the node can write."""
        return {}

    def on_wait(self, awaited):
        """Called in each sleep. Only the master of a ``World`` lets time pass in a call."""

    def while_waiting(self, check):
        return mock.patch.object(self, "on_wait", check)

    def has_abandoned_jobs(self):
        return False

    def can_write(self, name):
        return self.sim.has_quorum(name) and self.sim.write_seconds(name) <= 4

    def await_job(self, names, function, kwarg, on_wait):
        """Let the time pass in which a job hangs on some of these nodes."""
        end = self.clock + (0 if kwarg.get("test") else HANGS_S.get(function, 0))
        self.finish_abandoned_jobs()
        try:
            on_wait()
            while self.clock < end and not all(map(self.can_write, names)):
                self.sleep(1)
                on_wait()
        except Outage:
            if function in ("pve_node.names", "pve_node.restart_pve_cluster", "pve_certs.update"):
                self.abandoned_jobs.update({name: {"fun": function, "kwarg": kwarg} for name in names})
            raise

    def finish_abandoned_jobs(self):
        for name, job in [*self.abandoned_jobs.items()]:
            if self.sim.daemons[name].off:
                del self.abandoned_jobs[name]
            elif self.can_write(name) and job.setdefault("end", self.clock + REST_S) <= self.clock:
                del self.abandoned_jobs[name]
                address = job["kwarg"].get("address")
                if address in (None, self.sim.daemons[name].hosts[name]):  # a node checks that first
                    self.call(name, job["fun"], job["kwarg"])

    def pmxcfs_wait_writable(self, name, timeout):
        is_writable = self.sim.daemons[name].mounted and self.can_write(name)
        return 0.1 if is_writable else f"after {timeout:.0f} s: /etc/pve takes no write"

    def saltutil_running(self, name):
        return [{"fun": self.abandoned_jobs[name]["fun"]}] if name in self.abandoned_jobs else []
