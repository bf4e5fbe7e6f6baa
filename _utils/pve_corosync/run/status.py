"""Runs ``corosync.status``: asks the nodes for further measurements, and builds the report.

The nodes' facts are gathered already. Pings come next. If the report then has a fault (other than an
unfinished run) or a network is down, status times a test write. Otherwise it gathers the facts for the exit
checklist, the checks with which a failover ends.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.cluster import absent_members
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks import reach, substitutes
from pve_corosync.diagnosis.status import build_status
from pve_corosync.diagnosis.verdict import DIRE
from pve_corosync.findings import Finding
from pve_corosync.pillar.config import ParsedPillar
from pve_corosync.plan.request import build_request
from pve_corosync.report import Report
from pve_corosync.run import checks
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.guest_disks import add_missing_disks, add_moved_disks
from pve_corosync.run.stalled_transfers import add_interrupted_guests, add_stalls
from pve_corosync.run.survey import Purpose, add_pings, complete_facts, examine_writes, time_writes

#: once status has run for this many seconds, it omits a test write that would only confirm a known fault.
#: Waiting for an offline node already takes this long.
LATE_S = 5.0


def examine_cluster(
    name: str,
    pillar: ParsedPillar,
    backend: MasterBackend,
    observed: Cluster,
    findings: Collection[Finding] = (),
    *,
    skip: Collection[str] = (),
    **history: Any,
) -> tuple[Report, Cluster]:
    """Return the report of ``corosync.status``, and the cluster with the measurements that were added.

    Without a valid pillar, nothing is measured.

    Except for ``backend``, the parameters are those of ``diagnosis.status.build_status``.
    """
    if not pillar.config:
        return build_status(name, pillar, observed, findings, skip=skip, **history), observed
    config = rebase_config(pillar.config, observed)
    request = build_request(config, locate(observed, config.layouts).current, skip=list(skip))
    request = request.with_effective_layout(observed)
    observed = complete_facts(request, backend, observed, is_patient=True)
    observed = add_moved_disks(backend, add_missing_disks(backend, observed))
    report = build_status(name, pillar, observed, findings, skip=skip, **history)
    # Do not gather the facts of the exit checklist if the report already has a fault, unless the fault is an
    # unfinished run: those facts may show that the run's work is complete. Do not gather them if a network is
    # down either, because their SSH test would only time out.
    is_explained = report["retcode"] and report["verdict"]["kind"] != "last-run"
    view = reach.view_networks(observed.toward(request.layout, request.skip))
    if is_explained or view.failed:
        # Only echoes measure the path to an absent member, and a filter may drop those. A write decides.
        is_in_doubt = bool(absent_members.find_stalling(view))
        purpose = Purpose.VERDICT if is_in_doubt or backend.elapsed() < LATE_S else Purpose.CHOICE
        examined = time_writes(request, backend, observed, purpose)
        # Search for hanging transfers and locked guests, which may take seconds, unless the verdict is an
        # emergency such as lost quorum.
        if report["verdict"]["kind"] not in DIRE:
            examined = add_stalls(backend, examined)
            examined = add_interrupted_guests(backend, examined)
    else:
        # Gather the facts for the exit checklist, the checks with which a failover ends. They include a test
        # write, so this branch need not make one by calling ``time_writes``.
        examined = checks.add_exit_facts(request, backend, observed)
        examined = examine_writes(request, backend, examined)
        if report["verdict"]["kind"] == "healthy":
            examined = add_pings(request, backend, examined, substitutes.list_spares(request.view(examined)))
    if examined is not observed:
        report = build_status(name, pillar, examined, findings, skip=skip, **history)
    return report, examined
