"""``corosync.apply`` as an operator sees it: the links of a layout, on the short screen of a failover."""

from __future__ import annotations

from typing import Any

from pve_corosync.diagnosis import phases, situation, verdict
from pve_corosync.render import progress
from pve_corosync.run.apply import apply
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.request import Request
from pve_corosync.run.screen import Screen, ScreenBackend


def change_links(request: Request, ports: MasterBackend, screen: Screen, **how: Any) -> dict:
    """Take the links to a layout; the report of a successful run also says how the cluster is now.

    :param how: the arguments of :func:`.apply.apply`.
    """
    shown = ScreenBackend(ports, screen)
    given_up = progress.given_up(request.skip, request.force)
    shown.begin_phase(f"{phases.PHASES['apply']} to {request.layout.name}{given_up}")
    try:
        report = apply(request, shown, **how)
    except BaseException:
        screen.end()
        raise
    shown.end_phase(report)
    screen.write("\n")  # the report follows
    if report["retcode"]:
        return report
    observed = shown.observed
    return report | {
        "verdict": verdict.of_request(request.fitted(observed), observed, report["findings"]),
        "state": situation.state_now(observed),
        "matrix": situation.matrix(observed),
        "networks": situation.networks(observed.toward(request.layout)),
    }
