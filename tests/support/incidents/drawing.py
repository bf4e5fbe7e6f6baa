"""Drawing a sequence from a seed. The product has no influence on it, so releases can be compared."""

import dataclasses
import random

from tests.support.incidents import pillar_mistakes
from tests.support.incidents.absences import add_absence
from tests.support.incidents.backups import BACKUP_SEEDS, add_backups
from tests.support.incidents.conditions import add_conditions, add_firewall
from tests.support.incidents.early_faults import add_early_faults
from tests.support.incidents.instability import add_instability
from tests.support.incidents.lossy_links import FIRST_SEED, add_lossy_links
from tests.support.incidents.node_faults import draw_node_fault
from tests.support.incidents.one_link import ONE_LINK_DESIGNS, ONE_LINK_SEEDS, begin_with_outage
from tests.support.incidents.power_cuts import POWER_SEEDS, draw_power_cut
from tests.support.incidents.sequence import DRAWN_DESIGNS, Sequence
from tests.support.simulator.network_designs import PILLARS

#: the seeds that draw a fault in a node; of the later ones, every fifth does, unless it has one link.
NODE_SEEDS = range(550, 650)
#: the seeds that all begin with the pillar of ``protect=True``, whose failover keeps both links.
PROTECTED_SEEDS = range(4_000_000, 5_000_000)
#: the seeds that all begin with Proxmox's firewall.
FIREWALL_SEEDS = range(BACKUP_SEEDS.stop, ONE_LINK_SEEDS.start)


def is_new(seed):
    """Return whether a seed is in no range with fixed ones, so that its meaning may change."""
    return NODE_SEEDS.stop <= seed < FIRST_SEED or seed >= ONE_LINK_SEEDS.stop


def has_one_link(seed):
    """Return whether a seed begins with a fault of the only link. Every fourth new one does."""
    return seed in ONE_LINK_SEEDS or (is_new(seed) and seed % 4 == 2)


def is_protected(seed):
    """Return whether a seed draws that pillar. Every second new one does; the others keep their meaning."""
    is_mixed = is_new(seed) or PROTECTED_SEEDS.stop <= seed < FIREWALL_SEEDS.stop
    return seed in PROTECTED_SEEDS or (is_mixed and seed % 2 == 1)


def has_firewall(seed):
    """Return whether a seed draws Proxmox's firewall. Every third does that is new, or has one link."""
    return seed in FIREWALL_SEEDS or ((is_new(seed) or has_one_link(seed)) and seed % 3 == 0)


def draw_sequence(seed):
    """Return a sequence of 4 to 10 events, besides the operator's responses."""
    rng = random.Random(seed)
    designs = ONE_LINK_DESIGNS if has_one_link(seed) else DRAWN_DESIGNS
    name = rng.choice(sorted(designs))
    design = designs[name]
    unlinked = [network for network in design.networks if network not in design.links]
    routed = rng.choice(unlinked) if unlinked and rng.random() < 0.25 else ""
    spares = design.unused if len(design.networks) > 2 else ()
    uncabled = rng.choice(spares) if spares and rng.random() < 0.3 else ""
    count = rng.choice((2, 3, 3, 3, 4))
    drawer = Drawer(rng, [network for network in design.networks if network != uncabled], count)
    events = []
    for _ in range(rng.randint(4, 10)):
        events += drawer.draw_events()
    sequence = Sequence(name, count, rng.choice(PILLARS), tuple(events), routed, uncabled)
    if seed in pillar_mistakes.SEEDS:
        return pillar_mistakes.draw_mistakes(sequence, seed)
    if seed in POWER_SEEDS:
        return add_conditions(draw_power_cut(sequence, seed), seed)
    if seed in NODE_SEEDS or (seed >= NODE_SEEDS.stop and seed % 5 == 0 and not has_one_link(seed)):
        sequence = draw_node_fault(sequence, seed)
    else:
        sequence = add_absence(add_instability(sequence, seed), seed)
        if is_new(seed) or has_one_link(seed):
            sequence = add_early_faults(sequence, seed)
    if has_one_link(seed):
        sequence = begin_with_outage(sequence, seed)
    sequence = add_conditions(sequence, seed)
    if is_protected(seed):
        events = "the pillar is protected", "operator", *sequence.events
        sequence = dataclasses.replace(sequence, events=events, uncabled="")
    elif not has_one_link(seed):
        sequence = add_lossy_links(sequence, seed)
    if has_firewall(seed):
        sequence = add_firewall(sequence, seed)
    return add_backups(sequence, seed)


class Drawer:
    """What is broken so far, and the events that may follow."""

    def __init__(self, rng, networks, count):
        self.rng = rng
        self.networks = networks
        self.nodes = [f"pve{number}" for number in range(1, count + 1)]
        self.failures = []  # (network, " on NODE", " between NODE and NODE" or "")
        self.repaired = None  # the network that returned last; it is likely to fail again
        self.off = []
        self.has_master = True
        self.layout = "nominal"

    def draw_events(self):
        """Return an event, and mostly the operator's response to it."""
        weights = {
            self.fail_network: 8 / (1 + len(self.failures)) ** 1.5,
            self.repair_network: 4 * bool(self.failures),
            self.power_off: 2.5 if not self.off else 0.3 * (len(self.off) < len(self.nodes) - 1),
            self.boot: 2 * bool(self.off),
            self.highstate: 2,
            self.edit_pillar: 1,
            self.leave_edit_unapplied: 1.5,
            self.change_layout: 1,
            self.announce_work: 1,
            self.cut_cable: 1.5 * (len(self.nodes) > 2) / (1 + len(self.failures)),
            self.repeat: 3 if self.repaired else 1,
            self.clear_cache: 0.5,
            self.connect_master: 1,
            self.watch: 1,
            self.type_failover: 0.5,
            self.type_failback: 4 if self.repaired and not self.failures else 0.5,
        }
        events = self.rng.choices(list(weights), list(weights.values()))[0]()
        if self.rng.random() < 0.3:
            return events
        return [*events, *self._draw_trap(0.2), self.rng.choice(("operator", "operator", "hasty operator"))]

    def _draw_trap(self, chance):
        if self.rng.random() >= chance:
            return []
        network = (
            self.repaired if self.repaired and self.rng.random() < 0.7 else self.rng.choice(self.networks)
        )
        event = self.rng.choice(("Ctrl-C", "kill", f"{network} fails", f"{network} fails"))
        if event.endswith("fails"):
            self.failures.append((network, ""))
        return [f"{event} after change {self.rng.choice((1, 1, 2, 2, 3, 4, 5, 6))}"]

    def fail_network(self):
        where = f" on {self.rng.choice(self.nodes)}" if self.rng.random() < 0.3 else ""
        self.failures.append((self.rng.choice(self.networks), where))
        return ["{} fails{}".format(*self.failures[-1])]

    def cut_cable(self):
        where = " between {} and {}".format(*sorted(self.rng.sample(self.nodes, 2)))
        self.failures.append((self.rng.choice(self.networks), where))
        return ["{} fails{}".format(*self.failures[-1])]

    def repair_network(self):
        self.repaired, where = self.failures.pop(self.rng.randrange(len(self.failures)))
        return [f"{self.repaired} returns{where}"]

    def power_off(self):
        self.off.append(self.rng.choice([name for name in self.nodes if name not in self.off]))
        return [f"{self.off[-1]} goes off"]

    def boot(self):
        name = self.off.pop(self.rng.randrange(len(self.off)))
        return [f"{name} boots", *[f"highstate on {name}"] * (self.rng.random() < 0.5)]

    def highstate(self):
        return [self.rng.choice(("highstate", f"highstate on {self.rng.choice(self.nodes)}"))]

    def edit_pillar(self):
        edit = self.rng.choice(("add_ring", "renumber", "rename", "remove"))
        return [f"{edit} {self.rng.choice(self.networks)}"]

    def leave_edit_unapplied(self):
        edit = self.rng.choice(("add_ring", "drop_ring", "move_names", "renumber", "prepare_ring"))
        return [f"{edit} {'new' if edit == 'prepare_ring' else self.rng.choice(self.networks)} unapplied"]

    def change_layout(self):
        self.layout = "degraded" if self.layout == "nominal" else "nominal"
        return [f"the pillar wants {self.layout}", *["highstate"] * (self.rng.random() < 0.5)]

    def announce_work(self):
        return [f"work on {self.rng.choice(self.networks)} is announced"]

    def repeat(self):
        return ["the last command is repeated"]

    def clear_cache(self):
        return ["the master loses its cache"]

    def connect_master(self):
        self.has_master = not self.has_master
        return [f"the master is {'back' if self.has_master else 'cut off'}"]

    def watch(self):
        return ["the watch checks"]

    def type_failover(self):
        return self._type("failover")

    def type_failback(self):
        return self._type("failback")

    def _type(self, function):
        return [*self._draw_trap(0.5), function + (f" skip={','.join(self.off)}" if self.off else "")]
