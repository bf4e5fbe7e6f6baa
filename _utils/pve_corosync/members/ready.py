"""Reboot readiness of a node: the effect on the other nodes, its guests and itself. Pure.

A reboot takes minutes. The other nodes keep quorum if their votes suffice without the node (votequorum.c). A
node with armed HA that loses quorum resets itself after 60 s (``cluster.ha``). The reboot is also
blocked if a node does not report a fact that a check needs.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, TypeVar

from pve_corosync import addresses as ip
from pve_corosync import commands
from pve_corosync.api import exit_codes
from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.ha import list_stalled_nodes
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.networks.network_usage import find_usage
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.quorum_loss import Loss, predict_loss
from pve_corosync.cluster.topology import Topology
from pve_corosync.cluster.writes import list_unheard_members
from pve_corosync.diagnosis.network_users import list_users
from pve_corosync.findings import Finding, errors, found, ordered
from pve_corosync.members.ceph import SURVEY_SCHEMA, check_ceph
from pve_corosync.members.ready_check import Check, NodeChecks
from pve_corosync.members.ready_guests import GUESTS_SCHEMA, HA_SCHEMA, Guest, GuestChecks, HaOnNode, Stage
from pve_corosync.members.replicas import JOBS_SCHEMA, Job, ReplicaChecks
from pve_corosync.messages import format_message
from pve_corosync.report import Report
from pve_corosync.rules import next_boot
from pve_corosync.rules.conf_copies import in_file
from pve_corosync.rules.forced_quorum import find_forced_quorum
from pve_corosync.rules.knet import check_slow_links
from pve_corosync.tools import salt_errors
from pve_corosync.tools.tasks import is_work
from pve_corosync.verification.receives import check_moved_disks
from pve_corosync.verification.stalls import report_unfinished_packages

#: the schema of ``corosync.ready_facts``; a field that could not be read is None.
FACTS_SCHEMA = {
    "boot!": response_schemas.text,
    "guests": GUESTS_SCHEMA,
    "jobs": JOBS_SCHEMA,
    "ceph!": response_schemas.maybe(SURVEY_SCHEMA),
    "ha": HA_SCHEMA,
    "tasks packages unfinished_packages": [response_schemas.text],
    "incoming": response_schemas.flag,
    "problems!": {response_schemas.text: response_schemas.text},
}
#: the storage type of Proxmox Backup Server. No guest runs on such a storage, so it does not block a reboot.
BACKUP_TYPE = "pbs"

Row = TypeVar("Row", "Guest", "Job", "HaOnNode", "RebootFacts")


@dataclass(frozen=True)
class RebootFacts:
    """A node's additional facts for a reboot; a field that it could not read is None."""

    boot: str
    guests: list[Guest] | None
    jobs: list[Job] | None
    ha: HaOnNode | None
    tasks: list[str] | None  #: the UPIDs of the node's running tasks
    packages: list[str] | None  #: programs that are installing packages
    problems: Mapping[str, str]
    ceph: Mapping[str, Any] | None
    incoming: bool | None = None  #: whether a guest is migrating to the node
    unfinished_packages: list[str] | None = None

    @classmethod
    def from_dict(cls, row: dict[str, Any]) -> RebootFacts:
        """Build the facts from a result of ``corosync.ready_facts`` that has passed :data:`FACTS_SCHEMA`."""
        guests = row.get("guests")
        jobs = row.get("jobs")
        if guests is not None:
            guests = [_from_dict(Guest, guest | {"vmid": vmid}) for vmid, guest in guests.items()]
        if jobs is not None:
            jobs = [_from_dict(Job, job | {"name": name}) for name, job in jobs.items()]
        ha = _from_dict(HaOnNode, row["ha"]) if row.get("ha") else None
        return _from_dict(cls, row | {"guests": guests, "jobs": jobs, "ha": ha})


def _from_dict(record_type: type[Row], row: dict[str, Any]) -> Row:
    """Build a dataclass from a dict, ignoring its other keys."""
    return record_type(**{field.name: row.get(field.name) for field in fields(record_type)})  # type: ignore[arg-type]


@dataclass(frozen=True)
class MasterMachine:
    """The identifiers of the Salt master's machine, which show whether it is a node or a node's guest."""

    boot: str = ""
    ids: Collection[str] = ()  #: the machine's SMBIOS UUID and MAC addresses


@dataclass(frozen=True)
class RebootReadiness:
    """Whether one node may be rebooted now, and why."""

    node: str
    checks: tuple[Check, ...]
    running: int = 0  #: the number of guests that run on the node; 0 if it did not report them
    hosts_master: bool = False
    #: the commands, in order, for a reboot with manual HA steps; empty unless HA blocks the reboot and such
    #: steps help
    manual_steps: tuple[str, ...] = ()
    needs_evacuation: bool = False  #: whether HA must move its guests off the node first
    due_jobs: tuple[str, ...] = ()  #: late replication jobs that the scheduler may be about to start
    #: for a reboot by hand, a note that only ``corosync.reboot`` verifies that HA's guests have left the node
    unchecked: tuple[str, ...] = ()
    #: shared storages whose server is unknown, so that they may depend on this node
    unchecked_storages: tuple[str, ...] = ()

    def list_notes(self) -> list[Finding]:
        """Return a warning on the shared storages that may depend on the node; a run cannot check them."""
        storages = list(self.unchecked_storages)
        return [found("reboot-unchecked", severity="warning", storages=storages)] if storages else []

    def after_reboot_of(self, previous: str) -> RebootReadiness:
        """Return the readiness in a run that has rebooted another node before; "" if there is none.

        Nobody has had a chance to check the unchecked storages since then, so they block the reboot.
        """
        if not (previous and self.unchecked_storages):
            return self
        data: dict[str, Any] = {"node": self.node, "storages": list(self.unchecked_storages)}
        finding = found("reboot-unchecked", "next", words={"previous": previous}, **data)
        return replace(self, checks=(*self.checks, Check("storage", finding["text"], finding)))

    def find_blockers(self, force: Collection[str] = ()) -> list[Finding]:
        return errors([check.finding for check in self.checks if check.finding], force)

    def is_only_due(self, blockers: Sequence[Finding]) -> bool:
        """Return whether the only blockers are replication jobs that the scheduler may be about to start."""
        codes = [item["code"] for item in blockers]
        return codes == ["reboot-replication"] and set(blockers[0]["data"]["jobs"]) <= set(self.due_jobs)

    def to_dict(self, force: Collection[str] = ()) -> dict[str, Any]:
        rows = []
        for check in self.checks:
            finding = check.finding
            ok = not (finding and errors([finding], force))
            remedy = finding["remedy"] if finding and not ok else ""
            rows.append({"what": check.subject, "ok": ok, "text": check.text, "remedy": remedy})
        row = {"ready": not self.find_blockers(force), "running": self.running, "checks": rows}
        if self.manual_steps:
            row["by_hand"] = list(self.manual_steps)
        if unchecked := [*self.unchecked, *(item["text"] for item in self.list_notes())]:
            row["unchecked"] = unchecked
        return row | {"details": commands.command("ready", self.node)}


def assess_readiness(
    cluster: Cluster,
    name: str,
    facts: RebootFacts | None,
    runs: Sequence[str] = (),
    error: str = "",
    maintenance: bool = False,
    disarms: bool = True,
    stage: Stage = Stage.NO_RUN,
    master: MasterMachine = MasterMachine(),
) -> RebootReadiness:
    """Return whether a node may be rebooted.

    :param cluster: The cluster, viewed against the active layout.
    :param facts: The node's reboot facts, or None if the node did not report them.
    :param runs: The ids of the runs that are in progress on the cluster.
    :param error: The reason why ``facts`` is None.
    :param maintenance: Whether the run has HA move its guests away first, and disarms HA if HA would reset
        another node.
    :param disarms: Whether pve-ha-manager has a command to disarm HA. Otherwise only a run can stop HA, so no
        commands for a reboot by hand are offered if HA would reset another node.
    :param stage: Whether the check is for a reboot by hand, or in a run before or after HA empties the node.
    :param master: The identifiers of the Salt master's machine, which may be this node or one of its guests.
    """
    node = cluster.answered.get(name)
    minion = cluster.layout.nodes[name].minion
    if facts is None or node is None:
        refusal = cluster.refusals.get(name)
        error = refusal.text if refusal else error
        variant = "error" if error else ""
        if refusal and refusal.code == "slow":
            variant = "slow"
        elif salt_errors.classify_error(error) == "unavailable":
            variant = "no-code"
        finding = found("reboot-silent", variant, node=name, error=error, words={"minion": minion})
        return RebootReadiness(name, (Check("node", finding["text"], finding),))
    replicas = {job.name.partition("-")[0]: job.target for job in facts.jobs or ()}
    guest_checks = GuestChecks(
        cluster, node, facts.problems, facts.guests, facts.ha, replicas, maintenance, disarms, stage
    )
    return _RebootChecks(cluster, node, facts.problems, facts, guest_checks, master).run_checks(runs)


def build_report(
    by_node: Mapping[str, RebootReadiness], force: Collection[str] = (), skip: Collection[str] = ()
) -> Report:
    """Return the readiness report: which nodes may be rebooted, in which order, and what blocks the rest.

    Nodes with fewer running guests come first, and the node that hosts the master comes last.

    :param skip: The skipped nodes, which the summary names.
    """
    findings = [item for readiness in by_node.values() for item in readiness.find_blockers(force)]
    ready_nodes = [readiness for readiness in by_node.values() if not readiness.find_blockers(force)]
    first = [row.node for row in sorted(ready_nodes, key=lambda row: (row.hosts_master, row.running))]
    later = [name for name in by_node if name not in first]
    if later:
        key = "ready-some" if first else "ready-no"
    else:
        key = "ready-all" if len(first) > 1 else "ready-yes"
    summary = format_message(key, first=first, later=later)
    if skip:
        summary = format_message("ready-skipped", summary=summary, skip=list(skip))
    return {
        "nodes": {name: readiness.to_dict(force) for name, readiness in by_node.items()},
        "first": first,
        "summary": summary,
        "findings": ordered(findings),
        "result": "not yet" if later else "ready",
        "retcode": exit_codes.FAILED if later else exit_codes.OK,
    }


@dataclass(frozen=True)
class _RebootChecks(NodeChecks):
    """The reboot checks of one node."""

    facts: RebootFacts
    guest_checks: GuestChecks
    master: MasterMachine

    def run_checks(self, runs: Sequence[str]) -> RebootReadiness:
        loss = predict_loss(self.cluster, self.node)
        guests = self.guest_checks
        replicas = ReplicaChecks(self.cluster, self.node, self.problems, self.facts.jobs)
        master_guest = guests.check_master(self.master.ids)
        results = [
            *self._check_quorum(loss),
            *self._check_writes(),
            guests.check_fencing(loss),
            *guests.check_guests(),
            replicas.check_replication(),
            *self._check_served_storages(),
            *self._check_moved_disks(),
            master_guest,
            check_ceph(self.node.name, self.facts.ceph, self.problems.get("ceph", "")),
            *self._check_next_start(),
            self._check_links(),
            *self._check_networks(),
            self._check_other_work(runs),
        ]
        checks = tuple(filter(None, results))
        by_hand = guests.list_manual_steps([check.finding for check in checks if check.finding])
        return RebootReadiness(
            self.node.name,
            checks,
            len(guests.list_running()),
            bool(master_guest) or self.facts.boot == self.master.boot,
            by_hand,
            guests.needs_evacuation,
            tuple(replicas.list_due()),
            tuple(guests.list_unchecked()),
            tuple(self.node.servers.get("unlocated") or ()),
        )

    # -- the other nodes

    def _check_quorum(self, loss: Loss | None) -> Iterator[Check]:
        """Check that the other members keep quorum, by their own reports."""
        subject = "quorum"
        skip = self.cluster.skip
        if loss is None:
            yield self._fail_unread(subject, subject)
            return
        unreachable = [name for name in loss.others if name not in self.cluster.answered and name not in skip]
        if unreachable:
            target = ",".join(map(self.cluster.layout.minion, unreachable))
            yield self._fail(subject, "reboot-unread", "member", {"target": target}, members=unreachable)
        offline = [name for name in self.cluster.silent if name not in (self.node.name, *loss.others)]
        data: dict[str, Any] = {"nodes": [*loss.losers], "votes": loss.votes, "needed": loss.needed}
        if not any(node.quorate for node in self.cluster.answered.values()):
            yield self._fail(subject, "reboot-quorum", "none", **data, away=offline)
        elif loss.losers:
            variant = self._classify_quorum_loss(offline)
            yield self._fail(subject, "reboot-quorum", variant, **data, away=offline)
        elif loss.others:
            params = {"nodes": loss.others, "votes": loss.votes, "needed": loss.needed}
            yield Check(subject, format_message("ready-quorum", **params))
        elif forced := find_forced_quorum(self.cluster, starts=True):
            yield self._fail(subject, "reboot-quorum", "last", **data, away=forced["data"]["away"])
        else:
            yield Check(subject, format_message("ready-quorum/nobody", node=self.node.name))

    def _check_writes(self) -> Iterator[Check]:
        """Check that writes to ``/etc/pve`` work. Quorum alone is useless if the other nodes cannot write."""
        members = self.cluster.members
        unlinked = [name for name, node in members.items() if node.quorate and list_unheard_members(node)]
        unwritable = [
            name
            for name, node in members.items()
            if node.write_refused or (name != self.node.name and node.quorate and not node.writable)
        ]
        if hanging := [name for name, node in members.items() if node.write_hangs]:
            yield self._fail("writes", "reboot-writes", nodes=hanging)
        elif unwritable:
            yield self._fail("writes", "reboot-writes", "unwritable", nodes=unwritable)
        elif disturbed := list_stalled_nodes(self.cluster) or unlinked:
            yield self._fail("writes", "reboot-writes", "unstable", nodes=disturbed)
        elif untimed := [name for name, node in members.items() if node.write_error]:
            error = members[untimed[0]].write_error
            yield self._fail("writes", "reboot-unread", "writes", members=untimed, error=error)

    def _classify_quorum_loss(self, offline: list[str]) -> str:
        if offline:
            return "away"
        if self.cluster.view.qdevice:
            return "mute"
        if len(self.cluster.nodelist) != 2:
            return ""
        return "device" if self.cluster.layout.device else "two"

    # -- storages and disks

    def _check_moved_disks(self) -> Iterator[Check]:
        """Check that no VM would lose its writes since a failed disk move. No force overrides such a loss."""
        for item in check_moved_disks(self.cluster, self.node.name):
            if "error" in item["data"]:
                yield self._fail("disks", "reboot-unread", part="disks", error=item["text"])
            else:
                yield Check("disks", item["text"], item | {"severity": "error"})

    def _check_served_storages(self) -> Iterator[Check]:
        """Check that no other node has a storage whose only server is this node.

        A Proxmox Backup Server storage is only mentioned, and does not fail the check.
        """
        users: dict[tuple[str, str], list[str]] = {}
        for other in self.cluster.members.values():
            for name, row in (other.servers.get("storages") or {}).items():
                if row["servers"] and all(self._is_served_to(other, server) for server in row["servers"]):
                    users.setdefault((name, row["type"]), []).append(other.name)
        for (name, kind), nodes in sorted(users.items()):
            if kind == BACKUP_TYPE:
                yield Check("storage", format_message("ready-backups", node=self.node.name, storage=name))
            else:
                yield self._fail("storage", "reboot-storage", storage=name, nodes=nodes)

    def _is_served_to(self, other: Node, server: str) -> bool:
        """Return whether ``server``, as the node ``other`` has it for a storage, is the rebooting node.

        A host name is not resolved: its first label is compared with the node's name. An address counts if
        the rebooting node has it and ``other`` does not. The result is False if ``other`` is the rebooting
        node.
        """
        if other.name == self.node.name:
            return False
        if not ip.parse(server):
            return server.partition(".")[0] == self.node.name
        return server in self.node.own and server not in other.own and not ip.unusable(server)

    # -- the node after the reboot, and work in progress

    def _check_next_start(self) -> Iterator[Check]:
        """Check that the node will be a full member again after the reboot."""
        subject = "next start"
        reasons = next_boot.find_rejoin_problems(self.cluster).get(self.node.name, ())
        params = {"layout": self.cluster.layout.name, "in_file": in_file(self.cluster)}
        for reason in reasons:
            if not reason.known:
                yield self._fail(subject, "reboot-unread", "start", remedy=reason.remedy, why=reason.text)
            elif reason.key:
                words = params | {"key": reason.key}
                yield self._fail(subject, "reboot-start", "key", words, forceable=False, why=reason.text)
            else:
                # ``force`` can override the finding that the network configuration would not bring an address
                # back, because the operator may know what else sets the address at boot.
                forceable = reason.reason == next_boot.ADDRESS
                options: dict[str, Any] = {"remedy": reason.remedy, "forceable": forceable}
                yield self._fail(subject, "reboot-start", "", params, why=reason.text, **options)
        if not reasons:
            yield Check(subject, format_message("ready-start"))

    def _check_links(self) -> Check:
        """Report the links that are down. This never blocks a reboot.

        Quorum has a check of its own. The links are shown because one more failure might cost quorum.
        """
        view = Topology(self.cluster)
        if not (down_pairs := view.dead()):
            networks = [link.network for link in self.cluster.links.values()]
            notes = [item["text"] for item in check_slow_links(self.cluster)]
            return Check("links", "; ".join(notes) or format_message("ready-links", networks=networks))
        down = [f"{network} ({', '.join(map('-'.join, pairs))})" for network, pairs in down_pairs.items()]
        has_spare = all(view.connected[pair] for pair in view.pairs)
        key = "ready-links-spare" if has_spare else "ready-links-down"
        return Check("links", format_message(key, networks=down))

    def _check_networks(self) -> Iterator[Check]:
        """Report which services use each network that is down. This never blocks a reboot."""
        down = reach.view_networks(self.cluster).failed
        for name, usage in find_usage(self.cluster).items():
            if name in down and (users := list_users(usage)):
                yield Check("networks", format_message("ready-network-down", network=name, users=users))

    def _check_other_work(self, runs: Sequence[str]) -> Check:
        """Check that the reboot interrupts no run, package installation, Proxmox VE task or guest's move.

        :param runs: The ids of this project's runs that are in progress on the cluster.
        """
        subject = "other work"
        tasks = self.facts.tasks
        if self.node.busy:
            runs = [*runs, self.node.busy["txn"]]
        if runs:
            return self._fail(subject, "reboot-busy", runs=list(dict.fromkeys(runs)))
        if tasks is None or self.facts.packages is None:
            return self._fail_unread(subject, "tasks" if tasks is None else "packages")
        if packages := self.facts.unfinished_packages:
            words = {"what": report_unfinished_packages(self.node.name, packages)["text"]}
            return self._fail(subject, "reboot-busy", "unfinished", words, programs=packages)
        if self.facts.packages:
            return self._fail(subject, "reboot-busy", "packages", programs=self.facts.packages)
        if tasks := [task for task in tasks if is_work(task)]:
            return self._fail(subject, "reboot-busy", "tasks", tasks=tasks)
        if self.facts.incoming:
            return self._fail(subject, "reboot-busy", "incoming")
        if moving := self.guest_checks.list_moving():
            return self._fail(subject, "reboot-busy", "moving", services=moving)
        return Check(subject, format_message("ready-work"))
