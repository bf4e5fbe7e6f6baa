"""Signs that an operator has intervened by hand, as with ``pmxcfs -l`` or ``pvecm expected``. Pure.

Status reports such an intervention. Neither highstate nor the watch may undo it.
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.commands import REJOIN
from pve_corosync.conf.startup_settings import list_enabled_options
from pve_corosync.diagnosis import next_outage
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.rules.conf_copies import in_file
from pve_corosync.rules.forced_quorum import find_forced_quorum
from pve_corosync.rules.votes import HALVES
from pve_corosync.tools import pve


def find_manual_work(cluster: Cluster, node: Node, start_command: str) -> Finding | None:
    """Return a finding if an operator's intervention forbids changing a node automatically, or else None.

    The interventions are ``pmxcfs -l`` and, if the node's Corosync is stopped, a stopped pmxcfs or a peer's
    ``pvecm expected``. A node that joins raises the expected votes to those of its nodelist, which would undo
    that command (corosync, exec/votequorum.c).

    :param start_command: The command with which the operator can start the node's Corosync anyway.
    """
    if node.fresh:
        return None
    if is_in_local_mode(node):
        command = "systemctl start pve-cluster" if node.runs else start_command
        return found("manual-work", "local-mode", words={"command": command}, node=node.name)
    if node.is_stopped and is_pmxcfs_stopped(node):
        return found("manual-work", "stopped", words={"command": start_command}, node=node.name)
    lowered = [name for name, peer in cluster.answered.items() if _expects_fewer_votes(peer, node.name)]
    if node.is_stopped and lowered:
        return found("manual-work", "votes", words={"command": start_command}, node=node.name, peers=lowered)
    return None


def is_in_local_mode(node: Node) -> bool:
    """Return whether a node's pmxcfs accepts writes without being in a cluster, as after ``pmxcfs -l``.

    A pmxcfs that only waits for Corosync does not match, because it is read-only.
    """
    return bool(node.pmxcfs.get("writable") and node.pmxcfs.get("members")) and not node.in_cluster


def is_pmxcfs_stopped(node: Node) -> bool:
    """Return whether pmxcfs is stopped on a cluster member, as after the operator has ended ``pmxcfs -l``."""
    return not (node.mounted or node.fresh or pve.hangs(node.pmxcfs))


def list_in_local_mode(diagnosis: Diagnosis) -> list[str]:
    """Return the members on which pmxcfs was started with ``-l`` and has a corosync.conf."""
    nodes = map(diagnosis.observed.node, diagnosis.members)
    return [node.name for node in nodes if is_in_local_mode(node) and node.text("cluster_file")]


def diagnose_local_mode(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose nodes on which pmxcfs runs in local mode (``pmxcfs -l``).

    Return None if a failover that skips these nodes restores quorum, because that failover is more urgent.
    """
    local = list_in_local_mode(diagnosis)
    if not local:
        return None
    advice = advise_failover(diagnosis)
    if advice.need == "quorum" and set(local) <= set(advice.failover.skip):
        return None
    # Advise starting pve-cluster only if every node whose pmxcfs is in local mode (``pmxcfs -l``) has a
    # running Corosync. That start would also start a stopped Corosync, even with an outdated corosync.conf.
    runs = all(diagnosis.nodes[name].runs for name in local)
    remedy = format_message("local-mode/end" if runs else "local-mode/end-stopped", nodes=local)
    notes = [format_message("local-mode/one-side", nodes=local), remedy, *diagnosis.list_side_notes()]
    return diagnosis.conclude(_choose_kind(diagnosis), "local-mode", Command(), notes, nodes=local)


def _diagnose_bare_entries(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a node on which pve-cluster cannot start, because the unmounted ``/etc/pve`` has entries.

    The command renames the folder, and never touches its entries. If pmxcfs is mounted by the time it is
    typed, the kernel refuses that rename, whereas moving the entries would remove the cluster's files.

    Return None while a failed network causes an outage, because the failover is more urgent.
    """
    name = next((name for name, node in diagnosis.nodes.items() if node.has_bare_entries), None)
    if not name or (diagnosis.networks.is_outage and diagnosis.failed_networks):
        return None
    # After five failed starts, systemd refuses another for up to 10 s, unless the unit is reset.
    repair = "mv -T /etc/pve /etc/pve.bare && mkdir /etc/pve && systemctl reset-failed pve-cluster"
    move = diagnosis.node_command([name], f"cmd.run '{repair}'")
    # A plain start of pve-cluster would also start a stopped Corosync, even with an outdated corosync.conf.
    start = diagnosis.node_command(
        [name], REJOIN if name in diagnosis.stopped_on else "service.start pve-cluster"
    )
    command = replace(move, line=f"{move.line} && {start.line}")
    kind = _choose_kind(diagnosis) if diagnosis.list_inquorate() else "read-only"
    return diagnosis.conclude(kind, "bare-etc-pve", command, diagnosis.list_side_notes(), node=name)


def diagnose_stopped_pmxcfs(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a stopped pve-cluster that needs more than a plain start.

    Either ``/etc/pve`` cannot be mounted, or Corosync is stopped too and status runs without a master. Such a
    node cannot query the other nodes, because that needs ``/etc/pve``.
    """
    if bare := _diagnose_bare_entries(diagnosis):
        return bare
    stopped = [name for name in diagnosis.stopped_on if is_pmxcfs_stopped(diagnosis.nodes[name])]
    if not diagnosis.on_node or not stopped:
        return None
    command = diagnosis.node_command(stopped, REJOIN)
    return diagnosis.conclude("stopped", "both-stopped", command, nodes=stopped)


def diagnose_copied_key(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose nodes without quorum that were given the others' authkey, but still run with the old key."""
    cluster = diagnosis.topology.cluster
    nodes = [name for name in diagnosis.list_inquorate() if _awaits_key(cluster, diagnosis.nodes[name])]
    if not nodes or diagnosis.networks.unstable:
        return None
    newest = max(node.version for node in diagnosis.nodes.values())
    if older := [name for name in nodes if diagnosis.nodes[name].conf.version < newest]:
        stop = diagnosis.node_command(older, "service.stop corosync")
        return diagnosis.conclude(_choose_kind(diagnosis), "new-key/old-file", stop, nodes=older)
    restart = diagnosis.node_command(nodes, "service.restart corosync")
    return diagnosis.conclude(_choose_kind(diagnosis), "new-key", restart, nodes=nodes)


def _awaits_key(cluster: Cluster, node: Node) -> bool:
    """Return whether a node only needs a restart of Corosync to use the authkey that it was given.

    The node's key file is newer than its Corosync process, and equals the key of a running peer. The network
    to that peer works, but no link is connected.
    """
    if not node.has_newer_key or node.refused:
        return False
    for name, peer in cluster.members.items():
        is_source = peer.runs and peer.key == node.key and not peer.has_newer_key
        is_reachable = any(cluster.is_answering(name, node.name, number) for number in peer.running)
        is_reachable |= any(cluster.is_answering(node.name, name, number) for number in node.running)
        if is_source and is_reachable and not cluster.connected(node.name, name):
            return True
    return False


def diagnose_expected_votes(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose expected votes that were lowered with ``pvecm expected``, although quorum does not need that.

    The suggested command is ``pvecm expected`` too, because a run that changes no link would not reset the
    votes.
    """
    if not (item := diagnosis.get_finding("expected-votes")):
        return None
    data = item["data"]
    command = diagnosis.node_command([data["node"]], f"cmd.run 'pvecm expected {data['nodelist']}'")
    return diagnosis.conclude("wrong", "votes-by-hand", command, why=item["text"])


def diagnose_split_risk(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose an option by which both sides would keep quorum in the next outage."""
    outage = next_outage.predict_outage(diagnosis)
    if not outage or not any(item["code"] == HALVES for item in outage.obstacles):
        return None
    cluster = diagnosis.topology.cluster
    option = "two_node" if "two_node" in list_enabled_options(cluster.view.quorum) else "expected_votes"
    notes = [format_message("split-risk/remedy", option=option, in_file=in_file(cluster))]
    words = {"place": diagnosis.describe_active_layout(), "option": option, "network": outage.network}
    return diagnosis.conclude("no-failover", "split-risk", Command(), notes, **words)


def list_side_notes(diagnosis: Diagnosis, conclusion: Conclusion) -> list[str]:
    """Return the notes on an operator's interventions that the conclusion does not mention already.

    The notes cover forced quorum, pmxcfs in local mode, and a down link that is kept for skipped nodes on a
    network which the layout lacks.
    """
    notes = []
    forced = find_forced_quorum(diagnosis.topology.cluster)
    if forced and conclusion.kind not in ("wrong", "fresh", "halves", "busy"):
        if diagnosis.on_node and conclusion.kind == "cut-off" and advise_failover(diagnosis).failover.layout:
            notes.append(format_message("forced-quorum/last", **forced["data"]))
        else:
            notes.append(format_message("forced-quorum", **forced["data"]) + ".")
    if conclusion.command.line and (local := list_in_local_mode(diagnosis)):
        notes.append(format_message("local-mode/besides", nodes=local))
    unnamed = [network for network in diagnosis.down_networks if network not in diagnosis.layout.networks]
    if unnamed and diagnosis.skip and conclusion.kind == "dead-link":
        notes.append(format_message("kept-link", networks=unnamed, nodes=diagnosis.skip))
    return notes


def _choose_kind(diagnosis: Diagnosis) -> str:
    if not diagnosis.quorate:
        return "no-quorum"
    return "cut-off" if diagnosis.list_inquorate() else "wrong"


def _expects_fewer_votes(peer: Node, member: str) -> bool:
    """Return whether a peer's nodelist includes ``member``, and has more votes than the peer expects."""
    nodes = peer.conf.nodes
    expected = peer.quorum.get("expected")
    is_listed = any(row["name"] == member for row in nodes)
    return is_listed and expected is not None and expected < sum(row["votes"] for row in nodes)
