"""What happened to quorum and membership during a run. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.topology import Topology
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.rounds import Round


def summarize_success(seconds: dict, rings: list[str], lost: dict[str, float]) -> str:
    """Return the summary of a run that reached its layout: whether quorum was lost, and how long it took.

    :param seconds: ``{milestone: seconds since the start of the run}``.
    :param rings: The result of :func:`list_ring_ids`.
    :param lost: ``{node: seconds without quorum}``.
    """
    parts = []
    if lost:
        message_key = "reached/without" if len(lost) < 5 else "reached/many-without"
        longest_s = max(lost.values())
        parts.append(format_message(message_key, nodes=sorted(lost), count=len(lost), seconds=longest_s))
    parts += [
        format_message(f"reached/{key}", s=seconds[key]) for key in ("quorate", "writable") if key in seconds
    ]
    # A ring id is Corosync's id of a membership. A single id does not prove that quorum was kept all the
    # time, because a stopped Corosync reports none. So also require that ``seconds`` lacks the milestone
    # ``quorate``, which is the time at which quorum returned.
    if len(rings) == 1 and not lost and "quorate" not in seconds:
        parts += [format_message("reached/kept")]
    return format_message("reached", words=[*parts, format_message("reached/all", s=seconds["verified"])])


def list_ring_ids(before: Cluster, rounds: list[Round], after: Cluster) -> list[str]:
    """Return the distinct ring ids seen during a run, in order.

    A single id means that the membership never changed.
    """
    ids = [node.ring_id for node in before.answered.values()]
    for step_round in rounds:
        ids += [outcome["seen"].get("ring_id") for outcome in step_round.outcomes.values()]
    ids += [node.ring_id for node in after.answered.values()]
    return list(dict.fromkeys(filter(None, ids)))


def measure_recovery(rounds: list[Round]) -> dict[str, float]:
    """Return when all nodes had become quorate and writable, in seconds since the start of the run.

    A node measures from the moment at which it receives the step, so ``delivery_s`` is added: the time that
    the call and its answer spent in transit.

    :returns: ``{"quorate": seconds, "writable": seconds}``. A key is present only if all nodes reported it in
        the same step. The value is from the first such step, or from the last such step in which quorum was
        lost.
    """
    since: dict[str, float] = {}
    for step_round in rounds:
        finished = step_round.outcomes.values()
        for key in ("quorate", "writable"):
            times = [
                round(step_round.begun + (outcome.get("delivery_s") or 0.0) + outcome["seconds"][key], 2)
                for outcome in finished
                if key in outcome["seconds"]
            ]
            is_on_all_nodes = times and len(times) == len(finished)
            if is_on_all_nodes and (key not in since or measure_quorum_loss([step_round])):
                since[key] = max(times)
    return since


def measure_quorum_loss(rounds: list[Round]) -> dict[str, float]:
    """Return ``{node: seconds without quorum during the steps}``, omitting nodes that never lost quorum."""
    seconds: dict[str, float] = {}
    for step_round in rounds:
        for name, outcome in step_round.outcomes.items():
            if outcome.get("without_quorum_s"):
                seconds[name] = round(seconds.get(name, 0.0) + outcome["without_quorum_s"], 2)
    return seconds


def find_stably_quorate(cluster: Cluster, partitions: list[list[str]]) -> set[str]:
    """Return the quorate nodes whose working links reach enough nodes to keep quorum.

    For some seconds after a network has failed, its nodes still report quorum, because Corosync notices the
    failure only when the token is lost. A rollback could not restore such a quorum.

    :param partitions: The plan's groups of nodes that reach each other over working links.
    """
    count = len(cluster.answered) + len(cluster.without_facts)
    sees = {name: len(group) for group in partitions for name in group}
    return {
        name
        for name, node in cluster.answered.items()
        # If the expected votes differ from the number of nodes, there is a QDevice or a node with several
        # votes. Counting nodes proves nothing then, so the node's own report is accepted.
        if node.quorate
        and (node.quorum.get("expected") != count or sees.get(name, 0) >= (node.quorum.get("quorum") or 0))
    }


def find_quorum_losers(before: set[str], cluster: Cluster) -> list[str]:
    """Return the nodes that had quorum before, and now report that they have none.

    A node that does not answer is omitted, because its quorum is unknown.
    """
    return sorted((before & set(cluster.answered)) - set(cluster.with_quorum))


def find_failed_networks(layout: Layout, before: Cluster, after: Cluster) -> set[str]:
    """Return the networks that had a working link before, and are now down between two running nodes."""
    now = Topology(after.toward(layout))
    dead = {name for name, pair, n in now.networks() if n not in now.connected[pair] | now.counting[pair]}
    return dead & set(Topology(before.toward(layout)).alive())
