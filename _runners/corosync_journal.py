"""
The history of runs: their journals, and the report of an outage.

Part of the runner ``corosync``.

.. versionadded:: 0.1.0
"""

import contextlib
import itertools
import os
import pathlib
from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

import salt.utils.atomicfile
import salt.utils.user
from pve_corosync.adapters import cluster_store, lookup, node_journal, salt_master
from pve_corosync.adapters.salt_master import public
from pve_corosync.api import exit_codes
from pve_corosync.api.arguments import Count, Line, Name
from pve_corosync.api.errors import RunError, bad_argument
from pve_corosync.cluster.response_schemas import checked
from pve_corosync.history import journal as run_journal
from pve_corosync.history import outage_report
from pve_corosync.report import PastRun, Report
from salt.exceptions import SaltClientError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __opts__

__virtualname__ = "corosync"

#: file extension of a report -> its renderer.
RENDERERS = {".html": outage_report.html, ".md": outage_report.markdown}
#: seconds to wait for the nodes to return their journals.
WAIT_S = 5.0


def __virtual__() -> str:
    return __virtualname__


@public
def journal(jid: Name | None = None, last: Count = 10) -> Report:
    """
    List the latest runs and who started them, or show the full journal of one run.

    The runs of highstate and of consoles are read from the nodes that answer, into ``node_runs``.

    jid
        The job ID of the run to show.

    last
        The number of runs to list.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.journal
        salt-run corosync.journal jid=20261123140000000000
    """
    journals = _read_journals(jid, last)
    runs = [
        cluster_store.summarize_run(*journal) | ({"notes": journal[1]} if jid else {}) for journal in journals
    ]
    report: Report = {"runs": runs, "findings": [], "result": "ok", "retcode": exit_codes.OK}
    if jid is None:
        report["node_runs"], report["silent"] = _ask_nodes(None, last)
    elif not runs:
        report["runs"] = _ask_nodes(jid, last)[0]
        if not report["runs"]:
            raise _make_unknown_run_error("jid", jid)
    return report


@public
def report(run: Name | None = None, out: Line | None = None) -> Report:
    """
    Show or save the report of a run.

    It has the result, what is left to do, each node's time without quorum, every step and the changed
    files. Several runs in one outage, such as a repeated failover, share one report.

    run
        The job ID of the run, as ``salt-run corosync.journal`` lists it. Default: this master's latest run.

    out
        The file to write: ``.html`` for a self-contained page, or ``.md`` for Markdown. An existing file
        is replaced. The master's user must be able to write there (``salt``, if Salt was installed from
        packages). By default, the Markdown is printed.

    CLI Example:

    .. code-block:: bash

        salt-run corosync.report
        salt-run corosync.report 20261123140000000000 out=/tmp/failover.html
    """
    extension = os.path.splitext(out)[1] if out else ".md"
    if extension not in RENDERERS or (out and not os.path.isdir(os.path.dirname(os.path.abspath(out)))):
        allowed = "; allowed: a file that ends with .html or .md, in a folder that exists"
        raise RunError(bad_argument("out", out, allowed, "write out=/tmp/run.html"))
    if journals := _read_journals(run, 1):
        jid = str(journals[0][1][0]["jid"])
        journals = _read_outage_journals(journals[0])
        lines = [line for _path, run_lines, _newest in journals for line in run_lines]
        summary = cluster_store.summarize_run(*journals[-1])
    elif run and (node_runs := _ask_nodes(run, 1)[0]):
        jid, lines, summary = run, node_runs[0]["notes"], node_runs[0]
    else:
        raise _make_unknown_run_error("run", run)
    page = RENDERERS[extension](outage_report.Account(lines, summary))
    common: Report = {"run": jid, "findings": [], "retcode": exit_codes.OK}
    if out is None:
        return common | {"text": page, "result": "ok"}
    try:
        with salt.utils.atomicfile.atomic_open(out, "w") as file:
            file.write(page)
    except OSError as exc:
        user = salt.utils.user.get_user()
        reason = f": {exc.strerror}; the master runs as user {user}, who cannot write there"
        remedy = "choose a folder that this user can write to: out=/tmp/run.html"
        raise RunError(bad_argument("out", out, reason, remedy)) from exc
    return common | {"file": out, "summary": f"report written to {out}", "result": "written"}


def _read_journals(run: str | None, last: int) -> list[tuple[str, list[dict], bool]]:
    """Return the master's journals of the latest runs, or of one run.

    Each is ``(path, lines, whether it is its cluster's newest)``, as ``cluster_store.summarize_run`` takes.
    """
    paths = []
    for folder in pathlib.Path(_get_state_dir()).glob("*/"):
        paths += [(path, index == 0) for index, path in enumerate(cluster_store.list_journals(str(folder)))]
    if run is not None:
        paths = [row for row in paths if os.path.basename(row[0]) == f"{run}.jsonl"]
    paths.sort(key=lambda row: os.path.basename(row[0]), reverse=True)
    readable = (
        (path, lines, newest) for path, newest in paths if (lines := cluster_store.read_journal(path))
    )
    return list(itertools.islice(readable, last))


def _ask_nodes(jid: str | None, last: int) -> tuple[list[PastRun], list[str]]:
    """Return the latest runs in the journals of the nodes, and the minions that did not answer."""
    minions = [minion for minion, cluster in lookup.read(_get_state_dir()).items() if cluster]
    events = {}
    if minions:
        master = salt_master.of(globals())
        minions = sorted(master.accepted(minions, "list"))
        # If salt-master is not running, the master's own journals can still be shown.
        with contextlib.suppress(SaltClientError):
            events = master.publish(minions, "corosync.read_journals", {"run": jid, "last": last}, WAIT_S)
    runs = [
        run_journal.summarize_run(row["lines"], row["has_ended"]) | ({"notes": row["lines"]} if jid else {})
        for event in events.values()
        for row in checked(event.get("return"), node_journal.FORM)[0] or ()
        if row["lines"]
    ]
    runs.sort(key=lambda run: run["begun_at"], reverse=True)
    return runs[:last], [minion for minion in minions if minion not in events]


def _read_outage_journals(journal: tuple[str, list[dict], bool]) -> list[tuple[str, list[dict], bool]]:
    """Return the journals of all runs in the same outage as this run, oldest first."""
    paths = cluster_store.list_journals(os.path.dirname(journal[0]))
    journals = [journal]
    index = paths.index(journal[0])
    for path in paths[index + 1 :]:
        lines = cluster_store.read_journal(path)
        if not lines or not run_journal.is_continuation(journals[0][1], lines):
            break
        journals.insert(0, (path, lines, False))
    for path in reversed(paths[:index]):
        lines = cluster_store.read_journal(path)
        if not lines or not run_journal.is_continuation(lines, journals[-1][1]):
            break
        journals.append((path, lines, path == paths[0]))
    return journals


def _make_unknown_run_error(argument: str, run: str | None) -> RunError:
    reason = f": there is no {'such run' if run else 'run yet'} in {_get_state_dir()}"
    return RunError(bad_argument(argument, run, reason, "salt-run corosync.journal lists them"))


def _get_state_dir() -> str:
    return os.path.join(__opts__["cachedir"], "pve-corosync")
