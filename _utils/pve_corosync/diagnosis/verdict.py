"""The verdict: what is true of the cluster now, and what to type. Pure; its words are in ``messages``.

Silence proves nothing: what a node did not report is named as not known, and nothing follows from it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from pve_corosync import api, commands
from pve_corosync.cluster import reach
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Presence
from pve_corosync.cluster.usage import find_usage
from pve_corosync.commands import Console
from pve_corosync.diagnosis import (
    checklist,
    choice,
    ha_notes,
    journal,
    network_users,
    next_outage,
    outage,
    pinned_layout,
    repairs,
)
from pve_corosync.diagnosis.case import Answer, Diagnosis, first_of, remedy
from pve_corosync.diagnosis.failover import Failover
from pve_corosync.diagnosis.pillar_edit import find_pillar_edit
from pve_corosync.findings import Finding, alarms, errors
from pve_corosync.messages import format_message, joined
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan import planner
from pve_corosync.results import UNDER_WAY
from pve_corosync.tools import pve

#: kinds with which the operator need not act.
WELL = ("away", "healthy", "no-failover")
#: where nothing but the failover matters.
DIRE = "unreachable no-code no-facts other-code fresh stopped halves no-quorum cut-off".split()
#: quorum, and no writable /etc/pve.
READ_ONLY = "read-only"

#: alarms that an edit of the pillar causes or cures.
EDIT_CAUSES = ("redundancy-lost", "name-not-primary")

#: the pillar means other nodes than there are; what reports most stands first.
IDENTITY = (
    "node-not-in-cluster node-other-name node-misnamed minion-other nodeid-mismatch node-not-in-pillar"
).split()


def verdict(observed: Cluster, layouts: dict[str, Layout], wanted: str, **more: Any) -> dict[str, Any]:
    """Return what is true of the cluster, and the command that helps.

    :param layouts: ``{name: layout}``, all of the pillar, resolved. :param wanted: the pillar's choice.
    :param more: ``skip``, ``findings`` (of the status), ``past`` (runs, newest first, as ``journal.past_run``
        returns them), ``fast`` (as in ``plan.planner.plan``), ``now`` (seconds since the epoch), ``planned``
        (of ``pinned_layout.planned``), ``away`` (nodes that have not joined yet), ``edit`` (of
        ``find_pillar_edit``), ``on_node`` (the ``Console``, if a node without a master says it, so that a
        command must work there).
    :returns: ``{"kind", "ok", "text", "command", "also": [text]}``; ``ok`` is False if the operator must
        act; with ``next``: what ``next_outage.report`` returns, while there is quorum; with ``on``: the other
        nodes on whose consoles the command is typed; with ``failover``: the pillar of ``orch.failover`` where
        the command is that.
    """
    case = Diagnosis(observed, layouts, wanted, **more)
    kind, text, command = next(filter(None, (look(case) for look in LOOKS)))
    # of links that are no layout's, no checklist tells whether they are as they should be
    ok = kind in WELL and bool(case.in_force)
    case.also[:0] = ha_notes.describe_reset(case.nodes)
    answer = {"kind": kind, "ok": ok, "text": text, "command": command, "also": case.also}
    if case.quorate and kind not in DIRE:
        answer["next"] = next_outage.report(case)
        case.also += ha_notes.describe_maintenance(case)
    if kind in WELL:
        case.also += network_users.describe_risks(case.view.cluster)
    else:
        down = [*case.dead, *reach.find_unreachable(case.view.cluster)]
        case.also += network_users.describe_outage(case.view.cluster, down)
    if case.without_code and command != case.sync():
        case.also += [f"{format_message('unheard/code', nodes=case.without_code)}:", f"  {case.sync()}"]
    if case.on_purpose and kind != "away":
        case.also.append(format_message("on-purpose/besides", planned=case.on_purpose))
    if command in case.failovers:
        answer |= {"failover": case.failovers[command]}
    return answer | ({"on": case.consoles} if case.consoles else {})


def of_request(
    request: Any, observed: Cluster, findings: Iterable[Finding] = (), **more: Any
) -> dict[str, Any]:
    """Return the verdict on what was observed for a request: see :func:`verdict`."""
    # what the operator has forced does not stand in the way of the work, so it is not the verdict either
    findings = [item for item in findings if item["severity"] != "error" or errors([item], request.force)]
    loaded = request.loaded
    more |= {
        "skip": request.skip,
        "fast": loaded["fast_ping"],
        "planned": pinned_layout.planned(loaded, observed),
    }
    more["edit"] = find_pillar_edit(loaded, observed, request.skip)
    more["away"] = [name for name in request.minions if name not in request.layout.nodes]
    return verdict(observed, request.layouts(), loaded["layout"], findings=findings, **more)


def attach(report: dict, request: Any, observed: Cluster, kinds: Iterable[str] = DIRE, **more: Any) -> dict:
    """Put the verdict into a report that does not bring the quorum back, where there is none: it fails then.

    :param report: of a plan or of a run, changed in place and returned. :param request: what was asked for.
    :param kinds: of the verdicts that matter.
    """
    if report.get("steps") and not report.get("retcode"):
        return report
    judged = of_request(request, observed, report.get("findings") or (), **more)
    if judged["kind"] in kinds:
        report |= {"verdict": judged, "retcode": api.FAILED}
        if report.get("result") in ("planned", "already"):
            report |= {"result": "refused", "summary": "this layout does not help, nothing was changed"}
    return report


def of_pillar(name: str, state: list[dict], broken: list[Finding]) -> dict:
    """Return the verdict where the pillar cannot be read, so that nothing can be planned.

    :param name: the cluster, or the node that sees itself only.
    """
    quorate = [row["quorate"] for row in state if row["answers"]]
    quorum = format_message("quorum" if any(quorate) else "quorum/none" if quorate else "quorum/unknown")
    key = "pillar/none" if broken[0]["code"] == "pillar-none" else "pillar"
    text = format_message(key, cluster=name, quorum=quorum, why=first_of(broken))
    command = broken[0].get("command", "")
    also = remedy(broken[0])
    return {"kind": "pillar", "ok": False, "text": text, "command": command, "also": also}


def unreachable(case: Diagnosis) -> Answer:
    if case.nodes:
        return None
    text = case.says("unknown", unheard=case.unheard())
    if case.without_code:
        return "no-code", text, case.sync()
    if refusing := case.are(Presence.REFUSES):
        return "no-facts", text, case.on(refusing, "corosync.facts")
    over_ssh = Console("", tuple((node, case.layout.minion(node)) for node in case.members))
    case.also += [format_message("unreachable/ssh"), f"  {over_ssh.command('corosync.status', case.members)}"]
    case.also += [format_message("unreachable/console"), f"  {Console().command('corosync.status')}"]
    text = case.says("unreachable", nodes=case.members)
    return "unreachable", text, case.on(case.members, "test.ping")


def other_code(case: Diagnosis) -> Answer:
    """A node with other code than the master does not take part in a run."""
    differing = [item["data"] for item in errors(case.findings) if item["code"] == "code-differs"]
    if not differing:
        return None
    of_master = differing[0].get("nodes")  # one finding for all, else one a node
    nodes = sorted(of_master or {data["node"] for data in differing})
    sync = case.on(nodes, "saltutil.sync_all")
    if of_master:
        case.also.append(format_message("code/installed"))
        return "other-code", case.says("code/master"), f"salt-run saltutil.sync_all && {sync}"
    case.also += [format_message("code/again"), format_message("code/installed")]
    return "other-code", case.says("code", nodes=nodes), sync


def upgrade(case: Diagnosis) -> Answer:
    """Nodes get new code of this project: they answer in some seconds."""
    nodes = case.are(Presence.UPGRADES)
    if not nodes:
        return None
    return "upgrade", case.says("upgrade", nodes=nodes), commands.command("status")


def silence(case: Diagnosis) -> Answer:
    """The quorum is there, and a node does not answer."""
    if not case.silent:
        return None
    if 2 * len(case.silent) < len(case.layout.nodes):
        how = commands.argument("skip", *case.silent)
        case.also.append(format_message("silent/without", nodes=case.silent, how=how))
    key = "silent/off" if case.off == case.silent else "silent"
    text = case.says(key, unheard=case.unheard(), nodes=case.off)
    if case.keyless:
        return "silent", text, case.accept()
    if case.unanswered and case.on_node:
        return "silent", text, f"ssh {case.unanswered[0]} true"
    if case.unanswered:
        return "silent", text, case.on(case.unanswered, "test.ping")
    if case.without_code:
        return "lacks-code", text, case.sync()
    return "silent", text, case.on(case.are(Presence.REFUSES), "corosync.facts")


def busy(case: Diagnosis) -> Answer:
    run = at_work(case.observed, case.past)
    if not run:
        return None
    here = any(row["jid"] == run["txn"] for row in case.past)
    follow = f"salt-run corosync.journal {run['txn']}" if here else "salt-run corosync.journal"
    since = case.since(run.get("since") or run.get("begun_at"))
    return "busy", case.says("busy", run=run["txn"], since=since), follow


def at_work(observed: Cluster, past: Collection[dict]) -> dict[str, Any] | None:
    """Return the run that is at work now: it holds nodes, or does what follows the links."""
    held = [node.busy for node in observed.answered.values() if node.busy]
    held += [row | {"txn": row["jid"]} for row in [*past][:1] if row["result"] == UNDER_WAY]
    return held[0] if held else None


def fresh(case: Diagnosis) -> Answer:
    """A node was reinstalled: nothing that could be started is on it."""
    fresh = case.are(Presence.FRESH)
    if not fresh:
        return None
    join = commands.command("rebuild", fresh[0])
    about = {"installed": format_message("installed", nodes=fresh), "node": fresh[0]}
    if fresh == case.members:
        address = next(iter(case.layout.links.values())).addresses[fresh[0]]
        create = f"cmd.run 'pvecm create {case.name} --link0 {address}'"
        return "fresh", case.says("fresh/all", **about), case.on(fresh[:1], create)
    if case.on_node:
        return "fresh", case.says("fresh/here", **about), join
    if not case.quorate and (case.dead or case.silent or case.stopped_on or case.hung):
        case.also += [format_message("fresh/later", node=fresh[0]), f"  {join}"]
        return None
    case.also += case.besides()
    return "fresh", case.says("fresh", **about), join


def rejoining(case: Diagnosis) -> Answer:
    """Nodes come back once their Corosync starts with the file of those that have quorum."""
    stopped_on = [name for name in case.rejoining if name in case.stopped_on]
    if stopped_on:
        text = case.says("start", stopped=format_message("stopped", nodes=stopped_on))
        return "stopped", text, case.on(stopped_on, commands.REJOIN)
    if not case.rejoining:
        return None
    text = case.says("behind", lost=case.rejoining, have=case.with_quorum)
    return "cut-off", text, case.on(case.rejoining, commands.REJOIN)


def hangs(case: Diagnosis) -> Answer:
    """A daemon cannot be asked, and that is all that is wrong."""
    if not case.hung or not case.quorate or case.dead or case.silent:
        return None
    how, command = outage.restart_hung(case)
    return "stopped", f"{case.says('hung', hangs=format_message('hangs', nodes=case.hung))} {how}", command


def identity(case: Diagnosis) -> Answer:
    """A node is another one than the pillar says: what is said of it would be of another node."""
    items = [item for item in errors(case.findings) if item["code"] in IDENTITY]
    other = min(items, key=lambda item: IDENTITY.index(item["code"]), default=None)
    if not (other and case.quorate) or set(case.lost()) - {other["data"].get("node")}:
        return None  # the quorum comes first
    return "wrong", case.says("wrong", why=other["text"]), case.act_on([other])


def read_only(case: Diagnosis) -> Answer:
    """Quorum, and no writable /etc/pve."""
    bad = [name for name in case.members if name in case.nodes and not case.nodes[name].writable]
    hung = [name for name in bad if pve.hangs(case.nodes[name].pmxcfs)]
    off = [name for name in bad if name not in hung and not case.nodes[name].mounted]
    if hung:
        text = case.says("read-only/hangs", nodes=hung)
        return READ_ONLY, text, case.on(hung, "pve_node.units pve-cluster")
    if off:  # its start would start corosync, too, with whatever file is there
        text = case.says("read-only/off", nodes=off)
        return READ_ONLY, text, case.on(off, "service.start pve-cluster")
    if bad:
        return READ_ONLY, case.says("read-only", nodes=bad), case.on(bad, "pve_node.units pve-cluster")
    return None


def unapplied_edit(case: Diagnosis) -> Answer:
    """The pillar adds, removes or moves a link, and nothing else is wrong."""
    edit = case.edit
    if not edit or case.silent or set(case.dead) & set(case.networks(edit.layout)):
        return None
    if any(item["code"] not in EDIT_CAUSES for item in alarms(case.findings)):
        return None
    named = "" if edit.layout == case.wanted else edit.layout
    about = {"changes": edit.describe(), "layout": edit.layout, "network": case.layout.primary}
    if edit.moves_names:
        return "pillar-changed", case.says("edit/names", **about), case.to_layout(edit.layout)
    text = case.says("edit/layout" if named else "edit", **about)
    if case.on_node:
        return "pillar-changed", text, case.on_node.command(commands.call("apply", named))
    return "pillar-changed", text, commands.command("apply", named, case.skip)


def dead_link(case: Diagnosis) -> Answer:
    """A link is down, and others connect the nodes."""
    if not case.dead:
        return None
    single = any(len(links) < 2 for links in case.view.connected.values())
    about = {"risk": format_message("dead-link/risk") if single else "", "networks": list(case.dead)}
    about |= {"place": case.place(), "cause": "; ".join(case.down())}
    if case.unanswered:
        case.also += [format_message("besides", what=case.unheard())]
    down = [*case.dead, *reach.find_unreachable(case.view.cluster)]
    busy = [network for network in down if choice.has_traffic_on(case, [network])]
    way = choice.choose_move(case, down) if busy else Failover()
    if way.layout:
        case.also.append(format_message("dead-link/repair", **about))
        text = case.says("dead-link/move", **about, network=joined(busy))
        return "dead-link", text, _format_move(case, way)
    case.also += outage.other_repairs(outage.obstacles_by_layout(case, way))
    text = case.says("dead-link", **about)
    if case.other:
        return "dead-link", format_message("dead-link/home", sentence=text), case.to_layout(case.wanted)
    return "dead-link", text, ""


def unreachable_network(case: Diagnosis) -> Answer:
    """A network is down that is in use and has no link."""
    down = reach.find_unreachable(case.view.cluster)
    usage = find_usage(case.view.cluster) if down else {}
    causes = {}
    for name, pairs in down.items():
        if users := network_users.list_users(usage[name]):
            causes[name] = format_message(
                "unreachable-network/cause", down=case.between(name, pairs), users=users
            )
        elif name in case.layout.avoids:
            causes[name] = case.between(name, pairs)
    if not causes:
        return None
    about = {"place": case.place(), "causes": [*causes.values()], "networks": [*causes]}
    text = case.says("unreachable-network", **about)
    way = choice.choose_move(case, down) if choice.has_traffic_on(case, down) else Failover()
    if way.layout:
        return "dead-link", format_message("dead-link/until-then", sentence=text), _format_move(case, way)
    if case.layout.avoids:
        return "dead-link", format_message("dead-link/home", sentence=text), case.to_layout(case.wanted)
    return "dead-link", text, ""


def _format_move(case: Diagnosis, way: Failover) -> str:
    """Return the command that moves names, migration and replication. On a node, highstate does that part."""
    if case.on_node and way.layout == case.other:
        return case.on(case.members, "state.apply corosync.names")
    return case.to_layout(way.layout, skip=way.skip)


def qdevice(case: Diagnosis) -> Answer:
    """All nodes vote, and votes are missing: the quorum device gives none."""
    poor = [
        name
        for name, node in case.nodes.items()
        if len(node.members) == len(case.layout.nodes)
        and (node.quorum.get("total") or 0) < (node.quorum.get("expected") or 0)
    ]
    if not poor or case.silent or not case.finding("qdevice"):
        return None
    idle = [name for name in poor if case.nodes[name].quorum.get("qdevice_votes", 0) is None]
    if idle:
        text = case.says("arbiter/idle", votes=case.votes(), nodes=idle)
        return "qdevice", text, case.on(idle, "service.start corosync-qdevice")
    host = case.view.cluster.view.device.get("net.host")
    text = case.says("arbiter", votes=case.votes(), host=f" {host}" if host else "")
    minion = (case.layout.device or {}).get("minion")
    if case.on_node or not minion:
        return "qdevice", text, case.on(poor[:1], "cmd.run 'corosync-qdevice-tool -s'")
    return "qdevice", text, commands.salt([minion], "service.status corosync-qnetd")


def ha_released(case: Diagnosis) -> Answer:
    """HA was released and is not in service again."""
    off = [name for name, node in case.nodes.items() if node.disarmed]
    last = case.past[0] if case.past else {}
    if off:
        return "ha-released", case.says("ha"), case.on(off[:1], "ha_manager.arm")
    if "ha-not-in-service" not in (last.get("codes") or ()):
        return None
    look = case.on(list(case.nodes)[:1], "ha_manager.status")
    return "ha-released", case.says("ha/run", run=last["jid"]), look


def failed_run(case: Diagnosis) -> Answer:
    """The last run did not end well: what it has left open is open also where the links are right."""
    last = journal.left_open(case.past, case.now)
    if not last:
        return None
    layout = last["layout"]
    does = last.get("does") or "apply"
    what = format_message(f"ended/{does}", layout=layout, node=last.get("node"))
    how = format_message(f"ended/{last['result'].replace(' ', '-')}")
    ended = format_message("ended", what=what, when=case.clock(last["begun_at"]), how=how)
    about = {"ended": ended, "show": f"salt-run corosync.journal {last['jid']}"}
    if does == "apply":
        command = case.to_layout(layout) if case.layouts.has(layout) else ""
        # one that left the cluster where it is wanted need not be gone on with
        later = not command or (case.wanted in case.in_force and layout not in case.in_force)
    else:
        subject = {"restart": layout, "device": ""}.get(does, last.get("node") or "")
        command = commands.command(does, subject)
        later = does == "reboot" and bool(case.silent or case.dead)  # what keeps it from going on comes first
    typed = last.get("command") or command  # journals of early releases do not have it
    if later:
        case.also.append(format_message("run/past", **about))
        if command and last["result"] == "interrupted":
            case.also += [format_message("run/again"), f"  {typed}"]
        return None
    if does == "apply" and layout != case.wanted:
        way = case.search_to(case.wanted)
        if way.complete:
            home = case.to_layout(case.wanted, skip=way.skip)
            case.also += [format_message("run/home", layout=case.wanted), f"  {home}"]
    case.also += [format_message("run/show", **about), *case.besides()]
    if command in case.failovers:
        case.failovers[typed] = case.failovers[command]
    return "last-run", case.says("run", **about), typed


def next_start(case: Diagnosis) -> Answer:
    """All is well until corosync is started again."""
    item = case.finding("next-start")
    if not item:
        return None
    key = "next" if item["data"].get("key") != "" else "next/reboot"
    text = case.says(key, nodes=item["data"]["nodes"], why=item["data"]["why"])
    refusing = errors(case.findings)
    if refusing or "key" in item["data"]:  # the run that corrects the files leaves that key as it is
        return "next-start", text, case.act_on(case.in_detail(refusing or [item]))
    return "next-start", text, case.apply()


def wrong(case: Diagnosis) -> Answer:
    """Anything else that refuses work, or must not stay like that."""
    if bad := alarms(case.findings):
        bad = case.in_detail(bad)
        return "wrong", case.says("wrong", why=first_of(bad)), case.act_on(bad)
    return None


def unchecked(case: Diagnosis) -> Answer:
    """The exit checklist of the active layout fails, as ``corosync.verify`` would say a second later."""
    if not case.in_force:
        return None
    layout = planner.aimed(case.view.cluster).layout
    cluster = case.observed.toward(layout, case.skip)
    items = checklist.accept_dead_backups(cluster, checklist.checklist(cluster))[0]
    bad = {row["item"]: row["seen"] for row in items if not row["ok"]}
    if not bad:
        return None
    if [*bad] == [checklist.OPTIONS]:
        case.also.append(format_message("changed/what", what=bad[checklist.OPTIONS]))
        return "pillar-changed", case.says("changed"), case.apply()
    text = case.says("open", why="; ".join(f"{item}: {seen}" for item, seen in bad.items()))
    if by_hand := repairs.find_manual_repairs(cluster, items):
        return "wrong", case.says("wrong", why=first_of(by_hand)), case.act_on(by_hand)
    return "wrong", text, case.to_layout(case.layout.name)


def away(case: Diagnosis) -> Answer:
    """Not on the wanted layout, and the way back."""
    if case.wanted in case.in_force:
        return None
    networks = case.networks(case.wanted)
    unseen = [network for network in networks if network not in case.up()]
    if case.on_purpose and case.other:
        key = "on-purpose/unseen" if unseen else "on-purpose"
        text = case.says(key, layout=case.other, planned=case.on_purpose, networks=networks)
        return "away", text, ""
    place = case.place() or format_message("place/none")
    if refusing := outage.obstacles(case, case.search_to(case.wanted)):
        text = case.says("away/refused", place=place, layout=case.wanted, why=first_of(refusing))
        return "away", text, case.act_on(refusing)
    text = case.says(
        "away/unseen" if unseen else "away",
        place=place,
        layout=case.wanted,
        networks=unseen or networks,
        time=case.up_for(networks),
        probe=commands.command("probe", case.wanted),
    )
    return "away", text, case.to_layout(case.wanted)


def healthy(case: Diagnosis) -> Answer:
    about = {"layout": case.wanted, "count": len(case.nodes), "networks": case.up()}
    if len(case.members) == 1 and case.skip:
        return "healthy", case.says("healthy/alone", **about, node=case.members[0], skipped=case.skip), ""
    return "healthy", case.says("healthy", **about), ""


#: the worst first: the first one that finds something makes the verdict.
LOOKS = (
    upgrade,
    unreachable,
    other_code,
    busy,
    outage.two_clusters,
    outage.split_brain,
    fresh,
    identity,
    rejoining,
    hangs,
    outage.no_quorum,
    outage.cut_off,
    read_only,
    ha_released,
    qdevice,
    failed_run,
    unapplied_edit,
    dead_link,
    unreachable_network,
    silence,
    next_start,
    wrong,
    unchecked,
    next_outage.no_failover,
    away,
    healthy,
)
