"""Rules about the copies of corosync.conf: do they parse, in both grammars, and do they say the same.

A fault in the text that edits start from is an error, since edits keep its bytes; in any other copy it is a
warning, since the plan overwrites it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync import commands, conf
from pve_corosync.cluster import conf_copies
from pve_corosync.cluster.cluster import MAX_VERSION, Cluster
from pve_corosync.cluster.conf_copies import Text
from pve_corosync.cluster.networks import reach
from pve_corosync.conf.links import UNUSED
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options

# One plan raises the version by a handful of steps; strtoull ends at 2^64-1.
HIGHEST_VERSION = MAX_VERSION - 64


def of_copy(cluster: Cluster, copy: Text, code: str, case: str = "", **more: Any) -> Finding:
    """Return a finding on a copy; the rest is as for :func:`found`."""
    words = {"where": place(cluster, copy), "in_file": in_file(cluster)} | more.pop("words", {})
    return found(code, case, words=words, places=copy.places, **more)


def fault(cluster: Cluster, copy: Text, code: str, case: str = "", **more: Any) -> Finding:
    """Return a finding on a copy that no run corrects if edits start from it; the rest is as for
    :func:`found`."""
    known = {"severity": "error" if copy is cluster.base else "warning", "remedy": replaced(cluster, copy)}
    return of_copy(cluster, copy, code, case, **known | more)


def place(cluster: Cluster, copy: Text | None = None) -> str:
    """Return where a copy lies, default the one that edits start from."""
    copy = copy or cluster.base
    return "corosync.conf" if len(cluster.texts) == 1 or not copy else copy.where()


def in_file(cluster: Cluster) -> str:
    """Return where corosync.conf is changed by hand: in ``/etc/pve``, or in each local file where that is
    read-only."""
    writable = any(node.writable for node in cluster.members.values())
    version = cluster.last_used_version + 1
    return format_message("in-cluster-file" if writable else "in-local-files", version=version)


def replaced(cluster: Cluster, copy: Text) -> str:
    """Return the remedy for a copy that the plan replaces; none for the one that edits start from."""
    return format_message("replaced") if cluster.base and copy is not cluster.base else ""


def parsable(cluster: Cluster) -> Iterator[Finding]:
    """Each copy parses; one of them at least is there."""
    for text in cluster.texts:
        if not text.view:
            problems = conf_copies.read(text.text)[1]
            local = any(which == "local" for _, which in text.places)
            path = "/etc/corosync/corosync.conf" if local else "/etc/pve/corosync.conf"
            words = {"path": path, "rows": map(_problem, problems)}
            remedy = replaced(cluster, text)
            yield of_copy(cluster, text, "conf-unparsable", remedy=remedy, words=words, problems=problems)
    if cluster.base is None and cluster.nodes:  # silence says nothing about a file
        silent = [node for node in cluster.silent if node not in cluster.skip]
        fresh = all(node.fresh for node in cluster.nodes.values())
        case = "silent" if silent else "fresh" if fresh else ""
        yield found("conf-none", case, nodes=list(cluster.nodes), silent=silent)


def there(cluster: Cluster) -> Iterator[Finding]:
    """Each node has its local file, and the cluster file where /etc/pve is mounted; an empty one is none."""
    for name, node in cluster.nodes.items():
        if node.text("local") is None:
            yield found("local-file-missing", node=name, words={"lacking": node.lacking("local")})
        if node.text("cluster_file") is not None or not node.mounted:
            continue
        lacking = node.lacking("cluster_file")
        if lacking == "empty" or node.in_cluster:
            yield found("cluster-file-missing", severity="warning", node=name, words={"lacking": lacking})
        else:
            yield found("cluster-file-missing", "in-no-cluster", node=name)


def grammars(cluster: Cluster) -> Iterator[Finding]:
    """Both readers, corosync and PVE, read each copy, and read the same.

    An error is only what would remain in the goal's file: links, interface blocks, version are rewritten.
    A line that only PVE misreads stops no run in an outage.
    """
    remaining = set()
    if cluster.base and cluster.wanted_file:
        lines = {_shape(item): item["line"] for item in cluster.view.lint}
        aimed = conf.lint(cluster.wanted_file.text)
        remaining = {_shape(item) for item in aimed}
        for item in conf.first_few(aimed):
            item = item | {"line": lines.get(_shape(item))}  # the line in the copy, not in the goal's file
            pve = item["reader"] == "PVE"  # corosync runs the file as it is
            severity = "warning" if pve and reach.view_networks(cluster).is_outage else "error"
            yield _grammar(
                cluster, cluster.base, "pve" if pve else "", item, forceable=pve, severity=severity
            )
    for text in cluster.parsed:
        lint = [i for i in text.view.lint if text is not cluster.base or _shape(i) not in remaining]
        for item in conf.first_few(lint):
            yield _grammar(cluster, text, "rewritten", item, severity="warning")


def _grammar(cluster: Cluster, copy: Text, case: str, item: dict, **more: Any) -> Finding:
    return of_copy(cluster, copy, "conf-grammar", case, words={"problem": _problem(item)}, **more, **item)


def _shape(item: dict) -> tuple:
    """The same problem in two texts: its numbers (lines, versions) differ, its words do not."""
    return item["reader"], re.sub(r"[0-9]+", "N", item["text"])


def transport(cluster: Cluster) -> Iterator[Finding]:
    """The transport is knet."""
    for text in cluster.parsed:
        value = text.view.totem.get("transport", "knet")
        if value != "knet":
            yield fault(cluster, text, "transport-not-knet", value=value)


def cluster_name(cluster: Cluster) -> Iterator[Finding]:
    """Every copy and every runtime carries the name of the pillar.

    In a file that is replaced, the name matters only if none of its nodes is known to belong here.
    """
    wanted = cluster.layout.cluster_name
    runtimes = {name: node.cluster_name for name, node in cluster.nodes.items() if node.runs}
    for node, name in runtimes.items():
        if name != wanted:
            where = format_message("daemon-of", node=node)
            yield found("cluster-other", where=where, value=name, wanted=wanted, node=node)
    for text in cluster.parsed:
        name = text.view.cluster_name
        if name == wanted:
            continue
        data: dict[str, Any] = {"where": place(cluster, text), "value": name, "wanted": wanted}
        data["places"] = text.places
        known = name is None or any(runtimes.get(node) == wanted for node, _ in text.places)
        if known and text is not cluster.base:
            command = commands.command("apply", cluster.layout.name)
            yield found("cluster-other", "replaced", severity="warning", command=command, **data)
        else:
            yield found("cluster-other", **data)


def nodelist(cluster: Cluster) -> Iterator[Finding]:
    """Each node of the nodelist has a name and IP addresses of its own."""
    for text in cluster.parsed:
        rows = text.view.nodes
        seen: dict[str, str] = {}
        names = [row["name"] for row in rows if row["name"]]
        for name in sorted({name for name in names if names.count(name) > 1}):
            words = {"ids": [row["nodeid"] for row in rows if row["name"] == name]}
            yield fault(cluster, text, "name-duplicate", words=words, node=name)
        for position, row in enumerate(rows):
            who = row["name"] or f"node {position + 1}"
            if not row["name"]:
                yield fault(cluster, text, "name-missing", words={"who": who}, position=position)
            for number, address in row["addresses"].items():
                if ip.parse(address) is None:
                    case = "link-local" if ip.zoned(address) else ""
                    yield of_copy(cluster, text, "ring-host-name", case, node=who, link=number, value=address)
                first = seen.setdefault(ip.canonical(address), who)
                if first != who:
                    yield of_copy(cluster, text, "ring-duplicate", value=address, nodes=[first, who])


def interfaces(cluster: Cluster) -> Iterator[Finding]:
    """Interface blocks hold no leftovers of older transports and no value out of range."""
    for text in cluster.parsed:
        for number, block in sorted(text.view.interfaces.items()):
            left = [key for key in (*UNUSED, "ringnumber") if key in block]
            if left:
                yield of_copy(cluster, text, "interface-leftover", link=number, keys=left)
            for name, value in link_options.from_conf(block).items():
                if not link_options.in_range(name, value):
                    data: dict[str, Any] = {"link": number, "key": name, "value": value}
                    words = {"allowed": link_options.allowed(name)}
                    yield of_copy(
                        cluster, text, "conf-value", "interface", severity="warning", words=words, **data
                    )


def version_number(cluster: Cluster) -> Iterator[Finding]:
    """The version is a plain number, the same for corosync and for pmxcfs."""
    for text in cluster.parsed:
        raw = text.view.version_text
        number = text.view.version
        fooled = conf.pmxcfs_version(text.text)
        if raw is None or not re.fullmatch(r"[0-9]+", raw):
            yield of_copy(cluster, text, "version-not-number", "missing" if raw is None else "", value=raw)
        elif number != fooled:
            yield fault(cluster, text, "version-fooled", corosync=number, pmxcfs=fooled)


def version_room(cluster: Cluster) -> Iterator[Finding]:
    """The version can be raised above every copy."""
    if cluster.highest > HIGHEST_VERSION:
        yield found("version-exhausted", value=cluster.highest, words={"highest": HIGHEST_VERSION})


def same(cluster: Cluster) -> Iterator[Finding]:
    """All copies hold the same bytes."""
    by_version: dict[int, list[str]] = {}
    for text in cluster.parsed:
        by_version.setdefault(text.version, []).append(text.where())
    rows = sorted(by_version.items())
    for version, places in rows:
        if len(places) > 1 and version:
            yield found("copies-clash", version=version, words={"places": places})
    if len(rows) > 1:
        which = [f"{version}: {'; '.join(places)}" for version, places in rows]
        yield found("copies-differ", versions=sorted(by_version), words={"which": which})


def dropped(cluster: Cluster) -> Iterator[Finding]:
    """What a copy besides the base says outside the links goes nowhere, and that is reported."""
    if (base := cluster.base) is None:
        return
    for text in cluster.parsed:
        if text is base or text.version < base.version:
            continue
        if differs := conf_copies.difference(text.text, base.text):
            holders = [cluster.node(name) for name, kind in text.places if kind == "local"]
            # quorum may rest on such a file, and then no run comes before the edit of the cluster file
            is_running = any(node.writable and node.runs and node.runs_its_file() for node in holders)
            case = "running" if is_running else ""
            yield of_copy(cluster, text, "copy-dropped", case, version=text.version, differs=differs)


def running(cluster: Cluster) -> Iterator[Finding]:
    """The runtime of each node has what its local file says."""
    for name, node in cluster.nodes.items():
        if not (node.conf and node.runs):
            continue
        if node.version != node.conf.version:
            yield found("runtime-version", node=name, runtime=node.version, file=node.conf.version)
        if node.running == node.configured:
            continue
        rows = {row["name"]: row["addresses"] for row in node.conf.nodes}
        left = sorted(set(node.nodelist) - set(rows))
        if left:
            yield found("runtime-not-file", "left", node=name, left=left)
        if not all(rows):
            continue  # `nodelist` reports a node without a name
        for other, addresses in rows.items():
            have = {n: links[other] for n, links in sorted(node.running.items()) if other in links}
            want = {n: ip.canonical(a) for n, a in addresses.items()}
            if have != want:
                words = {"have": _addresses(have), "want": _addresses(want)}
                yield found("runtime-not-file", node=name, of=other, runtime=have, file=want, words=words)


def _problem(item: dict) -> str:
    line = item.get("line")
    reader = item.get("reader")
    return (f"line {line}: " if line else "") + item["text"] + (f" ({reader})" if reader else "")


def _addresses(addresses: dict[int, str]) -> list[str]:
    rows = [
        format_message("on-link", address=address, link=number)
        for number, address in sorted(addresses.items())
    ]
    return rows or [format_message("no-address")]


RULES = (
    parsable,
    there,
    grammars,
    transport,
    cluster_name,
    nodelist,
    interfaces,
    version_number,
    version_room,
    same,
    dropped,
    running,
)
