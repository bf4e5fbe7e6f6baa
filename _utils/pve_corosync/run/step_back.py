"""Stepping back: nodes leave again if no node can write after a run has connected them to a majority.

No test can predict that a path will lose packets, so the run checks the effect. It needs no diagnosis: the
nodes had no quorum before, and they are started again if their stop does not help. Until the stop, nothing
here waits for these nodes, because Salt and SSH may use the bad path too.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from pve_corosync.cluster import majority, response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Step
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.report import Report
from pve_corosync.run.backend import encode_request
from pve_corosync.run.run import Outage, Run
from pve_corosync.run.survey import WAIT_S, complete_facts

#: the least seconds without a write that count as a stall. pmxcfs may refuse writes for 7 s after a join.
STALL_S = 10.0
#: the least seconds that a test write gets. Over a slow path that still works, it can take 5 s.
WRITE_S = 6.0
#: the seconds to wait for a node's stop or start. Over a lossy path, the call can be that late.
ORDER_S = 30.0
#: how often a rejoin waits for the writes after its stop. Another console's node may stall them for a while.
REJOIN_ROUNDS = 3
_TEST = {
    "can_write! reaches_arbiter is_contested": response_schemas.flag,
    "reaches has_met membership busy_cards": response_schemas.TEXTS,
}


class StepBack:
    """Checks a majority's writes while one command connects other nodes to it, and stops those nodes.

    :param can_switch: Returns whether the command may go on with another layout after a failed step.
    """

    def __init__(self, can_switch: Callable[[], bool] = lambda: False):
        self.can_switch = can_switch
        #: the cluster before the command's first change, the nodes that could write then, and the others.
        self.before = Cluster()
        self.members: list[str] = []
        self.joiners: list[str] = []
        #: the configuration to which the members roll back after the stop, if any.
        self.target: RollbackTarget | None = None
        #: since when no write is known, on the run's clock; None until a step or a start has begun.
        self.unproven_since: float | None = None
        self.has_begun_write = False  #: whether ``corosync.begin_write`` was called since then
        self.has_acted = False
        #: has the members block the links that the command has added. Only a run on a member sets it.
        self.block_new_links: Callable[[], None] | None = None
        self.is_rejoin = False  #: the command only starts its console's node
        #: the nodes whose Corosync has been stopped, and is meant to stay so.
        self.stopped: list[str] = []
        #: "done"; "in-vain" if the stop has not helped; "unconfirmed" if it or its undoing may have failed.
        self.outcome = "done"

    def remember(self, cluster: Cluster, nodes: Collection[str]) -> None:
        """Note the majority, and which of these nodes may join it. Only the command's first call counts."""
        if not self.before.answered:
            self.before, self.members = cluster, majority.find_majority(cluster)
            outsiders = [name for name in nodes if name in cluster.answered and name not in self.members]
            self.joiners = outsiders if self.members else []

    @property
    def stall_s(self) -> float:
        return compute_stall_s(self.before)

    def restart_clock(self, run: Run, step: Step | None = None) -> None:
        """Count the time without a write from now: a step or a start begins, or a write has passed.

        A step that blocks a link stops the writes on purpose, so its time counts from after that.
        """
        delay_s = max(step.block["after_s"].values()) + HANGING_S if step and step.block else 0
        self.unproven_since = run.backend.elapsed() + delay_s
        self.has_begun_write = False

    def prefers_other_plan(self, run: Run, outage: Outage | None) -> bool:
        """Return whether the run goes on after an outage, and a stable network can connect all its nodes."""
        if not self.joiners or not outage or not (outage.spares_layout or self.can_switch()):
            return False
        view = reach.view_networks(run.request.view(outage.observation[0]))
        return view.cluster.answered.keys() >= {*run.request.nodes} and any(map(view.is_up, view.pairs))

    def check(self, run: Run, may_wait: bool = True) -> bool:
        """Stop the joiners if the majority cannot write; return whether this command has stopped them.

        :param may_wait: Whether to wait for the end of the time limit even if that is far off.
        """
        if self.has_acted or not self.joiners or self.unproven_since is None:
            return self.has_acted
        left = self.unproven_since + self.stall_s - run.backend.elapsed()
        if left > HANGING_S and not may_wait:
            # The test runs while the caller examines the networks, but not in the pause that a block causes.
            if not self.has_begun_write and left <= self.stall_s:
                self.has_begun_write = True
                run.backend.call_nodes(self.members, "corosync.begin_write", {}, 0)
            return False
        own = run.request.console.node if run.request.console else None
        nodes = [*self.members, *(name for name in self.joiners if name == own)]
        tests = try_writes(run, nodes, left, due_s=left)
        if any(test["can_write"] for test in tests.values()):
            self.restart_clock(run)
            return False
        # Over the lossy path, a login can take a minute. A console then goes by what its own node sees.
        answers = {name: tests[name] for name in self.members if name in tests}
        if answers or own not in tests:
            if self._have_quorum_alone(run, answers):
                self.stop_joiners(run)
        elif majority.can_leave(self.before, self.members, tests[own], _list_pinging(run, own)):
            self.joiners = [own]
            self.stop_joiners(run)
        return self.has_acted

    def stop_joiners(self, run: Run, observed: Cluster | None = None) -> None:
        """Stop Corosync on the joiners, and start it again if the writes do not return.

        :param observed: The cluster with measured paths, if the caller fails over when the members need that.
        """
        self.has_acted = True
        self.stopped = self.joiners  # a node may have stopped although its answer is lost
        if self.block_new_links:
            self.block_new_links()
        unconfirmed = self.order(run, "stop", self.stopped, txn=run.txn)
        if self.target:
            request = run.request.with_skipped(self.stopped)
            observed = complete_facts(request, run.backend, run.backend.gather()[0])
        if observed and self.has_own_fault(observed):
            self.outcome = "unconfirmed" if unconfirmed and not self.target else "done"
            return  # only the rollback, or the watch's failover, brings the writes back
        if self.block_new_links and not self.target:  # the writes must pass on the new links too
            self._unblock(run, grace=WAIT_S)
            run.backend.sleep(self.stall_s / 2)  # they connect again within a token timeout
        waiting = self.members  # a member's pmxcfs can hang alone, and a login over the lossy path can fail
        for _round in range(REJOIN_ROUNDS if self.is_rejoin else 1):
            tests = try_writes(run, waiting, 1.5 * self.stall_s, is_after_stop=True)
            waiting = [name for name in waiting if not tests.get(name, {}).get("can_write")]
            is_stalled = bool(tests) and waiting == self.members
            if not waiting or (is_stalled and not self._have_quorum_alone(run, tests)):
                break
        if is_stalled:  # without any answer, a start would most likely stall the members again
            self._start_joiners(run)

    def _have_quorum_alone(self, run: Run, tests: dict[str, majority.WriteTest]) -> bool:
        """A console may have to ask over the lossy path, so it also counts the members that others reach."""
        silent = {*self.members} - tests.keys() if run.request.console else ()
        return majority.has_quorum_alone(self.before, tests, silent)

    def restore_quorum(self, run: Run) -> None:
        """Start the stopped nodes if the others have lost quorum in the rollback, and have no newer file."""
        tests = try_writes(run, self.members, STALL_S, is_after_stop=True)
        can_write = any(test["can_write"] for test in tests.values())
        if not tests or can_write or majority.has_quorum_alone(self.before, tests):
            return
        nodes = run.backend.gather()[0].answered
        versions = {name: node.copies["local"].version or 0 for name, node in nodes.items()}
        if all(versions.get(name) == max(versions.values(), default=0) for name in self.stopped):
            self._start_joiners(run)

    def _unblock(self, run: Run, grace: float) -> None:
        call = encode_request(action="unblock")
        run.backend.call_nodes(self.members, "corosync.step_back", call, ORDER_S, grace=grace)

    def _start_joiners(self, run: Run) -> None:
        if self.block_new_links:
            self._unblock(run, grace=0)
        self.outcome = "unconfirmed" if self.order(run, "start", self.stopped) else "in-vain"
        self.stopped = []

    def has_own_fault(self, observed: Cluster) -> bool:
        """Return whether Corosync sends on an unstable path within the majority."""
        return any({*ends} <= {*self.members} for ends in quality.list_disturbing_paths(observed))

    def order(self, run: Run, action: str, nodes: list[str], **more: str | None) -> list[str]:
        """Call ``corosync.step_back`` on these nodes, and return those on which it has failed."""
        text = format_message(f"step-back/{action}", nodes=nodes)
        run.backend.warn(text)
        errors = run.ask(nodes, "corosync.step_back", encode_request(action=action, **more), ORDER_S)[1]
        run.backend.write_journal("stepping back", text=text, errors=errors)
        return sorted(errors)

    def describe(self) -> Finding:
        variant = self.outcome.removeprefix("done")
        return found("stepped-back", variant, nodes=self.joiners, outcome=self.outcome)

    def add_to_report(self, report: Report) -> None:
        """Make the stop the summary and the first finding of a failed report."""
        item = self.describe()
        report["summary"] = item["text"]
        report["findings"] = [item, *(row for row in report["findings"] if row["code"] != item["code"])]


def compute_stall_s(cluster: Cluster) -> float:
    return max(STALL_S, 2 * cluster.token() / 1000)


def try_writes(
    run: Run, nodes: Collection[str], seconds: float, **more: object
) -> dict[str, majority.WriteTest]:
    """Give nodes some seconds, but at least :data:`WRITE_S`, for a write; return the answers.

    :param more: The other keys of the request of ``corosync.try_write``.
    """
    seconds = max(WRITE_S, seconds)
    call = encode_request(seconds=seconds, **more)
    wait = seconds + run.settings["gather_timeout"] + WAIT_S
    answers = run.backend.call_nodes(nodes, "corosync.try_write", call, wait, grace=WAIT_S)
    tests = {name: response_schemas.checked(row.get("return"), _TEST)[0] for name, row in answers.items()}
    return {name: test for name, test in tests.items() if test}


def _list_pinging(run: Run, own: str) -> set[str]:
    """Return the nodes that answer a ping from the console's node, on any network."""
    networks = [*run.request.layout.networks.values()]
    pings = run.ask([own], "corosync.ping", {"networks": networks}, WAIT_S)[0].get(own, {})
    return {name for addresses in networks for name, address in addresses.items() if pings.get(address)}
