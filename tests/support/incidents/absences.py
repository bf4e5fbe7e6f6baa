"""Events in which a node keeps running, but the master cannot or must not ask it."""

import dataclasses
import random

from tests.support.incidents.sequence import DESIGNS

#: ``{pattern: method of Absences}``
EVENTS = {
    r"(\w+) loses (\w+), the network of its minion": "cut_minion",
    r"the minion of (\w+) (stops|starts)": "switch_minion",
    r"the pillar skips (no node|\w+)": "skip_node",
}
#: the errors whose remedy is to remove a node from ``skip``.
SKIP_OBSTACLES = ("skip-between",)
#: the share of the sequences that have such an event.
SHARE = 0.4


class Absences:
    """The part of the player that plays these events."""

    def cut_minion(self, node, network):
        self.world.minion_networks[node] = network
        self.fail_network(network, node)

    def switch_minion(self, node, change):
        (self.world.stopped_minions.add if change == "stops" else self.world.stopped_minions.discard)(node)

    def skip_node(self, node):
        self.world.pillar["skip"] = [] if node == "no node" else [node]

    def remove_obstacle(self):
        """Do what the last screen asks in an outage that an absent member prolongs.

        Returns the consoles on which to go on; None stands for the master.
        """
        report = self.reports[0]
        is_asked = any(
            key == "unstable/skipped" and text in report["verdict"]["text"]
            for text, (key, *_) in self.world.messages.items()
        )
        if is_asked or any(item["code"] in SKIP_OBSTACLES for item in report["findings"]):
            self.skip_node("no node")
            return [None] if self.world.has_master else self.world.running
        is_sent_away = "  salt-call --local corosync.status" in report.get("verdict", {}).get("also", ())
        return self.world.running if is_sent_away and self.world.present else []

    def end_absences(self):
        self.world.stopped_minions.clear()
        self.world.pillar.pop("skip", None)


def add_absence(sequence, seed):
    """Return a sequence in which one node may be absent for a while. The seed's other events stay."""
    rng = random.Random(f"absence {seed}")
    if rng.random() >= SHARE:
        return sequence
    design = DESIGNS[sequence.design]
    node = f"pve{rng.randint(1, sequence.count)}"
    # with another link, the node keeps quorum
    networks = [name for name in design.networks if {*design.links} - {name} and name != sequence.uncabled]
    network = design.names if design.names in networks else rng.choice(networks)
    begin, end = rng.choice(
        [
            (f"{node} loses {network}, the network of its minion", f"{network} returns on {node}"),
            (f"the minion of {node} stops", f"the minion of {node} starts"),
            (f"the pillar skips {node}", "the pillar skips no node"),
        ]
    )
    events = sequence.events
    places = [0, *(place for place, event in enumerate(events, 1) if "after change" not in event)]
    first, last = sorted(rng.choices(places, k=2))
    during = (begin, "operator", *events[first:last], end)
    return dataclasses.replace(sequence, events=(*events[:first], *during, *events[last:]))
