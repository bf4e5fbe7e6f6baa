"""The phase that runs the replication jobs, and checks that they connect to the layout's addresses."""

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
    """Run every replication job of the cluster, and verify the address to which each job connects.

    :param timeout: The seconds to wait for one job. The default is the setting ``replication_timeout``.
    :param is_asked: Whether the operator has called this phase directly, and not as part of a failover. In a
        failover, no job is started while HA is armed and replication shares the network of Corosync's last
        working link. In any failover, a job with a fault of its own, such as a lost snapshot, is only a
        warning.
    """
    settings = run.settings
    timeout = settings["replication_timeout"] if timeout is None else timeout
    observed, findings = run.gather()
    run.skip_unmounted(observed)
    request = run.request
    if run.refused(findings):
        return "refused"
    run.free_replication(observed, on_any_network=is_asked)
    if not is_asked and is_replication_held(request.view(observed)) and _may_have_jobs(run):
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
        problems += _check_jobs(run, node, row, is_asked)
        if row["failed"]:
            step = run.report["done"][-1]
            step["ok"] = False
            step["nodes"][node] = format_message("replication/jobs-failed", jobs=sorted(row["failed"]))
    run.report["jobs"] = jobs
    wrong = run.add_problems(problems)
    if bad or wrong:
        return run.ends("failed", format_message("replication/failed"))
    if not jobs:
        return run.ends("already", format_message("replication/waiting" if problems else "replication/none"))
    return run.ends("done", "; ".join(map(_describe_job, jobs)))


def list_jobs(run: Run) -> tuple[list[str], dict[str, str]]:
    """Return the enabled replication jobs whose target is a node of the run, and the errors of the query.

    :returns: ``(job IDs, {node: error})``. The second item is empty if the jobs could be listed.
    """
    nodes = run.request.nodes
    answers, unknown = run.ask(nodes[:1], "pvesr.list")  # every node lists the jobs of the whole cluster
    jobs = []
    for listed in answers.values():
        jobs += [job for job, row in sorted(listed.items()) if row["enabled"] and row["target"] in nodes]
    return jobs, unknown


def _may_have_jobs(run: Run) -> bool:
    """Return whether there are replication jobs to the run's nodes, or the jobs could not be listed."""
    jobs, failures = list_jobs(run)
    return bool(jobs or failures)


def _describe_job(job: dict) -> str:
    if job["running"]:
        key = "replication/running"
    elif job["ok"]:
        key = "replication/done"
    else:
        key = "replication/broken"
    return format_message(key, job=job["job"], source=job["source"], target=job["target"], data=job["data"])


def _check_jobs(run: Phase, node: str, jobs: dict, is_asked: bool) -> list[Finding]:
    """Return findings on one node's jobs that have failed, are still running, or used the wrong address.

    :param jobs: The node's result of ``pvesr.run_all``.
    :param is_asked: Whether the operator has called this phase directly. If not, a job with a fault of its
        own, such as a lost snapshot, is only a warning.
    """
    request = run.request
    findings = []
    for name, error in sorted(jobs["failed"].items()):
        job = jobs["jobs"].get(name) or {"target": ""}
        item = describe_failed_job(request.layout, node, name, job, error)
        findings.append(item | {"severity": "warning"} if not is_asked and is_job_broken(error) else item)
    words = {"minion": request.minions[node], "verify": format_command(request, "verify")}
    for name, error in sorted(jobs.get("running", {}).items()):
        findings.append(found("replication-running", job=name, node=node, error=error, words=words))
    words = {"first": format_command(request, "move_primary")}
    for name, job in sorted(jobs["jobs"].items()):
        for error in phases.job_problems(phases.wanted_primary(request.layout), job):
            findings.append(found("replication-astray", job=name, node=node, error=error, words=words))
    return findings
