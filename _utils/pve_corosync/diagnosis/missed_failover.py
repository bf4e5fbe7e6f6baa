"""Diagnosis of a failover that some nodes, or all, have not finished by the time of the repair. Pure."""

from __future__ import annotations

from pve_corosync.cluster.layouts.active_layout import name_recorded_layout
from pve_corosync.diagnosis import outage
from pve_corosync.diagnosis.diagnosis import Conclusion, Diagnosis


def diagnose_missed_failover(diagnosis: Diagnosis, has_failed: bool = False) -> Conclusion | None:
    """Diagnose nodes that missed the active failover, if the network is repaired by now.

    The advice is to fail back at once. Completing the failover first would move these nodes' names twice.

    :param has_failed: Whether the last run was this failover, and has failed. It would probably fail again.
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
    # The operator may still want an unfinished failover. So give it up only if it has failed, if its record
    # names a fault as its cause, or if it was typed on a console, which is for outages. Never give up a
    # failover that prepares work on a network.
    is_unfinished = has_failed or len(missed) == len(diagnosis.nodes)
    is_for_work = record.list_announced(home.networks, diagnosis.now)
    is_needless = (has_failed or record.causes or record.console) and not is_for_work
    if not missed or (is_unfinished and not is_needless):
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
