"""The cluster file of a step that was given up may still arrive, while the next plan ends the outage."""

import pytest
from pve_corosync.cluster.step_outcome import make_outcome
from pve_corosync.node import files, runs

from tests.support.simulator.failback_site import FAILBACK, fail_over_and_repair, is_stable, open_site, run
from tests.support.simulator.simulated_daemon import version_of

pytestmark = pytest.mark.slow


class LateRename:
    """The first step of a failback is given up, with its rename still in Corosync's queue.

    The nodes refuse a file that their plan has not seen, by the product's own check.
    """

    def __init__(self, world, arrives):
        self.world = world
        self.arrives = arrives
        self.given_up = None
        self.refusals = []
        fail_over_and_repair(world, "private")
        self.execute, world.nodes.carry_out = world.nodes.carry_out, self.carry_out

    def carry_out(self, name, step, *more):
        sim = self.world.sim
        if not self.given_up:
            self.given_up = step["conf"]
            sim.lose(sim.nets[step["carrier"][name]], 30)
        if step["conf"] == self.given_up:
            return self.execute(name, step, *more)
        staged = {row["conf"] for row in self.world.steps} - {self.given_up}
        known = {*step["starts_from"], *(files.sha256(text.encode()) for text in staged)}
        daemon = sim.daemons[name]
        try:
            runs.refuse_edited(
                "it", (daemon.local if step["act"] == "local" else daemon.cluster).encode(), known
            )
        except runs.Edited as error:
            self.refusals.append(step["text"])
            return make_outcome(name, step["number"], step["act"], "") | {
                "error": "edited",
                "code": error.code,
            }
        outcome = self.execute(name, step, *more)
        if self.arrives and name == max(sim.daemons) and not any(map(sim.is_disturbed, sim.daemons)):
            self.deliver()
        return outcome

    def deliver(self):
        """pmxcfs replaces a local file unless that has a higher version, and then has all nodes reload."""
        self.arrives = False
        sim = self.world.sim
        for daemon in sim.daemons.values():
            daemon.cluster = self.given_up
            if version_of(self.given_up) >= version_of(daemon.local):
                daemon.local = self.given_up
        sim.change([*sim.daemons])


@pytest.mark.parametrize("arrives", [True, False], ids=["it arrives", "it is lost"])
def test_the_next_plan_has_higher_versions_and_ends_the_outage(arrives):
    with open_site() as world:
        late = LateRename(world, arrives)
        run(world, FAILBACK)
        world.nodes.sleep(60)
        world.nodes.wake()
        texts = {step["conf"] for step in world.steps}
        assert len({*map(version_of, texts)}) == len(texts) > 1
        assert (late.arrives, late.refusals, is_stable(world), world.nodes.sent) == (False, [], True, {})


def test_the_next_plan_starts_from_the_facts_that_followed_the_step():
    with open_site() as world:
        LateRename(world, arrives=False)
        world.calls.clear()
        run(world, FAILBACK)
        functions = [call[0] for call in world.calls]
        after_step = functions[functions.index("corosync.finish") :]
        before_plan = after_step[: after_step.index("corosync.stage")]
        assert before_plan.count("corosync.facts") == 1
        assert is_stable(world)
