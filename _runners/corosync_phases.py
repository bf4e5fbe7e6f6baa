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

from pve_corosync.api import Flag, Name, SomeNames, up_to
from pve_corosync.ports import master, salt_master
from pve_corosync.ports.salt_master import public
from pve_corosync.run import follow, rehearsal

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
) -> dict:
    """Rehearse a failover in a few seconds, without changing anything.

    It tests the port of each new link in both directions, has Corosync check the files on each node, and
    tries SSH over the layout's primary network. Status, fleet and metrics show the result. Schedule it every
    night: see monitoring.md in the manual.

    layout
        The layout to test. Default: each failover that the loss of one network would need, up to the first
        that fails. If the pillar's layout is not active or has a link that is down, that layout is tested.

    skip, force, cluster, progress, brief
        As for ``corosync.apply``.

    Exit code 0 if all of it works. A filtered port is named with the rule to add.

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
) -> dict:
    """Have all node names resolve to the layout's primary network, and PVE use it: replication and
    migration follow.

    Names first, on all nodes. Then pve-cluster is restarted on the nodes whose own address moved, one at a
    time, the next one only when ``/etc/pve`` is back, quorate, and ``.members`` shows the new address on
    every node. Then the services that hold on to addresses are reloaded. Where nothing is to do, nothing is
    restarted.

    layout
        A layout of the pillar; default the one that the pillar wants.

    test
        Only tell what would be done.

    services
        False leaves the services for ``corosync.reload_services``.

    skip, force, cluster, progress, brief
        As for ``corosync.apply``.

    Exit code 0 if the primary network is the layout's, 1 if not, 2 if the cluster or an argument is wrong.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.move_primary degraded
    """
    how = {"test": test, "services": services}
    return _run(follow.move_primary, progress, layout, skip, force, cluster, **how)


@public
def update_certs(
    layout: Name | None = None,
    renew: Flag | None = None,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> dict:
    """Renew the certificates and host key files that need it, one node at a time, and read them back
    everywhere.

    Each old certificate is backed up on its node, and restored if the renewal fails.

    layout
        The layout whose primary addresses the certificates are to cover; default the one that the pillar
        wants.

    renew
        True makes new certificates in any case. By default one is renewed if it is damaged or expired, or
        lacks the node's name or address. The default keeps a certificate that the cluster's CA did not issue,
        and obeys ``certificates: keep`` in the pillar. API clients that pin a certificate need its new
        fingerprint.

    skip, force, cluster, progress, brief
        As for ``corosync.apply``.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.update_certs degraded
    """
    return _run(follow.update_certs, progress, layout, skip, force, cluster, force=renew)


@public
def reload_services(
    layout: Name | None = None,
    always: Flag = False,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> dict:
    """
    Reload the services that hold on to addresses, unless that was done since pve-cluster was started.

    layout
        For the report and its command only.

    always
        Also if it was.

    skip, force, cluster, progress, brief
        As for ``corosync.apply``.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.reload_services
    """
    return _run(follow.reload_services, progress, layout, skip, force, cluster, always=always)


@public
def replicate(
    layout: Name | None = None,
    timeout: JobWait | None = None,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    cluster: Name | None = None,
    progress: Flag = True,
    brief: Flag = False,
) -> dict:
    """
    Run every enabled replication job of the cluster now, and prove which address each took.

    The proof is ``.members``, and a test connection to the job's target.
    A job that fails is named with its error; a dead address is reported after 5 s.

    layout
        The layout whose primary addresses the jobs must take; default the one that the pillar wants.

    timeout
        Seconds to wait for one job, at most 3600; default the setting ``replication_timeout``. A job that is
        at work then is left running and reported so; that is no failure of this phase.

    skip, force, cluster, progress, brief
        As for ``corosync.apply``.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.replicate degraded
    """
    return _run(follow.replicate, progress, layout, skip, force, cluster, timeout=timeout)


def _run(work: Callable, progress: bool, *wanted: Any, **how: Any) -> dict:
    """Do what follows the links of the layout that is asked for."""
    managed, request = master.request(salt_master.of(globals()), *wanted)
    is_rehearsal = work in (rehearsal.probe, rehearsal.probe_failovers)
    with managed.lock(progress, gives_way=is_rehearsal):  # a failover waits for its end
        return work(request, managed, **how)
