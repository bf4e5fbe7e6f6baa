"""The sequence of ``corosync.apply`` on a node, masterless or from highstate.

It starts a stopped Corosync (:mod:`.rejoin`), changes the layout (:mod:`.layout_change`) and records it.
"""

from __future__ import annotations

from pve_corosync.cluster import pinned_layout
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.masterless.layout_change import change_layout
from pve_corosync.masterless.node_run import NodeRun
from pve_corosync.masterless.rejoin import end_as_member, start_corosync
from pve_corosync.plan import planner
from pve_corosync.report import Report
from pve_corosync.results import is_success
from pve_corosync.run.layout_run import NOT_GATHERED


def apply_on_node(run: NodeRun) -> Report:
    """Bring this node's cluster to a layout as far as one node can, and return the report.

    The run may replace the verdict on the cluster, which would only repeat the command that was just typed.
    """
    with run.recorded():
        findings = run.refresh_and_select_layout()
        if run.rejoin and run.local_node.quorate:
            result = end_as_member(run, "already", "alone-member")
        elif run.local_node.runs and not (run.rejoin_only and run.needs_only_newer_file()):
            result = change_layout(run, findings)
        else:
            result = start_corosync(run, findings)
        if run.acts and result == "already":
            result = "reached"
        if run.before is not NOT_GATHERED:
            run.report["diffs"] = diff_files(run.before, run.observed)
        if not is_success(result):
            run.report_state(run.observed)
        if result in ("already", "reached") and not run.test and not run.joined:
            _save_layout_record(run)
        run.result = result
    report = run.final_report()
    if run.verdict is not None:
        report.pop("verdict", None)
    if run.verdict:
        report["verdict"] = run.verdict
    return report


def _save_layout_record(run: NodeRun) -> None:
    """Record the active layout on this node if its record differs: another node may have made the change."""
    name = run.request.layout.name
    config = run.request.config
    previous = pinned_layout.find_newest_record(config, run.observed)
    record = pinned_layout.build_record(
        config, name, run.local_node.version, run.by, run.jid, previous, run.wanted
    )
    stored = run.local_node.reached.to_dict() if run.local_node.reached else {}
    if any(
        stored.get(key) != record[key] for key in ("cluster", "layout", "wanted", "version", "left", "until")
    ):
        run.give_back([run.node_name], reached=record)


def diff_files(before: Cluster, after: Cluster) -> dict[str, str]:
    """Return ``{node or "cluster": unified diff}`` for the files that changed between two observations."""
    changes: dict[str, str] = {}
    for name in sorted(set(before.answered) & set(after.answered)):
        files = after.answered[name].copies
        old_view = before.as_seen_by(name)
        for key, text in ((name, files["local"].raw or ""), ("cluster", files["cluster_file"].raw)):
            if text is not None and key not in changes:
                diffs = planner.diffs(text, old_view)
                if key in diffs:
                    changes |= {key: diffs[key]}
    return changes
