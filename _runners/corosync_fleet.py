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

from pve_corosync import api, moments
from pve_corosync.api import Count, Data, Flag, Names, one_of
from pve_corosync.fleet import many as orchestrations
from pve_corosync.fleet import overview
from pve_corosync.ports import salt_caller, salt_master, terminal
from pve_corosync.ports.salt_master import public
from pve_corosync.run.run import at_work

__virtualname__ = "corosync"

Orchestration = Annotated[str, one_of("failover", "nominal")]

#: how many clusters are worked on at the same time: one takes half a core while it starts.
AT_ONCE = 8


def __virtual__() -> str:
    return __virtualname__


@public
def fleet() -> dict:
    """
    Show all clusters, one line each, the worst first, and what to type for those that need something.

    All nodes of all clusters are asked at once, and waited for ``gather_timeout`` seconds and 0.02 s for each
    of them; a cluster that does not answer by then is named. The layout that is wanted comes from the pillar
    that the nodes have.

    Exit code 0 if every cluster is well, 1 if one is not, 2 if there is none.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.fleet
        salt-run corosync.fleet --out=json
    """
    return overview.fleet(salt_master.of(globals()))


@public
def many(
    clusters: Names = None,  # type: ignore[assignment]
    orchestration: Orchestration = orchestrations.UNNAMED,
    given: Data | None = None,
    at_once: Count = AT_ONCE,
    progress: Flag = True,
    brief: Flag = False,
    test: Flag = False,
) -> dict:
    """
    Run an orchestration for many clusters, side by side, each in a process of its own; show one summary.

    clusters
        A list, names with commas between, or ``needed``: all clusters of ``corosync.fleet`` whose way out is
        ``orch.failover``, each with the layout and the ``skip`` that it says.

    orchestration
        ``failover`` or ``nominal``, for every cluster that is named. By default those are failed over that
        need it, and the others are left alone.

    given
        What else the orchestration takes from its pillar: ``layout``, ``skip``, ``force``, ``strategy``,
        ``replication_timeout``.

    at_once
        How many clusters at the same time.

    progress, brief
        As for ``corosync.apply``.

    test
        Only show what each would do: the plan and the diffs. Nothing is written.

    One that fails stops no other. Exit code 0 if all ended with 0, 1 if one did not, 2 if an argument is
    wrong. What each printed is kept beside the journals.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.many a,b
        salt-run state.orchestrate orch.failover pillar='{"cluster": "needed"}'
    """
    here = salt_master.of(globals())
    given = salt_caller.restore_typed(here.opts, given or {})
    if "until" in given:  # each cluster's process takes it for typed
        given["until"] = moments.restore_clock(given["until"])
    api.refuse_unknown(f"orch.{orchestration}", given, (*orchestrations.GIVEN, "cluster"))
    rows = functools.cache(lambda: overview.fleet(here)["clusters"])
    pillars = orchestrations.chosen(clusters, orchestration, given, rows)
    left = orchestrations.left_alone(clusters, pillars, rows)
    commands_of = {
        name: orchestrations.command(here.opts["conf_file"], orchestration, pillar, test)
        for name, pillar in pillars.items()
    }
    folder = os.path.join(here.state_dir(), ".many", here.jid)
    with at_work(f"orch.{orchestration} of {', '.join(commands_of)}"):
        say = terminal.say if progress else lambda text: None
        ended = orchestrations.side_by_side(commands_of, at_once, folder, say)
    after = {row["cluster"]: row for row in overview.fleet(here)["clusters"]} if ended else {}
    return orchestrations.report(orchestration, ended, after, test, left)
