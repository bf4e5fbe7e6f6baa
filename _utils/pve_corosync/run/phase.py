"""What the phases after the link change share: node names, certificates, services and replication.

Each phase is called with a request and a backend, and returns its report. A phase can be repeated at any
time, and then does only the work that remains.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.report import Report, normalize_report
from pve_corosync.results import Result
from pve_corosync.rules.pillar_match import check_cluster
from pve_corosync.run.backend import RunBackend
from pve_corosync.run.request_commands import format_command
from pve_corosync.run.run import Run, describe_failed_call
from pve_corosync.run.stalled_transfers import free_replication
from pve_corosync.run.write_guards import check_guards
from pve_corosync.verification import checklist


class Phase(Run):
    """The state of one phase while it runs.

    :param do: The name of the runner function that runs this phase, such as ``move_primary``.
    """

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
        """Extend ``Run.gather`` with errors on nodes of another cluster, and on a fired write guard.

        In a masterless run, this also narrows the request to the local node, because a phase changes only
        that node.
        """
        observed, findings = super().gather()
        if console := self.request.console:
            self.request = self.request.without_nodes(set(self.request.nodes) - {console.node})
        mismatches = check_cluster(self.request.view(observed))
        relapses = check_guards(self.request, observed)
        return observed, findings + mismatches + relapses

    def skip_unmounted(self, cluster: Cluster) -> list[str]:
        """Leave the nodes without a working ``/etc/pve`` out of the rest of this phase, and return them.

        They are removed from ``self.request``, and the report warns of them.
        """
        cluster = self.request.view(cluster)
        shut = phases.without_etc_pve(cluster)
        self.request = self.request.without_nodes(shut)
        self.add_findings(*checklist.etc_pve_warnings(cluster, shut))
        return shut

    def do(self, text: str, nodes: Any, function: str, *args: Any, **more: Any) -> tuple[dict, dict]:
        """Extend ``Run.do``: also add a finding to the report for each node on which the call failed."""
        good, bad = super().do(text, nodes, function, *args, **more)
        self.add_findings(*(describe_failed_call(text, node, function, error) for node, error in bad.items()))
        return good, bad

    def mark_unchanged(self) -> None:
        """Mark the latest action in the report as one that changed nothing."""
        self.report["done"][-1]["changed"] = False

    def free_replication(self, observed: Cluster, on_any_network: bool = False) -> None:
        """End the replications that hang on a network no longer in use, and note them for the summary.

        :param on_any_network: Whether to also end those that hang on the network that replication uses now.
        """
        self.freed = free_replication(self, observed, on_any_network)


def phase(work: Callable[..., Result]) -> Callable[..., Report]:
    """Decorate a failover phase: journal it, and turn its result into a report.

    Write the function as ``work(run: Phase, **options) -> Result``. Call it as
    ``work(request, backend, **options)``. If the phase fails, its report has the command that repeats it.
    """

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
