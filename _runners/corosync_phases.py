"""
The rehearsal of a failover, and its phases after the links: primary network, certificates, services,
replication.

Part of the runner ``corosync``. ``corosync.failover`` does all phases; each is safe to be run alone and
again. Certificates, services and replication need quorum, and are refused at once without.

.. versionadded:: 0.1.0
"""

from collections.abc import Callable
from typing import Annotated, Any

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import managed_cluster, salt_master
from pve_corosync.adapters.salt_master import public
from pve_corosync.api.arguments import Flag, Name, SomeNames, up_to
from pve_corosync.report import Report
from pve_corosync.run import certificate_phase, name_phase, rehearsal, replication_phase, service_phase
from pve_corosync.run.link_change import remove_backup_link
from pve_corosync.run.outage_monitor import run_single_phase
from pve_corosync.run.phase_layout import select_phase_layout

__virtualname__ = "corosync"

JobWait = Annotated[float, up_to(3600)]


def __virtual__() -> str:
    return __virtualname__


@public
def probe(
    layout: Name | None = None,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> Report:
    """
    Rehearse a failover: test on all nodes what a layout needs. Nothing is changed.

    The test takes a few seconds. It covers the UDP port of each new link in both directions, with latency,
    packet loss and path MTU. It also has Corosync check the new files, and tries SSH over the layout's
    primary network, as replication would. For a blocked port, the report shows the firewall rule to add.

    Status, fleet and metrics show the latest result. An armed watch probes once a day.

    layout
        The layout to test. By default, each failover that the loss of one network, or of all links, would
        need is tested, up to the first that fails. If the pillar's layout is not active or has a link that
        is down, that layout is tested instead.

    skip
        Nodes to skip, such as ``pve3`` or ``pve3,pve4``, in addition to those that the pillar skips.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    Exit code: 0 if all tests pass, 1 if not, 2 for a wrong argument.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.probe
        salt-run corosync.probe degraded
    """
    work = rehearsal.probe if layout else rehearsal.probe_failovers
    return _run(work, progress, layout, skip, force, cluster)


@public
def move_primary(
    layout: Name | None = None,
    test: Flag = False,
    services: Flag = True,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> Report:
    """
    Move the node names to the primary network of a layout. Replication and migration follow the names.

    This is one phase of ``corosync.failover``. It rewrites ``/etc/hosts`` on all nodes, and has the running
    pmxcfs publish each new address. Nothing is restarted. It continues when every online node shows the
    addresses, and fails if that takes more than 30 s. Then it reloads pve-firewall.
    Last, it removes a backup link that has waited for the names.

    layout
        The name of a layout. Default: that of a failover while it lasts. Otherwise the pillar's if its
        links run, or else the active one.

    test
        Show what would be done, and change nothing.

    services
        False skips the reload of the services. Run ``corosync.reload_services`` later.

    skip
        Nodes to skip, such as ``pve3`` or ``pve3,pve4``, in addition to those that the pillar skips.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    Exit code: 0 if the layout's primary network is in use, 1 if not, 2 for a wrong argument.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.move_primary degraded
    """
    how = {"test": test, "services": services}
    return _run(name_phase.move_primary, progress, layout, skip, force, cluster, **how)


@public
def update_certs(
    layout: Name | None = None,
    renew: Flag | None = None,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> Report:
    """
    Check the node certificates and host key files, and write those that need it.

    This is one phase of ``corosync.failover``. Each old certificate is backed up on its node, and
    restored if the renewal fails. API clients that pin a certificate need its new fingerprint.

    layout
        The layout whose primary addresses a new certificate must cover. Default: the pillar's, or the
        active one if a failover has moved the names.

    renew
        True renews every certificate, as after a lasting change of addresses. By default, only a damaged
        or expired one is renewed. With ``certificates: renew`` in the pillar, so is one that lacks the
        node's name or address. The default keeps a certificate that the cluster's CA did not issue.

    skip
        Nodes to skip, such as ``pve3`` or ``pve3,pve4``, in addition to those that the pillar skips.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.update_certs degraded
    """
    return _run(certificate_phase.update_certs, progress, layout, skip, force, cluster, force=renew)


@public
def reload_services(
    layout: Name | None = None,
    always: Flag = False,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> Report:
    """
    Reload pve-firewall, which keeps the subnet of the node's address, and pveproxy for a new certificate.

    This is one phase of ``corosync.failover``. It does nothing on a node whose address and certificate
    have not changed since the last reload.

    layout
        The layout to name in the report. It does not affect what is reloaded.

    always
        Reload pve-firewall, pvestatd, pvedaemon and pveproxy on every node, whether they need it or not.

    skip
        Nodes to skip, such as ``pve3`` or ``pve3,pve4``, in addition to those that the pillar skips.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.reload_services
    """
    return _run(service_phase.reload_services, progress, layout, skip, force, cluster, always=always)


@public
def replicate(
    layout: Name | None = None,
    timeout: JobWait | None = None,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> Report:
    """
    Run every enabled replication job now, and check which address it uses.

    This is one phase of ``corosync.failover``. The address is read from ``/etc/pve/.members``, and
    checked with a test connection to the job's target. The report shows the error of each failed job. An
    unreachable address is reported after 5 s.

    layout
        The layout whose primary addresses the jobs must use. Default: the pillar's, or the active one if a
        failover has moved the names.

    timeout
        Seconds to wait for one job, at most 3600. A slower job keeps running, and does not count as
        failed. Default: the master's setting ``replication_timeout``.

    skip
        Nodes to skip, such as ``pve3`` or ``pve3,pve4``, in addition to those that the pillar skips.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.replicate degraded
    """
    return _run(replication_phase.replicate, progress, layout, skip, force, cluster, timeout=timeout)


def _run(work: Callable[..., Report], progress: bool, layout: str | None, *wanted: Any, **how: Any) -> Report:
    """Do what follows the links of the layout that is asked for."""
    managed, request = managed_cluster.load_with_request(salt_master.of(globals()), layout, *wanted)
    is_probe = work in (rehearsal.probe, rehearsal.probe_failovers)
    is_preview = is_probe or bool(how.get("test"))
    moves_names = work is name_phase.move_primary
    with managed.lock(progress, gives_way=is_preview, has_outage=None if is_preview else managed.has_outage):
        if not layout and not is_probe:
            request = select_phase_layout(request, managed, moves_names)
        if is_preview:
            return work(request, managed, **how)
        report = run_single_phase(work, request, managed, **how)
        has_moved_names = moves_names and report["result"] in ("done", "already")
        return remove_backup_link(request, managed, report) if has_moved_names else report
