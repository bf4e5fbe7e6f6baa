"""What follows the links: the primary network, certificates, services, replication.

Each phase is called with a request and a backend, and returns its report; each can be run again
at any time, and does only what is still to do.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster import certificates, compat
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import move_guard
from pve_corosync.cluster.networks.shared_link import is_replication_held
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.report import Changes, Report, normalize_report
from pve_corosync.results import Result
from pve_corosync.rules import nodes as node_rules
from pve_corosync.rules.pillar_match import check_cluster, check_name_addresses
from pve_corosync.run.backend import RunBackend
from pve_corosync.run.request_commands import format_command
from pve_corosync.run.run import Outage, Run
from pve_corosync.run.stalled_transfers import free_replication
from pve_corosync.run.survey import complete_facts
from pve_corosync.run.task_wait import TaskWait
from pve_corosync.run.write_guards import check_guards
from pve_corosync.tools import datacenter, pve
from pve_corosync.tools.ssh import is_job_broken
from pve_corosync.verification import checklist
from pve_corosync.verification.acceptance import check_layout
from pve_corosync.verification.repairs import describe_failed_job

#: how many nodes renew their certificates in one call. They sign in turn, and their wait for that is limited.
RENEWALS_AT_ONCE = 8


class Phase(Run):
    """One phase while it is carried out; ``do`` is the function of the runner."""

    tells_released = True

    def __init__(self, do: str, request: Request, backend: RunBackend):
        name = phases.PHASES.get(do, do)
        self.does = do
        self.title = f"{name}: "
        self.tells_end = do in phases.PHASES
        super().__init__(request, backend)
        self.report |= {"do": do, "phase": name}
        self.freed = ""

    def gather(self) -> tuple[Cluster, list[Finding]]:
        """Extend ``Run.gather``: without a master, a phase changes only the node that runs it."""
        observed, findings = super().gather()
        if console := self.request.console:
            self.request = self.request.without_nodes(set(self.request.nodes) - {console.node})
        return observed, findings + check_cluster(self.request.view(observed)) + check_guards(
            self.request, observed
        )

    def skip_unmounted(self, cluster: Cluster) -> list[str]:
        """Go on without the nodes that have no ``/etc/pve``, and return them; the report names them."""
        cluster = self.request.view(cluster)
        shut = phases.without_etc_pve(cluster)
        self.request = self.request.without_nodes(shut)
        self.add_findings(*checklist.etc_pve_warnings(cluster, shut))
        return shut

    def do(self, text: str, nodes: Any, function: str, *args: Any, **more: Any) -> tuple[dict, dict]:
        """Do what ``Run.do`` does; what went wrong is a finding, too."""
        good, bad = super().do(text, nodes, function, *args, **more)
        for node, error in bad.items():
            data = {"node": node, "function": function, "error": error}
            self.add_findings(found("phase-failed", "act", words={"text": text}, **data))
        return good, bad

    def mark_unchanged(self) -> None:
        """Note in the report that what was done last changed nothing."""
        self.report["done"][-1]["changed"] = False

    def free_replication(self, observed: Cluster, on_any_network: bool = False) -> None:
        """End the replications that hang on a network which was left; the summary will name them."""
        self.freed = free_replication(self, observed, on_any_network)

    def add_problems(self, findings: list[Finding]) -> bool:
        """Add findings to the report, and tell whether one is an error that is not forced."""
        self.add_findings(*findings)
        return bool(errors(findings, self.request.force))


def phase(work: Callable[..., Result]) -> Callable[..., Report]:
    """Make a phase of a function that gets the :class:`Phase`, and returns the result."""

    @functools.wraps(work)
    def carry_out(request: Request, backend: RunBackend, **how: Any) -> Report:
        run = Phase(work.__name__, request, backend)
        with run.recorded(phase=run.report["phase"], skip=request.skip, test=bool(how.get("test"))):
            run.result = work(run, **how)
            if run.freed:
                result = "done" if run.result == "already" else run.result
                run.result = run.ends(result, f"{run.report['summary']}; {run.freed}")
        report = normalize_report(run.report)
        if report["retcode"]:
            same = {key: value for key, value in request.options.items() if key != "strategy"}
            again = commands.command(run.does, request.layout.name, **same)
            report["open"] = phases.after(run.does)
            report["next"] = [format_message("next-work", command=again)]
            if run.does in phases.PHASES:
                report["next"].append(format_message("next-look", command=format_command(request, "verify")))
        return report

    return carry_out


# -- the primary network -------------------------------------------------------------------------------------


@phase
def move_primary(run: Phase, test: bool = False, services: bool = True, is_rollback: bool = False) -> Result:
    """Have the names resolve to the layout's primary network, and PVE's pmxcfs publish it, node by node."""
    try:
        observed, findings = run.gather()  # it adapts the layout
    finally:  # the report has this key after an outage, too
        network = run.request.layout.primary
        wanted = phases.wanted_primary(run.request.layout)
        run.report["primary"] = {"network": network, "addresses": wanted}
    observed = _wait_for_links(run, observed)
    if run.request.layout.wrong_addresses:  # only pings show an outage of a network without a link
        observed = complete_facts(run.request, run.backend, observed)
    findings += check_name_addresses(run.request.view(observed))
    if run.refused([*findings, *_check_links(run.request, observed)]):
        # only the steps that restore quorum do without a member that the pillar lacks
        run.add_findings(*node_rules.members(run.request.view(observed)), first=True)
        return "refused"
    call = describe_name_move(run.request)
    every = run.request.nodes  # a pmxcfs publishes what its name leads to at its start
    unmounted = run.skip_unmounted(observed)
    names, bad = run.do(format_message("check-names"), every, "pve_node.names", call | {"test": True})
    run.mark_unchanged()
    if bad:
        return run.ends("refused", format_message("node-refused"))
    movers = phases.movers(observed.toward(run.request.layout, [*run.request.skip, *unmounted]))
    movers = [name for name in movers if name in every]
    hosts = [name for name in every if names[name]["changed"]]
    diffs = {name: names[name]["diff"] for name in hosts}
    changes: Changes = {"hosts": hosts, "restart": movers, "diffs": diffs}
    access = {name: row["firewall"]["diff"] for name, row in names.items() if row.get("firewall")}
    if any(access.values()):
        changes["firewall"] = {name: diff for name, diff in access.items() if diff}
    run.report["changes"] = changes
    run.add_findings(*phases.check_access(names))
    nobody = format_message("nobody")
    restarted = format_message("restarted/test" if test else "restarted", nodes=movers or nobody)
    restarted = "; ".join([restarted, *phases.describe_access(names)])
    if test:
        data, can_follow = _data_network(run, observed, changes, test)
        if not can_follow:
            return run.ends("refused", format_message("node-refused"))
        words = {"network": network, "nodes": hosts or nobody, "restarted": restarted, "data": data}
        return run.ends("test", format_message("names-to/test", **words))
    tasks = TaskWait(run, observed, is_rollback)
    if not tasks.await_reported(sorted({*hosts, *movers})):
        return run.ends("failed", format_message("names-to/busy"))
    wait = run.settings["phase_timeout"] + move_guard.ADMISSION_TIMEOUT
    if hosts and run.do(format_message("names-to", network=network), hosts, "pve_node.names", call, wait)[1]:
        return run.ends("failed", format_message("names-to/failed"))
    if movers:
        run.report["ha"] = {"action": "none", "text": format_message("ha-stays")}
    if stopped := _restart_in_turn(run, observed, {name: wanted[name] for name in movers}, tasks):
        return run.ends("failed", format_message("names-to/stopped", node=stopped))
    data = changes["datacenter"] = ""
    followed = True
    has_data_settings = phases.may_have_data_settings(run.request.view(observed))
    # a failback also checks the record of what a failover has replaced
    if has_data_settings or run.request.layout.name == run.request.config.default_layout:
        data, followed = _data_network(run, observed, changes)
    if has_data_settings or data:
        run.add_findings(*_datacenter(run))
    reloaded = False
    if services:
        good, bad = _refresh_services(run, run.request.nodes)
        run.free_replication(observed)
        if bad:
            return run.ends("failed", format_message("names-to/services", network=network))
        reloaded = any(row["done"] for row in good.values())
    if not followed:
        return run.ends("failed", format_message("names-to/data", network=network))
    if not (hosts or movers or data or reloaded):
        return run.ends("already", format_message("names-to/already", network=network))
    return run.ends("done", format_message("names-to/done", network=network, restarted=restarted, data=data))


def _wait_for_links(run: Phase, observed: Cluster) -> Cluster:
    """Return the facts once the checks of the links pass, or the exit checklist's time is over."""

    def ready(cluster: Cluster) -> bool:
        return not _check_links(run.request, cluster)

    try:
        return run.until(run.settings["verify_timeout"], lambda: run.backend.gather()[0], ready, observed)
    except Outage:
        run.add_findings(*_check_links(run.request, observed))
        raise


def _check_links(request: Request, observed: Cluster) -> list[Finding]:
    """Return a finding if the links are not those of the layout, or do not work."""
    failed = [row for row in check_layout(request.view(observed))[0] if not row["ok"]]
    texts = [format_message("item-seen", item=row["item"], seen=row["seen"]) for row in failed]
    words = {"layout": request.layout.name, "open": texts, "again": format_command(request, "apply")}
    return [found("links-not-ready", words=words)] if failed else []


def describe_name_move(request: Request) -> dict[str, Any]:
    """Return the arguments of ``pve_node.names`` for a request."""
    return {"addresses": phases.wanted_primary(request.layout)} | _describe_override(request)


def describe_data_move(request: Request) -> dict[str, Any]:
    """Return the arguments of ``pve_node.data_network`` for a request."""
    is_home = request.layout.name == request.config.default_layout
    return {
        "regained": request.layout.home_addresses if is_home else [],
        "layout": request.layout.name,
        "home": request.config.default_layout,
        "left": request.layout.abandoned_addresses,
        "networks": list(request.layout.networks.values()),
        "primary": phases.wanted_primary(request.layout),
    } | _describe_override(request)


def _describe_override(request: Request) -> dict[str, Any]:
    return {"force": [move_guard.OVERRIDE]} if move_guard.OVERRIDE in request.force else {}


def _data_network(run: Phase, observed: Cluster, changes: Changes, test: bool = False) -> tuple[str, bool]:
    """Have replication and migration follow the links in datacenter.cfg, which one node writes for all.

    Return what changes in it, as a part of the summary, and whether that went well; the diff is added to
    ``changes``.
    """
    request = run.request
    writers = [name for name in request.nodes if observed.node(name).writable] or request.nodes
    call = describe_data_move(request)
    good, bad = run.do(
        format_message("data-network"), writers[:1], "pve_node.data_network", call | {"test": test}
    )
    if test or not any(row["diff"] for row in good.values()):
        run.mark_unchanged()
    texts = []
    for row in good.values():
        changes["datacenter"] = row["diff"]
        run.add_findings(*datacenter.report_gone_subnets(row))
        for change in ("replaced", "restored"):
            if row[change]:
                texts.append(format_message(f"data-network/{change}{'/test' * test}", networks=row[change]))
    return "".join(texts), not bad


def _datacenter(run: Phase) -> list[Finding]:
    """Return findings on networks of datacenter.cfg with which replication or migration fails."""
    function = "pve_node.migration_network"
    good, bad = run.ask(run.request.nodes, function, {}, run.settings["gather_timeout"])
    findings = phases.datacenter_findings(good)
    for node, error in bad.items():
        command = f"salt {run.request.minions[node]} {function}"
        findings.append(found("datacenter-unread", command=command, node=node, error=error))
    return findings


def _restart_in_turn(run: Phase, observed: Cluster, addresses: dict[str, str], tasks: TaskWait) -> str:
    """Restart pve-cluster node by node; return the node whose restart did not end well, or "".

    A node begins only when it sees the new addresses of those before it and can write, and it ends with a
    write of its own. All nodes confirm the addresses at the end, and whenever a node cannot begin at once: a
    long wait belongs in a job that is harmless if the run abandons it. Beside a node of an earlier release,
    they confirm each restart.
    """
    limit = phases.RESTART_LIMIT_S
    has_own_gates = all(observed.node(name).combines_calls for name in addresses)
    wait = limit * (3 if has_own_gates else 1) + run.settings["step_margin"]
    moved: dict[str, str] = {}

    def restart(node: str, call: dict[str, Any]) -> tuple[dict, dict]:
        """Restart a node's pve-cluster, once no task that has begun meanwhile would break."""
        text = format_message("restart-pve-cluster")
        while True:
            spare = {"spare": tasks.kinds} if tasks.kinds else {}
            good, bad = run.do(text, [node], "pve_node.restart_pve_cluster", call | spare, wait)
            if bad or not good[node].get("busy"):
                return good, bad
            run.mark_unchanged()
            if not tasks.await_tasks([node], {node: good[node]["busy"]}):
                return {}, {node: format_message("names-to/busy")}

    for node, address in addresses.items():
        call = {"address": address, "timeout": limit} | _describe_override(run.request)
        if has_own_gates:
            call["after"] = dict(moved)
        good, bad = restart(node, call)
        if not bad and good[node].get("waits_for"):
            run.mark_unchanged()
            if not _confirm_addresses(run, moved):
                return [*moved][-1]
            good, bad = restart(node, call | {"after": {}})
        if bad:
            return node
        if has_own_gates and _report_closed_gates(run, node, {node: good[node]["gate"]}):
            return node
        moved[node] = address
        if (moved == addresses or not has_own_gates) and not _confirm_addresses(run, moved):
            return node
    return ""


def _confirm_addresses(run: Phase, moved: dict[str, str]) -> bool:
    """Return whether all nodes show the new addresses, and can write."""
    limit = phases.RESTART_LIMIT_S
    text = format_message("members-show", node=[*moved], address=[*moved.values()])
    call = {"addresses": dict(moved), "timeout": limit}
    wait = limit + run.settings["step_margin"]
    good, bad = run.do(text, run.request.nodes, "corosync.primary_gate", call, wait)
    run.mark_unchanged()
    return not _report_closed_gates(run, [*moved][-1], good) and not bad


def _report_closed_gates(run: Phase, restarted: str, gates: dict[str, dict]) -> bool:
    """Fail the latest action on the nodes that miss an address or cannot write; return whether there are any.

    :param gates: ``{node: result of corosync.primary_gate}``.
    """
    stale = {name: "; ".join(row["missing"]) for name, row in sorted(gates.items()) if not row["ok"]}
    for name, missing in stale.items():
        run.report["done"][-1]["ok"] = False
        run.report["done"][-1]["nodes"][name] = missing
        run.add_findings(found("members-stale", node=name, restarted=restarted, words={"missing": missing}))
    return bool(stale)


# -- services and certificates -------------------------------------------------------------------------------


def _refresh_services(run: Phase, nodes: list[str], always: bool = False) -> tuple[dict, dict]:
    if not nodes:
        return {}, {}
    call = {"always": always}
    wait = run.settings["services_timeout"]
    good, bad = run.do(format_message("reload-services"), nodes, "corosync.refresh_services", call, wait)
    if not any(row["done"] for row in good.values()):
        run.mark_unchanged()
    return good, bad


@phase
def reload_services(run: Phase, always: bool = False, reloaded: Collection[str] = ()) -> Result:
    """Have the services that hold on to addresses look again on every node that needs it.

    A replication that hangs holds on to one, too. It ends here, where a console and a rollback also pass.

    :param reloaded: nodes that have just done so, for their new certificates.
    """
    observed = run.gather()[0]
    if run.refused(check_cluster(run.request.view(observed))):
        return "refused"
    run.skip_unmounted(observed)
    good, bad = _refresh_services(run, [name for name in run.request.nodes if name not in reloaded], always)
    run.free_replication(observed)
    run.report["services"] = {node: row["done"] for node, row in good.items()}
    done = {node: row["done"] for node, row in sorted(good.items()) if row["done"]}
    if bad:
        return run.ends("failed", format_message("reload-services/failed", nodes=sorted(bad)))
    if not done:
        return run.ends("already", format_message("reload-services/already"))
    gone: set[str] = set()
    for row in done.values():
        gone.update(row["tasks"]["gone"])
    key = "reload-services/gone" if gone else "reload-services/done"
    return run.ends("done", format_message(key, nodes=done, tasks=sorted(gone)))


@phase
def update_certs(run: Phase, force: bool | None = None, services: bool = True) -> Result:
    """Renew the certificates and host key files that need it, and read them back everywhere.

    :param force: True renews every certificate, False none.
    :param services: reload them afterwards. That comes after all renewals: for a minute, a proxy that was
        reloaded before a peer's renewal refuses the new certificate (PVE/CertCache.pm).
    """
    settings = run.settings

    def answers(seen: tuple[Cluster, list]) -> bool:
        """After a restart of pve-cluster it may take seconds until /etc/pve answers."""
        return not any(pve.hangs(node.pmxcfs) for node in seen[0].answered.values())

    observed, findings = run.until(settings["verify_timeout"], run.gather, answers)
    run.skip_unmounted(observed)
    request = run.request
    if run.refused([*findings, *_not_writable(request, observed)]):
        return "refused"
    facts, bad = _read_certificates(run)
    updates = _plan_updates(request, facts, force)
    outcomes = _update_nodes(run, updates, facts)
    bad |= {node: "" for node in updates if node not in outcomes}
    restored = [node for node, row in outcomes.items() if row.get("restored")]
    renewed = [node for node in outcomes if updates[node] and node not in restored]
    run.report["fingerprints"] = {"new": sorted(renewed), "restored": sorted(restored)}
    host_keys = [node for node, row in outcomes.items() if not updates[node] and row["changed"]]
    read_back = {node: row["facts"] for node, row in outcomes.items() if row.get("facts")}
    facts |= read_back
    # a node may have read the host key of another before that one wrote it
    if updates and (read_back.keys() != updates.keys() or errors(_judge_certificates(request, facts))):
        facts, unread = _read_certificates(run)
        bad |= unread
    wrong = run.add_problems(_judge_certificates(request, facts))
    run.report["certificates"] = {node: row["certificate"] for node, row in facts.items()}
    reloaded = run.report["services"] = {
        node: row["services"] for node, row in outcomes.items() if row.get("services")
    }
    if reloaded:
        run.note_act(run.add_row(format_message("reload-services"), [*reloaded], {}, run.backend.elapsed()))
    if services:
        good, failed = _refresh_services(run, sorted({*renewed, *restored} - reloaded.keys()), always=True)
        reloaded |= {node: row["done"] for node, row in good.items()}
        bad |= failed
    if bad or wrong:
        return run.ends("failed", format_message("certificates/failed"))
    if renewed or restored:
        changed = {"certificates/done": renewed, "certificates/restored": restored}
        texts = [format_message(key, nodes=sorted(nodes)) for key, nodes in changed.items() if nodes]
        return run.ends("done", "; ".join(texts))
    if host_keys:
        return run.ends("done", format_message("certificates/host-keys", nodes=host_keys))
    if kept := [
        item["data"]["node"] for item in run.report["findings"] if item["code"] == "certificate-kept"
    ]:
        return run.ends("already", format_message("certificates/kept", nodes=kept))
    return run.ends("already", format_message("certificates/already"))


def _read_certificates(run: Phase) -> tuple[dict, dict]:
    answers = run.do(format_message("certificates/read"), run.request.nodes, "pve_certs.facts")
    run.mark_unchanged()
    return answers


def _plan_updates(request: Request, answers: dict[str, dict], force: bool | None = None) -> dict[str, bool]:
    """Return the nodes that must run ``pvecm updatecerts``, and whether each gets a new certificate."""
    keep = request.layout.keeps_certificates
    updates = {}
    for node in (name for name in request.nodes if name in answers):
        row = answers[node]
        renews = certificates.needs_renewal(row, row["address"], keep) if force is None else force
        if renews or certificates.needs_host_key(row, node) or not row["certificate"]:
            updates[node] = renews
    return updates


def _update_nodes(run: Phase, updates: dict[str, bool], answers: dict[str, dict]) -> dict[str, dict]:
    """Have nodes write their host key files, and perhaps new certificates; return the successful outcomes.

    Nodes with an earlier release reload at once, so they go last. The oldest go one at a time: they may sign
    without the lock of the cluster.
    """
    settings = run.settings
    outcomes: dict[str, dict] = {}
    together = [node for node, renews in updates.items() if renews and answers[node].get("reloads_services")]
    deferring = [node for node in together if answers[node].get("defers_reload")]
    reloading = [node for node in together if node not in deferring]
    for group, option in ((deferring, {"reload": False}), (reloading, {"services": True})):
        for start in range(0, len(group), RENEWALS_AT_ONCE):
            nodes = group[start : start + RENEWALS_AT_ONCE]
            wait = len(nodes) * settings["certs_timeout"] + settings["services_timeout"]
            call = {"force": True} | option
            outcomes |= run.do(format_message("certificates/renew"), nodes, "pve_certs.update", call, wait)[0]
    for node, renews in updates.items():
        if node not in together:
            text = format_message("certificates/renew" if renews else "certificates/host-key")
            function = "pve_certs.update" if renews else "pvecm.updatecerts"
            outcomes |= run.do(text, [node], function, {"force": renews}, settings["certs_timeout"])[0]
    return outcomes


def _judge_certificates(request: Request, facts: dict[str, dict]) -> list[Finding]:
    """Return the findings on the certificates and host keys of all nodes."""
    wanted = phases.wanted_primary(request.layout)
    findings = []
    for node, reported in sorted(facts.items()):
        row = certificates.accept_kept(
            compat.convert_certificates(reported), request.layout.keeps_certificates
        )
        texts = list(row["problems"])
        if row["address"] != wanted[node]:
            texts.append(format_message("certificates/address", address=row["address"], wanted=wanted[node]))
        for text in texts:
            findings.append(found("phase-failed", "certificate", node=node, words={"problem": text}))
        if kept := row.get("kept"):
            findings.append(_report_kept(request, node, kept["reason"]))
    for (node, peer), text in sorted(phases.host_key_problems(facts).items()):
        findings.append(found("host-key-differs", node=node, peer=peer, words={"problem": text}))
    return findings


def _report_kept(request: Request, node: str, reason: str) -> Finding:
    """Return the finding on a certificate that would be renewed if it were not kept."""
    severity = "warning" if reason == "foreign" else "info"
    words = {"minion": request.minions[node]}
    return found("certificate-kept", reason, severity=severity, node=node, reason=reason, words=words)


def _not_writable(request: Request, cluster: Cluster) -> list[Finding]:
    """Return a finding for each node whose /etc/pve takes no certificate now."""
    findings = []
    answered = cluster.answered
    for name in (name for name in request.nodes if name in answered):
        state = answered[name].pmxcfs
        if why := pve.why_not(state):
            case = "hung" if pve.hangs(state) else "shut"
            words = {"why": why, "again": format_command(request, "apply")}
            findings.append(found("phase-failed", case, node=name, words=words))
    return findings


# -- replication ---------------------------------------------------------------------------------------------


@phase
def replicate(run: Phase, timeout: float | None = None, is_asked: bool = True) -> Result:
    """Run every replication job of the cluster, with the proof of where its data went.

    :param timeout: seconds to wait for one job; default the setting ``replication_timeout``.
    :param is_asked: the operator asked for this phase by name. Otherwise no job is started on Corosync's last
        link while HA is armed, and a job that is broken by itself is only a warning.
    """
    settings = run.settings
    timeout = settings["replication_timeout"] if timeout is None else timeout
    observed, findings = run.gather()
    run.skip_unmounted(observed)
    request = run.request
    if run.refused(findings):
        return "refused"
    run.free_replication(observed, on_any_network=is_asked)
    if not is_asked and is_replication_held(request.view(observed)) and list_jobs(run) != ([], {}):
        held = found(
            "replication-held",
            words={"command": commands.command("replicate", request.layout.name, request.skip)},
        )
        return run.ends("already", format_message("replication/held"), held)
    budget = max(settings["replication_budget"], timeout)
    call = {"targets": request.nodes, "timeout": timeout, "budget": budget}
    good, bad = run.do(format_message("replication"), request.nodes, "pvesr.run_all", call, budget + 15)
    jobs = []
    problems = []
    for node, row in sorted(good.items()):
        jobs += [phases.job_row(node, name, job) for name, job in sorted(row["jobs"].items())]
        problems += _of_jobs(run, node, row, is_asked)
    run.report["jobs"] = jobs
    wrong = run.add_problems(problems)
    if bad or wrong:
        return run.ends("failed", format_message("replication/failed"))
    if not jobs and problems:
        return run.ends("already", format_message("replication/waiting"))
    if not jobs:
        return run.ends("already", format_message("replication/none"))
    return run.ends("done", "; ".join(map(_job_in_words, jobs)))


def list_jobs(run: Run) -> tuple[list[str], dict[str, str]]:
    """Return the enabled replication jobs to the run's nodes, and ``{node: error}`` if they are not known."""
    nodes = run.request.nodes
    answers, unknown = run.ask(nodes[:1], "pvesr.list")  # every node lists the jobs of the whole cluster
    jobs = []
    for listed in answers.values():
        jobs += [job for job, row in sorted(listed.items()) if row["enabled"] and row["target"] in nodes]
    return jobs, unknown


def _job_in_words(job: dict) -> str:
    key = (
        "replication/running" if job["running"] else "replication/done" if job["ok"] else "replication/broken"
    )
    return format_message(key, job=job["job"], source=job["source"], target=job["target"], data=job["data"])


def _of_jobs(run: Phase, node: str, jobs: dict, is_asked: bool) -> list[Finding]:
    """Return the findings on the jobs of one node: failed, still running, or gone another way."""
    request = run.request
    minion = run.request.minions[node]
    findings = []
    for name, error in sorted(jobs["failed"].items()):
        job = jobs["jobs"].get(name) or {"target": ""}
        item = describe_failed_job(request.layout, node, name, job, error)
        findings.append(item | {"severity": "warning"} if not is_asked and is_job_broken(error) else item)
    words = {"minion": minion, "verify": format_command(request, "verify")}
    for name, error in sorted(jobs.get("running", {}).items()):
        findings.append(found("replication-running", job=name, node=node, error=error, words=words))
    words = {"first": format_command(request, "move_primary")}
    for name, job in sorted(jobs["jobs"].items()):
        for error in phases.job_problems(phases.wanted_primary(request.layout), job):
            findings.append(found("replication-astray", job=name, node=node, error=error, words=words))
    return findings
