"""The state of one node's Ceph daemons, and whether they may stop (measured on Ceph 18.2.7).

Ceph's answers can be outdated. ``osd ok-to-stop`` uses the manager's statistics, which lag seconds behind the
OSD map, and it hangs without a manager. ``mon ok-to-stop`` counts a stopped monitor until the next election,
so each monitor of the quorum is also asked directly. For metadata servers, see Ceph's MDSMonitor.cc.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import datetime
from typing import Any

from pve_corosync.tools.corosync import OutputError

#: a function that takes ``{name: arguments}``, runs these ``ceph`` commands in parallel, and returns
#: ``{name: result}``. Each result has ``rc``, ``out`` and ``complaint``.
RunAll = Callable[[dict[str, list[str]]], dict[str, Any]]
#: the exit codes by which ``ok-to-stop`` says no: EBUSY, or EAGAIN while a new manager has no statistics.
REFUSALS = (16, 11)


def survey_daemons(node: str, run_all: RunAll, now: float) -> dict[str, Any]:
    """Return the state of a node's daemons, in the form of ``members.ceph.SURVEY_SCHEMA``.

    :raises OutputError: Ceph gave no answer, or one that is not understood.
    """
    maps = run_all({"hosts": ["node", "ls"], "osds": ["osd", "dump"], "monitors": ["mon", "stat"]})
    for result in maps.values():
        if result.rc != 0:
            raise OutputError("ceph", result.complaint, "the command failed")
    try:
        hosts, dump, stat = (json.loads(maps[name].out) for name in ("hosts", "osds", "monitors"))
        ids = _list_daemons(hosts, "osd", node)
        monitors = _list_daemons(hosts, "mon", node)
        # `ceph node ls` lists only the metadata servers that are in Ceph's map of the file systems, so all of
        # them count as up below.
        metadata_servers = _list_daemons(hosts, "mds", node)
        quorum = [row["name"] for row in stat["quorum"]]
        osds = {f"osd.{row['osd']}": row for row in dump["osds"] if row["osd"] in ids}
        up = [name for name, row in osds.items() if row["up"]]
        noout = [name for name, row in osds.items() if "noout" in row["state"]]
        changed = now
        if osds:
            changed = datetime.strptime(dump["last_up_change"], "%Y-%m-%dT%H:%M:%S.%f%z").timestamp()
    except (ValueError, KeyError, TypeError) as exc:
        raise OutputError("ceph", str(exc), "its answer is not understood") from None
    daemons = {"osd": list(osds), "mon": monitors, "mds": metadata_servers}
    questions = {kind: [kind, "ok-to-stop", *names] for kind, names in daemons.items() if names}
    if monitors:
        questions |= {f"mon.{name}": ["tell", f"mon.{name}", "version"] for name in quorum}
    results = run_all(questions)
    up += [f"mon.{name}" for name in monitors if name in quorum]
    up += [f"mds.{name}" for name in metadata_servers]
    verdicts = {kind: results[kind] for kind in daemons if kind in results}
    unanswered = [f"{kind} ok-to-stop: {row.complaint}" for kind, row in verdicts.items() if _has_failed(row)]
    return {
        "osds": list(osds),
        "noout": noout,
        "up": up,
        "refusals": [row.complaint for row in verdicts.values() if row.rc in REFUSALS],
        "unanswered": unanswered,
        "lagging": [name for name, row in results.items() if name not in verdicts and row.rc != 0],
        "steady_s": now - changed if osds else None,
    }


def list_noout(dump: str) -> list[str]:
    """Return the OSDs that have the flag ``noout`` in the output of ``ceph osd dump``.

    :raises OutputError: the output has an unexpected format.
    """
    try:
        return [f"osd.{row['osd']}" for row in json.loads(dump)["osds"] if "noout" in row["state"]]
    except (ValueError, KeyError, TypeError) as exc:
        raise OutputError("ceph", str(exc), "its answer is not understood") from None


def _has_failed(result: Any) -> bool:
    return result.rc not in (0, *REFUSALS)


def _list_daemons(hosts: dict[str, Any], kind: str, node: str) -> list:
    """Return a node's daemons of one kind, from the output of ``ceph node ls``.

    The daemons are matched by their host name, which does not depend on the CRUSH map.
    """
    by_host = hosts.get(kind, {})
    return [name for host, names in by_host.items() if host.partition(".")[0] == node for name in names]
