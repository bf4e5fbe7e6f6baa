"""Diagnosis of a node that missed a failover, and returns after the repair. Pure."""

from __future__ import annotations

from pve_corosync.cluster.layouts.active_layout import name_recorded_layout
from pve_corosync.diagnosis import outage
from pve_corosync.diagnosis.diagnosis import Conclusion, Diagnosis


def diagnose_missed_failover(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose nodes that missed the active failover, if the network is repaired by now.

    The advice is to fail back at once. Completing the failover first would move these nodes' names twice.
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
    # This diagnosis applies only if some nodes missed the failover and others did not. If all nodes missed
    # it, the failover is just unfinished.
    if not 0 < len(missed) < len(diagnosis.nodes):
        return None
    linked = [link.network for link in home.links.values() if not link.optional]
    networks = list(dict.fromkeys([*record.list_left(home.networks), *linked, home.primary]))
    if diagnosis.failed_networks or not all(map(diagnosis.networks.is_up, networks)):
        return None
    if outage.list_obstacles(diagnosis, diagnosis.search_to(diagnosis.wanted)):
        return None
    text = diagnosis.format_message("away/missed", networks=networks, nodes=missed, layout=diagnosis.wanted)
    return Conclusion("away", text, diagnosis.layout_command(diagnosis.wanted))
