"""Setup and removal of a quorum device: packages, certificates, corosync.conf section and service.

The service corosync-qdevice is started after every Corosync daemon has loaded the ``device`` section, and
stopped after the section is gone. Corosync expects the device's vote for as long as it runs with the section,
so the survivor of two nodes would lose quorum if the service stopped first (votequorum.c; measured with
3.1.9). Without the section, the service exits by itself, but stays registered with Corosync. That
registration must be removed.

Facts (corosync-qdevice(8), votequorum.c, pvecm(1)): the ffsplit algorithm gives its single vote to one half
of a cluster, and needs one vote per node; corosync does not start with both a device and two_node; the
arbiter identifies a cluster by its name, which is also the name of its certificates.

``wanted`` is the pillar's ``corosync:device``; ``services`` is ``{node: result of corosync.device}``.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.device_votes import SECTION
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.topology import Topology
from pve_corosync.findings import errors, found
from pve_corosync.members.arbiter import INSTALL_WAIT, QNETD, Arbiter
from pve_corosync.members.nodelist_entry import plan_local_change
from pve_corosync.members.procedure import Procedure, Stopped, procedure
from pve_corosync.members.qdevice_state import (
    build_settings,
    check_device,
    check_members,
    find_stale_services,
    find_uncertified,
    get_device_votes,
)
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import QuorumDevice
from pve_corosync.plan import planner
from pve_corosync.plan.plan import Step
from pve_corosync.plan.writer import choose_writer
from pve_corosync.results import Result
from pve_corosync.rules.nodes import busy
from pve_corosync.run.plan_report import describe_request
from pve_corosync.run.planning import plan_request, select_active_layout

QDEVICE = "corosync-qdevice"
#: seconds to wait for the device's vote to appear or disappear. The arbiter was measured to vote within 4 s.
VOTE_S = 40


@procedure()
def device(run: Procedure, test: bool = False) -> Result:
    """Set up or remove the quorum device, as the pillar specifies.

    After an interruption, the same command resumes with the remaining work.
    """
    request = run.request
    if request.config.device is None:
        run.refuse_on([found("device-none")])
    cluster = run.take_over_dead_runs(test)
    active_layouts = locate(cluster, request.config.layouts).active
    request = select_active_layout(request, cluster).with_effective_layout(cluster)
    view = Topology(planner.aimed(request.view(cluster)))
    wanted = request.layout.device
    problems = [*busy(cluster), *check_members(view, active_layouts)]
    if wanted:
        problems += check_device(view, request.layout, wanted)
    run.refuse_on(problems)
    run.request = request
    run.report.update(describe_request(request))
    for name in view.absent:
        run.add_findings(found("node-skipped", "device", node=name, words={"minion": request.minions[name]}))
    if wanted:
        return _set_up(run, wanted, cluster, test)
    return _remove(run, cluster, test)


def _set_up(run: Procedure, wanted: QuorumDevice, cluster: Cluster, test: bool) -> Result:
    """Set up, change or repair the device."""
    request = run.request
    cluster_name = request.layout.cluster_name
    state = format_message("device-votes", cluster=cluster_name, host=wanted.host)
    # check_device accepts a device without a minion only if somebody has already set it up by hand.
    if not wanted.minion:
        return _report_dry_run(run, {}, state) if test else _finish(run, cluster, state, changed=False)
    services = run.query_nodes(request.nodes, "corosync.device")
    arbiter = Arbiter(run, wanted)
    installed = arbiter.is_installed()
    if installed:
        run.refuse_on(arbiter.check(cluster_name, services))
    steps = _plan_steps(run, cluster, build_settings(request.layout, wanted))
    uncertified = find_uncertified(services, arbiter.read_ca_certificate() if installed else "", cluster_name)
    idle = list(services) if steps else find_stale_services(services, request.layout, wanted)
    actions = {
        format_message("install/on", package=QNETD, node=wanted.minion): not installed,
        format_message("device-certificates", nodes=uncertified): uncertified,
        "; ".join(step.text for step in steps): steps,
        format_message("device-start/on", service=QDEVICE, nodes=idle): idle,
    }
    if test:
        return _report_dry_run(run, actions, format_message("device-there", cluster=cluster_name))
    if not installed:
        arbiter.install()
        if run.refused(arbiter.check(cluster_name, services)):
            return run.ends("refused", format_message("device-installed", package=QNETD, node=wanted.minion))
        arbiter.confirm_tls()
    _issue_certificates(run, arbiter, services)
    run.execute_steps(steps, request.nodes, choose_writer(request.nodes, cluster))
    _start_service(run, sorted({*idle, *uncertified}))
    after = _wait_for_votes(run, request.nodes, lambda votes: all(votes.values()))
    no_vote = [node for node, number in get_device_votes(after).items() if not number]
    if no_vote:
        raise Stopped(format_message("device-no-vote/after", host=wanted.host, nodes=no_vote, seconds=VOTE_S))
    return _finish(run, after, state, any(actions.values()))


def _remove(run: Procedure, cluster: Cluster, test: bool) -> Result:
    """Remove the device, and its leftovers on the nodes."""
    nodes = run.request.nodes
    steps = _plan_section_removal(run, cluster)
    running, with_leftovers = _find_leftovers(run, nodes, cluster)
    actions = {
        "; ".join(step.text for step in steps): steps,
        format_message("device-stop/on", service=QDEVICE, nodes=running): running,
        format_message("device-forget/on", nodes=with_leftovers): with_leftovers,
    }
    state = format_message("device-gone", cluster=run.request.layout.cluster_name)
    if test:
        return _report_dry_run(run, actions, state)
    run.execute_steps(steps, nodes, choose_writer(nodes, cluster))
    return _finish(run, remove_leftovers(run, nodes, cluster), state, any(actions.values()))


def _plan_section_removal(run: Procedure, cluster: Cluster) -> list[Step]:
    """Return the steps that remove the device's section from corosync.conf.

    If the cluster lacks quorum because the device's vote is missing, the local files are changed first.
    """
    if cluster.with_quorum or not cluster.view.qdevice:
        return _plan_steps(run, cluster, {SECTION: None})
    file = cluster.document()
    file.remove(SECTION)
    file.set_version(cluster.last_used_version + 1)
    return plan_local_change(file, format_message("step/no-device"), run.request.nodes, cluster)


def _find_leftovers(run: Procedure, nodes: list[str], cluster: Cluster) -> tuple[list[str], list[str]]:
    """Return the nodes on which corosync-qdevice runs or is enabled, and the nodes with any leftover.

    A leftover is that service, a certificate store, or a device that is still registered with Corosync.
    """
    votes = get_device_votes(cluster)
    services = run.query_nodes(nodes, "corosync.device")
    running = {node for node, row in services.items() if row["active"] or row["enabled"]}
    traces = {node for node, row in services.items() if row["store"] or votes.get(node) is not None}
    return sorted(running), sorted(running | traces)


def remove_leftovers(run: Procedure, nodes: list[str], cluster: Cluster) -> Cluster:
    """Stop corosync-qdevice on the nodes, delete its certificates, and return the nodes' new facts.

    Corosync on these nodes must already run without the device's section.
    """
    running, with_leftovers = _find_leftovers(run, nodes, cluster)
    run.run_on_nodes(running, format_message("device-stop", service=QDEVICE), "corosync.device_stop")
    run.run_on_nodes(with_leftovers, format_message("device-forget"), "corosync.device_forget")
    return _wait_for_votes(run, nodes, lambda votes: all(number is None for number in votes.values()))


def set_up_on_node(run: Procedure, node: str, wanted: QuorumDevice) -> None:
    """Set up the cluster's quorum device on a node that has joined."""
    services = run.query_nodes([node], "corosync.device")
    certified = _issue_certificates(run, Arbiter(run, wanted), services)
    if certified or find_stale_services(services, run.request.layout, wanted):
        _start_service(run, [node])
    if not get_device_votes(_wait_for_votes(run, [node], lambda votes: votes.get(node))).get(node):
        raise Stopped(format_message("device-no-vote", host=wanted.host, nodes=[node]))


def _start_service(run: Procedure, nodes: list[str]) -> None:
    run.run_on_nodes(nodes, format_message("device-start", service=QDEVICE), "corosync.device_start")


def _plan_steps(run: Procedure, cluster: Cluster, settings: dict) -> list[Step]:
    """Return the steps that add, change or remove the device section, and change nothing else.

    :raises ProcedureRefused: the plan has errors.
    """
    request = run.request.with_settings(settings)
    plan = plan_request(request, cluster)
    run.refuse_on(errors(plan.findings, request.force))
    return plan.steps


def _report_dry_run(run: Procedure, actions: dict[str, Any], state: str) -> Result:
    texts = [text for text, needed in actions.items() if needed]
    return run.ends("test", "; ".join(texts) or format_message("device-same", state=state))


def _issue_certificates(run: Procedure, arbiter: Arbiter, services: dict[str, dict]) -> list[str]:
    """Install the package and a certificate where missing; return the nodes with a new certificate.

    The nodes get their certificates one at a time, because the arbiter writes all of a cluster's signed
    certificates to the same file.
    """
    cluster = run.request.layout.cluster_name
    lacking = [name for name, row in services.items() if not row["installed"]]
    kwargs: dict[str, Any] = {"pkgs": [QDEVICE], "refresh": True}
    run.run_on_nodes(lacking, format_message("install", package=QDEVICE), "pkg.install", kwargs, INSTALL_WAIT)
    authority = arbiter.read_ca_certificate()
    uncertified = find_uncertified(services, authority, cluster)
    for name in uncertified:
        text = format_message("device-request", node=name)
        kwargs = {"authority": authority, "cluster": cluster}
        response = run.run_on_node(name, text, "corosync.device_request", kwargs)
        text = format_message("device-certificate", node=name)
        kwargs = {"certificate": arbiter.sign(response["request"], cluster, name), "cluster": cluster}
        run.run_on_node(name, text, "corosync.device_certificate", kwargs)
    return uncertified


def _wait_for_votes(run: Procedure, nodes: list[str], condition: Callable[[dict], Any]) -> Cluster:
    """Poll until the device's votes on these nodes satisfy ``condition``, and return their last facts.

    After :data:`VOTE_S`, the facts are returned even if they do not satisfy ``condition``.
    """
    others = set(run.request.minions) - set(nodes)
    return run.until(
        VOTE_S,
        lambda: run.observe_cluster().without(others),
        lambda cluster: condition(get_device_votes(cluster)),
    )


def _finish(run: Procedure, cluster: Cluster, text: str, changed: bool) -> Result:
    """Return the result of the run, or raise :class:`Stopped` if a node has no quorum."""
    run.report["state"] = run.list_node_states(cluster)
    lost = [name for name, node in cluster.answered.items() if not node.quorate]
    if lost:
        raise Stopped(format_message("device-no-quorum", nodes=lost))
    rows = [node.quorum for node in cluster.answered.values()]
    votes = {format_message("votes-of", total=row.get("total"), expected=row.get("expected")) for row in rows}
    summary = format_message("device-done", state=text, votes=sorted(votes))
    return run.ends("done" if changed else "already", summary)
