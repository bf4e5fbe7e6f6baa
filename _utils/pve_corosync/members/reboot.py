"""Rolling reboot: one node at a time, each only if the cluster tolerates it.

The run installs no packages, and migrates no guest itself. If HA has to move its guests away, the node is
rebooted only after the run has seen that they have left.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import Any

from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError, bad_argument
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.ha import list_armed_nodes
from pve_corosync.diagnosis import verdict
from pve_corosync.findings import Finding, check_force, found
from pve_corosync.history.leftovers import REBOOT_BEGINS, REBOOTED
from pve_corosync.members import ceph_reboot, ha_reboot, ready, replicas
from pve_corosync.members.baseline_guard import INFRASTRUCTURE, BaselineGuard
from pve_corosync.members.procedure import WAIT, Procedure, Stopped, list_claims, procedure
from pve_corosync.members.ready import MasterMachine, RebootFacts, RebootReadiness
from pve_corosync.members.ready_guests import Stage
from pve_corosync.members.reboot_changes import RebootChanges
from pve_corosync.messages import format_message
from pve_corosync.plan.request import Request
from pve_corosync.report import ChecklistItem, Report
from pve_corosync.results import Result
from pve_corosync.rules.pillar_match import check_cluster
from pve_corosync.run.backend import MasterBackend, ask_nodes
from pve_corosync.run.guest_disks import add_moved_disks
from pve_corosync.run.leftovers import BEGINS_S, BOOT_ID_CALL
from pve_corosync.run.outage_monitor import find_outage
from pve_corosync.run.plan_report import describe_request
from pve_corosync.run.planning import select_active_layout
from pve_corosync.run.survey import Purpose, complete_facts
from pve_corosync.verification.acceptance import check_layout

#: seconds for a node to report its reboot facts: up to four PVE programs at once, and ``pvesr status`` alone
#: took 12 s on a busy node.
ASK_S = 45
#: seconds to wait for a node to report its boot id, as in a poll of whether it is back.
POLL_S = 5.0
#: seconds between two polls of whether a rebooting node is back.
PAUSE_S = 3.0
#: seconds by which a node's boot may seem to precede an interrupted run's reboot command, and still count as
#: caused by it. The clocks of master and node may differ.
CLOCK_SKEW_S = 60
#: the kinds of a status verdict that count as an outage, which stops a rolling reboot.
NO_QUORUM = ("no-quorum", "cut-off")
#: seconds that an outage must last before the run stops. A shorter one is tolerated, because links come up
#: only some seconds after Corosync starts.
OUTAGE_S = 15
#: seconds to wait for a booted node to be a member with all links. After that the run stops, unless the
#: failing checks already failed before the reboot.
MEMBER_S = 180
#: seconds to wait for the exit checklist to pass after a node's reboot. After that the run stops, unless the
#: failing items already failed before the reboot.
VERIFY_S = 120
#: the value in ``PriorState.wrong`` for a checklist item that failed before the reboot, if the journal does
#: not say where, as in earlier releases. No failure of that item is then blamed on the reboot.
ANYWHERE = ["*"]
#: seconds to wait for overdue replication jobs to run, if nothing else blocks a node's reboot. After that the
#: reboot is refused.
DUE_S = 2 * replicas.SCHEDULER_S
#: seconds between two readiness checks while only overdue replication jobs block a node's reboot.
DUE_PAUSE_S = 10.0


class NotRebooted(Stopped):
    """The node has not gone down: systemd refused the reboot, or the reboot never began."""


@dataclass(frozen=True)
class PriorState:
    """The state of a node before its reboot."""

    boot: str
    #: ``{item: places, such as nodes}`` of the checklist items that already failed before the reboot. The
    #: checklist is the one with which a run verifies the cluster at its end.
    wrong: dict[str, list[str]]
    finished: bool = False  #: an interrupted run has completed this node, and moved on to the next
    ceph: Sequence[str] = ()  #: the node's Ceph daemons that were up
    noout: Sequence[str] = ()  #: the node's OSDs on which the run has set ``noout``

    @classmethod
    def read(cls, record: dict[str, Any], finished: bool) -> PriorState:
        """Return a node's state before its reboot, from the line that the run wrote to its journal then.

        Earlier releases record which items of the cluster's checklist already failed (``wrong``), but not in
        which places, such as nodes (``where``).
        """
        wrong = record.get("where")
        if wrong is None:
            wrong = dict.fromkeys(record.get("wrong") or (), ANYWHERE)
        lists = {key: record.get(key, ()) for key in ("ceph", "noout")}
        return cls(record["boot"], wrong, finished, **lists)

    def excuses(self, row: ChecklistItem) -> bool:
        """Return whether a failing item already failed before the reboot, in the same places."""
        places = self.wrong.get(row["item"])
        return places is not None and (places == ANYWHERE or set(row.get("where") or ()) <= set(places))


def select_nodes(request: Request, nodes: Sequence[str] | None) -> list[str]:
    """Return the selected nodes; None selects all.

    :raises RunError: The list is empty, a node is unknown or skipped, or ``force`` has a code that cannot be
        forced.
    """
    nodes = request.nodes if nodes is None else nodes
    allowed = format_message("nodes-allowed", nodes=request.nodes)
    problems = [bad_argument("node", name, allowed) for name in nodes if name not in request.nodes]
    if not nodes:
        problems.append(bad_argument("nodes", "", allowed))
    if problems := problems + check_force(request.force):
        raise RunError(problems)
    return list(nodes)


def report_readiness(
    request: Request, backend: MasterBackend, observed: Cluster, nodes: Sequence[str] | None
) -> Report:
    """Return the report of ``corosync.ready``: whether each node may be rebooted now.

    :param nodes: The nodes to check, or None for all nodes.
    """
    nodes = select_nodes(request, nodes)
    if foreign := check_cluster(request.view(observed)):
        raise RunError(foreign, exit_codes.FAILED)
    request = select_active_layout(request, observed)
    answers = gather_readiness(request, backend, observed, nodes)
    report = describe_request(request) | ready.build_report(answers, request.force, request.skip)
    report["findings"] += list_claims(backend)
    return report


def gather_readiness(
    request: Request,
    backend: MasterBackend,
    observed: Cluster,
    nodes: Sequence[str],
    maintenance: bool = False,
    stage: Stage = Stage.NO_RUN,
) -> dict[str, RebootReadiness]:
    """Return the reboot readiness of each given node.

    :param maintenance: Whether the run would have HA move its guests off the node first.
    """
    request = select_active_layout(request, observed)
    observed = add_moved_disks(backend, complete_facts(request, backend, observed, Purpose.REBOOT))
    cluster = observed.toward(request.layout, skip=request.skip)
    reachable = [name for name in nodes if name in cluster.answered]
    answers, errors = ask_nodes(backend, reachable, "corosync.ready_facts", {}, ASK_S, ready.FACTS_SCHEMA)
    facts = {name: RebootFacts.from_dict(answer) for name, answer in answers.items()}
    runs = backend.list_active_runs()
    disarms = _can_disarm(backend, cluster)
    master = MasterMachine(backend.boot, backend.machine_ids)
    return {
        name: ready.assess_readiness(
            cluster, name, facts.get(name), runs, errors.get(name, ""), maintenance, disarms, stage, master
        )
        for name in nodes
    }


def _can_disarm(backend: MasterBackend, cluster: Cluster) -> bool:
    """Return whether HA is armed and every node's pve-ha-manager supports disarming it."""
    nodes = list(cluster.members)
    if not list_armed_nodes(cluster, nodes):
        return False
    facts = ask_nodes(backend, nodes, "ha_manager.facts", {}, ASK_S)[0]
    return all(name in facts and facts[name]["disarm_supported"] for name in nodes)


@procedure(reports_disarmed_ha=True)
def reboot(
    run: Procedure, *nodes: str, patience: float, maintenance: bool = False, test: bool = False
) -> Result:
    """Reboot the nodes, stopping at the first that is not ready or does not come back.

    The journal records each node's boot id and failing checks before its reboot, so after an interruption the
    same command resumes at the node where it stopped.

    :param nodes: The result of :func:`select_nodes`.
    :param patience: The seconds that one node may take from the reboot command until it answers again.
    :param maintenance: Whether HA moves its guests off each node first, and back afterwards; see
        ``ha_reboot``. Under the shutdown policy ``migrate``, HA moves them even without this option. But only
        with this option does the run disarm HA when the reboot would make HA reset another node.
    """
    request = run.request
    cluster = run.take_over_dead_runs(test, applies_pillar=False)
    run.refuse_on(_check_master_host(run, nodes))
    previous = dict(zip(nodes, ["", *nodes]))
    if test:
        answers = gather_readiness(request, run.backend, cluster, nodes, maintenance, Stage.BEFORE_EVACUATION)
        return _report_readiness(run, {node: answers[node].after_reboot_of(previous[node]) for node in nodes})
    journal = run.backend.read_unfinished_attempts(run.does, run.node)
    earlier = _find_rebooted_earlier(run, journal, nodes, patience)
    maintenance = maintenance and any(node.ha.get("configured") for node in cluster.answered.values())
    changes = RebootChanges(run, journal)
    changes.guard.inherit(cluster)
    baseline = BaselineGuard(run, journal, patience)
    steps = _RebootSteps(run, patience, maintenance, changes, baseline)
    for node, state in earlier.items():
        if not state.finished:
            changes.resume(node, state.noout)
    joined = [name for name, facts in cluster.answered.items() if not facts.fresh]
    still_failing: list[str] = []
    with changes.undone_at_end():
        ceph_reboot.unset_noted_noout(run, [name for name in joined if name not in earlier])
        for number, node in enumerate(nodes):
            prior = earlier.get(node)
            if prior:
                run.backend.report_progress(format_message("reboot-earlier", node=node))
            if prior and prior.finished:
                continue
            with run.backend.while_waiting(OutageDetector(run).check):
                error = ""
                if not prior:
                    if number:
                        ceph_reboot.wait_until_stoppable(run, node, patience)
                    readiness = steps.prepare_node(node, previous[node])
                    if readiness.find_blockers(request.force):
                        return _report_readiness(run, {node: readiness}, rebooted=nodes[:number])
                    prior, error = steps.start_reboot(node)
                try:
                    _wait_for_boot(run, node, prior, patience, error)
                except NotRebooted:
                    changes.rebooting.discard(node)
                    raise
                still_failing = steps.wait_for_recovery(node, prior)
    still_failing += sorted(resource.name for resource in baseline.accepted)
    return run.ends("done", _summarize(run, nodes, [*earlier], still_failing, sorted(baseline.unchecked)))


@dataclass(frozen=True)
class _RebootSteps:
    """The steps before and after a node's reboot, with what they share among all nodes of one command."""

    run: Procedure
    patience: float  #: the timeout of each long wait, in seconds
    maintenance: bool  #: whether the run has HA move its guests off each node first, and may disarm HA
    changes: RebootChanges
    baseline: BaselineGuard

    def prepare_node(self, node: str, previous: str) -> RebootReadiness:
        """Prepare a node for its reboot, and return its readiness afterwards.

        If the node is ready, record which guests, storages and networks work now (the baseline), because they
        must work again after the reboot. If needed, then have HA move its guests away, and check readiness
        again.

        :param previous: The node that this command has rebooted before, or "".
        """
        readiness = _check_node(self.run, node, self.maintenance, Stage.BEFORE_EVACUATION)
        readiness = readiness.after_reboot_of(previous)
        if readiness.find_blockers(self.run.request.force):
            return readiness
        self.run.add_findings(*readiness.list_notes())
        self.baseline.note(node)
        if readiness.needs_evacuation:
            self.changes.begin_maintenance(node)
            ha_reboot.wait_until_empty(self.run, node)
            self.baseline.demand(node)
            readiness = _check_node(self.run, node, self.maintenance, Stage.AFTER_EVACUATION)
        return readiness

    def start_reboot(self, node: str) -> tuple[PriorState, str]:
        """Start a node's reboot; return its prior state, and the error of the call if there was one.

        A failed call does not stop the run, because the node may have received it without answering. Only
        the node's boot id shows whether the node has rebooted.
        """
        run = self.run
        items = run.run_exit_checklist()[1]
        failed_items = {row["item"]: row.get("where") or ANYWHERE for row in items if not row["ok"]}
        daemons, osds = ceph_reboot.list_daemons(run, node)
        boot = run.query_node(node, *BOOT_ID_CALL)["boot"]
        self.changes.set_noout(node, osds)
        if self.maintenance:
            ha_reboot.disarm_if_needed(run, node, self.patience, self.changes.guard)
        text = format_message("reboot", node=node)
        details: dict[str, Any] = {
            "wrong": sorted(failed_items),
            "where": failed_items,
            "maintenance": node in self.changes.maintenance,
            "ceph": daemons,
            "storages": self.baseline.list_storages(node),
            "noout": osds,
        }
        run.backend.write_journal(REBOOT_BEGINS, node=node, boot=boot, **details)
        self.changes.rebooting.add(node)
        failures = run.do(text, [node], "corosync.reboot_node", {"boot": boot}, WAIT, progress=text)[1]
        run.backend.report_progress(format_message("reboot/wait", node=node, minutes=self.patience / 60))
        return PriorState.read({"boot": boot} | details, finished=False), failures.get(node, "")

    def wait_for_recovery(self, node: str, prior: PriorState) -> list[str]:
        """Wait until a rebooted node is fully back in service, and undo the run's changes to HA and Ceph.

        Return the checklist items that still fail, but had already failed before the reboot.
        """
        run = self.run
        failing: list[ChecklistItem] = []

        def describe_new_failures(items: list[ChecklistItem]) -> str:
            failing[:] = [row for row in items if not row["ok"]]
            new = [row for row in failing if not prior.excuses(row)]
            return "; ".join(format_message("item-is", item=row["item"], seen=row["seen"]) for row in new)

        def wait(key: str, seconds: float, items: Callable[[Procedure, str], list[ChecklistItem]]) -> None:
            text = format_message(key, node=node)
            left = run.wait_for(node, text, seconds, lambda: describe_new_failures(items(run, node)))
            state_key = "reboot/state" if left else "reboot/state-good"
            run.backend.report_progress(format_message(state_key, text=text, left=left))
            if left:
                raise Stopped(format_message("reboot/not-as-before", node=node, seconds=seconds, left=left))

        wait("reboot/member", MEMBER_S, _check_links)
        self.changes.arm()
        ceph_reboot.wait_for_daemons(run, node, prior.ceph, self.patience)
        self.changes.unset_noout(node)
        self.baseline.demand(node, INFRASTRUCTURE)
        self.changes.end_maintenance(node)
        self.changes.rebooting.discard(node)
        wait("reboot/in-service", self.patience, _check_ha)
        self.baseline.demand(node)
        ha_reboot.report_displaced_guests(run, node)
        _repeat_failed_replication(run, node)
        wait("reboot/checks", VERIFY_S, _check_all)
        return sorted({row["item"] for row in failing})


def _check_node(run: Procedure, node: str, maintenance: bool, stage: Stage) -> RebootReadiness:
    """Return a node's readiness. If only overdue replication jobs block it, first wait for them to run."""
    started = run.backend.elapsed()
    is_announced = False
    while True:
        cluster = run.observe_cluster()
        readiness = gather_readiness(run.request, run.backend, cluster, [node], maintenance, stage)[node]
        blockers = readiness.find_blockers(run.request.force)
        if not readiness.is_only_due(blockers) or run.backend.elapsed() - started > DUE_S:
            return readiness
        if not is_announced:
            is_announced = True
            text = format_message("reboot/until-replicated", node=node, jobs=readiness.due_jobs)
            run.backend.report_progress(text)
        run.backend.sleep(DUE_PAUSE_S)


def _summarize(
    run: Procedure, nodes: Sequence[str], earlier: list[str], still_failing: list[str], unchecked: list[str]
) -> str:
    rebooted = [node for node in nodes if node not in earlier]
    arm = ha_reboot.format_arm_command(run)
    if arm:
        still_failing = [item for item in still_failing if item != "HA"]
    if still_failing:
        key = "rebooted/open"
    elif rebooted:
        key = "rebooted/only" if arm or unchecked else "rebooted"
    else:
        key = "rebooted/back" if unchecked else "rebooted/none"
    summary = format_message(key, nodes=rebooted, items=still_failing)
    if unchecked:
        summary = format_message("rebooted/unchecked", summary=summary, nodes=unchecked)
    if earlier:
        summary = format_message("rebooted/earlier", summary=summary, nodes=earlier)
    if arm:
        summary = format_message("rebooted/disarmed", summary=summary, command=arm)
    return summary


def _check_master_host(run: Procedure, nodes: Sequence[str]) -> list[Finding]:
    """Return a finding for a node that is this master's own machine: its reboot would end the run."""
    boots = run.ask(nodes, *BOOT_ID_CALL, POLL_S)[0] if run.backend.boot else {}
    master_hosts = [node for node, row in boots.items() if row.get("boot") == run.backend.boot]
    return [found("reboot-master", node=node) for node in master_hosts]


def _find_rebooted_earlier(
    run: Procedure, journal: Sequence[dict], nodes: Sequence[str], patience: float
) -> dict[str, PriorState]:
    """Return the nodes whose current boot was caused by an interrupted run of the same command.

    An unreachable node is included if it may still be rebooting.
    """
    begun: dict[str, dict] = {}
    new_boots: dict[str, str] = {}
    finished: Sequence[str] = ()
    for row in journal:
        if row["event"] == REBOOT_BEGINS:
            begun[row["node"]] = row
            new_boots.pop(row["node"], None)
            finished = nodes[: nodes.index(row["node"])]
        elif row["event"] == REBOOTED:
            new_boots[row["node"]] = row["boot"]
    current_boots = run.ask(list(begun), *BOOT_ID_CALL, POLL_S)[0] if begun else {}

    def is_in_that_boot(row: dict) -> bool:
        node = row["node"]
        answer = current_boots.get(node)
        if answer is None:
            return node not in new_boots
        if node in new_boots or answer["boot"] == row["boot"]:
            return answer["boot"] == new_boots.get(node)
        # Attribute the new boot to the interrupted run if it began within ``patience`` of the reboot command.
        return row["time"] - CLOCK_SKEW_S < answer["since"] < row["time"] + patience

    return {
        node: PriorState.read(row, node in finished) for node, row in begun.items() if is_in_that_boot(row)
    }


def _report_readiness(
    run: Procedure, answers: dict[str, RebootReadiness], rebooted: Sequence[str] = ()
) -> Result:
    """End the run with each node's readiness; ``rebooted`` are the nodes that are already back."""
    report = ready.build_report(answers, run.request.force)
    run.report["nodes"] = report["nodes"]
    run.mark_forced(report["findings"])
    summary = report["summary"]
    if rebooted:
        summary = format_message("rebooted/some", summary=summary, nodes=rebooted)
    return run.ends("refused" if report["retcode"] else "test", summary, *report["findings"])


def _wait_for_boot(run: Procedure, node: str, prior: PriorState, patience: float, error: str) -> None:
    """Wait until the node reports a new boot id.

    :param error: The error of the call that requested the reboot, or "".
    :raises NotRebooted: systemd refuses the reboot, or the reboot never begins.
    :raises Stopped: The node does not come back.
    """
    started = run.backend.elapsed()
    last_silence = started
    while True:
        answer = run.ask([node], *BOOT_ID_CALL, POLL_S)[0].get(node)
        now = run.backend.elapsed()
        if not answer:
            last_silence = now
        elif answer["boot"] != prior.boot:
            break
        elif answer.get("refused"):
            raise NotRebooted(format_message("reboot/refused", node=node, why=answer["refused"]))
        elif now - last_silence > BEGINS_S:
            key = "reboot/not-asked" if error else "reboot/not-begun"
            raise NotRebooted(format_message(key, node=node, seconds=BEGINS_S, error=error))
        if now - started > patience:
            raise Stopped(format_message("reboot/away", node=node, minutes=patience / 60))
        run.backend.sleep(PAUSE_S)
    run.backend.write_journal(REBOOTED, node=node, boot=answer["boot"])
    run.record_act(node, format_message("reboot/started", node=node), started)


class OutageDetector:
    """Detector of a network failure during a reboot, which needs a failover rather than waiting."""

    def __init__(self, run: Procedure):
        self.run = run
        self.known_command = self._find_failover()
        self.since: float | None = None

    def _find_failover(self) -> str:
        """Return the command that status recommends if the cluster is in an outage, and otherwise "".

        A node that is merely offline does not count as an outage.
        """
        cluster = self.run.observe_cluster()
        self.last_check = self.run.backend.elapsed()
        if not find_outage(self.run.request, (cluster, [])):
            return ""
        self.diagnosis = verdict.of_request(self.run.request, cluster)
        command = self.diagnosis["command"]
        return command if self.diagnosis["kind"] in NO_QUORUM and "corosync." in command else ""

    def check(self, awaited: Collection[str]) -> None:
        """Raise :class:`Stopped` if a new outage has lasted :data:`OUTAGE_S`.

        An outage is new unless status already recommended the same command when this detector was created.

        :param awaited: The minions whose answers the run is waiting for. While there are any, nothing is
            checked.
        """
        now = self.run.backend.elapsed()
        if awaited or now < self.last_check + OUTAGE_S / 3:
            return
        command = self._find_failover()
        if not command or command == self.known_command:
            self.since = None
        elif self.since is None:
            self.since = now
        elif now >= self.since + OUTAGE_S:
            raise Stopped(format_message("reboot/outage", status=self.diagnosis["text"].rstrip(":")), command)


def _check_links(run: Procedure, node: str) -> list[ChecklistItem]:
    """Return the checklist items for links, quorum and files, and for the node's membership."""
    cluster = run.observe_active_layout()
    return [_check_membership(cluster, node), *check_layout(run.request.view(cluster))[0]]


def _check_membership(cluster: Cluster, name: str) -> ChecklistItem:
    """Return a checklist item for whether the node has quorum and sees all other quorate nodes.

    Unlike an item of the exit checklist, this item must pass even if it would have failed before the reboot.
    """
    node = cluster.node(name)
    others = {other.nodeid for other in cluster.answered.values() if other.quorate}
    ok = node.quorate and others <= node.members
    return _build_item("membership", "" if ok else format_message("reboot/no-member", node=name))


def _check_ha(run: Procedure, node: str) -> list[ChecklistItem]:
    """Return a checklist item for whether HA has moved the node's services back and started them."""
    return [_build_item("HA", ha_reboot.describe_unsettled(run, node))]


def _check_all(run: Procedure, node: str) -> list[ChecklistItem]:
    """Return the full exit checklist, plus items for the node's membership and for links being ready.

    knet uses a link only after a number of answered pings (pongs). The next node must not go down while a
    link is still counting them.
    """
    cluster, items, accepted = run.run_exit_checklist()
    counting = "; ".join(item["text"] for item in accepted if item["code"] == "link-counting")
    return [_check_membership(cluster, node), *items, _build_item("links ready", counting)]


def _build_item(name: str, problem: str) -> ChecklistItem:
    """Return a checklist item, which has passed if ``problem`` is empty."""
    return {"item": name, "ok": not problem, "seen": problem, "expected": ""}


def _repeat_failed_replication(run: Procedure, node: str) -> None:
    """Rerun the failed replication jobs to a rebooted node: PVE retries them only after minutes."""
    wait = run.settings["replication_timeout"]
    for source, other in run.run_exit_checklist()[0].answered.items():
        for job, row in (other.exit.get("jobs") or {}).items():
            if row["enabled"] and row["target"] == node and row["fail_count"] and row["state"] != "SYNCING":
                text = format_message("reboot/replicate", job=job, node=node)
                run.run_on_node(source, text, "pvesr.run", {"job": job, "timeout": wait}, wait + 15)
