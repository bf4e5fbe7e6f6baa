"""Diagnosis of the last run, if it failed, was interrupted, or has missed some nodes. Pure.

The journal shows what the run was meant to do. The cluster's present state decides whether resuming the run
is still advisable.
"""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

from pve_corosync import commands
from pve_corosync.cluster.layouts.active_layout import list_replaced_networks, name_recorded_layout
from pve_corosync.cluster.layouts.backup_link import find_backup_links
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.cluster.networks.write_guard import count_down_to_rollback
from pve_corosync.diagnosis import failover_choice, outage
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis
from pve_corosync.findings import errors
from pve_corosync.history import journal
from pve_corosync.messages import format_message
from pve_corosync.plan import phases, planner
from pve_corosync.report import PastRun
from pve_corosync.results import UNDER_WAY
from pve_corosync.verification import checklist, repairs
from pve_corosync.verification.acceptance import check_layout


def diagnose_unfinished_run(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose an unfinished run that can be resumed, and give the command that resumes it.

    The rule applies even if the links match the layout, because the run's later phases may be missing.
    After the repair, the advice on a failover that has yet to move node names may be the failback instead.
    """
    run = _find_unfinished_run(diagnosis)
    if not run or _is_superseded(diagnosis, run):
        return None
    command = _build_resume_command(diagnosis, run)
    if not command:
        return None
    notes = []
    if _is_to_layout(run) and run["layout"] != diagnosis.wanted:
        if back := diagnose_missed_failover(diagnosis, run):
            has_failed = run["result"] == "failed"  # the note on an interrupted run has the command already
            return replace(back, notes=command.format_note("run/finish") if has_failed else ())
        failback = failover_choice.try_layout(diagnosis, diagnosis.wanted)
        if failback.complete:
            home = diagnosis.layout_command(diagnosis.wanted, skip=failback.skip)
            notes = home.format_note("run/home", layout=diagnosis.wanted)
    notes += [format_message("run/show", show=_build_journal_command(run)), *diagnosis.list_side_notes()]
    return diagnosis.conclude("last-run", "run", command, notes, ended=_describe_run(diagnosis, run))


def diagnose_missed_failover(diagnosis: Diagnosis, run: PastRun | None = None) -> Conclusion | None:
    """Diagnose nodes that missed the active failover, if the network is repaired by now.

    The advice is to fail back at once. Completing the failover first would move these nodes' names twice.

    :param run: The journal's last run, if that is this failover and has not finished.
    """
    record = diagnosis.position.pin
    if not record or diagnosis.planned_text or diagnosis.unreachable:
        return None
    home = diagnosis.layouts[diagnosis.wanted]
    primary = diagnosis.layout.primary_addresses
    missed = []
    for name, node in diagnosis.nodes.items():
        has_record = node.reached and name_recorded_layout(node.reached, diagnosis.layouts) == record.layout
        usual_address = home.primary_addresses.get(name)
        has_unmoved_name = node.published.get(name) == usual_address and usual_address != primary.get(name)
        if not has_record or has_unmoved_name:
            missed.append(name)
    is_unfinished = bool(run) or len(missed) == len(diagnosis.nodes)
    if not missed or (is_unfinished and _may_be_wanted(diagnosis, record, run)):
        return None
    linked = [link.network for link in home.links.values() if not link.optional]
    networks = list(dict.fromkeys([*record.list_left(home.networks), *linked, home.primary]))
    if diagnosis.failed_networks or not all(map(diagnosis.networks.is_up, networks)):
        return None
    if outage.list_obstacles(diagnosis, diagnosis.search_to(diagnosis.wanted)):
        return None
    key = "away/needless" if is_unfinished else "away/missed"
    text = diagnosis.format_message(key, networks=networks, nodes=missed, layout=diagnosis.wanted)
    return Conclusion("away", text, diagnosis.layout_command(diagnosis.wanted), has_fault=is_unfinished)


def _may_be_wanted(diagnosis: Diagnosis, record: LayoutRecord, run: PastRun | None) -> bool:
    """Return whether the operator may want to finish a failover, although the networks that it leaves work.

    That is so for announced work. Otherwise it is presumed, unless the failover has failed or was for an
    outage. Only the record of a derived layout has the cause. For other layouts, the operator's ``why``
    stands for work, and a console for an outage.
    """
    if record.list_announced(diagnosis.layout.networks, diagnosis.now):
        return True
    is_needless = record.console or diagnosis.on_node or (run and run["result"] == "failed")
    has_reason = record.why and not record.until  # with ``until``, the work is over by now
    return not record.causes and bool(has_reason or not is_needless)


def diagnose_unfinished_failback(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a failback that has not restored the migration or replication network in datacenter.cfg.

    The nodes' facts show this, so the rule works without a journal.
    """
    networks = list_replaced_networks(diagnosis.topology.cluster)
    if not networks or diagnosis.wanted not in diagnosis.active_layouts:
        return None
    text = diagnosis.format_message("away/data", networks=networks)
    return Conclusion("away", text, diagnosis.layout_command(diagnosis.wanted))


def diagnose_backup_link(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a change that has not removed its temporary backup link.

    The nodes' facts show this, so the rule works without a journal.
    """
    layout = diagnosis.layout
    networks = [link.network for link in find_backup_links(diagnosis.observed, layout).values()]
    if not networks or not diagnosis.active_layouts or errors(diagnosis.findings):
        return None
    command = diagnosis.layout_command(layout.name)
    return diagnosis.conclude("last-run", "run/backup", command, layout=layout.name, networks=networks)


def diagnose_rollback(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose nodes that are rolling a change back by themselves, or are about to.

    Before the rollback starts, the write guards block the failed network, so that writes keep working.

    Return None if no node has quorum, or if a test write hangs.
    """
    nodes = diagnosis.nodes
    if not diagnosis.quorate or any(node.write_hangs for node in nodes.values()):
        return None
    status = diagnosis.on_node.command("corosync.status") if diagnosis.on_node else commands.command("status")
    if working := sorted(name for name, node in nodes.items() if node.rolls_back):
        return diagnosis.conclude("busy", "rollback", Command(status), nodes=working)
    is_run_alive = any(run["result"] == UNDER_WAY for run in [*diagnosis.past_runs][:1])
    if is_run_alive or diagnosis.unreachable or diagnosis.list_inquorate():
        return None
    for node in nodes.values():
        if seconds := count_down_to_rollback(node.guard, node.time or diagnosis.now):
            about = {key: node.guard[key] for key in ("network", "layout")}
            about |= {"target": node.guard["back"]["layout"], "seconds": seconds}
            return diagnosis.conclude("busy", "rollback/due", Command(status), **about)
    return None


def describe_unfinished_run(diagnosis: Diagnosis) -> list[str]:
    """Return the note on an unfinished run, for a verdict that is about another problem."""
    run = _find_unfinished_run(diagnosis)
    if not run:
        return []
    notes = [
        format_message("run/past", ended=_describe_run(diagnosis, run), show=_build_journal_command(run))
    ]
    is_calm = diagnosis.topology.whole and not diagnosis.failed_networks
    can_resume = run["result"] == "interrupted" and is_calm
    if can_resume and (command := _build_resume_command(diagnosis, run)):
        notes += command.format_note("run/again")
    return notes


def describe_fired_guards(diagnosis: Diagnosis) -> list[str]:
    """Return the note on write guards that have seen the new network fail during a change.

    A link that a write guard blocks looks as if it were down, even after the network is repaired.
    """
    guards = {name: node.guard for name, node in diagnosis.nodes.items() if node.guard}
    fired = sorted(name for name, guard in guards.items() if guard.get("failed"))
    if not fired:
        return []
    blocking = [name for name in fired if guards[name].get("blocked")]
    key = "run/guard-blocks" if blocking else "run/guard-fired"
    command = diagnosis.node_command([*guards], "corosync.disarm_back")
    return command.format_note(key, nodes=blocking or fired, network=guards[fired[0]]["network"])


def _find_unfinished_run(diagnosis: Diagnosis) -> PastRun | None:
    run = journal.find_unfinished_run(diagnosis.past_runs, diagnosis.now)
    return None if run and _is_completed(diagnosis, run) else run


def _is_completed(diagnosis: Diagnosis, run: PastRun) -> bool:
    """Return whether the cluster has reached the goal of an unfinished run by other means.

    A highstate may have finished the work, and the master's journal does not record highstates. So the full
    exit checklist decides, including certificates and services. Failed checks that no run can repair do not
    count.
    """
    layout, nodes = diagnosis.layout, diagnosis.nodes.values()
    if not _is_to_layout(run) or not diagnosis.active_layouts or run["layout"] != layout.name:
        return False
    if any(node.guard for node in nodes) or not any(node.exit for node in nodes):
        return False
    if any(row.has_movable_users and row.is_left_by(layout) for row in diagnosis.networks.usage.values()):
        return False  # names, migration or replication are still on a network that the layout leaves
    cluster = diagnosis.observed.toward(planner.aimed(diagnosis.topology.cluster).layout, diagnosis.skip)
    items = check_layout(cluster, full=True)[0]
    return checklist.passed(items) or bool(repairs.find_manual_repairs(cluster, items))


def _is_to_layout(run: PastRun) -> bool:
    """Return whether a run was a change of the layout, and not a reboot, a rebuild or the like."""
    return (run.get("does") or "apply") == "apply"


def _is_superseded(diagnosis: Diagnosis, run: PastRun) -> bool:
    """Return whether an unfinished run is obsolete, because another layout than its target is active.

    The active layout must be the pillar's, or one that the nodes have recorded since the run began.
    """
    active = diagnosis.active_layouts
    if not _is_to_layout(run) or run["layout"] in active:
        return False
    # Use the nodes' layout record, because the master's journal lacks the runs from a console.
    record = diagnosis.position.record
    is_overtaken = record is not None and record.layout in active and record.since > run["begun_at"]
    return is_overtaken or diagnosis.wanted in active


def _build_resume_command(diagnosis: Diagnosis, run: PastRun) -> Command | None:
    """Return the command that resumes a run; None if the run should not be resumed now.

    That is so for a reboot while a node is unreachable or a network is down, and for a reboot or rebuild
    while no layout is active. It is also so for a planned failover whose end time has passed, and for a
    layout that cannot be reached now.
    """
    # The command line that the operator typed is "" in the journals of early releases.
    typed = run.get("command") or ""
    if not _is_to_layout(run):
        if run["does"] == "reboot" and (diagnosis.unreachable or diagnosis.down_networks):
            return None
        if run["does"] in ("reboot", "rebuild") and not diagnosis.active_layouts:
            # A reboot or rebuild ends with the checklist of the active layout, so it cannot be resumed while
            # no layout is active.
            return None
        subject = {"restart": run["layout"], "device": ""}.get(run["does"], run.get("node") or "")
        return Command(typed or commands.command(run["does"], subject))
    if (until := run.get("until")) and until <= diagnosis.now:
        # The run was a planned failover whose end time has passed, so do not resume it.
        return None
    failover = failover_choice.try_layout(diagnosis, run["layout"], _read_option(typed, "force"))
    if not failover.layout:
        return None
    command = diagnosis.layout_command(failover.layout, skip=failover.skip)
    # Repeat the typed command only if the run's layout is named in it or is its default, and if it skips the
    # same nodes. Otherwise a failover that was typed without a layout would choose its layout again.
    default = commands.FAILOVER if ".failover" in typed else diagnosis.wanted
    is_same_layout = failover.layout == default or failover.layout in typed
    if not (typed and is_same_layout) or set(_read_option(typed, "skip")) != set(failover.skip):
        return command
    return command if _lacks_earlier_phase(diagnosis, run) else replace(command, line=typed)


def _lacks_earlier_phase(diagnosis: Diagnosis, run: PastRun) -> bool:
    """Return whether a run of a single phase would fail again, because an earlier phase is not done.

    The earlier phases are the change of the links, and the move of the node names.
    """
    phase = next((row["phase"] for row in run.get("phases") or ()), journal.LINKS_PHASE)
    if phase == journal.LINKS_PHASE:
        return False
    if run["layout"] not in diagnosis.active_layouts:
        return True
    cluster = diagnosis.observed.toward(diagnosis.layouts[run["layout"]], diagnosis.skip)
    return phase != phases.PHASES["move_primary"] and bool(phases.movers(cluster))


def _read_option(command: str, name: str) -> list[str]:
    """Return the values of a list option in a command line."""
    values = [word.removeprefix(f"{name}=") for word in shlex.split(command) if word.startswith(f"{name}=")]
    return values[-1].split(",") if values else []


def _describe_run(diagnosis: Diagnosis, run: PastRun) -> str:
    what = format_message(f"ended/{run.get('does') or 'apply'}", layout=run["layout"], node=run.get("node"))
    how = format_message(f"ended/{run['result'].replace(' ', '-')}")
    if error := run.get("error"):
        error = re.sub(r"\. [^.]*force=.*", "", error)  # that remedy was for the run; status takes no force=
        how = format_message("ended/error", how=how, error=error.rstrip("."))
    return format_message("ended", what=what, when=diagnosis.format_time(run["begun_at"]), how=how)


def _build_journal_command(run: PastRun) -> str:
    return f"salt-run corosync.journal {shlex.quote(run['jid'])}"
