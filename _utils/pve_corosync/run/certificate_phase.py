"""The phase that renews the nodes' certificates and host key files."""

from __future__ import annotations

from pve_corosync.cluster import certificates, compat
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.results import Result
from pve_corosync.run.phase import Phase, phase
from pve_corosync.run.request_commands import format_command
from pve_corosync.run.service_phase import refresh_services
from pve_corosync.tools import pve

#: the most nodes that renew their certificates in one call. The nodes sign one at a time, and each waits
#: only a limited time for its turn.
RENEWALS_AT_ONCE = 8


@phase
def update_certs(run: Phase, force: bool | None = None, services: bool = True) -> Result:
    """Renew outdated certificates and host key files, and verify the result on all nodes.

    :param force: True renews every certificate, and False renews none. By default, only those that need it.
    :param services: Whether to reload the services of the nodes whose certificate has changed. The reload
        comes after all renewals, because a pveproxy that is reloaded before a peer's renewal refuses the
        peer's new certificate for a minute (PVE/CertCache.pm).
    """
    settings = run.settings

    def answers(seen: tuple[Cluster, list]) -> bool:
        """Return whether /etc/pve responds on all nodes; it can hang just after pve-cluster restarts."""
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
    # Read all nodes again if a result is missing or shows an error. A node may have read a peer's host key
    # file before the peer had written it.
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
        good, failed = refresh_services(run, sorted({*renewed, *restored} - reloaded.keys()), always=True)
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
    kept = [item["data"]["node"] for item in run.report["findings"] if item["code"] == "certificate-kept"]
    if kept:
        return run.ends("already", format_message("certificates/kept", nodes=kept))
    return run.ends("already", format_message("certificates/already"))


def _read_certificates(run: Phase) -> tuple[dict, dict]:
    answers = run.do(format_message("certificates/read"), run.request.nodes, "pve_certs.facts")
    run.mark_unchanged()
    return answers


def _plan_updates(request: Request, answers: dict[str, dict], force: bool | None = None) -> dict[str, bool]:
    """Return ``{node: whether it gets a new certificate}`` for the nodes that need ``pvecm updatecerts``.

    :param answers: ``{node: result of pve_certs.facts}``.
    """
    keep = request.layout.keeps_certificates
    updates = {}
    for node in (name for name in request.nodes if name in answers):
        row = answers[node]
        renews = certificates.needs_renewal(row, row["address"], keep) if force is None else force
        if renews or certificates.needs_host_key(row, node) or not row["certificate"]:
            updates[node] = renews
    return updates


def _update_nodes(run: Phase, updates: dict[str, bool], answers: dict[str, dict]) -> dict[str, dict]:
    """Have nodes write their host key files and certificates; return ``{node: result}`` of each success.

    Nodes with an earlier release of this extension reload their services right after the renewal, so they
    renew after the others, whose new certificates are then in place for the reload. Nodes with the oldest
    releases go last and one at a time, because they may sign without the cluster-wide lock. Nodes that get no
    new certificate only run ``pvecm updatecerts``, in that same last pass.

    :param updates: ``{node: whether it gets a new certificate}``.
    :param answers: ``{node: result of pve_certs.facts}``, which also shows what the node's release supports.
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
    """Return the finding on an outdated certificate that is deliberately not renewed.

    :param reason: ``foreign`` if the cluster's CA has not issued the certificate, or ``pillar`` for the
        setting ``certificates: keep``.
    """
    severity = "warning" if reason == "foreign" else "info"
    words = {"minion": request.minions[node]}
    return found("certificate-kept", reason, severity=severity, node=node, reason=reason, words=words)


def _not_writable(request: Request, cluster: Cluster) -> list[Finding]:
    """Return a finding for each node whose /etc/pve is not writable, and so cannot store a certificate."""
    findings = []
    answered = cluster.answered
    for name in (name for name in request.nodes if name in answered):
        state = answered[name].pmxcfs
        if why := pve.why_not(state):
            variant = "hung" if pve.hangs(state) else "shut"
            words = {"why": why, "again": format_command(request, "apply")}
            findings.append(found("phase-failed", variant, node=name, words=words))
    return findings
