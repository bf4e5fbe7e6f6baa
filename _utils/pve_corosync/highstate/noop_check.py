"""Highstate's fast path: proving from this node's facts alone that there is nothing to do.

:mod:`.noop_proof` has the proof. This module gathers its input, and stores the *note* that the proof relies
on. The note has this node's corosync.conf digest, membership and similar facts, from the last time that a
check of all nodes found nothing to do.
"""

from __future__ import annotations

import logging
from typing import Any

from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.node import Node
from pve_corosync.highstate import noop_proof
from pve_corosync.highstate.enforced_layout import check_record, select_enforced_layout
from pve_corosync.masterless.minion import LocalMinion
from pve_corosync.messages import format_message
from pve_corosync.node import files, stored_records
from pve_corosync.pillar import last_good, reader

log = logging.getLogger(__name__)

#: the file with this node's state at the last check of all nodes that found nothing to do.
NOTE_FILE = f"{files.STATE_DIR}/proof.json"


def check_noop(minion: LocalMinion, layout: str | None, hold: bool, home: bool) -> dict:
    """Check from this node's facts whether a layout is active and nothing needs to change.

    The result's ``unproved`` lists why that cannot be proved, and is empty if it is. ``note`` is the input
    for :func:`save_note`. See ``corosync.proved`` for the other keys.

    :param hold: Without ``layout``, expect the layout of the last failover, if there was one.
    :param home: With ``hold``, expect the pillar's layout, unless a planned failover is still in effect.
    """
    facts = minion.functions["corosync.facts"]()
    note = stored_records.read(files.path(NOTE_FILE), noop_proof.NOTE_SCHEMA)
    version = Node("", facts).runtime.get("version")
    result: dict[str, Any] = {"version": version, "note": noop_proof.build_note(facts), "away": None}
    try:
        pillar, warnings = minion.load_pillar()
        if problems := last_good.list_validation_errors(warnings):
            raise reader.LayoutError(problems)
        request = minion.build_request(pillar, facts["node"], layout)
        if hold:
            local_view = Cluster({request.node_name: Node(request.node_name, facts)})
            if unreadable := check_record(request, local_view, home):
                return result | {"unproved": [item["text"] for item in unreadable]}
            request, result["away"] = select_enforced_layout(request, local_view, home, takes_edits=True)
            if not result["away"] and pinned_layout.is_record_outdated(request.config, local_view, layout):
                return result | {"unproved": [format_message("unproved-layout")]}
        if request.skip:
            return result | {"unproved": [format_message("unproved-skip", nodes=request.skip)]}
        return result | {"unproved": noop_proof.list_unproved(facts, request.layout, request.node_name, note)}
    except (RunError, reader.LayoutError) as exc:
        return result | {"unproved": [str(exc)]}


def save_note(note: dict) -> None:
    """Store this node's corosync.conf digest, membership and similar facts, for :func:`check_noop`.

    Call this after ``corosync.apply`` has checked all nodes and found nothing to do. While these facts stay
    the same, later highstates can omit that check.
    """
    try:
        files.write_json(files.path(NOTE_FILE), note)
    except OSError as exc:
        # Only log the failure. The note is just a shortcut: without it, the next highstate checks all nodes
        # again.
        log.warning("%s: %s", NOTE_FILE, exc)
