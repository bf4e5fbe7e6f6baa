"""What the nodes' answers make of a cluster: who answers, with which code and pillar, what is in force. Pure.

A minion keeps its pillar until it is refreshed, and goes by it in all that it does by itself: highstate,
beacon, a change without a master. The master compiles the pillar of one node only, since that costs it up to
a second each; so every node tells the digest of what it has.
"""

from __future__ import annotations

import hashlib
import itertools
import json
import time
from collections.abc import Collection, Iterable
from typing import Any

from pve_corosync.addresses import canonical
from pve_corosync.cluster import compat, reach
from pve_corosync.cluster.answers import FACTS, checked
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import FIRST_UPGRADE, LACKS_CODE, SLOW, UNDER_WAY, Node
from pve_corosync.cluster.usage import find_usage
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import schema
from pve_corosync.texts import clean


def answer_error(answer: dict[str, Any]) -> str:
    """Return the error that a minion's answer carries, without control characters; "" if it is a good one.

    :param answer: ``{"return", "retcode", "success"}`` of a job's return event.
    """
    value = answer.get("return")
    if isinstance(value, dict) and answer.get("success", True) and not answer.get("retcode"):
        return ""
    if isinstance(value, dict):
        return clean(str(value.get("error") or ""))
    text = clean(str(value)).strip() or format_message("answer")
    if LACKS_CODE in text or "not found" in text.splitlines()[0]:
        return format_message("answer/no-code", error=text)
    if UNDER_WAY in text or FIRST_UPGRADE in text:
        return UNDER_WAY
    if "returned False" in text and "pve_corosync" in text:  # its process has files of two releases
        return format_message("answer/two-releases", error=text)
    if text.startswith("Passed invalid arguments"):  # a TypeError; salt/minion.py appends the docstring
        return text.splitlines()[0]
    return text


def observe(
    minions: dict[str, str],
    answers: dict[str, dict],
    accepted: Collection[str] | None = None,
    code: dict[str, Any] | None = None,
    skip: Collection[str] = (),
) -> tuple[Cluster, list[Finding]]:
    """Return the cluster that answered, and findings on the answers themselves.

    :param minions: ``{node: minion id}``, all nodes of the cluster.
    :param answers: ``{minion id: return event}`` of ``corosync.facts``.
    :param accepted: minion ids with an accepted key; None if that is not known.
    :param code: the digest of this project's code here, ``{"core", "modules"}`` as ``node.files.code``
        returns it; a part that is None is not compared.
    :param skip: nodes that the work goes on without.
    """
    nodes = dict[str, Node]()
    silent = []
    findings = []
    refusals = {}
    for name, minion in minions.items():
        who: dict[str, Any] = {"node": name, "minion": minion}
        if accepted is not None and minion not in accepted:
            findings.append(found("key-missing", severity="warning", **who))
        if (answer := answers.get(minion)) is None:
            silent.append(name)
            continue
        facts = None
        error = answer_error(answer)
        if not error:
            facts, error = checked(answer.get("return"), FACTS)
        if facts is None:
            silent.append(name)
            refusals[name] = last_line(error)
            case = "upgrade" if error == UNDER_WAY else "no-code" if LACKS_CODE in error else ""
            case = "slow" if SLOW in error else case
            words = {"why": refusals[name]}
            findings.append(found("node-error", case, severity="warning", words=words, **who, error=error))
            continue
        nodes[name] = Node(name, facts)
        if (called := nodes[name].called) not in ("", name):
            case = "known" if called in minions else ""
            findings.append(found("node-misnamed", case, **who, seen=called))
    compat.put_keys_back(node.facts for node in nodes.values())
    if code:
        findings += check_code(minions, nodes, code, skip)
    return Cluster(nodes, tuple(sorted(silent)), refusals), findings


def reference_layout(names: list[str], wanted: str) -> str:
    """Return the layout that findings go by: the wanted one if it is in force, or none is; else the first."""
    return names[0] if names and wanted not in names else wanted


def sick(state: list[dict], skip: Collection[str] = ()) -> bool:
    """Tell by :func:`state_now` whether a node does not answer, has no quorum, or no writable /etc/pve."""
    rows = [row for row in state if row["node"] not in skip]
    return not all(row["answers"] and row["quorate"] and row["writable"] for row in rows)


def quorum_is_back(before: Cluster, now: Cluster) -> bool:
    """Tell whether a node had no quorum before, and all that answer have it now."""
    lost = any(node.lost_quorum for node in before.answered.values())
    return lost and bool(now.answered) and all(node.quorate for node in now.answered.values())


def choose_writer(candidates: Iterable[str], cluster: Cluster, since: Iterable[dict] = ()) -> str:
    """Return the node that writes the cluster file: the first that was last seen with a writable /etc/pve,
    else with quorum.

    :param candidates: node names in the order of preference.
    :param since: ``{node: outcome}`` of each step since, in their order.
    """
    last: dict[str, dict] = {}
    for name, node in cluster.answered.items():
        last[name] = {"writable": node.writable, "quorate": node.quorate}
    for outcomes in since:
        last |= {name: outcome.get("seen") or {} for name, outcome in outcomes.items()}

    def rank(name: str) -> int:
        seen = last.get(name, {})
        return 2 if seen.get("writable") else 1 if seen.get("quorate") else 0

    return max(candidates, key=rank)


def dead_runs(cluster: Cluster, over: Collection[str]) -> tuple[Cluster, dict[str, str], list[Finding]]:
    """Return the cluster without the locks of dead runs, ``{node: run}`` of those, and a finding on each run.

    :param over: names of runs that are no longer alive.
    """
    nodes = cluster.answered
    findings = []
    held = {name: str(txn) for name, node in nodes.items() if (txn := node.busy.get("txn")) in over}
    for txn in sorted(set(held.values())):
        where = sorted(name for name in held if held[name] == txn)
        findings.append(found("run-dead", txn=txn, words={"nodes": where}))
    return cluster.with_nodes(*(nodes[name].with_facts(busy=None) for name in held)), held, findings


def under_way(text: str) -> Finding:
    """Return the finding on a lock that another run holds.

    :param text: what that run wrote into the lock file: ``{"jid", "pid", "start"}`` as JSON.
    """
    try:
        held = json.loads(text)
        data = {"jid": str(held["jid"]), "pid": held["pid"], "start": held["start"]}
        since = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(held["start"]))
    except (ValueError, KeyError, TypeError):
        return found("run-under-way", "just-begun")
    return found("run-under-way", words={"since": since}, **data)


def last_line(text: object) -> str:
    """Return the last line of an error that says something, without control characters; of a traceback that
    is its message.
    """
    lines = [line.strip() for line in clean(str(text)).splitlines() if line.strip()]
    return lines[-1] if lines else format_message("answer/no-text")


def state_now(cluster: Cluster) -> list[dict]:
    """Return one row a node that says what the cluster is in now; None is what could not be read."""
    refusals = cluster.refusals
    rows = []
    for name in sorted([*cluster.answered, *cluster.without_facts]):
        node = cluster.node(name)
        row = {
            "node": name,
            "answers": name in cluster.answered,
            "corosync": node.corosync.get("state"),
            "quorate": node.quorum.get("quorate"),
            "total": node.quorum.get("total"),
            "expected": node.quorum.get("expected"),
            "runtime": node.runtime.get("version"),
            "reload": node.runtime.get("reload_status"),
            "writable": node.pmxcfs.get("writable"),
            "ha": node.ha.get("armed"),
            "local": node.copies["local"].version,
            "cluster_file": node.copies["cluster_file"].version,
        }
        rows.append(row | ({"error": refusals[name]} if name in refusals else {}))
    return rows


def matrix(cluster: Cluster) -> dict[str, dict[str, dict[int, str]] | None]:
    """Return the links between every two nodes, as each end sees them.

    :returns: ``{from: {to: {link: "connected" | "down" | "disabled"}}}``; a silent node has None.
    """
    names = sorted({*cluster.answered, *cluster.without_facts})
    return {name: cluster.node(name).states for name in names}


def networks(cluster: Cluster) -> dict[str, dict[str, str]]:
    """Return ``{node: {network: state}}`` of the nodes that answer and the pillar's networks.

    The state is ``up`` or ``DOWN`` if links use the network, ``ready`` if they could, ``NO ADDRESS`` if the
    node lacks its own there, ``?`` if it did not report its addresses, ``-`` if the pillar has none.
    Without a link it is ``DOWN`` if its pings reach no other node, ``NO PORT`` on a bridge without one.

    :param cluster: seen from a layout.
    """
    usage = find_usage(cluster) if any(node.pings for node in cluster.members.values()) else {}
    states: dict[str, dict[str, str]] = {name: {} for name in cluster.members}
    for name, node in cluster.members.items():
        for network, addresses in cluster.layout.networks.items():
            address = canonical(addresses.get(name, ""))
            numbers = {number for number, rows in node.running.items() if rows.get(name) == address}
            if numbers:
                peers = filter(cluster.may_run, node.links)
                down = any(node.seen(*link) is False for link in itertools.product(peers, numbers))
                state = "DOWN" if down else "up"
            elif not address:
                state = "-"
            elif name in reach.find_portless(cluster, network):
                state = "NO PORT"
            elif usage and not node.lacks(address) and reach.is_cut_off(cluster, usage[network], name):
                state = "DOWN"
            elif node.own:
                state = "NO ADDRESS" if node.lacks(address) else "ready"
            else:
                state = "?"
            states[name][network] = state
    return states


#: of the digest of a pillar.
DIGITS = 12


def check_code(
    minions: dict[str, str], nodes: dict[str, Node], code: dict[str, str | None], skip: Collection[str] = ()
) -> list[Finding]:
    """Return the findings on code that differs from the master's; :func:`observe` explains the arguments."""
    theirs = {name: node.code for name, node in nodes.items() if name not in skip}
    other = [name for name, digest in theirs.items() if any(digest.get(k) != v for k, v in code.items() if v)]
    here = _word(code)
    there = {name: _word(theirs[name]) for name in other}
    # without quorum a failover cannot wait for a sync; each release works with the others (tests/compat)
    severity = "warning" if all(node.lost_quorum for node in nodes.values()) else None
    if len(other) == len(theirs) > 1 and len(set(there.values())) == 1 and theirs[other[0]]:
        ids = ",".join(minions[name] for name in other)
        words = {"master": here, "theirs": there[other[0]], "minions": ids}
        return [found("code-differs", "master", severity=severity, words=words, nodes=other)]
    findings = []
    for name in other:
        words = {"master": here, "theirs": there[name], "minion": minions[name]}
        data: dict[str, Any] = {"node": name, "code": theirs[name], "here": code}
        findings.append(found("code-differs", severity=severity, words=words, **data))
    return findings


def _word(code: dict) -> str:
    return "/".join(str(value) for value in code.values() if value) or format_message("answer/old-code")


def digest(pillar: object) -> str:
    """Return a digest of the pillar key `corosync`, "" where there is none.

    :param pillar: its value; the order of keys, and what a transport makes of its types (JSON has no keys but
        texts), do not count.
    """
    if pillar is None:
        return ""
    text = repr(_ordered(schema.plain(pillar)))
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:DIGITS]


def check_pillar(
    minions: dict[str, str], nodes: dict[str, Node], pillar: object, skip: Collection[str] = ()
) -> list[Finding]:
    """Return the finding on nodes that have another pillar; a node that does not tell it is not compared.

    A warning: a run goes by the master's pillar alone.

    :param pillar: the key `corosync` that the master works with. :param nodes: as for :func:`check_code`.
    """
    here = digest(pillar)
    theirs = {name: node.pillar for name, node in nodes.items() if name not in skip}
    other = [name for name, have in theirs.items() if have not in (None, here)]
    if not other:
        return []
    target = f"{'-L ' if len(other) > 1 else ''}{','.join(minions[name] for name in other)}"
    words = {"target": target, "minion": minions[other[0]]}
    case = "" if any(theirs[name] for name in other) else "none"
    return [found("pillar-differs", case, words=words, nodes=other)]


def _ordered(value: object) -> object:
    if isinstance(value, dict):
        return sorted(((str(key), _ordered(item)) for key, item in value.items()), key=lambda row: row[0])
    return [_ordered(item) for item in value] if isinstance(value, list) else value
