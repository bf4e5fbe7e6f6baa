"""Chooses the layout for a failover whose command names none.

In an outage the operator should only have to type ``corosync.failover``. But the usual layout, ``degraded``,
may rely on the very network that has failed, or the pillar may lack it. And a command that is typed again
must resume the earlier failover instead of starting another.

A cluster *works* if it has quorum, and no node names, migration or replication on a network that is down. The
rules are, in this order:

1. A cluster that has failed over keeps its layout if it works, or if finishing that failover ends the outage.
2. The usual layout is taken if the cluster works, or if that layout ends the outage.
3. Otherwise the run takes the layout that status recommends, which may be a derived layout.

:func:`choose_layout` applies these rules to the facts. It gets status's recommendation from
``diagnosis.advice``, and ``diagnosis.failover_choice`` ranks the candidates. :func:`choose_tested_layout`
first has the missing measurements taken (:mod:`.survey`). After the link change, or if a network fails during
the run, :mod:`.failover` and :mod:`.step_monitor` ask :func:`choose_next_layout` for a better layout.

Only the layout is chosen here. Skipping a node or overriding an error is left to the operator.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from dataclasses import dataclass

from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.position import locate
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
from pve_corosync.report import PastRun
from pve_corosync.results import BROKEN_OFF, UNDER_WAY
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.survey import complete_facts


@dataclass(frozen=True)
class LayoutChoice:
    """The chosen layout, and a sentence for the operator if the choice needs an explanation."""

    #: the layout's name, or "" for no run at all. "" is chosen if the cluster needs no failover, but the run
    #: would go to the pillar's layout and thus apply a pending edit of the pillar.
    layout: str
    reason: str = ""


def choose_layout(
    request: Request, observed: Cluster, usual: str = FAILOVER, past: Iterable[PastRun] = ()
) -> LayoutChoice:
    """Return the layout for a failover, from what is known of the networks. Pure.

    :param usual: The layout to prefer. It is also the fallback if no layout is known to help. The pillar need
        not define it.
    :param past: The earlier runs, of which the last may have to be resumed.
    :raises LayoutError: No failover is needed, and the pillar does not define ``usual``.
    :raises RunError: The cluster has quorum, a network in use is down or unstable, and no layout helps.
    """
    diagnosis = diagnose_request(request, observed, past=past)
    networks = diagnosis.networks
    left_and_down = filter(networks.is_down, networks.left)
    down = list(dict.fromkeys([*diagnosis.failed_networks, *left_and_down]))
    has_quorum = diagnosis.quorate and not diagnosis.is_split()
    is_working = has_quorum and not failover_choice.has_traffic_on(diagnosis, down)

    begun = _find_begun_failover(diagnosis, down) if is_working else _find_resumable(request, diagnosis)
    layout = begun
    if not layout and has_quorum and (unstable := advise_failover(diagnosis).irreplaceable):
        raise RunError(found("failover-none", "unstable", networks=list(unstable)), exit_codes.FAILED)
    if not is_working and not layout and not failover_choice.ends_outage(diagnosis, usual, request.force):
        layout = advise_failover(diagnosis).failover.layout
        if not layout and not has_quorum and request.force:  # the advice overrides no error
            layout = failover_choice.choose_failover(diagnosis, diagnosis.wanted, request.force).layout
    if not layout:
        if has_quorum and not is_working:
            _refuse_if_nothing_helps(diagnosis, down)
        return _choose_usual_layout(diagnosis, usual, down, is_working)
    if layout == usual:
        return LayoutChoice(usual)
    if is_working and not down:
        return LayoutChoice(layout, format_message("choice/stays", layout=layout))

    key = "choice/begun" if layout == begun else "choice/only"
    why = _describe_fault(diagnosis, down)
    return LayoutChoice(layout, format_message(key, layout=layout, why=why))


def _refuse_if_nothing_helps(diagnosis: Diagnosis, down: list[str]) -> None:
    """Raise RunError if no layout moves node names, migration or replication off the failed networks."""
    if failover_choice.can_help(diagnosis, down):
        return
    stranded = [name for name in down if failover_choice.has_traffic_on(diagnosis, [name])]
    are_all_listed = diagnosis.layouts.base.networks.keys() >= set(stranded)
    variant = "" if are_all_listed else "unlisted"
    raise RunError(found("failover-none", variant, networks=stranded), exit_codes.FAILED)


def _choose_usual_layout(diagnosis: Diagnosis, usual: str, down: list[str], is_working: bool) -> LayoutChoice:
    """Return the choice if no other layout is needed or known to help: normally ``usual``.

    If ``usual`` is not defined, and the cluster does not work or a node is unreachable, the choice is the
    cluster's current layout. The layout is "", which means no run at all, if the cluster works and ``usual``
    is the pillar's layout with an edit that is not applied yet.

    :param usual: The name of the layout to take by default. On a master it is ``degraded``. A node's console
        passes the layout that highstate enforces, which can be the pillar's layout.
    :param is_working: Whether the cluster has quorum, and no node names, migration or replication on a
        network that is down.
    :raises LayoutError: ``usual`` is not defined, the cluster works, and no node is unreachable.
    """
    if is_working and usual != FAILOVER and usual == diagnosis.wanted and diagnosis.layouts.is_edited:
        # Choose no layout: the cluster works, and a run to the pillar's layout would only apply an edit of
        # the pillar.
        return LayoutChoice("", format_message("choice/none"))
    if diagnosis.layouts.has(usual):
        return LayoutChoice(usual)
    if is_working and not diagnosis.unreachable:
        allowed = derived_layouts.list_names(diagnosis.layouts.base)
        variant = "redundant" if down else "failover"
        words = {"down": down}
        raise LayoutError([found("layout-unknown", variant, words=words, value=usual, allowed=allowed)])
    # No layout is known to help, so keep the current one. The verdict in the run's report tells the operator
    # what to do.
    return LayoutChoice(diagnosis.layout.name)


def _describe_fault(diagnosis: Diagnosis, down: list[str]) -> str:
    """Return why a failover is needed: these networks are down or unstable, or else quorum is lost."""
    if not down:
        return format_message("advice/quorum")
    only_unstable = diagnosis.networks.unstable.keys() - diagnosis.networks.cut.keys()
    key = "advice/unstable" if only_unstable.issuperset(down) else "advice/down"
    return format_message(key, networks=down)


def _find_resumable(request: Request, diagnosis: Diagnosis) -> str:
    """Return the layout of an unfinished failover if finishing it ends the outage; otherwise ""."""
    running = failover_choice.find_running_layout(diagnosis)
    if not running or running.name == diagnosis.wanted:
        return ""
    return running.name if failover_choice.ends_outage(diagnosis, running.name, request.force) else ""


def _find_begun_failover(diagnosis: Diagnosis, down: list[str]) -> str:
    """Return the layout of an earlier failover that has restored quorum, or "" if there is none.

    Choosing that layout again lets a repeated command resume the failover.

    :param down: The networks that are down, among those that are in use or that a failover has left.
    """
    if diagnosis.active_layout and (down or diagnosis.layout.avoids):
        return diagnosis.active_layout
    if pin := diagnosis.position.pin:
        return pin.layout
    if diagnosis.active_layouts or diagnosis.edit or not down:
        return ""
    # The running links match no layout, no edit of the pillar explains that, and a network is down. Presume
    # that an earlier failover has changed the links without storing its layout record, and choose a failover
    # away from the pillar's layout again.
    return failover_choice.choose_failover(diagnosis, diagnosis.wanted).layout


def choose_tested_layout(
    request: Request, backend: MasterBackend, observed: Cluster
) -> tuple[LayoutChoice, Cluster]:
    """Choose a failover's layout after testing the networks; return the choice and the updated cluster.

    A node without quorum includes its pings in its facts. So the usual failover in an outage needs no further
    call to the nodes.
    """
    runs = []
    if not locate(observed, request.config.layouts).active:
        with contextlib.suppress(OSError):  # no journal may withhold a failover
            runs = backend.read_past_runs()
    # A killed run looks as if it were under way, because this one holds the lock and has no journal yet.
    past = [run | {"result": BROKEN_OFF} if run["result"] == UNDER_WAY else run for run in runs]

    def choose(cluster: Cluster) -> LayoutChoice:
        """Choose as if dead runs held no locks on the nodes.

        Those locks would rule out every layout, although the link change can take them over.
        """
        unlocked, _held, _findings = drop_dead_locks(cluster, backend.finished_runs)
        return choose_layout(request, unlocked, past=past)

    is_outage = not all(node.quorate for node in request.view(observed).members.values())
    if is_outage and not gaps.may_hide_loss(request, observed):
        choice = choose(observed)
        if not gaps.list_untested(request.with_chosen_layout(choice.layout), observed, with_used=True):
            return choice, observed
    observed = complete_facts(request, backend, observed, gaps.Purpose.CHOICE)
    return choose(observed), observed


def choose_next_layout(request: Request, observed: Cluster, has_failed: bool) -> LayoutChoice | None:
    """Return a better layout than the request's, or None if the run should not switch.

    Another layout is sought if the link change has failed, or if the request's layout leaves node names,
    migration or replication on a network that is down. A layout that needs further nodes skipped, or a
    restart of Corosync, is never returned.

    :param observed: The cluster with fresh pings, taken after the link change or one of its steps.
    :param has_failed: Whether the link change or a later phase has failed, perhaps because a network did.
    """
    diagnosis = diagnose_request(request, observed)
    if not has_failed and failover_choice.is_sufficient(diagnosis, request.layout.name):
        return None
    advice = advise_failover(diagnosis)
    failover = advice.failover
    is_other_layout = failover.layout not in ("", request.layout.name)
    needs_operator = failover.skip_reasons or failover.strategy != "live"
    if not is_other_layout or needs_operator:
        return None
    words = {"layout": failover.layout, "usual": request.layout.name, "why": advice.describe()}
    return LayoutChoice(failover.layout, format_message("choice", **words))
