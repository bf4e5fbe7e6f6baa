"""Diagnosis of a failover that some nodes, or all, have not finished by the time of the repair. Pure."""

from __future__ import annotations

from pve_corosync.cluster.layouts.active_layout import name_recorded_layout
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.diagnosis import outage
from pve_corosync.diagnosis.diagnosis import Conclusion, Diagnosis
from pve_corosync.report import PastRun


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
