"""Which cluster an operator means, found among a master's minions with as few pillars compiled as that takes.

A pillar costs the master between 0.06 s and more than a second, and a fleet has hundreds. So an index on disk
says where to look first, and one pillar of the cluster proves it right. The index is a hint and is never
believed: where it is wrong, or does not know the cluster, all pillars are looked at, and it is corrected.

While a pillar is broken, the last good copy stands in: the master's, or a node's newer one. A second file has
the members of each cluster, from the last pillar that compiled here, so that no other minion can supply it.
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
import shlex
import urllib.parse
from collections.abc import Iterable
from typing import Any

from pve_corosync.adapters import kept_pillar
from pve_corosync.adapters.master import Master
from pve_corosync.api.errors import RunError
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.node import files
from pve_corosync.pillar import last_good, reader
from pve_corosync.pillar.config import find_misplaced_keys, parse_pillar
from pve_corosync.pillar.reported_copies import ReportedCopies

log = logging.getLogger(__name__)

FILE = "index.json"
FLEET = "fleet.json"
ENVIRONMENTS = "environments.json"
MEMBERS = "members.json"
FORMAT = 1
#: file: the key of what is kept in it.
KEYS = {FILE: "minions", FLEET: "clusters", ENVIRONMENTS: "minions", MEMBERS: "clusters"}
#: a folder's name may have 255 bytes; a longer one ends in a digest.
NAME_MAX = 200


def read(state_dir: str) -> dict[str, str | None]:
    """Return ``{minion: cluster's name, or None for a minion of no cluster}``, as the index has it."""
    minions = get(state_dir, FILE)
    return minions if all(name is None or isinstance(name, str) for name in minions.values()) else {}


def find_recorded_cluster(state_dir: str, minion: str) -> str | None:
    """Return the cluster of which a minion was a node when that cluster's pillar last compiled."""
    name = read(state_dir).get(minion)
    members = get(state_dir, MEMBERS).get(name)
    return name if isinstance(members, list) and minion in members else None


def find_former_cluster(state_dir: str, minion: str) -> str | None:
    """Return a cluster whose last pillar had a minion, although the index may have dropped it since."""
    clusters = get(state_dir, MEMBERS).items()
    return next((name for name, members in clusters if isinstance(members, list) and minion in members), None)


def get(state_dir: str, name: str) -> dict:
    """Return what :func:`put` kept under a name; empty where nothing usable is there."""
    path = os.path.join(state_dir, name)
    try:
        stored = files.read_json(path)
    except OSError as exc:
        log.warning("%s is rebuilt: %s", path, exc)
        return {}
    kept = stored.get(KEYS[name]) if isinstance(stored, dict) and stored.get("format") == FORMAT else None
    return kept if isinstance(kept, dict) else {}


def put(state_dir: str, name: str, kept: dict) -> None:
    """Keep something that can be found out again, whole or not at all: without it the next look is slower."""
    write(os.path.join(state_dir, name), {"format": FORMAT, KEYS[name]: kept})


def write(path: str, data: dict) -> None:
    """Write any such file; a failure is only logged."""
    try:
        os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
        files.replace(path, json.dumps(data, indent=0, sort_keys=True).encode(), 0o600, durable=False)
    except OSError as exc:
        log.warning("%s was not kept: %s", path, exc)


def folder_name(cluster: str) -> str:
    """Return the name of a cluster's folder, another one for every name of a cluster; that is any text."""
    # the dot is kept but at the start, so that no folder is hidden, "." or ".."
    name = urllib.parse.quote(cluster, safe="", errors="surrogatepass").replace("~", "%7E")
    name = "%2E" + name[1:] if name.startswith(".") else name
    if not name or len(name) > NAME_MAX or name in KEYS:
        digest = hashlib.sha256(cluster.encode("utf-8", "surrogatepass")).hexdigest()
        name = f"{name[:NAME_MAX]}~{digest[:32]}"
    return name


#: minions that a text names, of many.
NAMED = 3

#: ``{cluster: [minions whose pillar is of it]}``
Claims = dict[str, list[str]]
#: nodes of a cluster with their minions, as one pillar has them.
Nodes = tuple[tuple[str, str], ...]


def cluster(
    master: Master, glob: str, wanted: str | None, for_state: bool = False
) -> tuple[str, dict, list[Finding]]:
    """Return name and pillar ``corosync`` of one cluster, and findings on the pillars.

    :param glob: over the accepted keys that can be nodes.
    :param wanted: the name that the operator gave, or None where there is to be one cluster only.
    :param for_state: without any good pillar, return one that has the nodes alone.
    :raises RunError: none, several, not the wanted one, or a disputed one.
    """
    lookup = _Lookup(master, glob, for_state)
    try:
        name, pillar = lookup.find(wanted)
    finally:
        lookup.keep()
    return name, pillar, lookup.findings


def fleet(master: Master, glob: str, again: Iterable[str] = ()) -> dict[str, str]:
    """Return ``{minion: cluster}`` of all clusters; only the pillars of minions that the index lacks are
    compiled.

    :param again: minions whose entry in the index is wrong.
    :raises RunError: there is no cluster.
    """
    lookup = _Lookup(master, glob)
    for minion in again:
        lookup.known.pop(minion, None)
    lookup.claims(lookup.unknown())
    lookup.keep()  # what follows is only the minions' own word
    lookup.known |= {minion: name for minion, (name, _own) in lookup.pillars.items() if name is not None}
    for name, minions in lookup.by_nodes().items():
        lookup.known |= dict.fromkeys(minions, name)
    owners = {minion: name for minion, name in sorted(lookup.known.items()) if name is not None}
    if not owners:
        raise RunError(lookup.unrendered(lookup.broken) or found("cluster-none", words={"glob": glob}))
    return owners


class _Lookup:
    """One look at the pillars of a master's minions."""

    def __init__(self, master: Master, glob: str, for_state: bool = False):
        self.master = master
        self.glob = glob
        self.for_state = for_state
        self.keys = sorted(master.accepted(glob, "glob"))
        self.before = read(master.state_dir())
        #: what the index is to say after the look; a key that is no longer there is forgotten
        self.known = {minion: self.before[minion] for minion in self.keys if minion in self.before}
        #: ``{minion: (cluster, pillar corosync)}`` of this look, of None both without one
        self.pillars: dict[str, tuple[str | None, Any]] = {}
        #: ``{minion: why parts of its pillar could not be compiled}``
        self.broken: dict[str, str] = {}
        #: what such minions have, as ``Master.last_pillars`` has it; who was asked; when what is used came
        self.last: dict[str, dict] = {}
        self.asked: set[str] = set()
        self.used: dict[str, float | None] = {}
        #: ``{minion: warnings on misplaced keys, and on an invalid pillar that was replaced}``
        self.warnings: dict[str, list[Finding]] = {}
        self.findings: list[Finding] = []
        self.members = get(master.state_dir(), MEMBERS)
        self.copies = ReportedCopies(self.last, self._list_recorded_members())
        #: ``{minion: who has sent the last good copy of its pillar}``, where one was needed; "" is the master
        self.senders: dict[str, str] = {}

    def _list_recorded_members(self) -> dict[str, list[str]]:
        """Return ``{cluster: its minions}``. Without a record, those count that have its pillar."""
        recorded: dict[str, list[str]] = {}
        for minion, name in self.known.items():
            if name is not None:
                recorded.setdefault(name, []).append(minion)
        for name in recorded.keys() & self.members.keys():
            stored = self.members[name] if isinstance(self.members[name], list) else []
            recorded[name] = [minion for minion in stored if minion in self.keys] or recorded[name]
        return recorded

    def _record_members(self, name: str, source: str) -> None:
        """Record the members of a cluster, if the master itself has compiled a valid pillar for it."""
        own = self.pillars[source][1]
        minions = sorted(reader.map_minions(own).values())
        is_compiled = source not in self.broken and source not in self.senders
        if is_compiled and self.members.get(name) != minions and not parse_pillar(own).errors:
            put(self.master.state_dir(), MEMBERS, self.members | {name: minions})

    def keep(self) -> None:
        """Write what the look taught into the index, unless it has not waited for the pillars."""
        if self.known != self.before and last_good.LATE not in self.broken.values():
            put(self.master.state_dir(), FILE, self.known)

    def unknown(self) -> list[str]:
        return [minion for minion in self.keys if minion not in self.known]

    def claims(self, minions: Iterable[str]) -> Claims:
        """Compile the pillars of minions, and return which clusters they are of."""
        claims: Claims = {}
        for minion in self.master.collect_inputs(minions):
            if (name := self._pillar(minion)[0]) is not None:
                claims.setdefault(name, []).append(minion)
        return claims

    def find(self, wanted: str | None) -> tuple[str, dict]:
        """Return name and pillar of the cluster, as :func:`cluster` does."""
        claims = proven = self._by_index(wanted)
        if not claims:
            claims = self.claims(self.unknown())
            if wanted is None or wanted not in claims:
                claims = self.claims(self.keys)
        if self.for_state and (not claims or wanted and wanted not in claims):
            claims |= self.by_nodes()
        if not claims and self.broken:
            raise RunError(self.unrendered(self.broken))
        if item := self._not_one(sorted(claims), wanted):
            # the wanted one may be that of a pillar that could not be compiled
            lost = [minion for minion in self.broken if self.pillars[minion][0] is None]
            raise RunError([item, *self.unrendered(lost)])
        name = wanted or next(iter(claims))
        source = self._undisputed(name, claims[name], bool(proven))
        own = self._pillar(source)[1]
        self.findings += self._check_render_errors(source, own) + self.warnings[source]
        self._record_members(name, source)
        return name, own

    def _check_render_errors(self, source: str, own: dict) -> list[Finding]:
        """Return the findings on the broken pillars of a cluster's nodes; other minions do not count.

        :param source: the minion whose pillar is used. :param own: its key ``corosync``.
        """
        members = {source, *reader.map_minions(own).values()}
        for minion in self.broken.keys() - members - self.last.keys():
            self.known.setdefault(minion, None)  # it is offline, and the next command must not wait for it
        concerned = self._prefer_grains([source, *members.intersection(self.broken)])
        copies = [row for minion, row in self.last.items() if minion in members]
        is_unrelated = source not in self.used and last_good.is_intact(own, copies)
        return self.unrendered(self.broken.keys() & concerned, _severity(own), is_unrelated)

    def _prefer_grains(self, minions: list[str]) -> list[str]:
        """Return the minions whose grains are known, or all if there is none: other pillars are guesses."""
        guessed = self.master.without_grains(minions)
        return [minion for minion in minions if minion not in guessed] or minions

    def _not_one(self, known: list[str], wanted: str | None) -> Finding | None:
        """Return the finding on no cluster, several, or not the wanted one; None if there is one to take."""
        if not known:
            return self._by_grains(found("cluster-none", words={"glob": self.glob}))
        if wanted is None and len(known) == 1 or wanted in known:
            return None
        words = {"first": known[0]}
        if wanted is None:
            return found("cluster-several", words=words, allowed=known)
        return self._by_grains(found("cluster-unknown", words=words, value=wanted, allowed=known))

    def _by_index(self, wanted: str | None) -> Claims:
        """Return what the index leads to, proved by the pillar of one node a cluster; {} if it is wrong."""
        claims: Claims = {}
        names = {name for name in self.known.values() if name is not None}
        for name in sorted(names) if wanted is None else [wanted]:
            indexed = [minion for minion in self.keys if self.known.get(minion) == name]
            for minion in self.master.collect_inputs(indexed, one_is_enough=True):
                cluster, own = self._pillar(minion)
                if cluster == name and minion in reader.map_minions(own).values():
                    claims[name] = [minion]
                    break
            if len(claims) > 1:  # several for sure; the others are only to be named
                return {name: [] for name in names}
        if wanted is not None:
            return claims
        for name, minions in self.claims(self.unknown()).items():
            claims.setdefault(name, []).extend(minions)
        wrong = any(self.before.get(minion, name) != name for minion, name in self.known.items())
        return {} if wrong else claims

    def _pillar(self, minion: str) -> tuple[str | None, Any]:
        """Return ``(cluster, pillar corosync)`` of a minion, and correct the index."""
        if minion not in self.pillars:
            pillar = reader.plain(self.master.pillar(minion)) or {}
            own = pillar.get("corosync")
            self.warnings[minion] = find_misplaced_keys(pillar)
            errors = pillar.get("_errors")
            if errors:
                own = self._last_good(minion, own)
                self.broken[minion] = str(errors[0])
            elif own is not None and parse_pillar(own).errors and (row := self._find_last(minion)):
                invalid = last_good.check_invalid(own, row["pillar"], row["since"])
                self.warnings[minion] += invalid
                own = last_good.build_stand_in(own, row["pillar"]) if invalid else own
            name = None
            if own is not None:
                name = str(own.get("cluster_name")) if isinstance(own, dict) else "?"
            sender = self.senders.get(minion)
            if (name is not None or not errors) and (not sender or self.copies.is_confirmed(sender)):
                self.known[minion] = name
            self.pillars[minion] = name, own
        return self.pillars[minion]

    def _last_good(self, minion: str, compiled: Any) -> Any:
        """Return the last good pillar for a minion, if that counts more than what could be compiled."""
        is_no_node = not parse_pillar(compiled).errors and minion not in reader.map_minions(compiled).values()
        row = None if is_no_node else self._find_last(minion)
        if not row or not last_good.should_replace(row["pillar"], compiled):
            return compiled
        self.used[minion] = row["since"]
        return last_good.build_stand_in(compiled, row["pillar"], is_complete=False)

    def _find_last(self, minion: str) -> dict | None:
        """Return the newest valid copy that has a minion: the master's, or one of ``Master.last_pillars``.

        Only the answers of its cluster's members count.
        All nodes of its cluster are asked at once, by the index; one may have missed the last change.
        """
        if self.master.without_grains([minion]):  # it has just failed to report them
            return None
        if minion not in self.asked:
            alike = [other for other in self.keys if self.known.get(other) == self.known.get(minion)]
            self.asked |= set(alike)
            self.last |= self.master.last_pillars(alike)
        folder = os.path.join(self.master.state_dir(), folder_name(self.known.get(minion) or ""))
        kept = kept_pillar.load(folder)
        own = kept.get("pillar")
        if minion not in reader.map_minions(own).values() or parse_pillar(own).errors:
            kept = {}
        read_sent = self.master.read_sent_digest
        newer = [
            name for name, row in self.last.items() if kept_pillar.is_outdated(kept, name, row, read_sent)
        ]
        sender = self.copies.find_newest(minion, newer)
        if not (sender or kept):
            return None
        self.senders[minion] = sender or ""
        return self.last[sender] if sender else kept

    def by_nodes(self) -> Claims:
        """Return the clusters of minions without a good pillar, by what their nodes run or by the index."""
        clusters: dict[str, dict] = {}
        for minion in [minion for minion in self.broken if self.pillars[minion][0] is None]:
            row = self.last.get(minion) or {}
            name = row.get("cluster")
            if not (name and self.copies.may_belong(minion, name)):
                name = self.known.get(minion)
            if name:
                clusters.setdefault(name, {})[row.get("node") or minion] = {"minion": minion}
        for name, nodes in clusters.items():
            own = {"cluster_name": name, "nodes": nodes}
            self.pillars |= {node["minion"]: (name, own) for node in nodes.values()}
        return {name: [node["minion"] for node in nodes.values()] for name, nodes in clusters.items()}

    def _undisputed(self, name: str, minions: list[str], proven: bool) -> str:
        """Return a minion with the pillar of a cluster; where pillars of one name have other nodes, with the
        one that most of the minions named in them have.

        :param proven: the index had the cluster, so that one pillar is enough where nobody disputes it.
        :raises RunError: as many have one as have another.
        """
        claims: dict[Nodes, list[str]] = {}
        for minion in self._prefer_grains(minions):
            claims.setdefault(self._nodes(minion), []).append(minion)
        # a retired minion may be the only one that the index lacked, and its pillar proves nothing
        has_node = any(minion in dict(nodes).values() for nodes, have in claims.items() for minion in have)
        if len(claims) > 1 or not proven or not has_node:
            named = {minion for nodes in claims for _node, minion in nodes}
            others = self.claims(sorted(named.intersection(self.keys) - set(minions))).get(name, [])
            for minion in self._prefer_grains(minions + others):
                if minion in others:
                    claims.setdefault(self._nodes(minion), []).append(minion)
        # a minion that has the pillar and is no node of it is ignored
        votes = {
            nodes: [minion for minion in have if minion in dict(nodes).values()]
            for nodes, have in claims.items()
        }
        first, *rivals = sorted(claims, key=lambda nodes: -len(votes[nodes]))
        if rivals:
            if len(votes[first]) == len(votes[rivals[0]]):
                raise RunError(_disputed(name, claims, ""))
            self.findings.append(_disputed(name, claims, votes[first][0]))
        for nodes in rivals:
            for minion in claims[nodes]:
                self.known.pop(minion, None)  # so that every look sees the dispute
        return (votes[first] or claims[first])[0]

    def _nodes(self, minion: str) -> Nodes:
        return tuple(sorted(reader.map_minions(self._pillar(minion)[1]).items()))

    def unrendered(
        self, minions: Iterable[str], severity: str = "error", is_unrelated: bool = False
    ) -> list[Finding]:
        """Return the findings on broken pillars; minions with the same error are one finding.

        :param is_unrelated: the errors have left the key ``corosync`` as it was.
        """
        same: dict[str, list[str]] = {}
        for minion in sorted(minions):
            same.setdefault(self.broken[minion], []).append(minion)
        since = {minion: last_good.describe_fallback(at) for minion, at in self.used.items()}
        return [
            found(
                "pillar-render",
                "unrelated" if is_unrelated else self._choose_variant(text, have),
                severity=severity,
                words={"error": text, "used": next(filter(None, map(since.get, have)), "")},
                minions=have,
                unrelated=is_unrelated,
            )
            for text, have in same.items()
        ]

    def _choose_variant(self, error: str, minions: list[str]) -> str:
        if error == last_good.LATE:
            return "late"
        return "no-grains" if self.master.without_grains(minions) else ""

    def _by_grains(self, item: Finding) -> Finding:
        """Return the finding on a cluster that is not found, with what may hide it; what the index says of
        minions without grains stays."""
        unclaimed = [minion for minion in self.keys if self._pillar(minion)[0] is None]
        minions = self.master.without_grains(unclaimed)
        if not minions:
            return item
        self.known |= {minion: self.before[minion] for minion in minions if minion in self.before}
        case = "no-grains/more" if len(minions) > NAMED else "no-grains"
        text = format_message(case, text=item["text"], minions=minions[:NAMED], count=len(minions) - NAMED)
        remedy = format_message("refresh-grains", target=shlex.quote(self.glob), remedy=item["remedy"])
        return item | {"text": text, "remedy": remedy}


def _severity(own: dict) -> str:
    """Return how bad it is that a part of the cluster's pillar could not be compiled.

    A warning where the key `corosync` passes its own checks all the same: a typing error in a file that has
    nothing to do with the cluster must not keep anybody from a failover. Where the key is wrong, what is
    missing in it is likely to be in the part that failed, and nothing can be planned.
    """
    return "error" if parse_pillar(own).errors else "warning"


def _disputed(name: str, claims: dict[Nodes, list[str]], taken: str) -> Finding:
    """Return the finding on pillars that claim one cluster and name other nodes."""
    rows = sorted((have, [*dict(nodes)]) for nodes, have in claims.items())
    claimed = [format_message("claim", minions=have, nodes=names or ["none"]) for have, names in rows]
    return found(
        "cluster-claimed",
        "" if taken else "undecided",
        severity="warning" if taken else "error",
        words={"claims": claimed, "taken": taken},
        cluster=name,
        minions=sorted(minion for have in claims.values() for minion in have),
    )
