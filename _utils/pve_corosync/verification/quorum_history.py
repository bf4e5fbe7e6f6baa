"""What happened to quorum and membership during a run. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.topology import Topology
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.rounds import Round


def summarize_success(seconds: dict, rings: list[str], lost: dict[str, float]) -> str:
    """Return the summary of a run that reached its layout."""
    parts = []
    if lost:
        message_key = "reached/without" if len(lost) < 5 else "reached/many-without"
        parts.append(
            format_message(message_key, nodes=sorted(lost), count=len(lost), seconds=max(lost.values()))
        )
    parts += [
        format_message(f"reached/{key}", s=seconds[key]) for key in ("quorate", "writable") if key in seconds
    ]
    if len(rings) == 1 and not lost and "quorate" not in seconds:  # stopped daemons have no ring
        parts += [format_message("reached/kept")]
    return format_message("reached", words=[*parts, format_message("reached/all", s=seconds["verified"])])


def list_ring_ids(before: Cluster, rounds: list[Round], after: Cluster) -> list[str]:
    """Return the ids of all memberships seen in a run, in that order; one means that it never changed."""
    ids = [node.ring_id for node in before.answered.values()]
    for step_round in rounds:
        ids += [outcome["seen"].get("ring_id") for outcome in step_round.outcomes.values()]
    ids += [node.ring_id for node in after.answered.values()]
    return list(dict.fromkeys(filter(None, ids)))


def measure_recovery(rounds: list[Round]) -> dict[str, float]:
    """Return since when every node has been quorate and writable, in seconds since the start of the run.

    A node counts from the start of its call, which has been on the way there for ``delivery_s``.

    :returns: ``{"quorate": s, "writable": s}``, only what every node of one step reported: the first one, or
        the last in which quorum was lost.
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
            if (
                times
                and len(times) == len(finished)
                and (key not in since or measure_quorum_loss([step_round]))
            ):
                since[key] = max(times)
    return since


def measure_quorum_loss(rounds: list[Round]) -> dict[str, float]:
    """Return how long nodes saw no quorum in their steps, in seconds, without those that always saw it."""
    seconds: dict[str, float] = {}
    for step_round in rounds:
        for name, outcome in step_round.outcomes.items():
            if outcome.get("without_quorum_s"):
                seconds[name] = round(seconds.get(name, 0.0) + outcome["without_quorum_s"], 2)
    return seconds


def find_quorate(cluster: Cluster) -> set[str]:
    """Return the nodes that are quorate, by their own daemons."""
    return set(cluster.with_quorum)


def find_stably_quorate(cluster: Cluster, partitions: list[list[str]]) -> set[str]:
    """Return the nodes that are quorate and stay so by their living links.

    For some seconds after a network died its nodes still count as quorate: Corosync notices when the token is
    lost. That is no quorum to go back to.

    :param partitions: lists of the nodes that see each other over living links, of the plan.
    """
    count = len(cluster.answered) + len(cluster.without_facts)
    sees = {}
    for group in partitions:
        sees.update(dict.fromkeys(group, len(group)))
    return {
        name
        for name, node in cluster.answered.items()
        # where more or less votes are expected, there is a device, or a node with more votes than one
        if node.quorate
        and (node.quorum.get("expected") != count or sees.get(name, 0) >= (node.quorum.get("quorum") or 0))
    }


def find_quorum_losers(before: set[str], cluster: Cluster) -> list[str]:
    """Return the nodes that were quorate before and are not; one that does not answer is not known to be
    either."""
    return sorted((before & set(cluster.answered)) - find_quorate(cluster))


def find_failed_networks(layout: Layout, before: Cluster, after: Cluster) -> set[str]:
    """Return the networks that connected two nodes before, and do not connect two that run now."""
    now = Topology(after.toward(layout))
    dead = {name for name, pair, n in now.networks() if n not in now.connected[pair] | now.counting[pair]}
    return dead & set(Topology(before.toward(layout)).alive())
