"""The layout of a failover whose command names none.

A cluster that has failed over, and works, stays where it is. Else it is ``degraded`` if nothing is down, or
if that ends the outage. Otherwise it is the one that status names (``diagnosis.advice``). Only the layout is
chosen: to skip a node or to force an error is the operator's call.
"""

from __future__ import annotations

from dataclasses import dataclass

from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.commands import FAILOVER
from pve_corosync.diagnosis import failover_choice
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import Diagnosis, diagnose_request
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.reader import LayoutError
from pve_corosync.plan import gaps
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import RunBackend
from pve_corosync.run.survey import complete_facts


@dataclass(frozen=True)
class LayoutChoice:
    """The chosen layout, and the sentence that says why if it is not the usual one."""

    layout: str  #: "" if the usual one is the pillar's, and would only apply an edit
    reason: str = ""


def choose_layout(request: Request, observed: Cluster, usual: str = FAILOVER) -> LayoutChoice:
    """Return the layout for a failover, from what is known of the networks. Pure.

    :param usual: the layout to take if it works, or if no other does. The pillar may lack it.
    :raises LayoutError: the pillar lacks it, and no failover is needed.
    :raises RunError: a network in use is down or unstable, and no layout helps.
    """
    diagnosis = diagnose_request(request, observed)
    networks = diagnosis.networks
    down = [*dict.fromkeys([*diagnosis.failed_networks, *filter(networks.is_down, networks.left)])]
    has_quorum = diagnosis.quorate and not diagnosis.is_split()
    is_served = has_quorum and not failover_choice.has_traffic_on(diagnosis, down)
    layout = _find_begun_failover(request, diagnosis, down) if is_served else ""
    if not layout and has_quorum and (unstable := advise_failover(diagnosis).irreplaceable):
        raise RunError(found("failover-none", "unstable", networks=list(unstable)), exit_codes.FAILED)
    if not layout and not is_served and not failover_choice.ends_outage(diagnosis, usual, request.force):
        layout = advise_failover(diagnosis).failover.layout
    if not layout and has_quorum and not is_served and not failover_choice.can_help(diagnosis, down):
        stranded = [name for name in down if failover_choice.has_traffic_on(diagnosis, [name])]
        variant = "" if diagnosis.layouts.base.networks.keys() >= set(stranded) else "unlisted"
        raise RunError(found("failover-none", variant, networks=stranded), exit_codes.FAILED)
    if not layout and is_served and FAILOVER != usual == diagnosis.wanted and diagnosis.layouts.is_edited:
        return LayoutChoice("", format_message("choice/none"))
    if not layout and not diagnosis.layouts.has(usual):
        if is_served and not diagnosis.unreachable:
            allowed = derived_layouts.list_names(diagnosis.layouts.base)
            variant = "redundant" if down else "failover"
            words = {"down": down}
            raise LayoutError([found("layout-unknown", variant, words=words, value=usual, allowed=allowed)])
        return LayoutChoice(diagnosis.layout.name)  # none is known to help; the verdict says what does
    if not layout or layout == usual:
        return LayoutChoice(usual)
    if is_served and not down:
        return LayoutChoice(layout, format_message("choice/stays", layout=layout))
    key = "choice" if usual == FAILOVER and usual in request.config.layouts else "choice/only"
    is_unstable = networks.unstable.keys() - networks.cut.keys() >= {*down}
    fault = format_message("advice/unstable" if is_unstable else "advice/down", networks=down)
    why = fault if down else format_message("advice/quorum")
    return LayoutChoice(
        layout, format_message("choice/begun" if is_served else key, layout=layout, usual=usual, why=why)
    )


def _find_begun_failover(request: Request, diagnosis: Diagnosis, down: list[str]) -> str:
    """Return the layout of a failover that has restored quorum, so that the same command resumes it."""
    if diagnosis.active_layout and (down or diagnosis.layout.avoids):
        return diagnosis.active_layout
    if pin := diagnosis.position.pin:
        return pin.layout
    if diagnosis.active_layouts or diagnosis.edit or not down:
        return ""
    return failover_choice.choose_failover(diagnosis, diagnosis.wanted).layout  # it left no record


def choose_tested_layout(
    request: Request, backend: RunBackend, observed: Cluster
) -> tuple[LayoutChoice, Cluster]:
    """Return the layout for a failover, and the cluster with the pings that the choice needed.

    A node without quorum reports with its facts which networks answer, so the usual failover costs no call.
    """

    def choose(cluster: Cluster) -> LayoutChoice:
        """The locks of a dead run would refuse every layout; the link change takes them over."""
        return choose_layout(request, drop_dead_locks(cluster, backend.finished_runs)[0])

    is_outage = not all(node.quorate for node in request.view(observed).members.values())
    if is_outage and not gaps.may_hide_loss(request, observed):
        choice = choose(observed)
        if not gaps.list_untested(request.with_chosen_layout(choice.layout), observed, with_used=True):
            return choice, observed
    observed = complete_facts(request, backend, observed, gaps.Purpose.CHOICE)
    return choose(observed), observed


def choose_next_layout(request: Request, observed: Cluster, has_failed: bool) -> LayoutChoice | None:
    """Return another layout if the request's leaves names or data traffic on a network that is down.

    :param observed: with fresh pings, after the link change.
    :param has_failed: the link change has failed, perhaps because its new network did.
    """
    diagnosis = diagnose_request(request, observed)
    if not has_failed and failover_choice.is_sufficient(diagnosis, request.layout.name):
        return None
    advice = advise_failover(diagnosis)
    failover = advice.failover
    if failover.layout in ("", request.layout.name) or failover.skip_reasons or failover.strategy != "live":
        return None
    words = {"layout": failover.layout, "usual": request.layout.name, "why": advice.describe()}
    return LayoutChoice(failover.layout, format_message("choice", **words))
