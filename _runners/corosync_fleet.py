"""
All clusters of a master at once: how they are, and one orchestration for many of them.

Part of the runner ``corosync``.

.. versionadded:: 0.1.0
"""

import functools
import os
from typing import Annotated

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync import timespec
from pve_corosync.adapters import base, salt_caller, salt_master, terminal
from pve_corosync.adapters.salt_master import public
from pve_corosync.api.arguments import Count, Data, Flag, Names, one_of
from pve_corosync.api.errors import refuse_unknown
from pve_corosync.fleet import overview
from pve_corosync.fleet import parallel_runs as orchestrations
from pve_corosync.report import Report
from pve_corosync.run.run import at_work

__virtualname__ = "corosync"

Orchestration = Annotated[str, one_of("failover", "nominal")]

#: how many clusters are worked on at the same time: one takes half a core while it starts.
AT_ONCE = 8


def __virtual__() -> str:
    return __virtualname__


@public
def fleet() -> Report:
    """
    Show one line for each cluster, the worst first, and the next command for those with a problem.

    All nodes are asked at once. The master waits ``gather_timeout`` seconds plus 0.02 s for each node,
    and names any cluster that has not answered by then. Each cluster is compared with the pillar that its
    nodes have. Nothing is changed.

    Exit code: 0 if every cluster is healthy, 1 if not, 2 if no cluster was found.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.fleet
        salt-run corosync.fleet --out=json
    """
    return overview.build_overview(salt_master.of(globals()))


@public
def many(
    clusters: Names = None,  # type: ignore[assignment]
    orchestration: Orchestration = orchestrations.UNNAMED,
    given: Data | None = None,
    at_once: Count = AT_ONCE,
    progress: Flag = True,
    brief: Flag = False,
    test: Flag = False,
) -> Report:
    """
    Fail over or fail back several clusters in parallel, and show one summary.

    Each cluster has its own process, so a failure in one does not stop the others. The output of each is
    saved beside the journals.

    clusters
        Cluster names, separated by commas, or ``needed``. ``needed`` selects every cluster for which
        ``corosync.fleet`` recommends a failover, with the recommended layout and ``skip``.

    orchestration
        ``failover`` or ``nominal`` (failback), to run it on every named cluster. By default, only the
        clusters that need a failover get one.

    given
        More arguments for the orchestration, as a mapping: ``layout``, ``skip``, ``force``, ``strategy``,
        ``replication_timeout``.

    at_once
        The number of clusters to work on at the same time.

    progress
        Print each step to standard error while it runs.

    brief
        Return the text and the main keys instead of the full report. Orchestrations use this.

    test
        Show the plan and the changes to each file, and change nothing.

    Exit code: 0 if all runs succeeded, 1 if not, 2 for a wrong argument.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.many a,b
        salt-run state.orchestrate orch.failover pillar='{"cluster": "needed"}'
    """
    here = salt_master.of(globals())
    given = salt_caller.restore_typed(here.opts, given or {})
    if "until" in given:  # each cluster's process takes it for typed
        given["until"] = timespec.restore_clock(given["until"])
    refuse_unknown(f"orch.{orchestration}", given, (*orchestrations.GIVEN, "cluster"))
    rows = functools.cache(lambda: overview.build_overview(here)["clusters"])
    pillars = orchestrations.chosen(clusters, orchestration, given, rows)
    left = orchestrations.left_alone(clusters, pillars, rows)
    commands_of = {
        name: orchestrations.command(here.opts["conf_file"], orchestration, pillar, test)
        for name, pillar in pillars.items()
    }
    folder = os.path.join(here.state_dir(), ".many", here.jid)
    with at_work(f"orch.{orchestration} of {', '.join(commands_of)}"), base.ignore_hangup():
        say = terminal.write_line if progress else lambda text: None
        ended = orchestrations.side_by_side(commands_of, at_once, folder, say)
    after = {row["cluster"]: row for row in overview.build_overview(here)["clusters"]} if ended else {}
    return orchestrations.report(orchestration, ended, after, test, left)
