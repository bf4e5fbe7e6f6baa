"""
Cluster membership: rebuilding, removing and rebooting nodes, recovering guests, and the quorum device.

Part of the runner ``corosync``.

.. versionadded:: 0.1.0
"""

from typing import TYPE_CHECKING, Annotated, Any

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import managed_cluster, master, salt_master
from pve_corosync.adapters.salt_master import public
from pve_corosync.api.arguments import Flag, Name, Names, SomeNames, up_to
from pve_corosync.members import qdevice
from pve_corosync.members import reboot as reboot_run
from pve_corosync.members import rebuild as rebuild_run
from pve_corosync.members import recover as recover_run
from pve_corosync.members import remove as remove_run
from pve_corosync.plan.request import Request
from pve_corosync.report import Report

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __context__

__virtualname__ = "corosync"

JobWait = Annotated[float, up_to(3600)]


def __virtual__() -> str:
    return __virtualname__


@public
def rebuild(
    node: Name = None,  # type: ignore[assignment]
    test: Flag = False,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
    force: SomeNames | None = None,
) -> Report:
    """
    Join a reinstalled node to its cluster again, over the active links.

    The run is refused if the join would delete a guest's only copy, if HA would move a container to the
    joined node and stop it for longer than a restart takes, or if the node lacks an address that the join
    needs. The preview lists the node's guests that lack disks, and where their copies are.

    The run sets the node names on the new node and makes its SSH key known to the others. It then runs
    ``pvecm add`` with the node's previous ID and votes. If Proxmox VE refuses to overwrite the old entry,
    the run removes that entry first. At the end it checks the certificate, the host key and the whole
    cluster, and that no guest has vanished.

    Run it again to resume. Replication jobs to the node must send all data again, so they are left to
    their schedule, with a warning. See nodes.md in the manual for how to prepare the node.

    node
        The name of the node in the pillar. The node must have no corosync.conf, no authkey and no guests.

    test
        Show what would be done, and change nothing.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    force
        Error codes to override: ``rebuild-address`` (the node lacks an address), ``rebuild-failback`` (HA
        would stop a container), ``rebuild-job-removal`` (the removal of a replication job would delete a
        guest's only copy), ``rebuild-unchecked`` (the guests could not be checked).

    Exit code: 0 if the node has joined and all checks pass, 1 if not, 2 for a wrong argument.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.rebuild pve2
        salt-run state.orchestrate orch.rebuild pillar='{"node": "pve2"}'
    """
    managed, request = _load(cluster, force=force)
    with managed.lock(progress, gives_way=test or bool(__context__.get(master.ASKED))):
        return rebuild_run.rebuild(request, managed, node, test=test)


@public
def recover(
    guest: Name = None,  # type: ignore[assignment]
    test: Flag = False,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
    to: Name | None = None,
) -> Report:
    """
    Move a guest whose disks are not on its node to the node with their newest copy.

    The newest copy is a replica, or the guest's original disks if HA has moved the guest away from them. The
    run is refused while another copy may be newer. If HA manages the guest, the run waits until HA has
    released it, moves it, requests its earlier HA state again, and waits until it runs. Any other guest stays
    stopped. A replica lacks the writes after its last replication. Nothing is deleted.

    The command works before and after the guest's reinstalled node has joined. Run it again to resume.

    guest
        The VMID, such as 200.

    test
        Show what would be done, and change nothing.

    force
        Error codes to override: ``recover-failback``, ``recover-older``, ``recover-partial``,
        ``recover-storage``, ``recover-unasked``, ``recover-unfinished``.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report.

    to
        The node whose copy to take. By default, the one with the most disks and the newest data.

    Exit code: 0 if the guest is on a node with its disks, 1 if not, 2 for a wrong argument.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.recover 200 test=True
    """
    managed, request = _load(cluster, force=force)
    with managed.lock(progress, gives_way=True):
        return recover_run.recover(request, managed, guest, test=test, to=to)


@public
def remove(
    node: Name = None,  # type: ignore[assignment]
    test: Flag = False,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> Report:
    """
    Remove an offline node from the cluster, and check on every other node that it is gone.

    The run is refused if the node still runs Corosync, has guests or is the target of replication jobs,
    or if the cluster has no quorum. In a cluster of two, the remaining node has no quorum. Use
    ``force=remove-no-quorum`` there, and move the guests afterwards. Other nodes may be reinstalled, or
    offline if the pillar skips them. With ``device: false`` in the pillar, a QDevice is removed in the same
    step; ``force=remove-qdevice`` keeps it.

    The node's folder in ``/etc/pve/nodes`` is kept. The report lists the node's SSH keys that are still
    authorized, and the command that removes them. Afterwards, remove the node from the pillar.

    node
        The name of the node in the pillar, or in corosync.conf if the pillar no longer has it.

    test
        Show what would be done, and change nothing.

    force
        Error codes to override: ``remove-guests``, ``remove-replication``, ``remove-qdevice``,
        ``remove-no-quorum``. Use the last one only if the node is gone for good, or was reinstalled.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    Exit code: 0 if the node is removed, 1 if not, 2 for a wrong argument.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.remove pve3
        salt-run state.orchestrate orch.remove pillar='{"node": "pve3"}'
    """
    managed, request = _load(cluster, force=force)
    with managed.lock(progress, gives_way=test):
        return remove_run.remove(request, managed, node, test=test)


@public
def device(
    test: Flag = False,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> Report:
    """
    Set up, change or remove the quorum device (QDevice), as ``corosync:device`` in the pillar says.

    The run installs the packages, sends each node its own certificate through Salt, adds the device to
    corosync.conf and starts the service. The cluster keeps its quorum and its links. ``device: false``
    removes the device. If the device cannot work, the run is refused before it changes the cluster.
    Nodes that the pillar skips may be offline if the others are a majority.

    Run it again to resume, or to connect a reinstalled node to the device.

    test
        Show what would be done, and change nothing.

    force
        Error codes to override: ``device-network``.

    cluster
        The name of the cluster. Required only if the master manages several.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    Exit code: 0 if every node has the arbiter's vote, or the device is removed as requested; 1 if not; 2
    for a wrong argument.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.device test=True
        salt-run state.orchestrate orch.device
    """
    managed, request = _load(cluster, force=force)
    with managed.lock(progress, gives_way=test):
        return qdevice.device(request, managed, test=test)


@public
def ready(
    node: Names | None = None,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    brief: Flag = False,
) -> Report:
    """
    Check whether a node can be rebooted now. Nothing is changed.

    The checks cover the quorum of the other nodes, HA, the node's guests and their replication, whether
    the node will rejoin after the reboot, storage that it serves to other nodes, and running tasks. If Ceph
    is configured, it is asked whether the node's OSDs, monitor and metadata servers can be stopped.

    node
        Node names, separated by commas; by default, all nodes. Each is checked as if it were the only one
        to be rebooted, and the report names the one to reboot first.

    skip
        Nodes to skip, such as ``pve3`` or ``pve3,pve4``, in addition to those that the pillar skips.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    cluster
        The name of the cluster. Required only if the master manages several.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    Exit code: 0 if each node is ready, 1 if not, 2 for a wrong argument.

    To check and then reboot, use ``corosync.reboot``. A script that reboots by itself must test the
    report's ``result``, as below: salt-run also exits with 0 if this function is not loaded.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.ready pve2
        salt-run corosync.ready pve2 --out=json | grep '"result": "ready"' && salt pve2 system.reboot
    """
    managed, request = _load(cluster, skip=skip, force=force)
    return reboot_run.report_readiness(request, managed, managed.gather_unlocked()[0], node)


@public
def reboot(
    nodes: Names = None,  # type: ignore[assignment]
    test: Flag = False,
    force: SomeNames | None = None,
    maintenance: Flag = False,
    cluster: Name | None = None,
    timeout: JobWait = 1200,
    progress: Flag = True,
    brief: Flag = False,
) -> Report:
    """
    Reboot nodes one after the other, and check the cluster before and after each.

    A node is rebooted only if it passes ``corosync.ready``. The run continues when the node has rejoined,
    HA is in service and the checks of ``corosync.verify`` pass. With Ceph, the run sets ``noout`` on the
    node's OSDs, removes it when they are up again, and waits until Ceph allows the next reboot.

    The run stops at the first node that is not ready or does not come back. It also stops if another
    command, such as a failover, needs the cluster. Run it again to resume. If it stops before a node goes
    down, it undoes its changes to HA and Ceph. It installs no packages, and refuses to reboot the machine
    that runs this master.

    nodes
        Node names, separated by commas, in the order of their reboots.

    test
        Show whether each node is ready, and change nothing.

    force
        Error codes to override, such as ``reboot-quorum``, ``reboot-guests`` or ``reboot-ceph``.
        ``reboot-unread`` overrides a check that got no answer.

    maintenance
        Let HA move its guests off each node first, and back afterwards. If the other nodes lose quorum
        during the reboot, HA is disarmed for that time. With ``shutdown_policy=migrate`` the guests are
        always moved first.

    cluster
        The name of the cluster. Required only if the master manages several.

    timeout
        Seconds to wait for one node to come back, at most 3600. Each wait for Ceph or storage has the same
        limit.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    Exit code: 0 if all nodes are back, 1 if not, 2 for a wrong argument.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.reboot pve1,pve2
        salt-run state.orchestrate orch.reboot pillar='{"nodes": ["pve1", "pve2"]}'
    """
    managed, request = _load(cluster, force=force)
    with managed.lock(progress, gives_way=True):
        nodes = reboot_run.select_nodes(request, nodes)
        return reboot_run.reboot(
            request, managed, *nodes, patience=timeout, maintenance=maintenance, test=test
        )


def _load(cluster: str | None, **wanted: Any) -> tuple[managed_cluster.ManagedCluster, Request]:
    return managed_cluster.load_with_request(salt_master.of(globals()), cluster=cluster, **wanted)
