"""Rolling reboot: one node at a time, each only if the cluster tolerates it.

Nothing is installed. Guests are moved only with ``maintenance``, by HA.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from pve_corosync import api
from pve_corosync.cluster.answers import checked
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.loss import without
from pve_corosync.diagnosis import checklist, phases, verdict
from pve_corosync.findings import Finding, check_force, found
from pve_corosync.members import ceph_reboot, ha_reboot, ready
from pve_corosync.members.procedure import Procedure, Stopped, procedure
from pve_corosync.members.ready import RebootFacts, RebootReadiness
from pve_corosync.messages import format_message
from pve_corosync.results import Result
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.ha_guard import HaGuard
from pve_corosync.run.ping import ping_networks
from pve_corosync.run.request import Request, armed

#: seconds for a node to report its reboot facts: up to four PVE programs at once, and ``pvesr status`` alone
#: took 12 s on a busy node.
ASK_S = 45
#: seconds for one poll of whether a node is back, and between two polls.
BACK_S = 5.0
PAUSE_S = 3.0
#: the function that is polled, with its arguments.
WHICH_BOOT = ("corosync.ready_facts", {"brief": True})
#: seconds by which the clocks of master and node may differ.
CLOCKS_S = 60
#: verdict kinds that mean an outage.
NO_QUORUM = ("no-quorum", "cut-off")
#: seconds after which a node that never stopped responding counts as not rebooting.
BEGINS_S = 60
#: seconds that an outage lasts before the run stops for it: links come up some seconds after Corosync starts.
OUTAGE_S = 15
#: seconds until a booted node is a member with all links, and until its whole checklist passes.
MEMBER_S = 180
VERIFY_S = 120
#: the places of a failed item that has none recorded, as in earlier releases.
ANYWHERE = ["*"]


@dataclass(frozen=True)
class Before:
    """The state of a node before its reboot."""

    boot: str
    wrong: dict[str, list[str]]  #: failed items of the exit checklist, and where each failed
    maintenance: bool = False  #: HA has moved its guests away for the reboot
    finished: bool = False  #: an interrupted run saw it return, and moved on to the next node
    ceph: Sequence[str] = ()  #: its Ceph daemons that were up

    @classmethod
    def read(cls, noted: dict[str, Any], finished: bool) -> Before:
        """Build the state from a journal line; earlier releases record the items without places."""
        wrong = noted.get("where")
        if wrong is None:
            wrong = dict.fromkeys(noted.get("wrong") or (), ANYWHERE)
        return cls(noted["boot"], wrong, noted.get("maintenance", False), finished, noted.get("ceph", ()))

    def excuses(self, row: checklist.Item) -> bool:
        """Return whether a failing item already failed before the reboot, in the same places."""
        places = self.wrong.get(row["item"])
        return places is not None and (places == ANYWHERE or set(row.get("where") or ()) <= set(places))


def chosen(request: Request, nodes: Sequence[str] | None) -> list[str]:
    """Return the selected nodes; None selects all.

    :raises api.RunError: the list is empty; a node is unknown, or skipped; a code cannot be forced.
    """
    nodes = request.nodes if nodes is None else nodes
    why = format_message("nodes-allowed", nodes=request.nodes)
    wrong = [api.bad_argument("node", name, why) for name in nodes if name not in request.nodes]
    if not nodes:
        wrong.append(api.bad_argument("nodes", "", why))
    if wrong := wrong + check_force(request.force):
        raise api.RunError(wrong)
    return list(nodes)


def ask(
    request: Request, ports: MasterBackend, observed: Cluster, nodes: Sequence[str] | None
) -> dict[str, Any]:
    """Return the readiness report from :func:`may_reboot`; ``nodes`` as for :func:`chosen`."""
    nodes = chosen(request, nodes)
    request = request.for_layout_in_force(observed.in_force(request.layouts()))
    answers = may_reboot(request, ports, observed, nodes)
    boots = {name: answer.boot for name, answer in answers.items()}
    last = next((name for name, boot in boots.items() if boot and boot == ports.boot), "")
    return request.head() | ready.report(answers, request.force, last)


def may_reboot(
    request: Request, ports: MasterBackend, observed: Cluster, nodes: Sequence[str], maintenance: bool = False
) -> dict[str, RebootReadiness]:
    """Return the reboot readiness of each given node.

    :param observed: the observed cluster. :param maintenance: HA moves its guests away first.
    """
    request = request.for_layout_in_force(observed.in_force(request.layouts()))
    cluster = ping_networks(ports, observed.toward(request.layout, skip=request.skip))
    there = [name for name in nodes if name in cluster.answered]
    answers = ports.ask(there, "corosync.ready_facts", {}, ASK_S) if there else {}
    returned, errors = phases.values(request.minions, there, answers)
    joined = [name for name, node in cluster.answered.items() if not node.fresh]
    returned = ceph_reboot.mark_unchecked(request, ports, joined, returned)
    owns: dict[str, RebootFacts] = {}
    for name, value in returned.items():
        facts, errors[name] = checked(value, ready.FACTS)
        if facts:
            owns[name] = RebootFacts.read(facts)
    runs = ports.at_work()
    disarms = _can_disarm(request, ports, cluster)
    return {
        name: ready.judge(cluster, name, owns.get(name), runs, errors.get(name, ""), maintenance, disarms)
        for name in nodes
    }


def _can_disarm(request: Request, ports: MasterBackend, cluster: Cluster) -> bool:
    """Return whether HA is armed and every node's pve-ha-manager supports disarming it."""
    nodes = list(cluster.members)
    if not armed(cluster, nodes):
        return False
    facts = phases.values(request.minions, nodes, ports.ask(nodes, "ha_manager.facts", {}, ASK_S))[0]
    return all(name in facts and facts[name]["disarm_supported"] for name in nodes)


@procedure(tells_released=True)
def reboot(
    run: Procedure, *nodes: str, patience: float, maintenance: bool = False, test: bool = False
) -> Result:
    """Reboot the nodes, stopping at the first that is not ready or does not come back.

    The journal records each node's prior state, so after an interruption the same command resumes
    at the node where it stopped.

    :param nodes: from :func:`chosen`.
    :param patience: seconds for one node, from the command to its answer afterwards.
    :param maintenance: HA moves its guests off each node first, and back afterwards; see ``ha_reboot``.
    """
    request = run.request
    cluster = run.without_dead_runs(test)
    if run.refused(_of_the_master(run, nodes)):
        return "refused"
    if test:
        return _show(run, may_reboot(request, run.ports, cluster, nodes, maintenance))
    earlier = _rebooted_earlier(run, nodes, patience)
    maintenance = maintenance and any(node.ha.get("configured") for node in cluster.answered.values())
    guard = HaGuard(run)
    guard.inherit(cluster)
    joined = [name for name, facts in cluster.answered.items() if not facts.fresh]
    ceph_reboot.unset_noout(run, [name for name in joined if name not in earlier])
    still_wrong: list[str] = []
    for number, node in enumerate(nodes):
        before = earlier.get(node)
        if before:
            run.ports.say(format_message("reboot-earlier", node=node))
        if before and before.finished:
            continue
        outage = Outage(run, node)
        with ha_reboot.naming_maintenance(run, node):
            if not before:
                if number:
                    ceph_reboot.wait_until_stoppable(run, node, patience)
                answer = _gate(run, node, maintenance)
                if answer.against(request.force):
                    return _show(run, {node: answer}, rebooted=nodes[:number])
                before = _begin(run, node, patience, guard if maintenance else None)
            still_wrong = _see_it_back(run, node, before, patience, outage, guard)
    return run.ends("done", _summary(run, nodes, [*earlier], still_wrong))


def _gate(run: Procedure, node: str, maintenance: bool) -> RebootReadiness:
    """Return whether a node may be rebooted now; with ``maintenance``, after HA's guests have left it."""
    answer = may_reboot(run.request, run.ports, run.cluster_now(), [node], maintenance)[node]
    if not maintenance or answer.against(run.request.force):
        return answer
    ha_reboot.empty(run, node)  # this may take an hour, so check again
    return may_reboot(run.request, run.ports, run.cluster_now(), [node], maintenance)[node]


def _see_it_back(
    run: Procedure, node: str, before: Before, patience: float, outage: Outage, guard: HaGuard
) -> list[str]:
    """Wait until a node is a full member again; return the checklist items that fail as before."""
    failing: list[checklist.Item] = []

    def new_failures(items: list[checklist.Item]) -> str:
        failing[:] = [row for row in items if not row["ok"]]
        new = [row for row in failing if not before.excuses(row)]
        if new:
            outage.look()
        return "; ".join(format_message("item-is", item=row["item"], seen=row["seen"]) for row in new)

    def wait(key: str, seconds: float, items: Callable[[Procedure, str], list[checklist.Item]]) -> None:
        text = format_message(key, node=node)
        left = run.wait_for(node, text, seconds, lambda: new_failures(items(run, node)))
        run.ports.say(format_message("reboot/state" if left else "reboot/state-good", text=text, left=left))
        if left:
            raise Stopped(format_message("reboot/not-as-before", node=node, seconds=seconds, left=left))

    _wait_for_boot(run, node, before, patience, outage)
    wait("reboot/member", MEMBER_S, _link_items)
    ha_reboot.put_in_service(run, node, guard, before.maintenance)
    wait("reboot/in-service", patience, _ha_item)
    ceph_reboot.wait_until_back(run, node, before.ceph, patience)
    ceph_reboot.unset_noout(run, [node])
    _repeat_failed_replication(run, node)
    wait("reboot/checks", VERIFY_S, _all_items)
    return sorted({row["item"] for row in failing})


def _summary(run: Procedure, nodes: Sequence[str], earlier: list[str], still_wrong: list[str]) -> str:
    now = [node for node in nodes if node not in earlier]
    arm = ha_reboot.arm_command(run)
    if arm:
        still_wrong = [item for item in still_wrong if item != "HA"]
    if still_wrong:
        key = "rebooted/open"
    elif now:
        key = "rebooted/only" if arm else "rebooted"
    else:
        key = "rebooted/none"
    summary = format_message(key, nodes=now, items=still_wrong)
    if earlier:
        summary = format_message("rebooted/earlier", summary=summary, nodes=earlier)
    if arm:
        summary = format_message("rebooted/disarmed", summary=summary, command=arm)
    return summary


def _of_the_master(run: Procedure, nodes: Sequence[str]) -> list[Finding]:
    """Return a finding for a node that is this master's own machine: its reboot would end the run."""
    boots = run.ask(nodes, *WHICH_BOOT, BACK_S)[0] if run.ports.boot else {}
    own = [node for node, row in boots.items() if row.get("boot") == run.ports.boot]
    return [found("reboot-master", node=node) for node in own]


def _rebooted_earlier(run: Procedure, nodes: Sequence[str], patience: float) -> dict[str, Before]:
    """Return the nodes whose current boot was caused by an interrupted run of the same command.

    An unreachable node is included if it may still be rebooting.
    """
    begun: dict[str, dict] = {}
    reached: dict[str, str] = {}
    finished: Sequence[str] = ()
    for row in run.ports.left_open(run.does, run.node):
        if row["event"] == "reboot begins":
            begun[row["node"]] = row
            reached.pop(row["node"], None)
            finished = nodes[: nodes.index(row["node"])]
        elif row["event"] == "rebooted":
            reached[row["node"]] = row["boot"]
    now = run.ask(list(begun), *WHICH_BOOT, BACK_S)[0] if begun else {}

    def is_in_that_boot(row: dict) -> bool:
        node = row["node"]
        answer = now.get(node)
        if answer is None:
            return node not in reached
        if node in reached or answer["boot"] == row["boot"]:
            return answer["boot"] == reached.get(node)
        began = answer.get("since")  # an earlier release does not report it
        return began is None or row["time"] - CLOCKS_S < began < row["time"] + patience

    return {node: Before.read(row, node in finished) for node, row in begun.items() if is_in_that_boot(row)}


def _show(run: Procedure, answers: dict[str, RebootReadiness], rebooted: Sequence[str] = ()) -> Result:
    """End the run with each node's readiness; ``rebooted`` are the nodes that are already back."""
    shown = ready.report(answers, run.request.force)
    run.report.nodes = shown["nodes"]
    run.mark_forced(shown["findings"])
    summary = shown["summary"]
    if rebooted:
        summary = format_message("rebooted/some", summary=summary, nodes=rebooted)
    return run.ends("refused" if shown["retcode"] else "test", summary, *shown["findings"])


def _begin(run: Procedure, node: str, patience: float, guard: HaGuard | None) -> Before:
    """Start a node's reboot, and return its prior state.

    :param guard: disarms HA first if needed; given if HA has moved the node's guests away.
    """
    items = run.exit_checklist()[1]
    wrong = {row["item"]: row.get("where") or ANYWHERE for row in items if not row["ok"]}
    daemons = ceph_reboot.set_noout(run, node)
    before = Before(run.value(node, *WHICH_BOOT)["boot"], wrong, maintenance=guard is not None, ceph=daemons)
    if guard:
        ha_reboot.release(run, node, patience, guard)
    about: dict[str, Any] = {"wrong": sorted(wrong), "where": wrong, "maintenance": before.maintenance}
    run.ports.note("reboot begins", node=node, boot=before.boot, ceph=daemons, **about)
    run.on(node, format_message("reboot", node=node), "corosync.reboot_node", {"boot": before.boot})
    run.ports.say(format_message("reboot/wait", node=node, minutes=patience / 60))
    return before


def _wait_for_boot(run: Procedure, node: str, before: Before, patience: float, outage: Outage) -> None:
    """Wait until the node reports a new boot id.

    :raises Stopped: systemd refuses the reboot; the reboot never begins; the node does not come back.
    """
    begun = run.ports.passed()
    went = False
    while True:
        answer = run.ask([node], *WHICH_BOOT, BACK_S)[0].get(node)
        passed = run.ports.passed() - begun
        if answer and answer["boot"] != before.boot:
            break
        went = went or not answer
        if answer and answer.get("refused"):
            raise Stopped(format_message("reboot/refused", node=node, why=answer["refused"]))
        if not went and passed > BEGINS_S:
            raise Stopped(format_message("reboot/not-begun", node=node, seconds=BEGINS_S))
        if passed > patience:
            raise Stopped(format_message("reboot/away", node=node, minutes=patience / 60))
        run.give_way()
        if went:
            outage.look()
        run.ports.sleep(PAUSE_S)
    run.ports.note("rebooted", node=node, boot=answer["boot"])
    run.note_act(run.add_row(format_message("reboot/started", node=node), [node], {}, begun))


class Outage:
    """Detector of a network failure during a reboot, which needs a failover rather than waiting."""

    def __init__(self, run: Procedure, node: str):
        self.run = run
        self.node = node
        cluster = run.cluster_now()
        loss = without(cluster.toward(run.request.layout), cluster.node(node))
        #: the others lose quorum through the reboot itself, which the operator has accepted
        self.accepted = bool(loss and loss.losers)
        self.known = self._failover(cluster)
        self.since: float | None = None

    def _failover(self, cluster: Cluster) -> str:
        """Return the failover command that status names to regain quorum; "" if there is none."""
        self.judged = verdict.of_request(self.run.request, cluster)
        self.looked = self.run.ports.passed()
        command = self.judged["command"]
        return command if self.judged["kind"] in NO_QUORUM and "corosync." in command else ""

    def look(self) -> None:
        """Raise :class:`Stopped` if a new outage has lasted for :data:`OUTAGE_S` seconds."""
        now = self.run.ports.passed()
        if now < self.looked + OUTAGE_S / 3:
            return
        cluster = self.run.cluster_now()
        command = self._failover(cluster)
        accepted = self.accepted and self.node not in cluster.answered
        if accepted or not command or command == self.known:
            self.since = None
        elif self.since is None:
            self.since = now
        elif now >= self.since + OUTAGE_S:
            raise Stopped(format_message("reboot/outage", status=self.judged["text"].rstrip(":")), command)


def _link_items(run: Procedure, node: str) -> list[checklist.Item]:
    """Return the checklist items for links, quorum and files, and for the node's membership."""
    cluster = run.cluster_in_force()
    return [_membership(cluster, node), *run.request.checklist(cluster)[0]]


def _membership(cluster: Cluster, name: str) -> checklist.Item:
    """Return the checklist item that a node is back in the quorate membership, whatever failed before."""
    node = cluster.node(name)
    nodes = cluster.answered.values()
    others = {other.nodeid for other in nodes if other.quorate}
    ok = node.quorate and others <= node.members
    seen = "" if ok else format_message("reboot/no-member", node=name)
    return {"item": "membership", "ok": ok, "seen": seen, "expected": ""}


def _ha_item(run: Procedure, node: str) -> list[checklist.Item]:
    """Return the checklist item that HA runs the node's services again and has moved them back."""
    good, bad = run.ask([node], "ha_manager.at_reboot")
    moving = [f"{name} {state}" for name, state in (good.get(node) or {}).get("unsettled", {}).items()]
    seen = bad.get(node) or ", ".join(moving)
    return [{"item": "HA", "ok": not (moving or bad), "seen": seen, "expected": ""}]


def _all_items(run: Procedure, node: str) -> list[checklist.Item]:
    cluster, items, _accepted = run.exit_checklist()
    return [_membership(cluster, node), *items]


def _repeat_failed_replication(run: Procedure, node: str) -> None:
    """Rerun replication jobs that failed during the reboot: PVE retries them only after minutes."""
    wait = run.settings["replication_timeout"]
    for source, other in run.exit_checklist()[0].answered.items():
        for job, row in (other.exit.get("jobs") or {}).items():
            if row["enabled"] and row["target"] == node and row["fail_count"] and row["state"] != "SYNCING":
                text = format_message("reboot/replicate", job=job, node=node)
                run.on(source, text, "pvesr.run", {"job": job, "timeout": wait}, wait + 15)
