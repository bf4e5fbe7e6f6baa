"""
A node's metrics for Prometheus, as OpenMetrics text.

Part of the execution module ``corosync``.

:depends: corosync

.. versionadded:: 0.1.0
"""

import time
from typing import TYPE_CHECKING, Any

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.arguments import Path
from pve_corosync.cluster import writes
from pve_corosync.cluster.node import Node
from pve_corosync.fleet import metrics as metrics_of
from pve_corosync.fleet import node_view
from pve_corosync.masterless.minion import LocalMinion
from pve_corosync.node import daemon, files, runs, stalled_transfers, subprocesses, timed_write
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.tools import corosync
from salt.exceptions import CommandExecutionError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __grains__, __opts__, __pillar__, __salt__

__virtualname__ = "corosync"

#: how many bytes of an existing output file are searched for our metrics' prefix, before it is overwritten.
RECOGNIZED_BYTES = 4096


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "corosync-cfgtool", "corosync")


@public
def metrics(path: Path | None = None) -> str:
    """
    Return this node's metrics as OpenMetrics text, or write them to a file.

    path
        The file to write, for the textfile collector of the node exporter. It is replaced atomically, and
        everyone can read it. A file with other content is not replaced.

    Returns the text, or the path if one is given. Raises CommandExecutionError if the file cannot be
    written.

    CLI Example:

    .. code-block:: bash

        salt pve1 corosync.metrics
        salt pve1 corosync.metrics /var/lib/prometheus/node-exporter/corosync.prom
    """
    minion = LocalMinion(__salt__, __opts__, __grains__, __pillar__)
    # If the pillar is invalid, which corosync.status reports, omit the metrics that need it, such as those of
    # its layouts, its networks and the watch.
    config = parse_pillar(minion.load_pillar()[0]).config
    known: dict[str, Any] = config.layouts if config else {}
    wanted = config.default_layout if config else None
    watch = None
    if config and config.watch:
        watch = {"armed": bool(config.watch.failover), "looked": runs.watch_looked()}
        watch["blocked"] = runs.is_watch_blocked()
    facts = __salt__["corosync.facts"](periodic=True)
    if wanted:
        facts = node_view.add_pings(facts, known[wanted], __salt__["corosync.ping"])
    if writes.can_time_write(Node(facts["node"], facts)):
        facts |= timed_write.time_write()
    is_hung = facts["pmxcfs"]["state"] == "hung"
    facts["orphaned_imports"] = None if is_hung else stalled_transfers.count_orphans()
    stats = daemon.parse_output(corosync.cmap, subprocesses.run(metrics_of.COUNTERS_COMMAND, daemon.TIMEOUT))
    text = metrics_of.text(
        facts, known, wanted, runs.newest_outcome(), time.time(), watch, runs.rehearsed(), stats
    )
    if path is None:
        return text
    old = files.read(files.path(path), RECOGNIZED_BYTES)
    if old and metrics_of.PREFIX.encode() not in old:
        raise CommandExecutionError(
            f"{path} holds other data than these metrics, and is kept. Name another file in corosync_metrics"
        )
    try:
        files.replace(files.path(path), text.encode("utf-8"))
    except FileNotFoundError as exc:
        raise CommandExecutionError(
            f"{files.why(exc)}: is prometheus-node-exporter installed here?"
        ) from None
    return path
