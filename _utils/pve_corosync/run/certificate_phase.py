"""The phase that checks the nodes' certificates and host key files, and writes those that need it."""

from __future__ import annotations

from pve_corosync.cluster import certificates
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
    """Write the certificates and host key files that need it, and verify the result on all nodes.

    :param force: True renews every certificate, and False renews none. By default, only those that need it.
    :param services: Whether to reload the services of the nodes whose certificate has changed. The reload
        comes after all renewals, because a pveproxy that is reloaded before a peer's renewal refuses the
        peer's new certificate for a minute (PVE/CertCache.pm).
    """

    def answers(seen: tuple[Cluster, list]) -> bool:
        """Return whether /etc/pve responds on all nodes; it can hang just after the links have changed."""
        return not any(pve.hangs(node.pmxcfs) for node in seen[0].answered.values())

    observed, findings = run.until(run.settings["verify_timeout"], run.gather, answers)
    run.skip_unmounted(observed)
    request = run.request
    if run.refused([*findings, *_not_writable(request, observed)]):
        return "refused"
    facts, bad = _read_certificates(run)
    updates = _plan_updates(request, facts, force)
    outcomes = _update_nodes(run, updates)
    bad |= {node: "" for node in updates if node not in outcomes}
    replaced = sorted(node for node in outcomes if updates[node])
    shown = sorted(node for node, row in facts.items() if node in replaced and certificates.is_shown(row))
    restored = [node for node in shown if outcomes[node]["restored"]]
    renewed = [node for node in shown if node not in restored]
    run.report["fingerprints"] = {"new": renewed, "restored": restored}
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
    if services:
        good, failed = refresh_services(run, replaced)
        run.report["services"] = {node: row["done"] for node, row in good.items()}
        bad |= failed
    if bad or wrong:
        return run.ends("failed", format_message("certificates/failed"))
    if replaced:
        changed = {
            "certificates/done": renewed,
            "certificates/restored": restored,
            "certificates/unseen": [node for node in replaced if node not in shown],
        }
        texts = [format_message(key, nodes=nodes) for key, nodes in changed.items() if nodes]
        return run.ends("done", "; ".join(texts))
    if host_keys:
        return run.ends("done", format_message("certificates/host-keys", nodes=host_keys))
    if kept := [node for node, row in sorted(facts.items()) if certificates.is_outdated(row, row["address"])]:
        return run.ends("already", format_message("certificates/kept", nodes=kept))
    return run.ends("already", format_message("certificates/already"))


def _read_certificates(run: Phase) -> tuple[dict, dict]:
    answers = run.do(format_message("certificates/read"), run.request.nodes, "pve_certs.facts")
    run.mark_unchanged()
    return answers


def is_replaced(request: Request, node: str, answer: dict, address: str | None) -> bool:
    """Return whether a node gets another certificate, new or earlier, once it has this address."""
    renews = certificates.needs_renewal(answer, address, request.layout.keeps_certificates)
    return renews or certificates.is_returning(answer, node, address, request.config)


def _plan_updates(request: Request, answers: dict[str, dict], force: bool | None = None) -> dict[str, bool]:
    """Return ``{node: whether it gets a new certificate}`` for the nodes that need ``pvecm updatecerts``.

    :param answers: ``{node: result of pve_certs.facts}``.
    """
    updates = {}
    for node in (name for name in request.nodes if name in answers):
        row = answers[node]
        renews = is_replaced(request, node, row, row["address"]) if force is None else force
        if renews or certificates.needs_host_key(row, node) or not row["certificate"]:
            updates[node] = renews
    return updates


def _update_nodes(run: Phase, updates: dict[str, bool]) -> dict[str, dict]:
    """Have nodes write their host key files and certificates; return ``{node: result}`` of each success.

    :param updates: ``{node: whether it gets a new certificate}``. The others only run ``pvecm updatecerts``.
    """
    wait = run.settings["certs_timeout"]
    outcomes: dict[str, dict] = {}
    renewing = [node for node, renews in updates.items() if renews]
    text, call = format_message("certificates/renew"), {"force": True, "reload": False}
    for start in range(0, len(renewing), RENEWALS_AT_ONCE):
        nodes = renewing[start : start + RENEWALS_AT_ONCE]
        outcomes |= run.do(text, nodes, "pve_certs.update", call, len(nodes) * wait)[0]
    text = format_message("certificates/host-key")
    for node in (node for node in updates if node not in renewing):
        outcomes |= run.do(text, [node], "pvecm.updatecerts", {"force": False}, wait)[0]
    return outcomes


def _judge_certificates(request: Request, facts: dict[str, dict]) -> list[Finding]:
    """Return the findings on the certificates and host keys of all nodes."""
    wanted = phases.wanted_primary(request.layout)
    keep = request.layout.keeps_certificates
    findings = []
    for node, reported in sorted(facts.items()):
        row = certificates.accept_kept(reported, keep)
        texts = list(row["problems"])
        if row["address"] != wanted[node]:
            texts.append(format_message("certificates/address", address=row["address"], wanted=wanted[node]))
        for text in texts:
            findings.append(found("phase-failed", "certificate", node=node, words={"problem": text}))
        if row["kept"] and row["kept"]["reason"] == "foreign":
            findings.append(_report_foreign(request, node, row["kept"]["is_expired"]))
    for (node, peer), text in sorted(phases.host_key_problems(facts).items()):
        findings.append(found("host-key-differs", node=node, peer=peer, words={"problem": text}))
    return findings


def _report_foreign(request: Request, node: str, is_expired: bool) -> Finding:
    """Return the finding on a certificate that would be renewed if the cluster's CA had issued it."""
    variant, severity = ("expired", "warning") if is_expired else ("foreign", "info")
    words = {"minion": request.minions[node]}
    return found("certificate-kept", variant, severity=severity, node=node, reason="foreign", words=words)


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
