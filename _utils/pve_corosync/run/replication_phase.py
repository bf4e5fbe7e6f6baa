"""The phase that runs the replication jobs, and checks where their data went."""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.cluster.networks.shared_link import is_replication_held
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.results import Result
from pve_corosync.run.phase import Phase, phase
from pve_corosync.run.request_commands import format_command
from pve_corosync.run.run import Run
from pve_corosync.tools.ssh import is_job_broken
from pve_corosync.verification.repairs import describe_failed_job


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
