"""Faults of the links of the goal, each broken once."""

from tests.support.builders.rules_cases import breaks, edit, two
from tests.support.builders.rules_world import PUBLIC, VRACK, conf, observed, rewrite


@breaks("error address-duplicate", name="degraded", data={"links": [0, 1], "nodes": ["pve1", "pve2"]})
def address_on_two_links_of_a_goal(goal, world):
    goal["links"][1] = dict(goal["links"][0], options={})


@breaks("error family-mixed", data={"link": 0, "network": "vrack"})
def families(goal, world):
    goal["links"][0]["addresses"]["pve2"] = "fd00::2"
    world["nodes"]["pve2"]["addresses"]["eno2"] = ["fd00::2/64", VRACK["pve2"] + "/24"]


@breaks("error ip-version", data={"link": 0, "family": "ipv4", "ip_version": "ipv6"})
def ip_version(goal, world):
    rewrite(world, edit(conf(), "ip_version: ipv4-6", "ip_version: ipv6"))


@breaks("warning option-timeout-short")
def option_timers(goal, world):
    goal["links"][0]["options"] = {"knet_ping_interval": "400", "knet_ping_timeout": "200"}


@breaks("warning option-priority-zero")
def option_zero(goal, world):
    goal["links"][0]["options"] = {"knet_link_priority": "0"}


@breaks(
    "warning option-deprecated",
    "info link-fixed-option",
    data={"link": 0, "option": "transport", "from": "udp", "to": "sctp"},
)
def option_sctp(goal, world):
    goal["links"][0]["options"] = {"knet_transport": "sctp"}


@breaks("info link-fixed-option", data={"link": 0, "option": "port", "from": 5405, "to": 5500})
def port_of_a_link_that_stays(goal, world):
    goal["links"][0]["options"] = {"mcastport": "5500"}


@breaks(
    "error address-absent",
    "error no-network-alive",
    name="degraded",
    data={"link": 0, "node": "pve2", "value": "203.0.113.20", "network": "public"},
)
def address_never_there(goal, world):
    del goal["links"][1]
    del world["nodes"]["pve2"]["addresses"]["eno1"]


@breaks(
    "error address-absent",
    name="degraded",
    data={"link": 0, "node": "pve2", "value": "203.0.113.20", "network": "public"},
)
def address_never_there_on_one_of_two_links(goal, world):
    del world["nodes"]["pve2"]["addresses"]["eno1"]


@breaks("warning facts-incomplete", name="degraded", data={"node": "pve2"})
def addresses_that_could_not_be_read(goal, world):
    """That is not the same as none."""
    world["nodes"]["pve2"] |= {"addresses": None, "problems": ["ip -j addr: timed out"]}


@breaks(
    "warning name-astray",
    "warning address-gone",
    name="degraded",
    data={"link": 1, "node": "pve2", "value": "10.66.0.2", "network": "vrack"},
)
def lost_card(goal, world):
    del world["nodes"]["pve2"]["addresses"]["eno2"]


@breaks(
    "error address-on-other",
    name="degraded",
    data={"found": ["pve1"], "link": 0, "node": "pve2", "value": "203.0.113.20", "network": "public"},
)
def address_of_another_node(goal, world):
    world["nodes"]["pve1"]["addresses"]["eno1"].append(PUBLIC["pve2"] + "/24")
    del world["nodes"]["pve2"]["addresses"]["eno1"]


@breaks("warning address-gone", "error no-network-alive", data={"pairs": [["pve1", "pve2"]]})
def no_network_alive(goal, world):
    del world["nodes"]["pve2"]["addresses"]["eno2"]


@breaks(
    "warning subnet-overlap",
    "warning prefix-differs",
    name="degraded",
    data={"node": "pve2", "links": [0, 1]},
)
def subnets(goal, world):
    address = "10.66.7.7"
    goal["links"][0]["addresses"]["pve2"] = address
    world["nodes"]["pve2"]["addresses"] = {"eno1": [address + "/24"], "eno2": [VRACK["pve2"] + "/16"]}


@breaks("warning same-card", name="degraded", data={"node": "pve2", "links": [0, 1]})
def one_card(goal, world):
    world["nodes"]["pve2"]["addresses"] = {
        "vmbr0": [PUBLIC["pve2"] + "/24"],
        "vmbr0.66": [VRACK["pve2"] + "/24"],
    }


@breaks("warning same-card", name="degraded", data={"node": "pve2", "links": [0, 1]})
def one_card_below_a_bridge_and_a_vlan(goal, world):
    """No name tells it, the kernel does."""
    world["nodes"]["pve2"] |= {
        "addresses": {"vmbr0": [PUBLIC["pve2"] + "/24"], "vlan66": [VRACK["pve2"] + "/24"]},
        "cards": {"vmbr0": ["eno1"], "vlan66": ["eno1"]},
    }


@breaks("warning prefix-differs", data={"link": 0, "nodes": ["pve1", "pve2"]})
def prefix(goal, world):
    world["nodes"]["pve2"]["addresses"]["eno2"] = [VRACK["pve2"] + "/16"]


@breaks(
    "error address-on-other",
    "error no-network-alive",
    name="degraded",
    data={"found": ["pve2"], "link": 0, "node": "pve1", "value": "10.66.0.2", "network": "vrack"},
)
def swapped_addresses(goal, world):
    goal["links"] = {
        0: {"network": "vrack", "addresses": {"pve1": VRACK["pve2"], "pve2": VRACK["pve1"]}, "options": {}}
    }


@breaks(
    "error address-in-use",
    "warning address-on-other",
    "warning ring-duplicate",
    "warning next-start",
    "warning runtime-not-file",
)
def address_of_two_nodes(goal, world):
    """Both have it, and both entries name it: nobody can tell whose it is."""
    rewrite(world, edit(conf(), "ring0_addr: 10.66.0.2", "ring0_addr: 10.66.0.1"))
    goal["links"][0]["addresses"] = {"pve1": VRACK["pve1"], "pve2": VRACK["pve2"]}
    world["nodes"]["pve2"]["addresses"]["eno2"].append(VRACK["pve1"] + "/24")


@breaks(
    "error address-in-use",
    "warning facts-incomplete",
    "warning ring-duplicate",
    "warning runtime-not-file",
    "warning next-start",
    data={"link": 0, "node": "pve1", "other": "pve2", "value": "10.66.0.1"},
)
def address_in_use_and_no_interface_known(goal, world):
    rewrite(world, edit(conf(), "ring0_addr: 10.66.0.2", "ring0_addr: 10.66.0.1"))
    for row in world["nodes"].values():
        row["addresses"], row["problems"] = None, ["ip -j addr: not understood"]


@breaks("warning address-shared", name="degraded", data={"links": [0, 1], "nodes": ["pve2"]})
def one_address_for_two_links_of_one_node(goal, world):
    goal["links"][1]["addresses"]["pve2"] = PUBLIC["pve2"]


@breaks("warning redundancy-lost", data={"link": 0, "network": "vrack", "pairs": ["pve1-pve2"], "left": 1})
def a_dead_link_beside_a_living_one(goal, world):
    links = {n: {"addresses": two(a), "options": {}} for n, a in ((0, VRACK), (1, PUBLIC))}
    world["nodes"] = observed(text=conf(links=links))["nodes"]
    goal["links"][1] = {"network": "public", "addresses": two(PUBLIC), "options": {}}
    world["nodes"]["pve2"]["links"]["pve1"][0]["connected"] = False


@breaks(name="degraded")
def one_port_on_two_addresses(goal, world):
    goal["links"][1]["options"]["mcastport"] = "5405"


@breaks(
    "warning redundancy-lost",
    "warning route-elsewhere",
    data={
        "node": "pve2",
        "peer": "pve1",
        "link": 0,
        "from": "10.66.0.2",
        "to": "10.66.0.1",
        "dev": "tailscale0",
        "card": "eno2",
    },
)
def a_route_that_leads_elsewhere(goal, world):
    a_dead_link_beside_a_living_one(goal, world)
    way = {"peer": "pve1", "link": 0, "from": VRACK["pve2"], "to": VRACK["pve1"]}
    world["nodes"]["pve2"]["routes"] = [way | {"dev": "tailscale0"}]
    world["nodes"]["pve1"]["routes"] = [way | {"from": VRACK["pve1"], "to": VRACK["pve2"], "dev": "eno2"}]


@breaks("info redundancy-lost")
def a_dead_link_that_is_optional(goal, world):
    a_dead_link_beside_a_living_one(goal, world)
    goal["links"][0]["optional"] = True


@breaks("warning redundancy-lost", data={"pairs": ["pve1-pve2"], "left": 2})
def a_dead_link_beside_two_living_ones(goal, world):
    third = {"pve1": "10.77.0.1", "pve2": "10.77.0.2", "pve3": "10.77.0.3"}
    links = {n: {"addresses": two(a), "options": {}} for n, a in ((0, VRACK), (1, PUBLIC), (2, third))}
    world["nodes"] = observed(text=conf(links=links))["nodes"]
    for name, row in world["nodes"].items():
        row["addresses"]["eno3"] = [third[name] + "/24"]
    goal["links"] |= {1: {"network": "public", "addresses": two(PUBLIC), "options": {}}}
    goal["links"] |= {2: {"network": "storage", "addresses": third, "options": {}}}
    world["nodes"]["pve2"]["links"]["pve1"][0]["connected"] = False


def lose_packets(world, address, lost=0, limit=None):
    world["nodes"]["pve1"]["bursts"] = {address: {"sent": 100, "lost": lost, "limit": limit}}


@breaks("warning network-unstable", data={"network": "vrack", "loss_percent": 20})
def loss_on_the_link_that_runs(goal, world):
    lose_packets(world, VRACK["pve2"], lost=36)


@breaks("warning network-unstable", data={"network": "vrack", "largest_packet": 1400})
def black_hole_below_the_mtu_of_the_link(goal, world):
    lose_packets(world, VRACK["pve2"], limit=1400)


@breaks("warning network-unmeasured", data={"networks": ["vrack"]})
def lost_echoes_behind_closed_test_ports(goal, world):
    lose_packets(world, VRACK["pve2"], lost=36)
    for node, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        world["nodes"][node]["filtered"] = [VRACK[peer]]


@breaks("warning network-unstable", data={"largest_packet": 1400})
def smaller_mtu_that_the_link_has_found(goal, world):
    lose_packets(world, VRACK["pve2"], limit=1400)
    for node, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        world["nodes"][node]["links"][peer][0]["mtu"] = 1301


@breaks("error network-unstable", data={"network": "public", "largest_packet": 1000})
def black_hole_on_a_new_link(goal, world):
    goal["links"][1] = {"network": "public", "addresses": two(PUBLIC), "options": {}}
    lose_packets(world, PUBLIC["pve2"], limit=1000)


def run_slow_link(goal, world):
    """Have the nodes run two links, of which the pillar makes link 0 slow to return."""
    slow = {"knet_ping_interval": "200", "knet_ping_timeout": "500", "knet_pong_count": "100"}
    links = {0: {"addresses": two(VRACK), "options": slow}, 1: {"addresses": two(PUBLIC), "options": {}}}
    world["nodes"] = observed(text=conf(links=links))["nodes"]
    goal["links"] = {0: links[0] | {"network": "vrack"}, 1: links[1] | {"network": "public"}}
    for facts in world["nodes"].values():
        facts["runtime"]["interfaces"][0] = slow


@breaks("warning link-counting", data={"link": 0, "pairs": ["pve1-pve2"], "seconds": 21})
def a_link_that_counts_pongs(goal, world):
    run_slow_link(goal, world)
    world["nodes"]["pve2"]["links"]["pve1"][0] |= {"connected": False, "counting": True}


@breaks("warning link-no-fallback", "warning redundancy-lost", data={"link": 0, "seconds": 21})
def a_slow_link_beside_a_dead_one(goal, world):
    run_slow_link(goal, world)
    world["nodes"]["pve2"]["links"]["pve1"][1]["connected"] = False


@breaks("warning link-no-fallback", "warning redundancy-lost", data={"link": 0, "seconds": 21})
def a_link_that_the_key_makes_slow_beside_a_dead_one(goal, world):
    a_slow_link_beside_a_dead_one(goal, world)
    goal["links"][0]["options"] = {}
    goal["leaves_lossy_links"] = True


@breaks("warning link-lossy", "warning network-unstable", data={"link": 0, "network": "vrack"})
def a_lossy_link_that_corosync_has_left(goal, world):
    run_slow_link(goal, world)
    for name, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        world["nodes"][name]["links"][peer][0]["connected"] = False
        world["nodes"][name]["bursts"] = {VRACK[peer]: {"sent": 100, "lost": 50, "limit": None, "udp": True}}


@breaks("warning link-lossy", "warning network-unstable", data={"link": 0, "network": "vrack"})
def a_delayed_link_that_corosync_has_left(goal, world):
    run_slow_link(goal, world)
    for name, peer in (("pve1", "pve2"), ("pve2", "pve1")):
        world["nodes"][name]["links"][peer][0]["connected"] = False
        world["nodes"][name]["round_trips"] = {VRACK[peer]: 800}


@breaks("error mtu-unsupported", "warning versions-mixed", data={"nodes": ["pve2"]})
def a_packet_size_for_an_old_corosync(goal, world):
    goal["totem"] = {"knet_mtu": "1400"}
    world["nodes"]["pve2"]["corosync"]["version"] = "3.1.6"


@breaks("error mtu-too-large", data={"link": 0, "value": 9000, "largest": 1500})
def a_packet_size_above_the_link(goal, world):
    goal["totem"] = {"knet_mtu": "9000"}


@breaks("warning mtu-too-large", data={"link": 0, "value": 9000, "largest": 1500})
def a_packet_size_above_the_link_of_a_failover(goal, world):
    goal |= {"totem": {"knet_mtu": "9000"}, "home": "another"}


@breaks("warning mtu-postponed", data={"link": 0, "value": 1280})
def a_first_packet_size_while_the_link_is_down(goal, world):
    goal["totem"] = {"knet_mtu": "1280"}
    world["nodes"]["pve1"]["links"]["pve2"][0]["connected"] = False
