"""Events that are no faults, but make faults harder to see or to handle. They last to the end."""

import dataclasses
import random
import re

from tests.support.incidents.sequence import DESIGNS
from tests.support.simulator.network_designs import ADDRESSES
from tests.support.simulator.simulated_firewall import FIREWALL_ON

#: ``{pattern: method of Conditions}``
EVENTS = {
    r"echoes are filtered(?: on (\w+))?": "filter_echoes",
    r"Proxmox's firewall is on": "enable_firewall",
    r"(\w+) is routed": "route_network",
    r"(\w+) passes (\d+) echoes a second": "limit_echoes",
    r"(\w+) closes the test ports": "close_test_ports",
    r"(\w+) has jumbo frames": "use_jumbo_frames",
    r"(\w+) reports an MTU of (\d+)": "report_mtu",
    r"the failback is automatic": "automate_failback",
    r"an hour passes": "wait_an_hour",
}
#: the shares of the sequences without echoes, with a provider's filter, a tunnel, and ``failback: auto``.
NO_ECHO_SHARE = 0.2
PROVIDER_SHARE = 0.2
TUNNEL_SHARE = 0.1
AUTOMATIC_SHARE = 0.2
#: the share of the sequences behind Proxmox's firewall that get a routed network, if they have none yet.
ROUTED_SHARE = 0.5


class Conditions:
    """The part of the player that plays these events."""

    def filter_echoes(self, network):
        self.world.sim.no_echo |= {network} if network else {*self.world.design.networks}

    def enable_firewall(self):
        """Its only rules admit SSH on the networks of datacenter.cfg, or no guest would ever have moved."""
        design = self.world.design
        networks = sorted({design.migration, design.replication} - {""})
        rules = [f"IN ACCEPT -source {ADDRESSES[name].format(0)}/24 -p tcp -dport 22\n" for name in networks]
        self.world.nodes.cluster_fw = FIREWALL_ON + ("\n[RULES]\n" + "".join(rules) if rules else "")

    def route_network(self, network):
        self.world.sim.routed |= {network}

    def limit_echoes(self, network, rate):
        self.world.sim.limit_echoes(network, int(rate))

    def close_test_ports(self, network):
        self.world.sim.close_test_ports(network)

    def use_jumbo_frames(self, network):
        self.world.sim.mtus = self.world.sim.mtus | {network: 9000}

    def report_mtu(self, network, size):
        self.world.sim.report_mtu(network, int(size))

    def automate_failback(self):
        self.world.pillar["failback"] = "auto"

    def wait_an_hour(self):
        self.world.nodes.sleep(3600)


def add_conditions(sequence, seed):
    """Return a sequence that may begin with some of these events. The seed's other events stay."""
    rng = random.Random(f"conditions {seed}")
    networks = DESIGNS[sequence.design].networks
    events = ["echoes are filtered"] * (rng.random() < NO_ECHO_SHARE)
    if rng.random() < PROVIDER_SHARE:
        network = rng.choice(networks)
        limits = [f"{network} passes {rate} echoes a second" for rate in (10, 100)]
        echoes = rng.choice([*limits, f"echoes are filtered on {network}"])
        ports = f"{network} closes the test ports"
        events += rng.choice([[echoes], [ports], [echoes, ports]])
    if rng.random() < TUNNEL_SHARE:
        events.append(f"{rng.choice(networks)} reports an MTU of 1420")
    is_automatic = rng.random() < AUTOMATIC_SHARE
    events += ["the failback is automatic"] * is_automatic
    for event in sequence.events:
        if is_automatic and event == "highstate":
            events += ["highstate", "an hour passes"]
        events.append(event)
        if is_automatic and re.match(r"\w+ returns", event):
            events += ["highstate", "an hour passes", "highstate"]
    return dataclasses.replace(sequence, events=tuple(events))


def add_firewall(sequence, seed):
    """Return a sequence that begins with Proxmox's firewall, without any rule of this project.

    The firewall hides most on a routed network, where no neighbor table shows that a peer is there.
    """
    rng = random.Random(f"firewall {seed}")
    design = DESIGNS[sequence.design]
    unlinked = [network for network in design.networks if network not in design.links]
    routed = sequence.routed
    if unlinked and not routed and rng.random() < ROUTED_SHARE:
        routed = rng.choice(unlinked)
    return dataclasses.replace(sequence, events=("Proxmox's firewall is on", *sequence.events), routed=routed)
