"""Incidents with a pillar that is valid but wrong or stale, and with work by hand.

``world.pillar`` stays the right one, by which the rules judge; the master and the nodes get the slip.

no harm   No two nodes lose SSH to each other's names, and no name leads to another node.
          While all is sound, a pillar that says what is not so moves nothing.
truth     Status names the key of such a pillar.
warning   A highstate that applies a wish shows the warnings which that adds to status.
"""

import copy
import dataclasses
import itertools
import random

from pve_corosync import conf
from pve_corosync.findings import CODES
from pve_corosync.plan.plan import Step

from tests.support.incidents import reinstallation
from tests.support.incidents.rules import BrokenRule, list_quorate
from tests.support.incidents.sequence import DESIGNS
from tests.support.incidents.slips import KEYS, REMOVED, Slip, list_slips

#: ``{pattern: method of PillarMistakes}``
EVENTS = {
    r"slip (\d+) in (\S+)(?: on (\w+))?": "make_slip",
    r"the pillar lacks (\w+)": "forget_node",
    r"the pillar is corrected": "correct_pillar",
    r"the pillar is reverted": "revert_pillar",
    r"the minions are not refreshed": "freeze_pillars",
    r"the firewall of Proxmox is off": "turn_off_firewall",
    r"SSH is restricted": "restrict_ssh",
    r"a link on (\w+) is (added|removed) by hand": "edit_link_by_hand",
    r"(\w+) leaves by hand": "leave_by_hand",
    r"(\w+) joins by hand": "join_by_hand",
    r"(verify|probe|move_primary|update_certs)": "type_unasked",
}
SEEDS = range(2_000_000, 3_000_000)
ADDRESSES = "corosync:nodes:NAME:addresses"
COMMANDS = ("apply", "failback", "move_primary", "update_certs", "probe", "verify")
#: the subjects of the rules that judge a layout.
LAYOUT_SUBJECTS = ("Links of the layout", "Copies of corosync.conf", "Quorum and HA")


class PillarMistakes:
    """The part of the player that plays these events, and judges them."""

    slip = None  # the one in the pillar now
    unmoved = None  # the cluster, while nothing may move
    known_warnings = None  # of status before a wish
    outsider = None  # (node, its hosts file) while it has left
    with_ssh = None  # the pairs that had SSH at the last check; None before the first mistake

    @property
    def has_wish(self):
        return bool(self.slip) and not self.slip.is_untrue

    # ---- the pillar

    def make_slip(self, number, key, node):
        self.correct_pillar()
        if slips := list_slips(self.world.pillar, key):
            self._serve(slips[int(number) % len(slips)], node)

    def forget_node(self, node):
        self._serve(Slip("corosync:nodes", {("nodes", node): REMOVED}))

    def _serve(self, slip, node=None):
        world = self.world
        self.log(f"    {slip}")
        before = world.run("corosync.status")
        is_settled = before["verdict"]["kind"] in ("healthy", "no-failover")
        self.slip = slip
        world.pillars.edits = {name: slip.apply for name in world.sim.daemons if node in (None, name)}
        self.unmoved = self._describe_layout() if slip.is_untrue and is_settled else None
        self.known_warnings = _list_warnings(before) if self.has_wish and not node else None
        self.with_ssh = self._list_ssh_pairs()
        if self.unmoved and not node:
            self._check_key_is_named()

    def correct_pillar(self):
        self.world.pillars.edits = {}
        self.slip = self.unmoved = self.known_warnings = None

    def freeze_pillars(self):
        self.world.pillars.freeze()

    def revert_pillar(self):
        """Bring back the nodes and layouts with which the incident began."""
        self.with_ssh = self._list_ssh_pairs()
        self.world.pillar.update(copy.deepcopy(self.first_pillar))

    def restrict_ssh(self):
        self.with_ssh = self._list_ssh_pairs()
        self.world.pillar["firewall"] = {"management": ["192.0.2.0/24"]}

    def turn_off_firewall(self):
        self.world.nodes.cluster_fw = "[OPTIONS]\nenable: 0\n"

    def end_mistakes(self):
        if self.outsider:
            self.join_by_hand(self.outsider[0])
        self.correct_pillar()
        self.world.pillars.cached = {}

    # ---- work by hand

    def edit_link_by_hand(self, network, action):
        sim = self.world.sim
        file = conf.parse(sim.daemons["pve1"].cluster)
        addresses = {name: sim.address(network, name) for name in file.nodes()}
        numbers = [n for n, link in file.links().items() if link["addresses"] == addresses]
        if action == "added" and not numbers:
            file.set_link(max(file.links()) + 1, addresses, {})
        elif action == "removed" and any(numbers):  # link 0 must stay
            file.remove_link(numbers[0])
        else:
            return
        file.set_version(file.version + 1)
        sim.take(Step("cluster", file.version, file.text, ""))
        self._settle()
        pairs = itertools.combinations(list_quorate(sim), 2)
        if action == "added" and not all(max(file.links()) in sim.up(*pair) for pair in pairs):
            raise BrokenRule("no harm", f"the link on {network} does not connect")

    def leave_by_hand(self, node):
        self.outsider = node, dict(self.world.sim.daemons[node].hosts)
        self.world.power_off(node)
        self.world.nodes.pvecm_delnode("pve1", node)
        self._settle()

    def join_by_hand(self, node):
        """Reinstall a node that has left, and run ``pvecm add`` with an address for each link."""
        if not self.outsider:
            return
        world, sim = self.world, self.world.sim
        hosts, self.outsider = self.outsider[1], None
        reinstallation.reinstall(world, node)
        sim.daemons[node].hosts, sim.daemons[node].published = hosts, hosts[node]
        links = {n: sim.address(sim.nets[row["pve1"]], node) for n, row in sim.daemons["pve1"].links.items()}
        world.nodes.pvecm_add(node, sim.daemons["pve1"].published, links)
        self._settle()
        if node not in list_quorate(sim):
            raise BrokenRule("no harm", f"{node} has joined, and has no quorum")
        self.unmoved = self.slip and self._describe_layout()

    # ---- the rules

    def accept_ssh(self):
        """Take the present state for given, in an incident of this kind."""
        if self.with_ssh is not None:
            self.with_ssh = self._list_ssh_pairs()

    def check_mistakes(self):
        if self.with_ssh is None:
            return
        sim = self.world.sim
        for name, daemon in sim.daemons.items():
            for peer, address in daemon.hosts.items():
                if address not in sim.nets or sim.address(sim.nets[address], peer) != address:
                    raise BrokenRule("no harm", f"on {name}, the name {peer} leads to {address}")
        before, self.with_ssh = self.with_ssh, self._list_ssh_pairs()
        if lost := sorted(before - self.with_ssh):
            raise BrokenRule("no harm", f"{' has lost SSH to '.join(lost[0])}")
        if self.troubled:
            self.unmoved = None
        if self.unmoved and self.unmoved != self._describe_layout():
            raise BrokenRule("no harm", f"the cluster was changed by {self.slip}")

    def check_warnings(self, results):
        """Judge the results of one node's highstate."""
        state = results.get("corosync.ring_layout", {})
        if self.known_warnings is None or not (state.get("result") and state["changes"]):
            return
        shown = " ".join(text for row in results.values() for text in row.get("warnings", ()))
        for code, text in _list_warnings(self.world.run("corosync.status")).items():
            if code not in self.known_warnings and text not in shown:
                raise BrokenRule("warning", f"highstate has applied {self.slip}, and hides: {text}")

    def _check_key_is_named(self):
        report = self.world.run("corosync.status")
        texts = [text for item in report["findings"] for text in (item["text"], item["remedy"])]
        screen = " ".join([*texts, *report.get("verdict", {}).get("also", ())])
        keys = [":".join(["corosync", *path]) for path in self.slip.values]
        if not report["retcode"] or not any(key in screen for key in keys):
            self.log("  the screen", [report])
            raise BrokenRule("truth", f"status does not name {keys[0]}")

    def _list_ssh_pairs(self):
        sim = self.world.sim
        return {
            (one, two)
            for one, two in itertools.permutations(list_quorate(sim), 2)
            if self.world.nodes.passes_ssh(sim.nets[sim.daemons[two].published], one, two)
        }

    def _describe_layout(self):
        sim = self.world.sim
        rows = [(row.text, row.local, row.cluster, row.hosts, row.published) for row in sim.daemons.values()]
        return repr([rows, self.world.nodes.datacenter_cfg])


def _list_warnings(status):
    items = [item for item in status["findings"] if item["severity"] == "warning"]
    return {row["code"]: row["text"] for row in items if CODES[row["code"]]["subject"] in LAYOUT_SUBJECTS}


def draw_mistakes(sequence, seed):
    """Return a sequence on the same cluster with two or three mistakes, each of which is mended again."""
    rng = random.Random(f"mistakes {seed}")
    drawer = MistakeDrawer(rng, sequence)
    events = ["the firewall of Proxmox is off"] * (rng.random() < 0.6)
    events += ["SSH is restricted"] * (rng.random() < 0.4)
    events += ["highstate"] * (rng.random() < 0.8)
    events += ["the minions are not refreshed"] * (rng.random() < 0.5)
    weights = {
        drawer.draw_wrong_address: 4,
        drawer.draw_untrue_value: 3,
        drawer.draw_any_slip: 5,
        drawer.draw_stale_pillar: 1.5,
        drawer.draw_link_by_hand: 1.5,
        drawer.draw_join_by_hand: 1 * (sequence.count > 2),
    }
    for draw in rng.choices([*weights], [*weights.values()], k=rng.randint(2, 3)):
        events += [*draw(), "the pillar is corrected", "highstate", "operator"]
    return dataclasses.replace(sequence, events=tuple(events), uncabled="")


class MistakeDrawer:
    """The events of one mistake, and what follows it."""

    def __init__(self, rng, sequence):
        self.rng = rng
        self.design = DESIGNS[sequence.design]
        self.nodes = [f"pve{number}" for number in range(1, sequence.count + 1)]

    def draw_wrong_address(self):
        """A real outage often follows, which the watch or the operator must end all the same."""
        events = [f"slip {self.rng.randrange(1000)} in {ADDRESSES}", *self._draw_followers()]
        if self.rng.random() < 0.6:
            network = self.rng.choice([self.design.links[0], self.design.names, *self.design.networks])
            rescuer = self.rng.choice(("the watch checks", "the watch checks", "operator"))
            events += [f"{network} fails", rescuer, *self._draw_followers(), f"{network} returns"]
        return events

    def draw_untrue_value(self):
        return self._draw_slip([key for key in KEYS if Slip(key, {}).is_untrue])

    def draw_any_slip(self):
        return self._draw_slip([*KEYS])

    def draw_stale_pillar(self):
        edit = self.rng.choice(("add_ring", "renumber", "remove", "move_names"))
        network = self.rng.choice(self.design.networks)
        return [f"{edit} {network}", "highstate", "the pillar is reverted", *self._draw_followers()]

    def draw_link_by_hand(self):
        network = self.rng.choice(self.design.networks)
        action = "removed" if network in self.design.links else "added"
        return [f"a link on {network} is {action} by hand", *self._draw_followers()]

    def draw_join_by_hand(self):
        node = self.nodes[-1]
        events = [f"{node} leaves by hand", *self._draw_followers(), f"the pillar lacks {node}", "highstate"]
        return [*events, f"{node} joins by hand", *self._draw_followers()]

    def _draw_slip(self, keys):
        where = f" on {self.rng.choice(self.nodes)}" if self.rng.random() < 0.2 else ""
        return [f"slip {self.rng.randrange(1000)} in {self.rng.choice(keys)}{where}", *self._draw_followers()]

    def _draw_followers(self):
        choices = ["highstate", "highstate", f"highstate on {self.rng.choice(self.nodes)}"]
        choices += ["the watch checks", "the watch checks", self.rng.choice(COMMANDS)]
        return self.rng.sample(choices, self.rng.randint(1, 2))
