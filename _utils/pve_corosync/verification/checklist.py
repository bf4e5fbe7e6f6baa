"""The exit checklist: what is to be seen when a layout is reached, item by item.

An item is a function that yields what is wrong with one node (:func:`each`), or one that must find the same
value everywhere (:func:`_alike`). Items with a ``part`` read what ``corosync.exit_facts`` returned;
:func:`attach` puts it into the facts, and without any of it they are left out.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from functools import cached_property
from typing import Any, NamedTuple

from pve_corosync import addresses as ip
from pve_corosync.cluster.certificates import accept_all_kept
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.ha import find_missing_units
from pve_corosync.cluster.layouts.base_layout import read_link_options
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.response_schemas import EXIT, checked
from pve_corosync.cluster.responses import shorten_error
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.links import has_options
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message, join_pairs
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.keys import KNET_MTU
from pve_corosync.plan import link_timers, phases
from pve_corosync.report import ChecklistItem
from pve_corosync.rules import knet, next_boot, nodes
from pve_corosync.rules.packet_size import PacketSize
from pve_corosync.tools.ssh import shorten_job_error, was_killed
from pve_corosync.verification.stalls import describe_hanging_job, list_hanging_jobs

#: the items of the links, some of which may be dead, of /etc/pve, which a node may lack, and of what a
#: change of the pillar alone leaves open
CONNECTED = "links connected"
ETC_PVE = "cluster file system"
OPTIONS = "options"
Wrong = Callable[..., Iterable[str]]  # (world, node[, part of the exit facts]) -> what is wrong there


class Seen(NamedTuple):
    """What became of an item."""

    ok: bool
    seen: str
    expected: str
    where: Iterable[str] = ()  #: the nodes where it is not so; of links, their ends


#: name of the item -> what is to be seen, None without its facts; in order
ITEMS: dict[str, Callable[[World], Seen | None]] = {}


class World:
    """The nodes that a layout wants, and what they answered."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.layout = cluster.layout
        self.links = cluster.links
        layout = cluster.layout
        self.names = [name for name in layout.nodes if name not in cluster.skip]
        self.here = [cluster.nodes[name] for name in self.names if name in cluster.nodes]
        self.away = [name for name in self.names if name not in cluster.nodes]
        #: what every item has of the nodes without facts
        errors = {name: error.text for name, error in cluster.refusals.items()}
        self.unread = [f"{name}: {errors.get(name, 'no answer')}" for name in self.away]
        #: those of them that did not answer at all
        self.unasked = [name for name in self.away if name not in cluster.refusals]
        self.primary = phases.wanted_primary(layout, cluster.skip)
        unmounted = phases.without_etc_pve(cluster)
        #: the same without nodes that lack /etc/pve: one item names these, and all that follows is open there
        self.with_etc_pve = World(cluster.toward(layout, [*cluster.skip, *unmounted])) if unmounted else self

    @cached_property
    def not_back(self) -> dict[str, list[next_boot.StartReason]]:
        """Why nodes would not come back from a reboot."""
        return next_boot.find_rejoin_problems(self.cluster)

    @cached_property
    def yielding(self) -> tuple[list[int], list[int]]:
        """The links with the timers of ``leave_lossy_links`` if all links work, and as things are now."""
        usual = lossy_links.list_yielding(self.layout)
        return usual, link_timers.choose_yielding(Topology(self.cluster)) if usual else []

    def reported(self, part: str) -> dict[str, Any]:
        """Return ``{node: that part of its exit facts}`` of the nodes that have it."""
        return {node.name: node.exit[part] for node in self.here if node.exit.get(part)}


def checklist(cluster: Cluster, items: Collection[str] | None = None) -> list[ChecklistItem]:
    """Return the exit checklist.

    :param cluster: seen from the layout that it is to have; skipped nodes are not checked.
    :param items: names of those that are wanted, default all; what has no facts is left out.
    """
    world = World(accept_all_kept(cluster, True) if cluster.layout.keeps_certificates else cluster)
    rows = {name: check(world) for name, check in ITEMS.items() if items is None or name in items}
    silence = "; ".join(world.unread) if len(world.unasked) == len(world.unread) else None

    def item(name: str, ok: object, seen: str, expected: str, where: Iterable[str]) -> ChecklistItem:
        row: ChecklistItem = {"item": name, "ok": bool(ok), "seen": seen, "expected": expected}
        if not ok:
            row["where"] = [*where, *world.away]
        if not ok and seen == silence:
            row["unasked"] = world.unasked
        return row

    return [item(name, *row) for name, row in rows.items() if row]


def accept_dead_backups(
    cluster: Cluster, items: list[ChecklistItem]
) -> tuple[list[ChecklistItem], list[Finding]]:
    """Return a checklist in which dead backup links are accepted, and the warnings on them.

    A layout is for its primary network: a link on it must be connected on every pair. Any other link, or one
    that is optional, may be dead, as the vRack is when `degraded` is wanted, where every pair has another
    link of the layout connected. A link that was expected to live has been waited for in its step.
    One that only has yet to reach its pong count is not dead, on any network.

    :param items: of :func:`checklist` for the same cluster.
    """
    links = cluster.links
    down = cluster.not_connected()
    layout = cluster.layout
    dead: dict[int, set[tuple[str, ...]]] = {}
    for number, one, two in down:
        link = links[number]
        is_counting = number in cluster.list_counting(one, two)
        needed = link.network == layout.primary and not link.optional and not is_counting
        if needed or links.keys().isdisjoint(cluster.connected(one, two)):
            return items, []
        if not is_counting:
            dead.setdefault(number, set()).add(tuple(sorted((one, two))))
    if not down or set(layout.nodes) - {*cluster.members, *cluster.skip}:
        return items, []
    findings = [item for item in knet.check_slow_links(cluster) if item["code"] != "link-no-fallback"]
    for number, pairs in sorted(dead.items()):
        network = links[number].network
        severity = "info" if links[number].optional else "warning"
        data: dict[str, Any] = {"link": number, "network": network, "pairs": sorted(map("-".join, pairs))}
        words = {"pairs": join_pairs(sorted(pairs), layout.nodes)}
        findings.append(found("link-dead", severity=severity, words=words, **data))
    which = ", ".join(f"link {number} {one}->{two}" for number, one, two in down)
    seen = f"not connected, but no pair depends on it: {which}"
    return [_accepted(item, seen) if item["item"] == CONNECTED else item for item in items], findings


def accept_without_etc_pve(
    cluster: Cluster, items: list[ChecklistItem]
) -> tuple[list[ChecklistItem], list[Finding]]:
    """Return a checklist in which nodes without ``/etc/pve`` are accepted where others can write to theirs,
    and the findings on them: the links are there, and pmxcfs fetches what it missed when it starts.

    :param items: of :func:`checklist` for the same cluster.
    """
    unmounted = phases.without_etc_pve(cluster)
    rest = cluster.toward(cluster.layout, [*cluster.skip, *unmounted])
    if not unmounted or not passed(checklist(rest, [ETC_PVE])):
        return items, []
    seen = f"not on {', '.join(unmounted)}"
    items = [_accepted(item, seen) if item["item"] == ETC_PVE else item for item in items]
    return items, etc_pve_warnings(cluster, unmounted)


def _accepted(item: ChecklistItem, seen: str) -> ChecklistItem:
    return {**item, "ok": True, "seen": seen}


def etc_pve_warnings(cluster: Cluster, unmounted: Collection[str]) -> list[Finding]:
    """Return the warnings on nodes without ``/etc/pve``."""
    findings = [item for item in nodes.pmxcfs(cluster) if item["data"]["node"] in unmounted]
    return [item | {"severity": "warning"} for item in findings]


def passed(rows: list[ChecklistItem]) -> bool:
    """Tell whether a checklist holds something and all of it is ok."""
    return bool(rows) and all(row["ok"] for row in rows)


def attach(cluster: Cluster, returned: dict, errors: dict) -> Cluster:
    """Return the cluster with what ``corosync.exit_facts`` returned; a bad answer is that node's error.

    :param returned: ``{node: facts}``. :param errors: ``{node: text}`` of nodes that returned none.
    """

    def with_answer(node: Node) -> Node:
        value, error = checked(returned[node.name], EXIT) if returned.get(node.name) else (None, "")
        error = error or errors.get(node.name, "not asked")
        return node.with_facts(exit=value or {"problems": {}, "error": error})

    return cluster.with_nodes(*map(with_answer, cluster.answered.values()))


def each(
    name: str,
    expected: str | Callable[[World], str],
    part: str | None = None,
    but: Callable[[World], str] | None = None,
    of_etc_pve: bool = False,
) -> Callable[[Wrong], Wrong]:
    """Register an item that holds where nothing is wrong with any node.

    :param part: of the exit facts, the function's third argument; without ``/etc/pve`` a node is left out.
    :param but: tells what is remarkable though nothing is wrong.
    :param of_etc_pve: a node without ``/etc/pve`` is left out without a part, too.
    """

    def register(wrong: Wrong) -> Wrong:
        def item(world: World) -> Seen | None:
            world = world.with_etc_pve if part or of_etc_pve else world
            if part and not any(node.exit for node in world.here):
                return None
            bad: dict[str, str] = {}
            for node in world.here:
                why = _unread(node, part) if part else ""
                if not why:
                    faults = wrong(world, node, node.exit[part]) if part else wrong(world, node)
                    why = "; ".join(faults)
                if why:
                    bad[node.name] = f"{node.name}: {why}"
            problems = "; ".join([*world.unread, *bad.values()])
            seen = problems or (but and but(world)) or f"ok on {len(world.names)} nodes"
            want = expected if isinstance(expected, str) else expected(world)
            return Seen(not (bad or world.unread) and bool(world.names), seen, want, bad)

        ITEMS[name] = item
        return wrong

    return register


def _unread(node: Node, part: str) -> str:
    """Return why a part of the exit facts is not known, "" if it is."""
    if not node.exit or node.exit.get("error"):
        return node.exit.get("error") or "not asked"
    return node.exit["problems"].get(part, "not reported") if node.exit.get(part) is None else ""


def _alike(
    world: World, expected: str, rows: list[tuple[Any, str]], none: str, show: Callable[[Any, str], str]
) -> Seen:
    """Return whether there is one value, and all as text; what most have is right.

    :param rows: ``(value, place)``, None for a missing one, which is shown as ``none``.
    """
    places: dict[Any, list[str]] = {}
    for value, place in rows:
        places.setdefault(value, []).append(place)
    same = len(places) < 2 and None not in places
    order = sorted(places, key=lambda value: (value is None, 0 if value is None else value))
    every = "; ".join(show(none if value is None else value, ", ".join(places[value])) for value in order)
    text = "; ".join(world.unread if world.unread and same else [every, *world.unread])
    most = max(places, key=lambda value: len(places[value]), default=None)
    other = [place for value, place in rows if value != most]
    return Seen(same and bool(places) and not world.unread, text, expected, other)


def _of_copies(world: World, what: str, *kinds: str) -> list[tuple[Any, str]]:
    """Return ``(value, place)`` of an attribute of the copies; where /etc/pve is not there, an item of its
    own says so."""
    rows = []
    for node in world.here:
        copies = [node.copies[kind] for kind in kinds if kind != "cluster_file" or node.mounted]
        rows += [(getattr(copy, what), f"{copy.place} of {node.name}") for copy in copies]
    return rows


def _join(items: Iterable) -> str:
    return ", ".join(map(str, items))


# ---- corosync ----------------------------------------------------------------------------------------------


def _answers(world: World) -> Seen:
    seen = "; ".join(world.unread) or f"{len(world.here)} answers"
    return Seen(not world.unread and bool(world.names), seen, f"{len(world.names)} answers")


def _links_connected(world: World) -> Seen:
    down = [f"link {number} {one}->{two}" for number, one, two in world.cluster.not_connected()]
    total = len(world.links) * len(world.names) * (len(world.names) - 1)
    seen = [f"not connected: {_join(down)}", *world.unread] if down else world.unread
    want = f"{total} directions connected ({len(world.links)} links)"
    return Seen(not down and not world.unread, "; ".join(seen) or f"{total} connected", want, down)


ITEMS |= {"answers": _answers, CONNECTED: _links_connected}


@each("links exact", lambda world: f"links {_join(sorted(world.links))}, no other")
def _links_exact(world: World, node: Node) -> Iterable[str]:
    have = set(node.running)
    seen = set[int]().union(*node.links.values())
    lacks = sorted(set(world.links) - have)
    if not node.runs:
        yield "no runtime"
    elif lacks or not have | seen <= set(world.links):
        unlisted = f", of them {_join(lacks)} not in the nodelist" if lacks else ""
        yield f"links {_join(sorted(have | seen)) or 'none'}{unlisted}"


@each("addresses", "the addresses of the layout in every runtime")
def _addresses(world: World, node: Node) -> Iterable[str]:
    for number, link in sorted(world.links.items()):
        for name, address in sorted(link.addresses.items()):
            have = node.running.get(number, {}).get(name)
            if have != address:
                yield f"link {number} of {name} is {have or 'missing'}, not {address}"


@each(OPTIONS, "the options of the layout in every local file")
def _options(world: World, node: Node) -> Iterable[str]:
    if not node.conf:
        yield "local file missing or not readable"
        return
    for number, link in sorted(world.links.items()):
        have = read_link_options(node.conf, number)
        if not any(has_options(have, link, number in numbers) for numbers in world.yielding):
            options = ", ".join(f"{key} {value}" for key, value in have.items())
            yield f"link {number} has {options or 'no options'}"
    totem = world.layout.totem
    if PacketSize(world.cluster, world.layout).is_excused():
        totem = totem | {KNET_MTU: world.cluster.view.totem.get(KNET_MTU)}
    for key, value in totem.items():
        if node.conf.totem.get(key) != value:
            yield f"totem.{key} is {node.conf.totem.get(key, 'not set')}, not {value or 'unset'}"


def _ids(world: World) -> list[int]:
    return sorted(row.nodeid for name, row in world.layout.nodes.items() if name in world.names)


@each("quorum", lambda w: f"quorate, expected votes as in the nodelist, members {_join(_ids(w))}")
def _quorum(world: World, node: Node) -> Iterable[str]:
    device = node.conf.qdevice
    votes = sum(row["votes"] for row in node.conf.nodes)
    if not node.quorate:
        yield "not quorate"
    if node.conf and not device and node.quorum.get("expected") != votes:
        yield f"expected votes {node.quorum.get('expected')}, nodelist {votes}"
    if device and not node.quorum.get("qdevice_votes", 1):
        yield "the quorum device gives no vote"
    if not set(_ids(world)) <= node.members:
        yield f"members {_join(sorted(node.members)) or 'none'}"


def _one_ring(world: World) -> Seen:
    rings = [(node.ring_id, node.name) for node in world.here]
    return _alike(world, "the same ring id on all nodes", rings, "no ring id", "{} on {}".format)


def _versions(world: World) -> Seen:
    versions = _of_copies(world, "version", "local", "cluster_file", "runtime")
    return _alike(world, "one version everywhere", versions, "none", "{}: {}".format)


def _same_bytes(world: World) -> Seen:
    digests = _of_copies(world, "sha256", "local", "cluster_file")
    return _alike(world, "one sha256 everywhere", digests, "missing", lambda sha, at: f"{sha[:8]}: {at}")


ITEMS |= {"one ring": _one_ring, "versions": _versions, "same bytes": _same_bytes}


@each(ETC_PVE, "/etc/pve mounted and writable")
def _cluster_file_system(_: World, node: Node) -> Iterable[str]:
    if not node.mounted:
        yield "not mounted"
    if not node.writable:
        yield "refuses writes" if node.write_refused else "not writable"


@each("primary", lambda world: f"primary network {world.layout.primary} in .members", of_etc_pve=True)
def _primary(world: World, node: Node) -> Iterable[str]:
    for name, address in sorted(world.primary.items()):
        if node.published.get(name) != address:
            yield f"{name} is {node.published.get(name) or 'missing'}, not {address}"


#: the items of the links alone, required before the primary network is moved
LINK_ITEMS = tuple(name for name in ITEMS if name != "primary")


def _list_unknown_starts(world: World) -> str:
    reasons = (reason for node in world.here for reason in world.not_back.get(node.name, ()))
    unknown = dict.fromkeys(reason.text for reason in reasons if not reason.known)
    return f"no obstacle seen, but {'; '.join(unknown)}" if unknown else ""


@each("next start", "each node would come back from a reboot", but=_list_unknown_starts)
def _next_start(world: World, node: Node) -> Iterable[str]:
    return (reason.text for reason in world.not_back.get(node.name, ()) if reason.known)


# ---- beyond corosync ---------------------------------------------------------------------------------------


@each("names", lambda world: f"names resolve to {world.layout.primary}", "resolved")
def _names(world: World, node: Node, resolved: Any) -> Iterable[str]:
    for name, address in sorted(world.primary.items()):
        if name != node.name and node.published.get(name):
            continue  # PVE asks .members first
        addresses = [ip.canonical(text) for text in resolved.get(name) or ()]
        if [text for text in addresses if ip.unusable(text) != "loopback"][:1] != [address]:
            yield f"{name} is {', '.join(addresses) or 'unknown'}, not {address}"


@each("PVE's ssh", lambda world: f"PVE's ssh arrives on {world.layout.primary}", "ssh")
def _ssh(world: World, node: Node, peers: Any) -> Iterable[str]:
    for peer in (name for name in world.names if name != node.name):
        row = peers.get(peer) or {"ok": False, "error": "not reported"}
        arrived = (row.get("connection") or {}).get("to")
        if not row["ok"]:
            yield f"to {peer}: {row.get('error') or 'not reported'}"
        elif arrived != world.primary[peer]:
            yield f"to {peer} arrives at {arrived}, not at {world.primary[peer]}"


def _remarkable_jobs(world: World) -> str:
    """Return which jobs are still running or new, and which go to a node that left the cluster: those never
    run."""
    busy = []
    new = []
    lost = []
    for name, jobs in sorted(world.reported("jobs").items()):
        for job, row in sorted(jobs.items()):
            where = f"job {job} from {name} to {row['target']}"
            if _lost(world, row):
                remedy = format_message("by-hand/drop-job", node=name, job=job)
                lost.append(f"job {job} goes to {row['target']}, which is not in the cluster: {remedy}")
            elif job.partition("-")[0] in world.cluster.node(name).missing_disks:
                lost.append(f"{where} waits for the recovery of its guest")
            elif has_failed_before_join(world.cluster, name, job, row):
                lost.append(f"{where} was last tried before {row['target']} joined")
            elif row["enabled"] and row["state"] == "SYNCING":
                busy.append(where)
            elif row["enabled"] and row["last_sync"] is None:
                new.append(where)
    rows = {"still running": busy, "waiting for the first run": new}
    remarks = [f"{text}: {', '.join(names)}" for text, names in rows.items() if names] + lost
    for node in world.here:
        if error := node.exit.get("problems", {}).get("stalls"):
            remarks.append(format_message("stall/unknown", node=node.name, error=error))
    return "; ".join(remarks)


def _lost(world: World, job: dict[str, Any]) -> bool:
    target = job["target"]
    return target not in world.layout.nodes and not any(target in node.nodelist for node in world.here)


def _has_failed(job: dict[str, Any]) -> bool:
    return bool(job["enabled"] and (job["fail_count"] or job["state"] not in ("OK", "SYNCING")))


def has_failed_before_join(cluster: Cluster, source: str, name: str, job: dict[str, Any]) -> bool:
    """Return whether a job's failed last attempt predates the join of its target, and so says nothing now."""
    target = cluster.nodes.get(job["target"])
    joined = target.exit.get("joined") if target else None
    tries = cluster.node(source).exit.get("last_tries") or {}
    tried = tries.get(name.partition("-")[0], {}).get(job["target"])
    return bool(_has_failed(job) and joined and tried and tried < joined)


def select_failed_jobs(world: World, node: Node) -> dict[str, dict]:
    """Return the enabled jobs of a node that have failed, except those that must not or cannot run."""
    return {
        job: row
        for job, row in sorted((node.exit.get("jobs") or {}).items())
        if _has_failed(row) and not has_failed_before_join(world.cluster, node.name, job, row)
        if not _lost(world, row) and job.partition("-")[0] not in node.missing_disks
    }


@each("replication", "every enabled job ran well", "jobs", _remarkable_jobs)
def _replication(world: World, node: Node, _jobs: Any) -> Iterable[str]:
    yield from (describe_hanging_job(node, stall) for stall in list_hanging_jobs(node))
    for job, row in select_failed_jobs(world, node).items():
        state = row["state"]
        failed = row["fail_count"]
        where = f"job {job} to {row['target']}"
        if state == "SYNCING" and failed:
            yield f"{where} is still running, after {failed} failures: look again when it has ended"
        elif state not in ("OK", "SYNCING"):
            yield f"{where}: {_describe_failure(row)}"
        else:
            yield f"{where} failed {failed} times"


def _describe_failure(job: dict[str, Any]) -> str:
    """Return why a job has failed, and when Proxmox VE tries it again."""
    error, _, _advice = job["state"].partition("\n")
    cause = shorten_job_error(shorten_error(job.get("cause") or error))
    if was_killed(error):
        cause = format_message("job-failure/ended")
    if not (due := job.get("next_sync")):
        return cause
    key = "job-failure/pending" if due == "pending" else "job-failure"
    return format_message(key, cause=cause, time=due.partition("_")[2])


@each("certificates", "each certificate is valid", "certificates")
def _certificates(_world: World, _node: Node, certificates: Any) -> Iterable[str]:
    return certificates["faults"]


@each("known hosts", "each node has the host key of each node", "certificates")
def _known_hosts(world: World, node: Node, certificates: Any) -> Iterable[str]:
    rows = sorted(certificates["known_hosts"].items())
    wrong = [row["why"] for peer, row in rows if peer in world.names and not row["ok"]]
    differing = phases.host_key_problems(world.reported("certificates"))
    return dict.fromkeys(wrong + [text for (name, _), text in differing.items() if name == node.name])


@each("HA", "HA in service where it has resources", "ha")
def _ha(_world: World, _node: Node, ha: Any) -> Iterable[str]:
    state = ha["facts"]
    fencing = (ha["status"] or {}).get("fencing")
    wrong = [f"{unit} {found}" for unit, found in find_missing_units(state).items()]
    if fencing in ("disarmed", "disarming"):
        wrong += [f"fencing {fencing}"]
    if state["configured"] is None:
        yield state["state"]
    elif state["configured"] and wrong:
        yield ", ".join(wrong)


def _elsewhere(world: World) -> str:
    off = set()
    for name, migration in world.reported("migration").items():
        for network, row in migration["networks"].items():
            if row["addresses"] and row["addresses"] != [world.primary.get(name)]:
                off.add(f"{network} leads {name} to {', '.join(row['addresses'])}")
    text = "; ".join(sorted(off))
    return f"off the primary network, as datacenter.cfg wants: {text}" if text else ""


@each("migration network", "datacenter.cfg: no network, or one address on each node", "migration", _elsewhere)
def _migration_network(_world: World, _node: Node, networks: Any) -> Iterable[str]:
    return (row["text"] for row in networks["problems"])


@each("services", "services run, with the current addresses and certificate", "services")
def _services(_world: World, node: Node, due: Any) -> Iterable[str]:
    yield from (f"{service} is not running" for service in node.stopped_services)
    if due:
        yield due
