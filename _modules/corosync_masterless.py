"""
Status, failover, failback, plan and apply on a node, without a master.

Part of the execution module ``corosync``. A quorate node makes the whole change through the cluster file,
step by step, under a lock that only one node of the cluster can hold. It reads each step back from the other
nodes over PVE's own SSH, with read-only commands. A node without quorum changes only its local corosync.conf,
usually by adding the failover's link, and only on request. A failover moves the node names after the links.

The layout comes from the pillar key ``corosync``. Without a master, that is read from this node's
``/srv/pillar``. If it is missing or broken, the node uses the last good pillar that it has stored.

.. code-block:: bash

    salt-call --local corosync.status
    salt-call --local corosync.failover
    salt-call --local corosync.failback

:depends: corosync, ssh, pmxcfs (pve-cluster), systemd-run

.. versionadded:: 0.1.0
"""

import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api import exit_codes
from pve_corosync.api.arguments import Document, Flag, Name, Seconds, SomeNames, Text
from pve_corosync.api.errors import RunError, bad_argument
from pve_corosync.api.public_function import internal
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.highstate.enforced_layout_run import HighstateRun
from pve_corosync.masterless import backend
from pve_corosync.masterless.apply import apply_on_node
from pve_corosync.masterless.lasting_failover import FailoverKeepingRun
from pve_corosync.masterless.minion import LocalMinion
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.masterless.node_run import NameScope, NodeRun
from pve_corosync.masterless.status import build_status
from pve_corosync.node.runs import Txns
from pve_corosync.pillar import last_good, reader
from pve_corosync.report import Report
from salt.exceptions import CommandExecutionError, SaltInvocationError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __context__, __grains__, __opts__, __pillar__, __salt__

__virtualname__ = "corosync"

#: seconds to wait for another node's run. A run that has died keeps the cluster's lock for 120 s.
LOCK_WAIT = 300
#: default seconds to wait for quorum, and then again for a writable /etc/pve, after this node has changed its
#: local corosync.conf for a failover.
PATIENCE = 30

__outputter__ = dict.fromkeys(("status", "failover", "failback", "plan", "apply"), "corosync_table")


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "corosync-cfgtool", "corosync")


@public
def status(pillar: Document | None = None, skip: SomeNames | None = None) -> Report:
    """
    Show the cluster as this node sees it: quorum, versions, links, the active layout and any problems.

    It needs no master, and changes nothing.

    pillar
        Data to use instead of this minion's pillar key ``corosync``. salt-ssh passes the master's pillar
        this way.

    skip
        Nodes to skip, separated by commas.

    Exit code: 0 if nothing is wrong, otherwise 1.

    CLI Example:

    .. code-block:: bash

        salt-call --local corosync.status
    """
    return _set_exit_code(build_status(_get_minion(), pillar, skip or ()))


@public
def failover(
    layout: Name | None = None,
    test: Flag = False,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    patience: Seconds = PATIENCE,
    progress: Flag = False,
    pillar: Document | None = None,
) -> Report:
    """
    Fail over from this node: move the links, the node names and migration. It needs no master.

    Without quorum, type it on every node. Each node adds a link to its local corosync.conf, and the node
    that sees quorum return completes the failover. With quorum, one node is enough.

    layout
        The name of a layout. Default: the layout that ``corosync.status`` names. Without a layout, nothing
        changes while all networks are up, so a node on which you type it late starts no second failover.

    test
        Show the plan and the changes to each file, and change nothing.

    skip
        Nodes to skip, separated by commas.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    patience
        Seconds to wait for quorum after this node has added its link.

    progress
        Print each step to standard error while it runs.

    pillar
        Data to use instead of this minion's pillar key ``corosync``, as salt-ssh passes it.

    The report and the exit code are those of ``corosync.apply``.

    CLI Example:

    .. code-block:: bash

        salt-call --local corosync.failover
        salt-call --local corosync.failover skip=pve3
    """
    return apply(layout, test, True, skip, force, patience=patience, progress=progress, pillar=pillar)


@public
def failback(
    layout: Name | None = None,
    test: Flag = False,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    patience: Seconds = PATIENCE,
    progress: Flag = False,
    pillar: Document | None = None,
) -> Report:
    """
    Fail back to the pillar's layout from this node, with the node names and migration. It needs no master.

    With quorum, type it on one node. Without quorum, type it on every node, as for ``corosync.failover``.

    layout
        The name of a layout. Default: ``corosync:layout`` in the pillar.

    The other arguments, the report and the exit code are those of ``corosync.failover`` on a node.

    CLI Example:

    .. code-block:: bash

        salt-call --local corosync.failback
    """
    options = {"skip": skip, "force": force, "patience": patience, "progress": progress, "pillar": pillar}
    return apply(layout, test, names=True, home=True, **options)


@public
def plan(
    layout: Name | None = None,
    degraded: Flag = False,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    pillar: Document | None = None,
) -> Report:
    """
    Show what ``corosync.apply`` would do from this node, or why it is refused. Nothing is changed.

    layout
        The name of a layout. Default: as for ``corosync.apply``.

    degraded
        Plan this node's share of a failover. Use it if this node has no quorum, or other nodes are cut
        off.

    skip
        Nodes to skip, separated by commas.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    pillar
        Data to use instead of this minion's pillar key ``corosync``. salt-ssh passes the master's pillar
        this way.

    CLI Example:

    .. code-block:: bash

        salt-call --local corosync.plan degraded
    """
    report = apply(layout, True, degraded, skip, force, wait=0, patience=0, pillar=pillar)
    return report | {"do": "plan"}


@public
def apply(
    layout: Name | None = None,
    test: Flag = False,
    degraded: Flag = False,
    skip: SomeNames | None = None,
    force: SomeNames | None = None,
    wait: Seconds = LOCK_WAIT,
    patience: Seconds = PATIENCE,
    progress: Flag = False,
    takes_over: Txns = (),  # type: ignore[assignment]
    pillar: Document | None = None,
    hold: Flag = False,
    home: Flag = False,
    rejoin: Flag = False,
    names: Flag | None = None,
    keep_backup: Flag = False,
) -> Report:
    """
    Change the Corosync links to a layout from this node, and return the report. It needs no master.

    layout
        The name of a layout. Default: ``corosync:layout`` in the pillar, or that of a failover while it
        lasts. If an edit of the pillar must then wait for the failback, the exit code is 1. With
        ``degraded``, the default is the layout that ``corosync.status`` names. Without ``layout`` and
        ``degraded``, a node that has no quorum acts as with ``rejoin=True``.

    degraded
        Fail over, also without quorum. Run the same command on every node. Each node adds a link to its
        local corosync.conf, and the node that sees quorum return within ``patience`` completes the
        change. If this node has quorum and others are cut off, it adds the link to
        ``/etc/pve/corosync.conf``, and the same command on the others adopts that file.

    rejoin
        Bring only this node back into the cluster. If its Corosync is stopped, or has no quorum and a
        different corosync.conf, it starts with the file of the nodes that have quorum. If this node has
        quorum, nothing is done. A stopped pve-cluster is started first, without Corosync.

    test
        Show the plan and the changes to each file, and change nothing.

    skip
        Nodes to skip, separated by commas.

    force
        Error codes to override, separated by commas. rules.md in the manual lists them.

    names
        After the links, move the node names, migration and replication as ``corosync.failover`` does on
        the master. This publishes the new addresses, and reloads pve-firewall. Each
        node changes its own files; this node asks the others to do so over SSH. By default, this is on with
        ``degraded``, and in a failback if the failover has moved the names from a console.

    patience
        With ``degraded``, seconds to wait for quorum after this node has added its link.

    wait
        Seconds to wait while another node is changing the links.

    progress
        Print each step to standard error while it runs.

    The report's ``result`` is ``already`` (no change was needed), ``reached``, ``test``, ``waiting``
    (this node is done, but quorum has not returned), ``refused`` or ``failed``. The last three give an
    exit code other than 0.

    CLI Example:

    .. code-block:: bash

        salt-call --local corosync.apply
        salt-call --local corosync.apply rejoin=True

    Highstate, salt-ssh and the rollback timer pass the remaining arguments. You need not type them.

    hold
        Keep the layout of the last failover if no ``layout`` is given, as highstate does. The report's
        ``away`` then shows when and by whom it was made, and the command to fail back. A ``layout`` that is
        given with ``hold`` does not count as a failover, so a later highstate keeps it only if the state or
        the pillar names it.

    home
        With ``hold``, fail back to the pillar's layout, unless a planned failover is still in effect.
        Without ``hold``, act as with ``degraded`` if the cluster has an outage.

    keep_backup
        With ``hold``, keep the backup link while any node has yet to move its name. The report's
        ``backup_links`` then lists it.

    pillar
        Data to use instead of this minion's pillar key ``corosync``. salt-ssh passes the master's pillar
        this way.

    takes_over
        IDs of runs that are known to have ended. Their locks on the nodes are ignored. The rollback timer
        passes the ID of the run that it undoes.
    """
    # salt-ssh runs this function on every node, so each node then moves the node names only for itself.
    moving = NameScope.OWN if shell.over_ssh() else NameScope.ALL
    scope = moving if ((degraded and not hold) if names is None else names) else NameScope.NONE
    options: dict[str, Any] = {"degraded": degraded, "test": test, "patience": min(patience, 600.0)}

    def build_run(request: NodeRequest, local: backend.LocalBackend) -> NodeRun:
        if rejoin and (layout or degraded or hold):
            raise RunError(bad_argument("rejoin", rejoin, "; it goes to no layout"))
        if hold:
            return HighstateRun(request, local, home, names=scope, keep_backup=keep_backup, **options)
        request = replace(request, applies_edits=not degraded and not names, targets=shell.list_ssh_targets())
        on_return = NameScope.NONE if names is False or rejoin else NameScope.ALL
        options.update(rejoin=rejoin, names_on_return=on_return, fails_back=home)
        run_type = NodeRun if layout or degraded or home or rejoin else FailoverKeepingRun
        return run_type(request, local, names=scope, **options)

    call = {"layout": layout, "skip": skip or (), "force": force or ()}
    announces = scope is NameScope.ALL and not progress
    report = _run(build_run, call, pillar, wait=wait, progress=progress, over=takes_over, announces=announces)
    return _set_exit_code(report)


@internal
@public
def follow_phase(request: Text) -> Report:
    """Move the node names on this node to a layout's primary network.

    A node that moves the names in a masterless run, such as a failover, calls this on its peers over SSH.
    Releases that restart pve-cluster for the move lack a function of this name, so they never get the call.

    :param request: A JSON object with ``layout``, ``skip``, ``force``, ``pillar`` and ``phase``. It is
        encoded in hexadecimal digits, so that no shell interprets any of its characters. ``pillar`` is the
        caller's pillar ``corosync``. ``phase`` is the one phase to run: ``move_primary``, ``update_certs`` or
        ``reload_services``.

    Returns the report of ``corosync.apply``.
    """
    with shell.open_request(request, "arguments of corosync.apply") as given:
        call = {key: given[key] for key in ("layout", "skip", "force")}
        pillar = given["pillar"]
        phase = given["phase"]
    build_run = partial(NodeRun, names=NameScope.OWN, follows_peer=True, only_phase=phase)
    return _run(build_run, call, pillar, wait=LOCK_WAIT)


def _run(
    build_run: Callable[[NodeRequest, backend.LocalBackend], NodeRun],
    call: dict[str, Any],
    pillar: Any,
    **backend_options: Any,
) -> Report:
    """Execute a run on this node and return its report, also if the request is refused.

    :param call: the arguments of ``LocalMinion.build_request``.
    """
    minion = _get_minion()
    host = __salt__["corosync.node_name"]()
    effective_pillar, warnings = minion.load_pillar(pillar)

    def observe_peers() -> Cluster:
        unnamed = minion.build_request(effective_pillar, host, **call | {"layout": None})
        return backend.Sight(unnamed, __salt__).gather()[0]

    try:
        request = minion.build_request(effective_pillar, host, observe_peers=observe_peers, **call)
        request = request.with_findings(warnings)
        local = backend.LocalBackend(
            request,
            __salt__,
            (CommandExecutionError, SaltInvocationError),
            jid=time.strftime("%Y%m%dT%H%M%S", time.gmtime()) + f"-{request.node_name}",
            pillar=request.config.raw_pillar,
            **backend_options,
        )
        report = apply_on_node(build_run(request, local))
        if any(item in report["findings"] for item in last_good.list_validation_errors(warnings)):
            # The report has errors of an invalid pillar. Exit as for wrong input, even though the run could
            # use the stored last good pillar.
            report["retcode"] = exit_codes.USAGE
    except (RunError, reader.LayoutError) as exc:
        report = {
            "findings": minion.explain_refusal([*last_good.list_validation_errors(warnings), *exc.findings]),
            "result": "refused",
            "summary": "refused, nothing was changed",
            "retcode": getattr(exc, "retcode", exit_codes.USAGE),
        }
        report |= getattr(exc, "report", Report())
    return {"do": "apply", **report}


def _get_minion() -> LocalMinion:
    return LocalMinion(__salt__, __opts__, __grains__, __pillar__)


def _set_exit_code(report: Report) -> Report:
    """Make Salt exit with the report's code, and return the report."""
    if report["retcode"]:
        __context__["retcode"] = report["retcode"]
    return report
