"""Who reaches the nodes through Proxmox VE's firewall during a failover, and after the failback.

The judge is the lab's stand-in for pve-firewall, applied to the files of the simulated nodes.
"""

import contextlib
import errno
import itertools
import re

import pytest
from pve_corosync.cluster.facts import CLUSTER_FW
from pve_corosync.node import noted_move
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.name_phase import describe_data_move
from pve_corosync.tools import firewall

from lab.standins.firewall_lib import ruleset
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator import simulation
from tests.support.simulator.simulated_machine import Machine

ON = "[OPTIONS]\nenable: 1\n"
NFTABLES = "[OPTIONS]\nnftables: 1\n"
#: pve-firewall reads its files that often.
ROUND_S = 10


class Site:
    """A simulated cluster whose SSH connections pass the firewall."""

    def __init__(self, world):
        self.world, self.sim, self.pillar = world, world.sim, world.pillar
        self.names = list(self.sim.daemons)
        self.loaded = {}
        self.visitors = []
        world.on_change = lambda: self.visitors.append(self.list_visitors())

    @property
    def cluster_fw(self):
        return self.world.nodes.cluster_fw

    @property
    def without_rules(self):
        """cluster.fw without the rules of the firewall state."""
        return firewall.remove(self.cluster_fw.encode()).decode()

    def configure(self, cluster_fw, host_fw=""):
        self.world.nodes.cluster_fw = cluster_fw
        for name in self.names:
            self.sim.write_etc_pve(name, f"nodes/{name}/host.fw", host_fw)

    def run(self, words):
        self.world.nodes.sleep(60)
        return self.world.type(f"salt-run corosync.{words}")[0]

    def highstate(self):
        rows = [row for name in self.names for row in self.world.highstate(name).values()]
        assert [row["comment"] for row in rows if not row["result"]] == []

    def apply_rules(self):
        for name in self.names:
            self.world.type("salt-call pve_firewall.apply", [name])

    def list_rules(self, name):
        files = self.sim.read_etc_pve(name)
        cluster, host = (
            ruleset.parse(files.get(file) or "") for file in (CLUSTER_FW, f"nodes/{name}/host.fw")
        )
        subnet = f"{self.sim.daemons[name].published.rpartition('.')[0]}.0/24"
        return ruleset.list_rules(cluster, host, subnet, [])

    def list_loaded_rules(self, name):
        """The rules as of the daemon's last round, which was just before anybody first asked."""
        time, rules = self.loaded.get(name, (-ROUND_S, None))
        if self.world.nodes.clock >= time + ROUND_S:
            self.loaded[name] = (self.world.nodes.clock, rules := self.list_rules(name))
        return rules

    def can_connect(self, name, peer, network, list_rules):
        ends = [self.sim.address(network, end) for end in (name, peer)]
        ways = (("OUT", name), ("IN", peer))
        return all(ruleset.is_accepted(list_rules(end), way, *ends, 22) for way, end in ways)

    def list_visitors(self):
        """Return ``{(network, node)}`` at whose ports a machine that is no node is accepted."""
        visitors = set()
        for name, network in itertools.product(self.names, self.world.design.networks):
            ends = simulation.address(network, 200), self.sim.address(network, name)
            if any(ruleset.is_accepted(self.list_rules(name), "IN", *ends, port) for port in (22, 8006)):
                visitors.add((network, name))
        return visitors

    def can_nodes_connect(self):
        network = self.sim.nets[self.sim.daemons["pve1"].published]
        pairs = itertools.permutations(self.names, 2)
        return all(self.can_connect(*pair, network, self.list_rules) for pair in pairs)

    def on_all(self, network):
        return {(network, name) for name in self.names}


@pytest.fixture
def build(monkeypatch):
    connect = Machine.connect

    def build_site(design="guide", **options):
        site = Site(stack.enter_context(build_world(Sequence(design, 2, "generated", **options))))

        def connect_through_firewall(machine, address):
            network, peer = machine.find_owner(address)
            is_dropped = peer and not site.can_connect(machine.name, peer, network, site.list_loaded_rules)
            return connect(machine, address) or (errno.EAGAIN if is_dropped else 0)

        monkeypatch.setattr(Machine, "connect", connect_through_firewall)
        return site

    with contextlib.ExitStack() as stack:
        yield build_site


def find_opened(report):
    return [item["data"]["subnets"] for item in report["findings"] if item["code"] == "firewall-opened"]


def list_errors(report):
    return [item["data"] for item in report["findings"] if item["severity"] == "error"]


@pytest.mark.parametrize(
    ("cluster_fw", "host_fw"),
    [
        (ON, ""),
        (ON, NFTABLES),
        (f"{ON}policy_out: DROP\n\n[RULES]\nIN ACCEPT -p tcp -dport 9100\n\n", ""),
        (f"{ON}[IPSET management]\n203.0.113.7\n", ""),
        (f"{ON}[ALIASES]\nlocal_network 192.168.7.0/24\n", ""),
        (f"{ON}[ALIASES]\nlocal_network 192.168.7.0/24\n", NFTABLES),
    ],
    ids=["plain", "nftables", "outbound", "set", "alias", "alias and nftables"],
)
def test_only_the_nodes_gain_access_through_two_failovers_and_the_failback(build, cluster_fw, host_fw):
    site = build("recommended")
    site.configure(cluster_fw, host_fw)
    for command in ("failover avoid-lan-via-bulk", "failover avoid-lan-via-ring1", "failback"):
        report = site.run(command)
        assert (report["retcode"], find_opened(report)) == (0, [])
        assert site.can_nodes_connect()
    assert site.visitors and all(seen == site.on_all("lan") for seen in site.visitors)
    assert site.cluster_fw == cluster_fw


@pytest.mark.parametrize("text", [None, "[OPTIONS]\nenable: 0\n", f"{ON}policy_in: ACCEPT\n"])
def test_a_firewall_that_drops_nothing_is_as_before_after_the_failback(build, text):
    site = build()
    site.configure(text)
    assert [site.run(command)["retcode"] for command in ("failover degraded", "failback")] == [0, 0]
    assert site.cluster_fw == text


@pytest.mark.parametrize("has_rules", [False, True], ids=["bare", "our rules"])
@pytest.mark.parametrize("host_fw", ["", NFTABLES], ids=["iptables", "nftables"])
def test_access_stays_with_the_lan_if_the_firewall_is_turned_on_during_a_failover(build, host_fw, has_rules):
    site = build("recommended")
    site.configure(None)
    assert site.run("failover avoid-lan-via-bulk")["retcode"] == 0
    site.configure(ON + site.cluster_fw, host_fw)
    if has_rules:
        site.apply_rules()
    assert site.can_nodes_connect() and site.list_visitors() == site.on_all("lan")
    assert ruleset.list_errors(site.cluster_fw) == []
    assert site.run("failback")["retcode"] == 0
    assert site.list_visitors() == site.on_all("lan") and firewall.FAILOVER_MARK not in site.cluster_fw


@pytest.mark.parametrize("alias", ["", "[ALIASES]\nlocal_network 192.168.7.0/28\n"], ids=["plain", "alias"])
@pytest.mark.parametrize(
    ("first", "then"), [("", NFTABLES), (NFTABLES, "")], ids=["to nftables", "to iptables"]
)
def test_our_rules_change_no_visitors_access_after_a_switch_of_the_firewall(build, first, then, alias):
    site = build("recommended")
    site.configure(ON + alias, then)
    without_rules = site.list_visitors()
    site.configure(ON, first)
    site.apply_rules()
    site.configure(site.cluster_fw + alias, then)
    assert site.can_nodes_connect() and site.list_visitors() == without_rules


@pytest.mark.parametrize("host_fw", ["", NFTABLES], ids=["iptables", "nftables"])
@pytest.mark.parametrize("entry", ["10.99.0.1 {}: pve1 on old", "10.99.0.0/24 {}: local network"])
def test_the_set_management_of_an_earlier_release_stays_and_admits_the_present_subnet(build, host_fw, entry):
    site = build("recommended")
    site.configure(f"{ON}[IPSET management] {firewall.MARK}\n{entry.format(firewall.MARK)}\n", host_fw)
    site.apply_rules()
    assert "[IPSET management]" in site.cluster_fw and "10.99." not in site.cluster_fw
    assert site.can_nodes_connect() and site.list_visitors() == site.on_all("lan")


@pytest.mark.parametrize("is_cut", [False, True], ids=["planned", "outage"])
def test_a_failover_to_a_routed_network_waits_until_the_firewall_admits_the_nodes(build, is_cut):
    site = build(routed="public")
    site.sim.dead |= {"private"} if is_cut else set()
    site.world.settle()
    assert site.run("failover degraded test=True")["retcode"] == 0
    assert site.cluster_fw == ON
    assert site.run("failover degraded")["retcode"] == 0
    assert site.can_nodes_connect() and site.list_visitors() == site.on_all("private")


def test_replication_leaves_its_subnet_for_a_routed_network_only_once_the_firewall_admits_the_nodes(build):
    site = build(routed="public")
    nodes = site.world.nodes
    nodes.datacenter_cfg = before = "replication: secure,network=10.66.0.0/24\n"
    move = describe_data_move(build_request(load_config(site.pillar), "degraded"))
    nodes.pve_node_data_network("pve1", **move)
    assert nodes.datacenter_cfg == before
    assert site.run("failover degraded test=True")["retcode"] == 0
    assert site.run("failover degraded")["retcode"] == 0
    assert nodes.datacenter_cfg == "replication: secure\n"


def test_a_move_that_the_administrators_rule_blocks_is_refused_and_leaves_no_entry(build):
    site = build(routed="public")
    site.configure(before := f"{ON}[RULES]\nIN SSH(DROP) -source 198.51.100.0/24\n")
    assert site.run("failover degraded")["retcode"] == 1
    assert site.cluster_fw == before and site.sim.daemons["pve1"].published == "10.66.0.1"


def test_a_preview_that_meets_a_refusal_fails(build):
    site = build(routed="public")
    site.configure(f"{ON}[ALIASES]\nlocal_network 10.66.0.0/24\n[IPSET management]\n198.51.100.0/24\n")
    site.configure(f"{site.cluster_fw}[RULES]\nIN SSH(DROP) -source 198.51.100.0/24\n")
    site.pillar["layouts"]["nominal"] = {"links": {0: {"network": "public"}}, "primary": "public"}
    report = site.run("failback test=True")
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert {row["function"] for row in list_errors(report)} == {"pve_node.names"}


@pytest.mark.parametrize("name", ["degraded", "spare"])
def test_a_pillar_that_names_the_failover_keeps_the_subnet_closed(build, name):
    site = build()
    site.pillar["layouts"][name] = site.pillar["layouts"].pop("degraded")
    site.run(f"failover {name}")
    for layout in (name, "nominal"):
        site.pillar["layout"] = layout
        site.highstate()
        assert site.list_visitors() == site.on_all("private")
    assert site.without_rules == ON


def test_after_a_move_for_good_the_old_subnet_has_no_access_and_the_preview_says_who_has(build):
    site = build("home lab")
    site.pillar["layouts"]["moved"] = {"links": {0: {"network": "cable"}}, "primary": "cable"}
    assert site.run("failover moved")["retcode"] == 0
    site.pillar["layout"] = "moved"
    assert find_opened(site.run("failback test=True")) == [["10.2.0.0/24"]]
    site.highstate()
    assert site.without_rules == ON and site.list_visitors() == site.on_all("cable")


def test_the_masters_failback_ends_the_access_of_the_old_subnet_too(build):
    site = build("home lab")
    site.pillar["layouts"]["moved"] = {"links": {0: {"network": "cable"}}, "primary": "cable"}
    assert site.run("failover moved")["retcode"] == 0
    site.pillar["layout"] = "moved"
    assert site.run("failback")["retcode"] == 0 and site.cluster_fw == ON


@pytest.mark.parametrize(
    "management", ["", "[IPSET management]\n198.51.100.0/28\n"], ids=["plain", "own set"]
)
@pytest.mark.parametrize(
    ("design", "old", "new"), [("guide", "private", "public"), ("home lab", "lan", "cable")]
)
def test_a_failover_that_becomes_permanent_changes_nobodys_access(build, design, old, new, management):
    site = build(design)
    site.configure(ON + management)
    site.sim.dead.add(old)
    site.world.settle()
    assert site.run("failover")["retcode"] == 0
    site.pillar["layouts"] = {"nominal": {"links": {0: {"network": new}}, "primary": new}}
    for command in ("failback test=True", "failback", "status"):
        report = site.run(command)
        assert (report["retcode"], find_opened(report)) == (0, [])
    site.highstate()
    assert site.can_nodes_connect() and site.list_visitors() == site.on_all(old)


def test_the_entries_end_when_the_network_returns_with_another_subnet(build):
    site = build()
    site.run("failover degraded")
    for number, name in enumerate(site.names, 1):
        address = site.pillar["nodes"][name]["addresses"]["private"] = f"10.99.0.{number}"
        site.sim.renumber("private", name, address)
    site.world.settle()
    assert site.run("failback")["retcode"] == 0 and site.cluster_fw == ON


@pytest.mark.parametrize("management", ["", "[IPSET management]\n10.0.0.0/8\n"], ids=["plain", "own set"])
def test_the_entries_end_when_a_node_returns_with_another_address(build, management):
    site = build()
    site.configure(ON + management)
    site.run("failover degraded")
    site.pillar["nodes"]["pve2"]["addresses"]["private"] = "10.66.0.23"
    site.sim.renumber("private", "pve2", "10.66.0.23")
    site.world.settle()
    assert site.run("failback")["retcode"] == 0 and site.cluster_fw == ON + management


def test_a_new_primary_network_in_the_pillar_gets_the_access_and_preview_and_run_say_so(build):
    site = build("home lab, cable as link 1")
    site.pillar["layouts"]["nominal"]["primary"] = "cable"
    for command in ("failback test=True", "failback"):
        assert find_opened(site.run(command)) == [["10.2.0.0/24"]]
    assert site.cluster_fw == ON and find_opened(site.run("status")) == []


def move_for_good(site, network="public"):
    site.pillar["layouts"]["nominal"] = {"links": {0: {"network": network}}, "primary": network}
    assert site.run("failback")["retcode"] == 0


@pytest.mark.parametrize("routed", ["", "public"])
def test_a_lasting_move_to_public_addresses_admits_no_neighbour(build, routed):
    site = build(routed=routed)
    site.pillar["layouts"]["nominal"]["primary"] = "public"
    for command in ("failback test=True", "failback", "status"):
        report = site.run(command)
        assert (report["retcode"], find_opened(report)) == (0, [])
    site.highstate()
    assert site.sim.daemons["pve1"].published == "198.51.100.1" and site.can_nodes_connect()
    assert all(seen == site.on_all("private") for seen in [*site.visitors, site.list_visitors()])
    site.pillar["layouts"]["nominal"]["primary"] = "private"
    assert site.run("failback")["retcode"] == 0 and site.without_rules == ON


def test_a_highstate_that_moves_the_names_to_public_addresses_admits_no_neighbour(build):
    site = build()
    site.pillar["layouts"]["nominal"]["primary"] = "public"
    site.highstate()
    assert site.sim.daemons["pve2"].published == "198.51.100.2" and site.can_nodes_connect()
    assert site.list_visitors() == site.on_all("private")


def test_a_single_name_that_gets_a_public_address_admits_no_neighbour(build):
    site = build()
    site.configure(ON)
    site.pillar["nodes"]["pve2"]["addresses"] = {"private": "198.51.100.2", "public": "203.0.113.2"}
    site.world.nodes.pve_node_names("pve2", {"pve1": "10.66.0.1", "pve2": "198.51.100.2"})
    site.sim.daemons["pve2"].published = "198.51.100.2"
    assert site.list_visitors() == site.on_all("private")


def test_one_name_that_returns_to_a_public_network_locks_nobody_out(build):
    site = build()
    move_for_good(site)
    forget_move(site)
    site.configure(ON)
    daemon = site.sim.daemons["pve2"]
    daemon.published, daemon.hosts = "10.66.0.2", daemon.hosts | {"pve2": "10.66.0.2"}
    site.highstate()
    assert daemon.published == "198.51.100.2" and site.list_visitors() == site.on_all("public")


def test_a_public_address_that_a_node_gives_up_loses_its_access(build):
    site = build()
    site.configure(ON)
    site.pillar["layouts"]["nominal"]["primary"] = "public"
    assert site.run("failback")["retcode"] == 0
    site.pillar["nodes"]["pve2"]["addresses"]["public"] = "198.51.100.23"
    site.sim.renumber("public", "pve2", "198.51.100.23")
    site.world.settle()
    assert site.run("failback")["retcode"] == 0
    assert site.can_nodes_connect() and site.list_visitors() == site.on_all("private")
    assert not site.sim.admits_ssh("198.51.100.2", "pve1")


def follow_status(site):
    verdict = site.world.ask_status()
    assert not verdict["ok"]
    site.world.type(verdict["command"])


def let_watch_check(site):
    site.pillar["watch"] = {"failover": "auto"}
    site.run("watch_look")
    assert "cluster.fw" in site.world.nodes.mails[-1][1]["Subject"]


def fail_over_again(site):
    assert site.run("failover")["retcode"] == 0


@pytest.mark.parametrize("mend", [follow_status, let_watch_check, fail_over_again, Site.highstate])
@pytest.mark.parametrize("playbook", [f"{ON}[IPSET management]\n10.66.0.0/24\n192.0.2.64/28\n", ON])
def test_the_entries_return_after_a_playbook_has_rewritten_the_file(build, playbook, mend):
    site = build()
    site.configure(playbook)
    site.sim.dead.add("private")
    site.world.settle()
    assert site.run("failover")["retcode"] == 0
    before = site.world.ask_status()["kind"]
    site.configure(playbook)
    assert site.on_all("public") <= site.list_visitors()
    mend(site)
    assert site.can_nodes_connect() and site.list_visitors() == site.on_all("private")
    assert site.world.ask_status()["kind"] == before
    site.sim.repair("private")
    site.world.settle()
    site.world.nodes.sleep(900)
    assert site.run("failback")["retcode"] == 0 and site.without_rules == playbook
    assert not [daemon for daemon in site.sim.daemons.values() if noted_move.FILE in daemon.disk]


def test_the_entries_of_a_lasting_move_return_too(build):
    site = build()
    move_for_good(site)
    site.configure(ON)
    follow_status(site)
    assert site.can_nodes_connect() and site.list_visitors() == site.on_all("private")


@pytest.mark.parametrize("policy", ["", "policy_out: DROP\n"])
def test_entries_that_the_administrator_has_taken_over_are_not_written_twice(build, policy):
    site = build()
    site.configure(ON + policy)
    move_for_good(site)
    site.configure(taken_over := re.sub(r" *#.*", "", site.cluster_fw))
    assert site.world.ask_status()["ok"]
    site.highstate()
    assert site.without_rules == taken_over


def test_a_second_failover_after_a_playbook_keeps_the_first_spare_network_closed(build):
    site = build("recommended")
    assert site.run("failover avoid-lan-via-bulk")["retcode"] == 0
    site.configure(ON)
    assert site.run("failover avoid-lan-via-ring1")["retcode"] == 0
    assert site.can_nodes_connect() and site.list_visitors() == site.on_all("lan")


def test_a_failback_after_a_playbook_leaves_no_entry(build):
    site = build()
    site.run("failover degraded")
    site.configure(ON)
    assert site.run("failback")["retcode"] == 0
    assert site.cluster_fw == ON and site.world.ask_status()["ok"]


def forget_move(site):
    """The names were moved by a release that did not note the move."""
    for daemon in site.sim.daemons.values():
        daemon.disk = {path: data for path, data in daemon.disk.items() if path != noted_move.FILE}


def test_status_names_the_subnet_if_the_entries_of_an_earlier_release_are_lost(build):
    site = build()
    site.configure("")
    site.run("failover degraded")
    forget_move(site)
    assert find_opened(site.run("status")) == []
    site.configure(ON)
    assert find_opened(site.run("status")) == [["198.51.100.0/24"]]
    assert site.run("failback")["retcode"] == 0
    assert site.cluster_fw == ON


def test_the_entries_of_a_removed_node_do_not_outlast_the_failback(build):
    site = build()
    site.run("failover degraded")
    site.configure(site.cluster_fw.replace("until ", "until gone=10.66.0.9 "))
    site.run("failback")
    assert site.cluster_fw == ON


def test_the_older_proxmox_firewall_loads_the_rules_of_the_state_and_keeps_the_local_subnet(build):
    site = build()
    networks = load_config(site.pillar).networks
    rules = {"management": ["192.0.2.0/24", "192.0.2.7"], "close_ssh": True}
    site.configure(before := firewall.cluster_fw(ON.encode(), networks, **rules).decode(), NFTABLES)
    for command in ("failover degraded", "failback"):
        assert site.run(command)["retcode"] == 0
        assert site.can_nodes_connect() and site.list_visitors() == site.on_all("private")
    assert site.cluster_fw == before
