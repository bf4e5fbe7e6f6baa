"""The phases after the links in a masterless failover: node names, certificate and services.

Each node runs the master's phases (``run.phase``) for itself. The cluster's lock keeps other changes out
while a node moves its name. The node that has changed the links asks the other nodes over ssh to run their
phases, because the commands typed on their consoles may have ended long ago. As with a master, all nodes
finish a phase before the next begins.

Replication is left to the scheduler of Proxmox VE.
"""

from __future__ import annotations

from pve_corosync.findings import Finding, errors, found
from pve_corosync.masterless.node_checklist import report_checklist
from pve_corosync.masterless.node_run import LockHeld, NodeRun
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.report import Report
from pve_corosync.results import Result
from pve_corosync.run import certificate_phase, name_phase, publication, service_phase
from pve_corosync.run.request_commands import format_console_move
from pve_corosync.verification.acceptance import check_layout
from pve_corosync.verification.stalls import OLD_NETWORK

#: seconds that a peer may take for a phase, including its wait while other nodes hold the cluster's lock.
PEER_TIMEOUT_S = 600.0
#: codes of a peer's warnings that this node's report passes on, because only the peer can find them.
PEER_WARNINGS = (OLD_NETWORK, "firewall-missing")
NAMES, CERTIFICATES, SERVICES = PHASES = ("move_primary", "update_certs", "reload_services")
#: codes of the link change's findings that are dropped once the node names have moved. The checklist then
#: shows the current state of the names.
MOVED_CODES = ("name-astray", "name-not-primary", "names-differ", "datacenter-network-elsewhere")


def move_names(run: NodeRun, links_result: Result, asks_peers: bool) -> Result:
    """Run the phases after the links, and return the result of the whole run.

    :param links_result: The result of the link change: ``reached`` or ``already``.
    :param asks_peers: Have the other nodes run their phases too.
    """
    links_summary = run.report.get("summary", "")
    peers = _Peers(run)
    changed = False
    failed: list[Finding] = []
    for phase in PHASES:
        if run.only_phase not in ("", phase):
            continue
        # Services are reloaded even after a failed phase, or pveproxy would keep using a replaced
        # certificate.
        if not failed or (changed and phase == SERVICES):
            has_changed, problems = _run_own_phase(run, phase)
            changed |= has_changed
            failed += problems
        if phase == NAMES and asks_peers and not failed:
            peers.select()
        peers.run_phase(phase)
    changed |= bool(peers.changed)
    failed += peers.report()
    pending = peers.pending
    if changed or failed:
        run.refresh_facts()
        run.report["findings"] = [item for item in run.report["findings"] if item["code"] not in MOVED_CODES]
    report_checklist(run, check_layout(run.request.view(run.observed))[0])
    run.add_findings(*failed, *(_describe_pending(run, *row) for row in pending.items()), first=True)
    if failed:
        again = _format_repeat(run)
        run.report["next"] = [format_message("next-go-on", command=again)]
        return run.ends("failed", format_message("alone-names/failed"))
    if pending:
        summary = format_message("alone-names/pending", nodes=[*pending])
        return run.ends("reached" if changed else links_result, summary)
    if not changed:
        return links_result
    key = "alone-names" if links_result == "reached" else "alone-names/only"
    return run.ends("reached", format_message(key, links=links_summary, network=run.request.layout.primary))


def preview_names(run: NodeRun, links_result: Result) -> Result:
    """Add what :func:`move_names` would do to a preview, and return its result."""
    if links_result == "test":
        if movers := phases.movers(run.request.view(run.observed)):
            hosts = format_message("forecast/hosts", network=run.request.layout.primary, nodes=movers)
            publish = format_message("forecast/publish", nodes=movers)
            run.report["changes"] = {"later": {phases.PHASES["move_primary"]: f"{hosts}; {publish}"}}
        return links_result
    report = name_phase.move_primary(run.request, run.backend, test=True)
    if report["retcode"]:
        return run.ends("refused", report["summary"], *report["findings"])
    if not any(report["changes"].values()):
        return links_result
    run.report["changes"] = report["changes"]
    return run.ends("test", report["summary"])


def _run_own_phase(run: NodeRun, phase: str) -> tuple[bool, list[Finding]]:
    """Run a phase on this node; return whether it changed something, and its errors."""
    request, backend = run.request, run.backend
    if phase == NAMES:
        try:
            # Moving the names needs this node's run lock and the cluster's lock, so take both. The other
            # phases run without them: the renewal of a certificate takes the cluster's lock itself.
            with run.hold_locks():
                report = name_phase.move_primary(request, backend, services=False, tests_logins=False)
        except LockHeld as exc:
            return False, exc.findings
    elif phase == SERVICES:
        report = service_phase.reload_services(request, backend)
    elif _can_check_certificate(run):
        report = certificate_phase.update_certs(request, backend, services=False)
    else:
        return False, []
    rows = [row for row in report["done"] if row.get("changed", True) or not row["ok"]]
    run.report["done"] += [row | {"number": run.acts + place} for place, row in enumerate(rows, 1)]
    run.acts += len(rows)
    if report["retcode"]:
        return False, errors(report["findings"], request.force) or [_describe_failure(run, report)]
    run.add_findings(*report["findings"])
    if has_changed := report["result"] != "already":
        backend.announce(f"{report['phase']}: {report['summary']}")
    return has_changed, []


def _describe_failure(run: NodeRun, report: Report) -> Finding:
    words = {"text": report["phase"]}
    return found("phase-failed", "act", words=words, node=run.node_name, error=report["summary"])


def _describe_pending(run: NodeRun, node: str, error: str) -> Finding:
    words = {"again": _format_repeat(run)}
    return found("alone-to-follow", "peer", words=words, items=[f"names on {node}"], node=node, error=error)


def _can_check_certificate(run: NodeRun) -> bool:
    """Return whether ``pve_certs`` loads; over salt-ssh it needs python3-cryptography on the node."""
    return not run.request.console.over_ssh or bool(run.ask([run.node_name], "pve_certs.facts", {}, 0)[0])


class _Peers:
    """Has the other nodes run the phases after the links, and collects their results."""

    def __init__(self, run: NodeRun) -> None:
        self.run = run
        self.started = 0.0
        self.asked: list[str] = []
        self.changed: set[str] = set()
        self.problems: dict[str, str] = {}
        #: ``{node: finding}`` for the problems that repeating the command on that peer does not solve.
        self.explained: dict[str, Finding] = {}
        #: ``{node: error}`` for peers that a run over salt-ssh could not ask to move their names. That is no
        #: failure, because a peer need not have Salt installed, and a script may still call salt-ssh for it.
        self.pending: dict[str, str] = {}

    def select(self) -> None:
        """Choose the peers that this node asks to move their names and run the later phases.

        A peer to which salt-ssh has sent the same command is not asked, because it has a run of its own.
        """
        run, request = self.run, self.run.request
        self.asked = [name for name, minion in request.peers.items() if minion not in request.targets]
        # Over salt-ssh, a peer's own Salt may lack this code, so a request to run the phases may fail. Send
        # it only where it is needed: to the peers whose names must move.
        if request.console.over_ssh:
            self.asked = [name for name in phases.movers(request.view(run.observed)) if name in self.asked]
        if self.asked:
            run.backend.announce(format_message("alone-names/peers", nodes=self.asked))
        self.started = run.backend.elapsed()

    def run_phase(self, phase: str) -> None:
        """Have the selected peers run a phase.

        A peer that failed in an earlier phase only reloads its services, and only if it has changed
        something.
        """
        request = self.run.request
        failed = {*self.problems, *self.pending} - (self.changed if phase == SERVICES else set())
        nodes = [name for name in self.asked if name not in failed]
        call = {"layout": request.layout.name, "skip": request.skip, "force": request.force, "phase": phase}
        reports, unreached = self.run.ask(nodes, "corosync.follow_phase", call, PEER_TIMEOUT_S)
        (self.pending if request.console.over_ssh else self.problems).update(unreached)
        for name, error in unreached.items():
            if publication.is_outdated(error):
                self.explained[name] = publication.describe_outdated(self.run, name)
        for name, report in reports.items():
            self.explained |= {name: item for item in report["findings"] if item["code"] == "members-stale"}
            self.run.add_findings(*(item for item in report["findings"] if item["code"] in PEER_WARNINGS))
            if report["retcode"]:
                text = next((item["text"] for item in errors(report["findings"])), report["summary"])
                self.problems.setdefault(name, text)
            elif report["result"] != "already":
                self.changed.add(name)

    def report(self) -> list[Finding]:
        """Add a report row for the peers that changed something or failed, and return their errors.

        These peers were asked to move their names, check their certificates and reload their services.
        """
        run = self.run
        if nodes := sorted({*self.changed, *self.problems}):
            run.add_row(format_message("alone-names/row"), nodes, self.problems, self.started)
        variant = "ssh" if run.request.console.over_ssh else "console"
        return [
            self.explained.get(name)
            or found("phase-failed", variant, node=name, error=error, words={"again": _format_repeat(run)})
            for name, error in self.problems.items()
        ]


def _format_repeat(run: NodeRun) -> str:
    return format_console_move(run.request, run.request.nodes)
