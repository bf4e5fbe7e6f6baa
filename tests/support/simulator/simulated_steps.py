"""Steps that hang on simulated nodes while the master goes on: it polls them, and may give them up."""

from typing import NamedTuple

from pve_corosync.cluster.step_outcome import CARRIER_FAILED, TIMED_OUT
from pve_corosync.run.step_call import SILENCE_S

from tests.support.simulator.simulated_network import DISCONNECTING_LOSS

#: the pings of a new link in a second.
FAST_PINGS = 5


class HangingStep(NamedTuple):
    step: dict
    began: float
    ends: float


class HangingSteps:
    """A part of ``Nodes``.

    In a run on a node, a step takes its time within its call. With guards it does, until a node gives up.
    """

    #: the seconds that a sound new link needs for its membership.
    membership_s = 0
    #: the pings that each end of a new link loses at its start, whatever its network does.
    lost_first_pings = 0

    def __init__(self, *args):
        super().__init__(*args)
        self.hanging = {}
        self.is_called_by_master = lambda: False
        self._polled_step = None

    def corosync_step(self, name, txn, step, writer, phase):
        self.hanging.pop(name, None)
        outcomes = [self.kept.get((node, step["number"], phase), {}) for node in self.sim.daemons]
        is_given_up = any(row.get("code") == CARRIER_FAILED for row in outcomes)
        if not self.is_called_by_master() or (self.guards and not is_given_up) or phase:
            return super().corosync_step(name, txn, step, writer, phase)
        self._polled_step = step
        try:
            outcome = super().corosync_step(name, txn, step, writer, phase)
        finally:
            self._polled_step = None
        if outcome is not ... and outcome["ok"] and step["act"] == "local" and step["add"]:
            self._await_membership(name, step, outcome)
        return ... if name in self.hanging else outcome

    def _await_membership(self, name, step, outcome):
        sim = self.sim
        networks = {peer: sim.rank_connected(name, peer) for peer in sim.find_partition(name) if peer != name}
        losses = [min(sim.loss(network, name, peer) for network in row) for peer, row in networks.items()]
        if step["wait"]["quorate"] and max(losses, default=0) >= DISCONNECTING_LOSS:
            outcome |= {"ok": False, "code": TIMED_OUT, "missing": ["quorate"], "error": "not seen"}
            outcome["seen"] |= {"quorate": False, "writable": False}
            self._hang(name, step, step["deadline_s"])
        elif self.membership_s:
            self._hang(name, step, self.membership_s)

    def _hang(self, name, step, seconds):
        self.hanging[name] = HangingStep(step, self.clock, self.clock + seconds)

    def wait_in_step(self, name, seconds):
        if self._polled_step and seconds >= self._polled_step["deadline_s"]:
            self._hang(name, self._polled_step, seconds)
        else:
            super().wait_in_step(name, seconds)

    def corosync_outcome(self, name, txn, number, phase, wait=0):
        if hanging := self.hanging.get(name):
            self.sleep(max(0, hanging.began + SILENCE_S - self.clock))  # the master has waited for the call
            self.sleep(wait / len(self.hanging))  # the nodes wait side by side
            if self.sim.daemons[name].off:
                return ...
            if self.clock < hanging.ends:
                return {"under_way": True}
            del self.hanging[name]
            # A node reports how long it has worked. The master takes the rest for a slow answer, and then
            # waits twice as long for a late success.
            self.kept[name, number, phase]["seconds"]["total"] = hanging.ends - hanging.began
        return super().corosync_outcome(name, txn, number, phase, wait)

    def corosync_give_up_step(self, name, txn, number, wait=0):
        if self.hanging.pop(name, None):
            self.kept[name, number, ""] |= {"ok": False, "code": CARRIER_FAILED, "missing": [], "seen": {}}
        return self.corosync_outcome(name, txn, number, "")

    def corosync_stage(self, name, txn, steps, by, **options):
        if hanging := self.hanging.pop(name, None):  # the next step would wait for its lock
            self.sleep(max(0, hanging.ends - self.clock))
        return super().corosync_stage(name, txn, steps, by, **options)

    def report_facts(self, name):
        """Add knet's counters of the links that a hanging step has added."""
        facts = super().report_facts(name)
        hanging = self.hanging.get(name)
        for peer, links in (facts.get("links") or {}).items() if hanging else ():
            for number in links.keys() & hanging.step["add"]:
                network = self.sim.nets[self.sim.daemons[name].links[number][name]]
                pings = round(FAST_PINGS * (self.clock - hanging.began))
                answered = (
                    max(0, pings - self.lost_first_pings)
                    * (1 - self.sim.loss(network, name, peer) / 100) ** 2
                )
                pongs = round(answered) if number in self.sim.list_answering(name, peer) else 0
                links[number] |= {"pings": pings, "pongs": pongs}
        return facts
