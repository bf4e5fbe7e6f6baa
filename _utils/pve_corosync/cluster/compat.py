"""Compatibility with earlier releases: their responses and stored data are converted as they are read.

Every published commit counts as a release: f11903f, 74b1a18, 2ead78c, cbbb383, 4a41133, 06d0202, d549978,
196f9fa, 00eaaa4f, 05c8d87c and 39979bbb. ``tests/compat`` records what they promised and stored. This is the
only module that matches the wording of their messages. Some compatibility code must live elsewhere:

- ``node.upgrade``: a process with old code in memory imports it by that name;
- ``node.systemd_timer``, ``corosync.go_back``, ``pve_firewall``: the commands of timers still armed;
- ``node.files``: the names of temporary files left by a killed process;
- ``history.journal``: the result ``withdrawn``, which a journal can still contain;
- ``adapters.salt_master``: a master that was set up for f11903f;
- arguments and functions that only earlier callers use: at the functions themselves.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Any

from pve_corosync import conf
from pve_corosync.cluster.boot_addresses import BACK, DYNAMIC, ELSEWHERE, LOST, Fate, make_fate
from pve_corosync.cluster.conf_copies import FILES
from pve_corosync.findings import CODES

#: a node reports this fact if its code accepts the argument ``facts`` of ``corosync.finish``, and the
#: argument ``after`` of a restart of pve-cluster. Both save separate calls: ``facts`` adds the node's facts
#: to the result, and ``after`` runs ``corosync.primary_gate`` before and after the restart.
COMBINES_CALLS = "combines_calls"
#: ``{Salt function: {optional argument: key}}``. A node's code accepts the argument if its facts have the
#: key.
OPTIONAL_ARGUMENTS = {
    "corosync.stage": {"back": "code"},
    "corosync.outcome": {"wait": "code"},
    "corosync.finish": {"reached": "reached", "facts": COMBINES_CALLS},
    "pve_node.names": {"force": "guards_moves"},
    "pve_node.restart_pve_cluster": {"force": "guards_moves"},
    "pve_node.data_network": dict.fromkeys(("networks", "primary", "force"), "guards_moves")
    | {"regained": "replaced_for"},
}
#: the ``code`` of a step's outcome if the deadline passed before the step had its effect.
TIMED_OUT = "timed-out"
#: the keys that every line of a run's journal has. A line with no other key is an action of a rebuild, as
#: releases up to 4a41133 record it.
JOURNAL_KEYS = {"event", "time", "at", "jid", "cluster"}
#: the error of a node during an upgrade (``node.upgrade``). Salt passes on only the text of an exception, so
#: the text is the code, in every release.
UPGRADE_ERROR = "an upgrade is under way here, try again in some seconds"
#: the beginning of the error of a node that another run has locked. This text serves as an error code, too.
BUSY_ERROR = "this node is being changed by run"


def is_upgrade_error(text: str) -> bool:
    """Return whether a node's error is due to an upgrade, even from a release without ``node.upgrade``."""
    return UPGRADE_ERROR in text or "No module named 'pve_corosync.node.upgrade'" in text


def is_busy_error(text: str) -> bool:
    return BUSY_ERROR in text


def is_signed_on_node(by: str) -> bool:
    """Return whether a layout record was written by a run on a node, and not by a run on the master.

    :param by: The record's field ``by``. Unlike the field ``console``, it also exists in release 0.5.0.
    """
    return by.startswith("corosync.apply on ")


def split_call(
    function: str, kwarg: dict[str, Any], names: Collection[str], reported: dict[str, Collection[str]]
) -> list[tuple[Collection[str], dict[str, Any]]]:
    """Split a call by node, so that each node gets only the arguments that its code accepts.

    :param reported: ``{node: keys of its facts}``.
    :returns: ``[(names, arguments)]``.
    """
    required = {name: key for name, key in OPTIONAL_ARGUMENTS.get(function, {}).items() if name in kwarg}
    groups: dict[frozenset[str], list[str]] = {}
    for name in names:
        unknown = {argument for argument, key in required.items() if key not in reported.get(name, [key])}
        groups.setdefault(frozenset(unknown), []).append(name)
    # A change that the operator must confirm needs its rollback timer. So the argument ``back`` is not
    # removed for nodes with older code: they refuse the call, instead of making the change without a timer.
    if not any(groups) or (kwarg.get("back") or {}).get("confirm"):
        return [(names, kwarg)]
    if function == "corosync.stage":
        # Either all nodes arm a rollback timer, or none does. At least one node's code does not accept
        # ``back``, so omit that argument for all nodes.
        return [(names, {name: value for name, value in kwarg.items() if name not in required})]
    return [
        (groups[unknown], {name: value for name, value in kwarg.items() if name not in unknown})
        for unknown in sorted(groups, key=len, reverse=True)
    ]


def convert_facts(answer: dict[str, Any]) -> dict[str, Any]:
    """Return a node's facts in the current form.

    Up to release 4a41133, a node does not report whether Corosync encrypts by default. That is derived from
    Corosync's version: it does after 3.1.10 (totem_get_crypto). Up to 39979bbb, ``disk_folder`` is missing,
    and is taken from the error text in ``disk``.
    """
    if answer.get("disk") and not answer.get("disk_folder"):
        answer = answer | {"disk_folder": answer["disk"].partition(":")[0]}
    corosync = answer.get("corosync")
    if not corosync or "encrypts" in corosync:
        return answer
    numbers = re.match(r"(\d+)\.(\d+)\.(\d+)", str(corosync.get("version")))
    encrypts = numbers is not None and tuple(map(int, numbers.groups())) > (3, 1, 10)
    return answer | {"corosync": corosync | {"encrypts": encrypts}}


def derive_fates(listed: dict[str, list[str]], own: dict[str, tuple[str, str]]) -> dict[str, Fate] | None:
    """Return what happens to each of a node's addresses at the next boot, or None if that is unknown.

    Up to release 05c8d87c, a node reports only the addresses in its interfaces file. If every address would
    count as lost by that list, the result is None.

    :param listed: ``{interface: addresses}`` of that file.
    :param own: ``{address: (interface, address with prefix)}`` of the addresses that the node has now.
    """
    fates = {}
    for address, (interface, _) in own.items():
        if any(address in addresses for addresses in listed.values()):
            fates[address] = make_fate(BACK)
        elif DYNAMIC in listed.get(interface, ()):
            fates[address] = make_fate(ELSEWHERE)
        else:
            fates[address] = make_fate(LOST, "absent")
    return fates if any(row["fate"] != LOST for row in fates.values()) else None


def restore_keys(nodes: Iterable[dict[str, Any]]) -> None:
    """Put the secret key back into all copies of corosync.conf, if an older node has reported the key.

    Current nodes replace a key in corosync.conf with a placeholder (``conf.secret``). Up to release 196f9fa,
    nodes do not know that placeholder, and would write it into their file.

    :param nodes: The nodes' facts, which are changed in place.
    """
    rows = []
    for node in nodes:
        rows += [node[kind] for kind in FILES if node.get(kind) and node[kind]["text"]]
    unredacted = [row["text"] for row in rows if not conf.is_hidden(row["text"])]
    for row in rows:
        row["text"] = conf.restore(row["text"], unredacted)


def convert_outcome(outcome: dict[str, Any]) -> dict[str, Any]:
    """Return a step's outcome in the current form.

    Up to release 39979bbb, an outcome has no ``code``, and only its error text shows a timeout.
    """
    if "code" not in outcome and (outcome.get("error") or "").startswith("not seen within"):
        return outcome | {"code": TIMED_OUT}
    return outcome


def convert_journal(lines: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the lines of a journal in the current form.

    In releases up to commit 4a41133, a rebuild records only the text of each action, and a successful run
    only the codes of its findings. Each action then counts as successful, and each code gets its title as
    text. The release f11903f records no findings, and no state before the first step. That state is derived
    from the recorded partitions.
    """
    converted = []
    regained = any("quorate" in (line.get("seconds") or ()) for line in lines if line["event"] == "ended")
    for previous, line in zip([lines[0], *lines], lines):
        derived: dict[str, Any] = {}
        if not set(line) - JOURNAL_KEYS:
            derived = {"text": line["event"], "ok": True, "seconds": line["at"] - previous["at"]}
        elif "partitions" in line and "state" not in line:
            derived = {"state": _derive_state(line["partitions"], regained)}
        elif line["event"] == "ended" and not line.get("findings"):
            rows = [CODES[code] for code in dict.fromkeys(line.get("codes") or ()) if code in CODES]
            derived = {"findings": [{"severity": row["severity"], "text": row["title"]} for row in rows]}
        converted.append(line | derived)
    return converted


def _derive_state(partitions: list[list[str]], regained: bool) -> list[dict[str, Any]]:
    """Return a row for each node with its state before the first step, for a journal that lacks these.

    If the run restored quorum (``regained``), the nodes of each partition without a majority get ``quorate``
    and ``writable`` as False. Every other row has only the key ``node``.
    """
    count = sum(map(len, partitions))
    state = []
    for partition in partitions:
        known = {"quorate": False, "writable": False} if regained and 2 * len(partition) <= count else {}
        state += [{"node": node, **known} for node in partition]
    return state
