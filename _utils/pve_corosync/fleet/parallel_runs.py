"""A failover or failback of many clusters, side by side: which ones, with what, and one summary.

Each is a process of its own that does what ``corosync.failover`` does: a run takes a lock, changes how
signals are dealt with and writes events, which threads of one process would share.
"""

from __future__ import annotations

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from typing import IO, Any

from pve_corosync import render
from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError, bad_argument
from pve_corosync.fleet import fleet
from pve_corosync.messages import join_names, pluralize
from pve_corosync.report import ClusterRow, Report
from pve_corosync.results import Result

#: asks for all clusters that the fleet shows to need it.
NEEDED = "needed"


class Unnamed(str):
    """What is done where nobody names an orchestration: a text that can be told from the same one typed."""


UNNAMED = Unnamed("failover")
#: what an orchestration takes from its pillar besides the cluster.
GIVEN = ("layout", "skip", "force", "strategy", "replication_timeout", "until", "why")
#: lines of the report of a failed one, and of the plan of a test run, that the summary shows.
TAIL = 16
PLAN = 80
#: how many times' logs are kept.
KEPT = 20
#: what a shell says of a command that it could not start; seconds between two looks at those under way.
NOT_STARTED = 127
PAUSE_S = 0.1
#: orchestration -> function of the runner
FUNCTIONS = {"failover": "corosync.failover", "nominal": "corosync.failback"}
#: what ``salt-run`` does, in a fifth of its time: it loads the runner and nothing else. Prints the report.
PROGRAM = """
import json, sys
import salt.config, salt.loader
opts = salt.config.client_config(sys.argv[1])
call = json.loads(sys.argv[2])
opts.update(fun=call["fun"], arg=call["typed"])
report = salt.loader.runner(opts, context={})[call["fun"]](**call["given"])
json.dump(report, sys.stdout, default=str)
sys.exit(report["retcode"])
"""


def chosen(
    clusters: list[str], orchestration: str, given: dict, rows: Callable[[], list[ClusterRow]]
) -> dict[str, dict]:
    """Return ``{cluster: pillar of its orchestration}``.

    :param clusters: names, or :data:`NEEDED` alone. :param given: the same for every cluster.
    :param orchestration: :data:`UNNAMED` leaves clusters alone that need no failover.
    :param rows: gives the rows of the overview, asked only where it matters which cluster needs one.
    :raises RunError: no name, or needed of what is no failover.
    """
    if clusters == [NEEDED] and orchestration == "failover":
        return {row["cluster"]: way | given for row in rows() if (way := fleet.way(row)) is not None}
    if clusters and clusters != [NEEDED] and isinstance(orchestration, Unnamed):
        ways = {row["cluster"]: fleet.way(row) for row in rows()}
        needing = {name: ways.get(name, {"cluster": name}) for name in clusters}
        return {name: way | given for name, way in needing.items() if way is not None}
    if clusters and clusters != [NEEDED]:
        return {name: given | {"cluster": name} for name in clusters}
    why = f": orch.{orchestration} is never needed by itself" if clusters else ": no name is in it"
    remedy = "name the clusters; salt-run corosync.fleet lists them, and shows where they are"
    raise RunError(bad_argument("cluster", ",".join(clusters), why, remedy))


def left_alone(
    clusters: list[str], pillars: dict[str, dict], rows: Callable[[], list[ClusterRow]]
) -> list[ClusterRow]:
    """Return the rows of clusters that were named and need no failover."""
    left = set(clusters) - set(pillars)
    if clusters == [NEEDED] or not left:
        return []
    return [row for row in rows() if row["cluster"] in left]


def command(conf_file: str, orchestration: str, given: dict, test: bool = False) -> list[str]:
    """Return the words of the command line that does what ``corosync.failover`` or ``failback`` does.

    :param conf_file: of the master. :param test: only show what would be done.
    """
    if test:
        given = given | {"test": True}
    typed = [f"{key}={','.join(value) if isinstance(value, list) else value}" for key, value in given.items()]
    call = {"fun": FUNCTIONS[orchestration], "typed": typed, "given": given}
    return [sys.executable, "-c", PROGRAM, conf_file, json.dumps(call)]


def side_by_side(
    commands: dict[str, list[str]], at_once: int, folder: str, say: Callable[[str], None]
) -> dict[str, dict]:
    """Run commands, and return how each ended: ``{name: {"retcode", "seconds", "log", "changed", "said"}}``.

    A command prints its report as JSON, and its progress on standard error. That goes to a file in
    ``folder``, which is made, with the report as text behind it; the oldest folders beside it go.

    If this is interrupted, so is each command, once: its run gives locks back and puts HA in service again
    then, and a second signal would break that off. So none of them has this terminal.

    :param at_once: how many may be under way at the same time. :param say: writes a line of progress.
    """
    for old in sorted(pathlib.Path(folder).parent.glob("*"))[:-KEPT]:
        shutil.rmtree(old, ignore_errors=True)
    os.makedirs(folder, mode=0o700, exist_ok=True)
    waiting = list(enumerate(commands, 1))
    ended: dict[str, dict[str, Any]] = {}
    running: dict[str, tuple[subprocess.Popen, float, IO]] = {}
    try:
        while waiting or running:
            while waiting and len(running) < at_once:
                number, name = waiting.pop(0)
                log = os.path.join(folder, f"{number}-{re.sub('[^A-Za-z0-9_-]', '_', name)[:80]}.txt")
                ended[name] = {"retcode": NOT_STARTED, "seconds": 0.0, "log": log, "changed": False}
                say(f"{name}: begun ({number} of {len(commands)})")
                output: IO = tempfile.TemporaryFile()
                with open(log, "wb") as progress:
                    try:
                        child = subprocess.Popen(
                            commands[name],
                            cwd="/",  # with -c Python imports from the working directory first
                            stdin=subprocess.DEVNULL,
                            stdout=output,
                            stderr=progress,
                            start_new_session=True,
                        )
                    except OSError as exc:  # no memory for one more: the others go on
                        ended[name]["said"] = [f"{commands[name][0]}: {exc.strerror}"]
                    else:
                        running[name] = child, time.monotonic(), output
            for name, (child, begun, printed) in list(running.items()):
                if (retcode := child.poll()) is not None:
                    del running[name]
                    seconds = round(time.monotonic() - begun, 1)
                    ended[name] |= {"retcode": retcode, "seconds": seconds}
                    ended[name] |= _outcome(printed, ended[name]["log"])
                    say(f"{name}: ended with exit code {retcode} after {seconds} s")
            time.sleep(PAUSE_S)
    finally:
        for child, _begun, _output in running.values():
            child.terminate()
    return ended


def _outcome(output: IO, log: str) -> dict[str, Any]:
    """Return whether a command has changed something, or would in a test run, and the lines of its report.

    They go behind its progress. One that printed no report has its last lines there.
    """
    output.seek(0)
    try:
        report: Report = json.load(output)
    except ValueError:
        with open(log, encoding="utf-8", errors="replace") as file:
            return {"said": file.read().splitlines()[-TAIL:]}
    changed = report["result"] == "test" or any(row["changed"] for row in report.get("phases") or ())
    lines = render.format_report(report)
    with open(log, "a", encoding="utf-8") as file:
        file.write("\n".join([*lines, ""]))
    return {"changed": changed, "said": lines}


def _cut(lines: list[str], ok: bool) -> list[str]:
    """Return what the summary shows of a report: beginning and end of a failure, and most of a plan."""
    if not ok:
        return lines if len(lines) <= TAIL else [lines[0], "…", *lines[2 - TAIL :]]
    return lines if len(lines) <= PLAN else [*lines[:PLAN], f"… {len(lines) - PLAN} lines more"]


def report(
    orchestration: str,
    ended: dict,
    after: dict[str, ClusterRow],
    test: bool = False,
    left: Iterable[ClusterRow] = (),
) -> Report:
    """Return the summary of all of them, the failed ones first.

    :param ended: of :func:`side_by_side`. :param test: nothing was to be written.
    :param left: of :func:`left_alone`.
    :param after: ``{cluster: row of judge.fleet}``, as they are now.
    :returns: ``result`` is ``done``, ``failed``, or ``test`` where something would be done.
    """
    rows = []
    for name, row in sorted(ended.items(), key=lambda item: (not item[1]["retcode"], item[0])):
        now = after.get(name) or {}
        ok = not row["retcode"]
        shown = {"cluster": name, "ok": ok, "kind": now.get("kind"), "text": now.get("text")} | row
        shown["said"] = _cut(row["said"], ok) if not ok or (test and row["changed"]) else []
        rows.append(shown)
    bad = [row for row in rows if not row["ok"]]
    done = [row["cluster"] for row in rows if row["ok"] and row["changed"]]
    if bad:
        summary = f"{len(bad)} failed, {len(rows) - len(bad)} {'planned' if test else 'done'}"
    elif not rows:
        summary = "none needs it"
    else:
        summary = f"{len(done)} would be changed, nothing was written" if test else "all done"
    well = [row["cluster"] for row in left if row["ok"]]
    ill = [row["cluster"] for row in left if not row["ok"]]
    if well:
        summary += f"; left alone: {', '.join(well)}"
    if ill:
        needs = pluralize(ill, "needs", "need")
        summary += f"; {join_names(ill)} {needs} something else: salt-run corosync.fleet"
    clusters = pluralize(len(rows), "cluster", "clusters")
    result: Result = "test" if test and done else "done"
    report: Report = {"orchestration": orchestration, "clusters": rows, "findings": []}
    texts = [f"orch.{orchestration} of {name}" for name in done]
    report["steps" if test else "done"] = [{"text": text, "ok": True} for text in texts]
    return report | {
        "summary": f"orch.{orchestration} for {len(rows)} {clusters}: {summary}",
        "result": "failed" if bad or ill else result,
        "retcode": exit_codes.FAILED if bad or ill else exit_codes.OK,
    }
