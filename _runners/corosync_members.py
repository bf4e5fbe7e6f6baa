"""
Nodes that come, go and reboot, and the quorum device.

Part of the runner ``corosync``.

.. versionadded:: 0.1.0
"""

from typing import TYPE_CHECKING, Annotated

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.api import Flag, Name, Names, SomeNames, inserted_argument, up_to
from pve_corosync.members import device as device_run
from pve_corosync.members import reboot as reboot_run
from pve_corosync.members import rebuild as rebuild_run
from pve_corosync.members import remove as remove_run
from pve_corosync.ports import master, salt_master
from pve_corosync.ports.salt_master import public
from pve_corosync.run.request import Request

if TYPE_CHECKING:
    from pve_corosync.ports.loaded import __context__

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
) -> dict:
    """
    Let a freshly installed node join its cluster again, over the links that are in force.

    node
        The node's name in the pillar. It must be empty: no corosync.conf, no key, no guests.

    test
        Only tell what would be done.

    cluster, progress, brief
        As for ``corosync.apply``.

    The names are set on the node; its old entry is overwritten by ``pvecm add``, or taken out before where
    PVE refuses that (``pvecm delnode``; where the others are not quorate without the node, by their local
    files); the node's ssh key is made known by way of Salt; the node joins with the id and the votes that it
    had; then its certificate and host key are looked at, and the whole exit checklist. Configurations of
    guests are compared before and after. A rebuild that was cut off anywhere is gone on with by the same
    command.

    Exit code 0 if the node is back and the checklist is true (replication jobs to it, which send everything
    again, are left to their schedule with a warning), 1 if not, 2 if an argument is wrong.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.rebuild pve2
        salt-run state.orchestrate orch.rebuild pillar='{"node": "pve2"}'
    """
    managed = master.ManagedCluster(salt_master.of(globals()), cluster)
    request = Request(managed.pillar)
    with managed.lock(progress, gives_way=bool(__context__.get(master.ASKED))):
        return rebuild_run.rebuild(request, managed, node, test=test)


@public
def remove(
    node: Name = None,  # type: ignore[assignment]
    test: Flag = False,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> dict:
    """
    Take a node that is off out of the cluster, and read back on every other node that it is gone.

    node
        The node's name in the pillar, or in corosync where the pillar does not have it any more.

    test
        Only tell what would be done.

    force
        Codes to go on in spite of: ``remove-guests``, ``remove-replication``, ``remove-qdevice``; and
        ``remove-no-quorum``, if the node is gone for good.

    cluster, progress, brief
        As for ``corosync.apply``.

    Refused while the node runs corosync, has guests, or is the target of replication jobs, and without quorum
    (``pvecm delnode`` needs it). If it was one of two nodes, the other has none: forced, its files change
    first, and the guests can be moved afterwards. The folder below ``/etc/pve/nodes`` stays; keys of the node
    that still let in are named with the command that takes them out. Then take it out of the pillar.

    Exit code 0 if the node is out, 1 if not, 2 if an argument is wrong.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.remove pve3
        salt-run state.orchestrate orch.remove pillar='{"node": "pve3"}'
    """
    managed, request = master.request(salt_master.of(globals()), force=force, cluster=cluster)
    with managed.lock(progress):
        return remove_run.remove(request, managed, node, test=test)


@public
def device(
    test: Flag = False,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> dict:
    """
    Give the cluster the quorum device that ``corosync:device`` of the pillar names, or take it out.

    test
        Only tell what would be done.

    force
        Codes to go on in spite of: ``device-network``.

    cluster, progress, brief
        As for ``corosync.apply``.

    The packages are installed, each node gets a certificate of its own over Salt's channel, the section goes
    into corosync.conf by a live step, and the service starts; no quorum is lost. Again, it does only what is
    open: a reinstalled node uses the device again. With ``device: false`` all of it is taken back. The
    links stay as they are. Refused before anything is written where a device cannot work.

    Exit code 0 if every node has the arbiter's vote, or none is wanted and there is none, 1 if not, 2 if an
    argument is wrong.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.device test=True
        salt-run state.orchestrate orch.device
    """
    managed, request = master.request(salt_master.of(globals()), force=force, cluster=cluster)
    with managed.lock(progress):
        return device_run.device(request, managed, test=test)


@public
def ready(
    node: Name | None = None,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    brief: Flag = False,
) -> dict:
    """
    Tell whether a node may be rebooted now: the quorum of the others, HA, its guests and their replication,
    its next start, other work. Nothing is changed.

    node
        The node's name; without it, each node is one row, and the first one to take is named.

    skip, cluster
        As for ``corosync.status``.

    force
        Codes of findings that do not count.

    Exit code 0 only if nothing stands against it, without a node for all of them; 1 if something does, 2 if
    the cluster or an argument is wrong.

    To check and then reboot, use ``corosync.reboot``. A script that reboots by itself must test the report's
    ``result``, as below: salt-run also exits with 0 if this function is not loaded.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.ready pve2
        salt-run corosync.ready pve2 --out=json | grep '"result": "ready"' && salt pve2 system.reboot
    """
    managed, request = master.request(salt_master.of(globals()), None, skip, force, cluster)
    return reboot_run.ask(request, managed, managed.see()[0], [node] if node else None)


@public
@inserted_argument("maintenance")
def reboot(
    nodes: Names = None,  # type: ignore[assignment]
    test: Flag = False,
    force: SomeNames | None = None,
    maintenance: Flag = False,
    cluster: Name | None = None,
    timeout: JobWait = 1200,
    progress: Flag = True,
    brief: Flag = False,
) -> dict:
    """
    Reboot nodes, one after the other: each only if ``corosync.ready`` says yes, and the next one only when it
    is a member again with current files, HA is in service and the exit checklist is true.

    nodes
        A list, or names with commas between, in this order.

    test
        Only show whether each may be rebooted now.

    force
        Codes to go on in spite of: ``reboot-quorum``, ``reboot-guests``, …

    maintenance
        Have HA move its guests off each node first, and back afterwards. If the others lose quorum meanwhile,
        HA is disarmed for that time. A fourth positional argument other than True or False is ``cluster``,
        and ``timeout``, ``progress`` and ``brief`` follow it.

    timeout
        Seconds, at most 3600, for one node to come back.

    cluster, progress, brief
        As for ``corosync.apply``.

    It stops at the first node that is not ready, or does not come back. The same command goes on from there.
    No package is installed. A node that is this master's own machine is refused. Another
    command that needs the cluster, such as a failover, goes first: the run stops, and can be continued.

    Exit code 0 if all nodes are back, 1 if not, 2 if an argument is wrong.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.reboot pve1,pve2
        salt-run state.orchestrate orch.reboot pillar='{"nodes": ["pve1", "pve2"]}'
    """
    managed, request = master.request(salt_master.of(globals()), force=force, cluster=cluster)
    with managed.lock(progress, gives_way=True):
        nodes = reboot_run.chosen(request, nodes)
        return reboot_run.reboot(
            request, managed, *nodes, patience=timeout, maintenance=maintenance, test=test
        )
