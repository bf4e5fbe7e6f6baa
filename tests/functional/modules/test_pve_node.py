import json
import os
import time

import pytest
from pve_corosync.adapters import salt_module
from pve_corosync.node import data_network, primary_network, services, write_guard
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._pve_world import World
from tests.support.fakes._two_nodes import members
from tests.support.fakes.fake_proc import add_process
from tests.support.stored import STORED

pytestmark = pytest.mark.slow

HOSTS = """\
127.0.0.1 localhost
# the cluster
10.66.0.1 pve1.example pve1 # vRack
10.66.0.2 pve2.example pve2
192.0.2.1 backup
"""
ADDRESSES = {"pve1": "198.51.100.10", "pve2": "203.0.113.20"}


@pytest.fixture
def node(tmp_path, monkeypatch):
    world = World(tmp_path, monkeypatch)
    monkeypatch.setattr("socket.gethostname", lambda: "pve1.example")
    world.mount()
    world.path = tmp_path
    world.hosts = world.file("etc/hosts", HOSTS)
    world.file("etc/pve/.members", members())
    world.units(
        corosync="active",
        pve_cluster="active",
        pve_firewall="active",
        pvestatd="active",
        pvedaemon="active",
        pveproxy="active",
    )
    interfaces = [
        {"ifname": "eth0", "addr_info": [{"local": "10.66.0.1", "prefixlen": 24}]},
        {"ifname": "eth1", "addr_info": [{"local": "198.51.100.10", "prefixlen": 24}]},
    ]
    (tmp_path / "ip").write_text(json.dumps(interfaces))
    world.tool("ip", 'cat "$WORLD/ip"')
    # the resolver, reduced to the files of this node: every address with that name, in order
    world.tool(
        "getent",
        """
        sed 's/#.*//' "$WORLD/root/etc/hosts" | while read -r address names; do
            for name in $names; do [ "$name" != "$2" ] || echo "$address STREAM $2"; done
        done
        """,
    )
    return world


def test_names_moves_only_the_cluster_and_reads_it_back(node):
    node.hosts.chmod(0o640)
    told = node.salt["pve_node.names"](ADDRESSES)
    text = node.hosts.read_text()
    assert "127.0.0.1 localhost" in text and "192.0.2.1 backup" in text and "# the cluster" in text
    assert told["changed"] and told["own"] == {
        "name": "pve1",
        "address": "198.51.100.10",
        "interface": "eth1",
        "resolved": ["198.51.100.10"],
    }
    assert "-10.66.0.1 pve1.example pve1 # vRack" in told["diff"] and "203.0.113.20" in told["diff"]
    assert open(told["backup"], encoding="utf-8").read() == HOSTS
    assert node.hosts.stat().st_mode & 0o777 == 0o640


def test_the_ipv6_line_of_a_name_is_back_after_the_failback(node):
    before = f"{HOSTS}2001:db8::2 pve1.example pve1\n"
    home = {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
    node.hosts.write_text(before)
    assert not node.salt["pve_node.names"](home)["changed"]
    assert node.salt["pve_node.names"](ADDRESSES)["own"]["resolved"] == ["198.51.100.10"]
    node.salt["pve_node.names"](home)
    assert node.hosts.read_text() == before


def test_an_ipv6_address_that_the_resolver_prefers_is_disabled(node):
    node.hosts.write_text(f"2001:db8::2 pve1.example pve1\n{HOSTS}")
    told = node.salt["pve_node.names"]({"pve1": "10.66.0.1"})
    assert told["own"]["resolved"] == ["10.66.0.1"] and "2001:db8::2" in node.hosts.read_text()


def test_names_twice_writes_once(node):
    node.salt["pve_node.names"](ADDRESSES)
    before = node.hosts.stat().st_ino
    told = node.salt["pve_node.names"](ADDRESSES)
    assert (told["changed"], told["diff"], told["backup"]) == (False, "", None)
    assert node.hosts.stat().st_ino == before


def test_names_test_writes_nothing(node):
    told = node.salt["pve_node.names"](ADDRESSES, test=True)
    assert told["changed"] and told["diff"] and told["backup"] is None
    assert node.hosts.read_text() == HOSTS


def test_names_puts_the_old_file_back_when_the_name_resolves_elsewhere(node):
    node.tool("getent", "echo 203.0.113.9 STREAM pve1")
    with pytest.raises(
        CommandExecutionError, match="would take 203.0.113.9 and not 198.51.100.10.*as it was before"
    ):
        node.salt["pve_node.names"](ADDRESSES)
    assert node.hosts.read_text() == HOSTS


@pytest.mark.parametrize("said, word", [("echo 127.0.1.1 STREAM pve1", "loopback"), ("exit 2", "no address")])
def test_names_puts_the_old_file_back_when_pmxcfs_could_not_start(node, said, word):
    node.tool("getent", said)
    with pytest.raises(CommandExecutionError, match=word):
        node.salt["pve_node.names"](ADDRESSES)
    assert node.hosts.read_text() == HOSTS


def test_names_refuses_an_address_that_is_not_here_before_writing(node):
    with pytest.raises(CommandExecutionError, match="198.51.100.99 is on no interface"):
        node.salt["pve_node.names"](dict(ADDRESSES, pve1="198.51.100.99"))
    assert node.hosts.read_text() == HOSTS


@pytest.mark.parametrize(
    "addresses, word",
    [
        ({"pve2": "203.0.113.20"}, "no entry for this node, pve1"),
        ({"pve1": "nonsense", "pve2": "127.0.0.2"}, "nonsense.*127.0.0.2.*loopback"),
        ({}, "mapping"),
    ],
)
def test_names_checks_what_it_is_given(node, addresses, word):
    with pytest.raises(SaltInvocationError, match=word):
        node.salt["pve_node.names"](addresses)


def test_names_makes_a_file_that_is_not_there(node):
    node.hosts.unlink()
    assert node.salt["pve_node.names"](ADDRESSES)["changed"]
    assert "198.51.100.10 pve1" in node.hosts.read_text() and node.hosts.stat().st_mode & 0o777 == 0o644


def test_names_gives_a_caching_resolver_a_second(node):
    stale = '[ -e "$WORLD/noticed" ] && echo 198.51.100.10 STREAM pve1 || echo 10.66.0.1 STREAM pve1'
    node.tool("getent", f'{stale}; touch "$WORLD/noticed"')
    assert node.salt["pve_node.names"](ADDRESSES)["own"]["resolved"] == ["198.51.100.10"]


def moved(node):
    node.salt["pve_node.names"](ADDRESSES)
    node.tool("perl", "exit 0")


def test_publish_sends_the_address_each_time_and_restarts_nothing(node):
    moved(node)
    assert node.salt["pve_node.publish_address"](ADDRESSES) == {"error": "", "tasks": []}
    assert node.salt["pve_node.services_due"]()
    node.file("etc/pve/.members", members(*ADDRESSES.values()))
    node.salt["pve_node.publish_address"](ADDRESSES)
    assert node.calls("perl") == [" ".join([*primary_network.SET_ADDRESS, "198.51.100.10"])] * 2
    assert not node.calls("systemctl re")


@pytest.mark.parametrize(
    ("script", "error"), [("echo Connection refused >&2; exit 111", "refused"), ("exec sleep 30", "in time")]
)
def test_a_call_that_fails_or_hangs_names_the_tasks_that_a_restart_would_endanger(
    node, monkeypatch, script, error
):
    moved(node)
    node.tool("perl", script)
    monkeypatch.setattr("pve_corosync.node.primary_network.SEND_TIMEOUT", 1.0)
    backup, console = (
        f"UPID:pve1:{pid:08X}:0000AAAA:6B000000:{kind}:100:root@pam:"
        for pid, kind in ((4711, "vzdump"), (4712, "vncproxy"))
    )
    add_process(node.root, 4711, [f"task {backup}"])
    add_process(node.root, 4712, [f"task {console}"])
    answer = node.salt["pve_node.publish_address"](ADDRESSES)
    assert error in answer["error"] and answer["tasks"] == [backup]
    assert not node.calls("systemctl re")


def test_the_hosts_file_stays_if_the_write_guard_has_seen_the_new_network_fail(node, monkeypatch):
    record = {"failed": 1.0, "address": ADDRESSES["pve1"], "network": "public"}
    monkeypatch.setattr(type(write_guard.GUARD), "read_record", lambda _self: record)
    assert node.salt["pve_node.names"](ADDRESSES, test=True)["changed"]
    with pytest.raises(CommandExecutionError, match="public has failed"):
        node.salt["pve_node.names"](ADDRESSES)
    assert node.hosts.read_text() == HOSTS


def test_publish_is_refused_where_it_would_harm(node):
    publish = node.salt["pve_node.publish_address"]
    with pytest.raises(CommandExecutionError, match="would take 10.66.0.1"):
        publish(ADDRESSES)
    moved(node)
    with pytest.raises(SaltInvocationError, match="nonsense"):
        publish({"pve1": "nonsense"})
    with pytest.raises(SaltInvocationError, match="no entry for this node"):
        publish({"pve2": "203.0.113.20"})
    with pytest.raises(CommandExecutionError, match="on no interface"):
        publish({"pve1": "198.51.100.99"})
    node.mount(writable=False)
    with pytest.raises(CommandExecutionError, match="not quorate"):
        publish(ADDRESSES)
    node.mount()
    node.file("etc/pve/.members", json.dumps({"nodename": "pve1", "version": 0}))
    with pytest.raises(CommandExecutionError, match="pmxcfs -l"):
        publish(ADDRESSES)
    assert node.calls("perl") == []


def test_the_rehearsal_sends_the_present_address_and_searches_the_running_binary(node):
    rehearse = node.salt["pve_node.rehearse_address"]
    moved(node)
    assert "/proc/77/exe" in rehearse()["error"]
    node.file("proc/77/exe", "a pmxcfs in Rust")
    assert "nodeip_hash_set" in rehearse()["error"]
    node.file("proc/77/exe", "\0nodeip_hash_set\0")
    assert rehearse() == {"error": ""}
    assert {call.split()[-1] for call in node.calls("perl")} == {"10.66.0.1"}
    node.tool("perl", "echo Can\\'t locate PVE/IPCC.pm >&2; exit 2")
    assert "PVE/IPCC.pm" in rehearse()["error"]


def test_members_has_the_published_addresses(node):
    node.file("etc/pve/.members", members(*ADDRESSES.values()))
    assert {name: row["ip"] for name, row in node.salt["pmxcfs.members"]()["nodelist"].items()} == ADDRESSES


def test_reload_services_reloads_and_restarts_nothing(node):
    told = node.salt["corosync.refresh_services"](always=True)["done"]
    assert {name: entry["done"] for name, entry in told["services"].items()} == {
        "pve-firewall": "reloaded",
        "pvestatd": "reloaded",
        "pvedaemon": "reloaded",
        "pveproxy": "reloaded",
    }
    assert told["failed"] == [] and all(e["active"] and e["pid_kept"] for e in told["services"].values())
    assert sorted(node.calls("systemctl re")) == [
        "systemctl reload-or-restart pve-firewall.service",
        "systemctl reload-or-restart pvedaemon.service",
        "systemctl reload-or-restart pveproxy.service",
        "systemctl reload-or-restart pvestatd.service",
    ]


def test_reload_services_without_quorum_touches_the_firewall_only(node):
    node.mount(writable=False)
    node.units(pvestatd="inactive")
    (node.path / "units/pvedaemon").unlink()
    told = node.salt["pve_node.reload_services"](everything=True)["services"]
    assert told["pve-firewall"]["done"] == "reloaded"
    assert "not quorate" in told["pveproxy"]["why"] and told["pvestatd"]["why"] == "does not run (inactive)"
    assert told["pvedaemon"] == {
        "done": "left alone",
        "why": "not installed",
        "active": False,
        "pid_kept": False,
    }
    assert node.calls("systemctl reload") == ["systemctl reload-or-restart pve-firewall.service"]


def started(node, **monotonic):
    """Let systemd tell these times of start, in microseconds since boot."""
    for name, since in monotonic.items():
        (node.path / f"since-{name.replace('_', '-')}").write_text(str(since))


def test_a_reload_of_pve_firewall_counts_as_a_look(node):
    node.file("proc/sys/kernel/random/boot_id", "boot-1\n")
    due = node.salt["pve_node.services_due"]
    started(node, pve_firewall=5, pve_cluster=4)
    assert due() == ""
    started(node, pve_cluster=9)
    assert "pve-firewall was not reloaded" in due()
    node.salt["pve_node.reload_services"]()
    assert due() == ""
    started(node, pve_cluster=11)
    node.file("etc/pve/.members", members(ADDRESSES["pve1"]))
    assert due()
    node.salt["pve_node.reload_services"]()
    node.file("proc/sys/kernel/random/boot_id", "boot-2\n")  # the same number says nothing after a boot
    assert due()


def test_a_later_restart_of_pve_cluster_needs_a_reload_only_for_another_address(node):
    due = node.salt["pve_node.services_due"]
    started(node, pve_firewall=5, pve_cluster=9)
    node.salt["pve_node.reload_services"]()
    started(node, pve_cluster=11)  # as in an upgrade of the package; /etc/hosts is newer still
    assert due() == ""
    os.utime(node.hosts, (0, 0))
    node.file("etc/pve/.members", members(ADDRESSES["pve1"]))  # by the DNS
    assert due()
    node.salt["pve_node.reload_services"]()
    assert due() == ""


def test_a_record_without_an_address_holds_until_etc_hosts_changes(node):
    due = node.salt["pve_node.services_due"]
    now = time.monotonic_ns() // 1000
    node.file("proc/sys/kernel/random/boot_id", "boot-1\n")
    node.file(services.STAMP.lstrip("/"), json.dumps({"boot": "boot-1", "pve_cluster": now + 10**7}))
    started(node, pve_firewall=5, pve_cluster=now + 10**9)
    assert due() == ""
    os.utime(node.hosts, (time.time() + 100,) * 2)
    assert due()


def test_the_record_of_0_15_0_holds_while_the_firewall_and_the_address_stay(node):
    due = node.salt["pve_node.services_due"]
    stamp = json.loads((STORED / f"caf790a4-node-stamp{services.STAMP}").read_text())
    node.file(services.STAMP.lstrip("/"), json.dumps(stamp | {"boot": "boot-1"}))
    node.file("proc/sys/kernel/random/boot_id", "boot-1\n")
    node.file("etc/pve/.members", members(stamp["address"]))
    started(node, pve_firewall=stamp["pve_firewall"], pve_cluster=stamp["pve_cluster"] + 10**9)
    os.utime(node.hosts, (time.time() + 10**5,) * 2)  # written after the reload
    assert due() == ""
    node.file("etc/pve/.members", members(ADDRESSES["pve1"]))
    assert due()


def test_a_reload_that_failed_is_no_look(node):
    started(node, pve_firewall=5, pve_cluster=9)
    (node.path / "reload-or-restart-fails").write_text("no")
    assert "pve-firewall" in node.salt["pve_node.reload_services"]()["failed"]
    assert node.salt["pve_node.services_due"]()


def test_reload_services_names_what_fails(node):
    node.hook("on-start", '[ "$1" != pvestatd ] || echo failed >"$WORLD/units/pvestatd"')
    assert node.salt["pve_node.reload_services"](everything=True)["failed"] == ["pvestatd"]


def test_tasks_are_the_workers_with_a_upid(node):
    add_process(node.root, 10, ["task UPID:pve1:10:vzdump:100:root@pam:"])
    add_process(node.root, 12, ["pvedaemon worker"])
    assert node.salt["pve_node.tasks"]() == ["UPID:pve1:10:vzdump:100:root@pam:"]


def test_a_defect_is_not_taken_for_a_module_that_is_not_there(node):
    def read(part):
        answers, problems = salt_module.together({"part": part})
        return answers["part"], problems["part"]

    assert "is not available" not in read(lambda: {}["ip"])[1] and "'ip'" in read(lambda: {}["ip"])[1]
    lacks = {}  # what the loader has of a module that is not there
    assert read(lambda: lacks["pvesr.status"]()) == (None, "pvesr.status is not available on this node")


def test_migration_network_is_looked_up_as_pve_does(node):
    assert node.salt["pve_node.migration_network"]() == {"set": {}, "networks": {}, "problems": []}
    node.file(
        "etc/pve/datacenter.cfg", "migration: secure,network=10.66.0.0/24\nreplication: network=10.0.0\n"
    )
    told = node.salt["pve_node.migration_network"]()
    assert told["networks"]["10.66.0.0/24"] == {"used_by": "migration", "addresses": ["10.66.0.1"]}
    assert [problem["code"] for problem in told["problems"]] == ["datacenter-network-bad"]
    assert "ip -j address show up" in node.calls("ip")


AWAY = {"layout": "degraded", "home": "nominal", "left": ["10.66.0.1", "10.66.0.2"]}
HOME = {"layout": "nominal", "home": "nominal", "left": []}


def test_datacenter_cfg_follows_to_a_layout_and_is_restored_byte_for_byte(node):
    text = b"description: caf\xe9\nreplication: secure,network=10.66.0.0/24"
    config = node.file("etc/pve/datacenter.cfg", "")
    config.write_bytes(text)
    note = config.parent / "priv/pve-corosync-datacenter.json"
    assert node.salt["pve_node.data_network"](**AWAY, test=True)["replaced"] == ["10.66.0.0/24"]
    assert config.read_bytes() == text and not note.exists()
    assert node.salt["pve_node.data_network"](**AWAY)["replaced"] == ["10.66.0.0/24"]
    assert config.read_bytes() == b"description: caf\xe9\nreplication: secure"
    (backup,) = (node.root / "var/lib/pve-corosync/backups").glob("datacenter.cfg.*")
    assert backup.read_bytes() == text
    assert node.salt["pve_node.data_network"](**AWAY) == {"replaced": [], "restored": [], "diff": ""}
    assert node.salt["pve_node.data_network"](**HOME)["restored"] == ["10.66.0.0/24"]
    assert config.read_bytes() == text and not note.exists()
    assert os.listdir(config.parent / "priv/lock") == []


def test_a_change_of_datacenter_cfg_that_is_interrupted_goes_on(node, monkeypatch):
    """Each write is the last one in turn."""
    text = "replication: secure,network=10.66.0.0/24\n"
    config = node.file("etc/pve/datacenter.cfg", text)
    note = config.parent / "priv/pve-corosync-datacenter.json"
    replace = data_network.etc_pve_client.replace

    def interrupted(call, writes):
        def until(*args):
            nonlocal writes
            writes -= 1
            if writes < 0:
                raise CommandExecutionError("the node lost its power")
            return replace(*args)

        monkeypatch.setattr(data_network.etc_pve_client, "replace", until)
        with pytest.raises(CommandExecutionError):
            node.salt["pve_node.data_network"](**call)
        monkeypatch.setattr(data_network.etc_pve_client, "replace", replace)

    interrupted(AWAY, 0)
    interrupted(AWAY, 1)
    assert config.read_text() == text and note.exists()
    node.salt["pve_node.data_network"](**AWAY)
    assert config.read_text() == "replication: secure\n"
    interrupted(HOME, 0)
    interrupted(HOME, 1)
    assert config.read_text() == text and note.exists()
    node.salt["pve_node.data_network"](**HOME)
    assert config.read_text() == text and not note.exists()


def cut(monkeypatch, *down):
    """Have every address answer a ping but these."""
    monkeypatch.setattr("pve_corosync.node.ping._ping", lambda node, source, address, *_: address not in down)


def test_names_stay_on_a_network_that_works_unless_forced(node, monkeypatch):
    cut(monkeypatch, ADDRESSES["pve2"])
    for test in (True, False):
        with pytest.raises(CommandExecutionError, match=ADDRESSES["pve2"]):
            node.salt["pve_node.names"](ADDRESSES, test=test)
    assert node.hosts.read_text() == HOSTS
    assert node.salt["pve_node.names"](ADDRESSES, force="primary-dead")["changed"]


def test_replication_does_not_return_to_a_network_that_is_down_unless_forced(node, monkeypatch):
    text = "replication: secure,network=10.77.0.0/24\n"
    config = node.file("etc/pve/datacenter.cfg", text)
    bulk = {"pve1": "10.77.0.1", "pve2": "10.77.0.2"}
    cut(monkeypatch, bulk["pve2"])
    card = {"ifname": "eth2", "addr_info": [{"local": bulk["pve1"], "prefixlen": 24}]}
    node.tool("ip", f"echo '{json.dumps([card])}'")
    node.salt["pve_node.data_network"]("avoid-bulk", "nominal", [*bulk.values()], networks=[bulk])
    with pytest.raises(CommandExecutionError, match=bulk["pve2"]):
        node.salt["pve_node.data_network"](**HOME)
    assert config.read_text() == "replication: secure\n"
    node.salt["pve_node.data_network"](**HOME, force="primary-dead")
    assert config.read_text() == text


def test_a_preview_checks_replication_on_the_network_to_which_the_names_will_move(node, monkeypatch):
    node.file("etc/pve/datacenter.cfg", "replication: secure,network=10.77.0.0/24\n")
    bulk = {"pve1": "10.77.0.1", "pve2": "10.77.0.2"}
    move = AWAY | {"left": [*AWAY["left"], *bulk.values()], "networks": [bulk], "primary": ADDRESSES}
    own = [{"local": at, "prefixlen": 24} for at in ("10.66.0.1", bulk["pve1"], ADDRESSES["pve1"])]
    node.tool("ip", f"echo '{json.dumps([{'ifname': 'eth0', 'addr_info': own}])}'")
    cut(monkeypatch, "10.66.0.2")
    assert node.salt["pve_node.data_network"](**move, test=True)["replaced"] == ["10.77.0.0/24"]
    cut(monkeypatch, ADDRESSES["pve2"])
    with pytest.raises(CommandExecutionError, match=ADDRESSES["pve2"]):
        node.salt["pve_node.data_network"](**move, test=True)


def test_a_master_that_sends_no_names_moves_replication_beside_an_insecure_line(node):
    config = node.file("etc/pve/datacenter.cfg", "migration: insecure\nreplication: network=10.66.0.0/24\n")
    node.salt["pve_node.data_network"](**AWAY)
    assert "replication: secure\n" in config.read_text()


def test_no_file_is_left_behind(node):
    node.salt["pve_node.names"](ADDRESSES)
    assert [name for name in os.listdir(node.root / "etc") if name.startswith(".hosts")] == []


@pytest.mark.parametrize(
    ("route", "subnet"),
    [("default via 198.51.100.254", "10.66.0.0/24"), ("10.66.0.0/16 dev eth0", "10.66.0.0/16")],
)
def test_the_firewall_is_asked_for_its_subnet_only_if_several_routes_could_be_it(node, route, subnet):
    node.file("etc/pve/firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
    node.tool("pve-firewall", "echo 'network auto detect: 10.66.0.0/16'")
    own = [{"local": at, "prefixlen": 24} for at in ("10.66.0.1", ADDRESSES["pve1"])]
    routes = f"echo '{route}'; echo '10.66.0.0/24 dev eth0 proto kernel scope link src 10.66.0.1'"
    addresses = f"echo '{json.dumps([{'ifname': 'eth0', 'addr_info': own}])}'"
    node.tool("ip", f'if [ "$2" = route ]; then {routes}; else {addresses}; fi')
    assert subnet in node.salt["pve_node.names"](ADDRESSES, test=True)["firewall"]["kept"]
    assert bool(node.calls("pve-firewall")) == subnet.endswith("/16")


def test_the_firewall_keeps_the_subnet_that_it_reports_until_it_is_reloaded_at_home(node):
    cluster_fw = node.file("etc/pve/firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
    node.tool("pve-firewall", "echo 'network auto detect: 10.66.0.0/16'")
    kept = node.salt["pve_node.names"](ADDRESSES)["firewall"]["kept"]
    assert sorted(kept) == ["10.66.0.0/16", *ADDRESSES.values()]
    node.salt["corosync.refresh_services"](always=True)
    assert "10.66.0.0/16" in cluster_fw.read_text(), "pmxcfs has the old address until its restart"

    node.file("etc/pve/.members", members(*ADDRESSES.values()))
    node.tool("pve-firewall", "echo 'network auto detect: 198.51.100.0/24'")
    assert node.salt["pve_node.names"]({"pve1": "10.66.0.1", "pve2": "10.66.0.2"})["firewall"]["released"]
    node.file("etc/pve/.members", members())
    node.hook("on-start", f'[ "$1" != pve-firewall ] || cp "{cluster_fw}" "$WORLD/at-reload"')
    assert node.salt["corosync.refresh_services"]()["due"]
    assert "10.66.0.0/16" in (node.path / "at-reload").read_text()
    assert cluster_fw.read_text() == "[OPTIONS]\nenable: 1\n"
