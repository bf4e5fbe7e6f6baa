"""Ceph on this node: its state, and the flag ``noout`` on its OSDs during a reboot."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Sequence
from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.node import files, stored_records, subprocesses
from pve_corosync.tools import ceph
from pve_corosync.tools.corosync import OutputError

CONF = "/etc/pve/ceph.conf"
#: the file that lists the OSDs on which a run has set ``noout``.
UNDO = f"{files.STATE_DIR}/undo-ceph.json"
#: seconds for one command; an election of the monitors delays the answer by about five.
TIMEOUT_S = 12.0
RECHECK_S = 900
RECHECK_TIMEOUT_S = 2.0


def survey() -> dict[str, Any]:
    """Return the state of this node's Ceph daemons."""

    def run_all(commands: dict[str, list[str]]) -> dict[str, subprocesses.Result]:
        return subprocesses.run_all({key: _build_command(args) for key, args in commands.items()}, TIMEOUT_S)

    return ceph.survey_daemons(files.host(), run_all, time.time())


def read_undo_record() -> list[str]:
    """Return the OSDs from which ``noout`` still has to be removed."""
    # An unreadable file must not keep the node from reporting its facts.
    note = stored_records.try_read(files.path(UNDO), {"noout!": [response_schemas.text]})
    return note["noout"] if note else []


def drop_removed_flags() -> None:
    """Remove from the undo record the OSDs that no longer have ``noout``.

    If such an OSD gets the flag again, the operator has set it, and no run may remove it.

    Ceph may not answer in an outage. So the query has a short timeout, and is made at the earliest
    :data:`RECHECK_S` after the last query or change of the record. That delay also protects the new record of
    a run that has not set the flag yet.
    """
    path = files.path(UNDO)
    if not (osds := read_undo_record()) or 0 <= time.time() - files.changed(path) < RECHECK_S:
        return
    with contextlib.suppress(OSError, files.Failed, OutputError):
        os.utime(path)
        flagged = ceph.list_noout(subprocesses.output(_build_command(["osd", "dump"]), RECHECK_TIMEOUT_S))
        if remaining := [name for name in osds if name in flagged]:
            files.write_json(path, {"noout": remaining})
        else:
            files.remove(path)


def set_noout(osds: Sequence[str]) -> None:
    """Set ``noout`` on OSDs. They are recorded first, in case the run is killed between the two actions."""
    files.write_json(files.path(UNDO), {"noout": sorted({*read_undo_record(), *osds})})
    subprocesses.output(_build_command(["osd", "set-group", "noout", *osds]), TIMEOUT_S)


def unset_noout() -> None:
    """Remove ``noout`` from the OSDs on which a run has set it, and from no others."""
    if osds := read_undo_record():
        subprocesses.output(_build_command(["osd", "unset-group", "noout", *osds]), TIMEOUT_S)
    files.remove(files.path(UNDO))


def _build_command(args: Sequence[str]) -> list[str]:
    return ["ceph", "--conf", files.path(CONF), *args, "--format", "json"]
