"""What a node tells of itself: ``corosync.facts``, the single questions, ``corosync.check``."""

import gzip
import json
import os
import time
from unittest.mock import ANY

import pytest
from pve_corosync import conf as corosync_conf
from pve_corosync.api.settings import FACTS_MARGIN_S, FACTS_S, compute_facts_timeout, parse_settings
from pve_corosync.node import database, files, subprocesses, transfers
from pve_corosync.node.facts import _index_database
from pve_corosync.tools import system
from salt.exceptions import CommandExecutionError, SaltInvocationError

from lab.patience import patient
from lab.pve import STANDINS
from tests.support.fakes._corosync_world import PUBLIC, VRACK, conf, step

pytestmark = pytest.mark.slow


def test_facts_of_a_healthy_node(node):
    told = node.salt["corosync.facts"]()
    assert told["problems"] == []
    assert (told["node"], told["minion"]) == ("pve1", "pve1")
    assert told["corosync"] == {"version": "3.1.7", "state": "active", "encrypts": False}
    assert told["local"]["text"] == conf(5) and told["local"]["version"] == 5
    assert told["cluster_file"] == told["local"]
    assert told["runtime"]["version"] == 5 and told["runtime"]["token"] == 3000
    assert told["runtime"]["nodes"]["pve2"] == {"nodeid": 2, "addresses": {0: "10.66.0.2"}}
    link = {"connected": True, "enabled": True, "mtu": 1397, "latency_us": 180, "down_count": 0}
    assert told["links"] == {"pve2": {0: link | {"pings": ANY, "pongs": ANY, "data_packets": 0}}}
    assert told["quorum"]["quorate"] is True and told["quorum"]["members"] == [1, 2]
    assert told["pmxcfs"]["mounted"] and told["pmxcfs"]["members"]["nodelist"]["pve1"]["ip"] == "10.66.0.1"
    assert told["addresses"] == {"eth0": ["10.66.0.1/24"]} and told["cards"] == {"eth0": ["eth0"]}
    assert told["names"] == {"pve1": ["10.66.0.1"], "pve2": ["10.66.0.2"]}
    assert told["ha"] == {"armed": False, "configured": False, "resources": [], "disarm": None}
    assert told["busy"] is None
    assert told["pillar"] == "", "this node has no pillar `corosync`"


@pytest.fixture
def network(node):
    """The folder /etc/network of a node that has ifquery."""
    folder = node.root / "etc/network"
    folder.mkdir(parents=True)
    (folder / "interfaces").write_text("auto eth0\niface eth0 inet static\n  address 10.66.0.1/24\n")
    node.tool("ifquery", f'exec {STANDINS}/ifquery "$@"')
    return folder


@pytest.mark.parametrize(
    ("properties", "stopped"),
    [
        ("ActiveState=inactive", ["pveproxy"]),
        ("ActiveState=failed", ["pveproxy"]),
        ("ActiveState=reloading", []),
        ("ActiveState=inactive Job=112", []),
        ("ActiveState=inactive UnitFileState=disabled", []),
        ("ActiveState=inactive LoadState=not-found", []),
    ],
)
def test_a_service_is_stopped_if_it_is_enabled_and_not_about_to_start(node, properties, stopped):
    running = "LoadState=loaded UnitFileState=enabled ActiveState=active Job="
    units = system.OF_A_MEMBER + system.PVE_SERVICES
    blocks = [f"{running} {properties}" if unit == "pveproxy" else running for unit in units]
    text = "\n\n".join(block.replace(" ", "\n") for block in blocks)
    node.tool("systemctl", f"cat {node.file('units', text)}")
    assert node.salt["corosync.facts"]()["stopped_services"] == stopped


def test_the_ha_services_in_error_are_reported(node):
    rows = {"vm:100": {"state": "error", "node": "pve2"}, "vm:101": {"state": "started", "node": "pve1"}}
    node.file("etc/pve/ha/manager_status", json.dumps({"service_status": rows}))
    assert node.salt["corosync.facts"]()["ha"]["failed"] == ["vm:100"]


def test_what_the_next_boot_goes_by(node, network):
    (node.root / "etc/hostname").write_text("# by hand\npve1.example\n")
    states = "ActiveState=active\nUnitFileState=enabled\n\nUnitFileState=enabled\n\nUnitFileState=\n"
    node.tool("systemctl", f"printf '{states}'")
    told = node.salt["corosync.facts"]()["next_boot"]
    assert told == {
        "units": {"corosync": "enabled", "pve-cluster": "enabled", "networking": ""},
        "name": "pve1",
        "file": "/etc/network/interfaces",
        "addresses": {"10.66.0.1": {"fate": "back", "cause": "", "names": []}},
        "unread": "",
    }
    (network / "interfaces.new").write_text("auto eth0\niface eth0 inet dhcp\n")
    told = node.salt["corosync.facts"]()["next_boot"]
    assert (
        told["file"] == "/etc/network/interfaces.new"
        and told["addresses"]["10.66.0.1"]["fate"] == "elsewhere"
    )


def test_the_storages_are_asked_with_a_time_limit(node):
    node.tool("pvesm", "printf 'Name Type Status Total\\nlocal dir active 9\\nnas nfs inactive 0\\n'")
    assert node.salt["corosync.storage_states"]() == {"local": True, "nas": False}
    node.tool("pvesm", "exec sleep 60")
    with pytest.raises(CommandExecutionError, match="pvesm status"):
        node.salt["corosync.storage_states"](timeout=0.2)


@pytest.mark.parametrize("count", [2, 3])
def test_silent_nfs_servers_leave_the_other_storages_known(node, monkeypatch, count):
    names = [f"nas{number}" for number in range(count)]
    (node.root / "etc/pve/storage.cfg").write_text(
        "".join(f"nfs: {name}\n\tserver {name}\n\n" for name in names)
    )
    rows = "".join(f"{name} nfs inactive 0\n" for name in names)
    output = subprocesses.output

    def ask_each_in_turn(command, timeout, **options):
        """Each silent server of NFS 4 costs 12 s (NFSPlugin.pm)."""
        if command[0] != "pvesm":
            return output(command, timeout, **options)
        if timeout <= 12 * count:
            raise files.Failed("pvesm status: no answer in time")
        return f"Name Type Status Total\nlocal dir active 9\n{rows}"

    monkeypatch.setattr(subprocesses, "output", ask_each_in_turn)
    assert node.salt["corosync.storage_states"]() == {"local": True} | dict.fromkeys(names, False)


def test_ifquery_is_asked_once_for_a_file_and_never_in_a_hurry(node, network):
    facts = node.salt["corosync.facts"]
    assert facts(quick=True)["next_boot"]["addresses"] is None and not node.calls("ifquery")
    first = facts()["next_boot"]
    calls = len(node.calls("ifquery"))
    assert facts()["next_boot"] == facts(quick=True)["next_boot"] == first
    assert len(node.calls("ifquery")) == calls > 0
    (network / "interfaces").write_text("")
    assert facts()["next_boot"]["addresses"]["10.66.0.1"]["fate"] == "lost"


def test_the_configured_addresses_include_that_of_a_missing_card(node, network):
    (network / "interfaces").write_text("auto eno9\niface eno9 inet static\n address 10.9.0.1/24\n")
    assert node.salt["pve_node.configured_addresses"]() == ["10.9.0.1"]
    (network / "interfaces").unlink()
    with pytest.raises(CommandExecutionError, match="/etc/network/interfaces"):
        node.salt["pve_node.configured_addresses"]()


def test_a_configured_address_that_is_missing_is_reported_without_ifquery(node, network):
    assert "missing_addresses" not in node.salt["corosync.facts"](quick=True)
    (network / "more").mkdir()
    (network / "more/six").write_text("iface eno8 inet6 static\r\n\taddress FD00:0::1/64\r\n")
    (network / "loop.cfg").write_text("source interfaces\niface eno7\n address 10.7.0.1\n netmask 24\n")
    (network / "interfaces").write_text(
        "iface eth0\n address 10.66.0.1/24\n"
        "iface eno9\n address 10.9.0.1/24\n# address 10.8.0.1/24\n gateway 10.9.0.254\n address\n"
        f"source {network}/*.cfg\nsource-directory more\nsource absent\n"
    )
    missing = node.salt["corosync.facts"](quick=True)["missing_addresses"]
    assert missing == ["10.7.0.1", "10.9.0.1", "fd00::1"] and not node.calls("ifquery")


@pytest.mark.parametrize("kind", ["pipe", "huge"])
def test_only_a_regular_file_of_a_sane_size_is_read(node, network, kind):
    (network / "interfaces").unlink()
    if kind == "pipe":
        os.mkfifo(network / "interfaces")
    else:
        (network / "interfaces").write_bytes(b"#" * (16 * 1024**2 + 1))
    told = node.salt["corosync.facts"]()["next_boot"]
    assert told["addresses"] is None and "/etc/network/interfaces" in told["unread"]
    assert not node.calls("ifquery")


@pytest.mark.parametrize(
    ("data", "told"),
    [
        (
            gzip.compress(b"corosync (3.1.10-pve2~bpo12+1) bookworm; urgency=medium\n\n  * x\n", mtime=0),
            {"version": "3.1.10-pve2~bpo12+1", "release": "bookworm"},
        ),
        (gzip.compress(b"\xff\n", mtime=0), None),
        (b"no archive", None),
        (gzip.compress(b"corosync (1) sid;\n" * 99, mtime=0)[:20], None),
        (None, None),
    ],
)
def test_the_package_is_known_by_its_changelog(node, data, told):
    path = node.root / "usr/share/doc/corosync/changelog.Debian.gz"
    path.parent.mkdir(parents=True)
    if data:
        path.write_bytes(data)
    assert node.salt["corosync.facts"]()["package"] == told


def test_the_key_of_the_cluster_stays_on_the_node(node):
    told = node.salt["corosync.facts"]()
    assert len(told["authkey"]["sha256"]) == 64
    assert "the-secret-of-the-cluster" not in repr(told)


def test_each_question_is_one_process(node):
    node.salt["corosync.facts"]()
    assert len(node.calls()) == len(set(node.calls())) == 6, node.calls()


def test_the_looks_of_a_beacon_add_up_to_the_lost_pings_of_the_facts(node):
    for pings, pongs in enumerate((0, 0, 1, 1, 2, 2, 3)):
        values = {"links": True, "pings": pings, "pongs": pongs}
        look = {key: {"pve2": {"0": value}} for key, value in values.items()}
        node.salt["corosync.link_history"](look | {"state": "running", "version": 5})
    assert node.salt["corosync.facts"]()["lost_pings"] == {"pve2": {"0": {"sent": 6, "lost": 2}}}


def test_for_how_long_links_have_been_alive_is_what_the_beacon_noted_lately(node):
    assert node.salt["corosync.facts"]()["alive_for"] == {}
    note, now = node.root / "run/pve-corosync/watch.json", time.clock_gettime(time.CLOCK_BOOTTIME)
    note.parent.mkdir(parents=True, exist_ok=True)
    note.write_text(json.dumps({"at": now - 50, "dead": {}, "alive": {"pve2": {"0": now - 600}}}))
    assert 600 <= node.salt["corosync.facts"]()["alive_for"]["pve2"]["0"] < 640
    note.write_text(json.dumps({"at": now - 90, "dead": {}, "alive": {"pve2": {"0": now - 600}}}))
    assert node.salt["corosync.facts"]()["alive_for"] == {}, "a beacon that was taken away tells nothing"


def test_the_osds_on_which_a_reboot_has_set_noout(node):
    assert node.salt["corosync.facts"]()["noout"] == []
    note = node.root / "var/lib/pve-corosync/undo-ceph.json"
    note.parent.mkdir(parents=True, exist_ok=True)
    note.write_text('{"noout": ["osd.1"]}')
    assert node.salt["corosync.facts"]()["noout"] == ["osd.1"]


def test_a_stopped_daemon_is_told_and_does_not_fail(node):
    node.daemon(running=False)
    told = node.salt["corosync.facts"]()
    assert told["corosync"]["state"] == "inactive"
    assert told["runtime"] is None and told["quorum"] is None and told["links"] == {}
    assert told["node"] == "pve1", "the name comes from the file"
    assert told["problems"] == ["corosync-cmapctl: Failed to initialize the cmap API. Error CS_ERR_LIBRARY"]


def test_lost_quorum_is_an_answer_not_a_problem(node):
    node.daemon(quorate=False, dead_links=[0])
    told = node.salt["corosync.facts"]()
    assert told["quorum"]["quorate"] is False and told["quorum"]["members"] == [1]
    assert told["links"]["pve2"][0]["connected"] is False
    assert told["problems"] == []


def test_entries_in_etc_pve_are_reported_only_while_it_is_unmounted(node):
    assert "has_bare_entries" not in node.salt["corosync.facts"]()
    node.pve.rename(node.root / "etc/pve.bare")
    node.file("etc/pve-corosync/firewall.nft", "")
    assert "has_bare_entries" not in node.salt["corosync.facts"](), "pmxcfs creates the folder"
    node.pve.mkdir()
    assert "has_bare_entries" not in node.salt["corosync.facts"]()
    (node.pve / ".hidden").mkdir()
    assert node.salt["corosync.facts"]()["has_bare_entries"] is True


def test_what_is_missing_is_named(node):
    node.local.unlink()
    (node.root / "etc/corosync/authkey").unlink()
    (node.pve / "local").unlink()
    told = node.salt["corosync.facts"]()
    assert told["local"] is None and told["cluster_file"] is None and told["authkey"] is None
    assert told["pmxcfs"] == {
        "state": "not mounted",
        "mounted": False,
        "writable": False,
        "said": "",
        "members": None,
    }
    assert told["ha"]["configured"] is None
    text = "; ".join(told["problems"])
    assert "corosync.conf does not exist" in text and "/etc/pve is not mounted" in text


@pytest.mark.parametrize(
    ("host", "found"), [("pve1", {"pve1": ["10.66.0.1"]}), ("pve9", {"pve9": []})], ids=["there", "missing"]
)
def test_a_node_without_corosync_conf_looks_up_its_own_name(node, monkeypatch, host, found):
    """A reinstalled one: no file names any node, and "does not resolve" was false."""
    monkeypatch.setattr("socket.gethostname", lambda: f"{host}.example")
    node.daemon(running=False)
    node.local.unlink()
    node.cluster.unlink()
    told = node.salt["corosync.facts"]()
    assert (told["node"], told["local"], told["cluster_file"]) == (host, None, None)
    assert told["names"] == found


def test_files_that_do_not_parse_are_shown_with_their_problem(node):
    node.local.write_text("totem {\n  config_version: 9\n")
    node.file("etc/pve/.members", "{")
    node.file("etc/pve/ha/manager_status", "{")
    told = node.salt["corosync.facts"]()
    assert told["local"]["version"] is None and told["local"]["text"].startswith("totem")
    text = "; ".join(told["problems"])
    assert "local file: no totem.config_version" in text
    assert ".members" in text and "manager_status is not JSON" in text


@pytest.mark.parametrize("text", ["[]", "3", '"x"', "null", "[" * 5000])
def test_a_status_of_ha_that_is_no_mapping_costs_only_itself(node, text):
    node.file("etc/pve/ha/manager_status", text)
    told = node.salt["corosync.facts"]()
    assert told["ha"]["disarm"] is None and told["runtime"]["version"] == 5
    assert any("manager_status is not JSON of the HA manager" in problem for problem in told["problems"])


def test_names_in_the_hosts_file_count_as_for_the_resolver(node):
    """glibc compares them without regard to case (nss_files)."""
    node.file("etc/hosts", "10.66.0.1 PVE1\n010.66.0.2 pve2\nfe80::1 pve2x\n")
    assert node.salt["corosync.facts"]()["names"]["pve1"] == ["10.66.0.1"]


def test_hanging_tools_and_a_hanging_etc_pve_cost_one_deadline(node):
    node.daemon(hang=True)
    node.cluster.unlink()
    os.mkfifo(node.cluster)  # a reader of it blocks as one of a hung pmxcfs does
    start = time.monotonic()
    told = node.salt["corosync.facts"](timeout="1.5")
    assert time.monotonic() - start < patient(12)
    assert "/etc/pve hangs: no answer within 1.5 s: journalctl -u pve-cluster" in told["problems"]
    assert told["pmxcfs"]["state"] == "hung" and not any("not mounted" in text for text in told["problems"])
    assert told["runtime"] is None and told["cluster_file"] is None and "has_bare_entries" not in told
    assert told["local"]["version"] == 5, "what can be read is there"
    text = "; ".join(told["problems"])
    assert "/etc/pve hangs" in text and "corosync-cmapctl: no answer in time" in text


def test_the_facts_of_a_node_with_a_hung_tool_are_on_their_way_before_the_runner_gives_up():
    wait = parse_settings(None)["gather_timeout"]
    assert compute_facts_timeout(wait) == FACTS_S <= wait - FACTS_MARGIN_S
    assert compute_facts_timeout(4) == 2 and compute_facts_timeout(1) == 0.5
    assert compute_facts_timeout(60) == FACTS_S, "a healthy node needs no more"


def test_ha_is_configured_and_armed(node):
    node.file("etc/pve/ha/resources.cfg", "vm: 100\n\tstate started\n\nct: 101\n\tstate ignored\n")
    node.file("etc/pve/ha/manager_status", '{"disarm": {"mode": "freeze"}}')
    (node.root / "run/watchdog-mux.active").mkdir(parents=True)
    assert node.salt["corosync.facts"]()["ha"] == {
        "maintenance": [],
        "written": None,
        "armed": True,
        "configured": True,
        "resources": ["vm:100"],
        "disarm": {"mode": "freeze"},
    }


@pytest.mark.parametrize(
    ("running", "hostname", "links", "expected"),
    [
        (True, "elsewhere", {0: VRACK}, "pve1"),
        (False, "pve2.example", {0: VRACK}, "pve2"),
        (False, "elsewhere", {0: PUBLIC, 1: VRACK}, "pve1"),
        (False, "elsewhere", {0: PUBLIC}, "elsewhere"),
    ],
)
def test_own_name(node, monkeypatch, running, hostname, links, expected):
    monkeypatch.setattr("socket.gethostname", lambda: hostname)
    node.daemon(running=running)
    node.local.write_text(conf(5, links))
    assert node.salt["corosync.node_name"]() == expected
    assert node.salt["corosync.node_name"](conf(5, links)) == expected


def test_single_questions(node):
    assert node.salt["corosync.running_version"]() == 5
    assert node.salt["corosync.runtime"]()["cluster_name"] == "prod"
    assert node.salt["corosync.links"]()["pve2"][0]["connected"] is True
    assert node.salt["corosync.quorum"]()["ring_id"] == "1.1e"
    assert node.salt["corosync.unit"]() == {"state": "active"}
    node.daemon(running=False)
    assert node.salt["corosync.running_version"]() is None
    assert node.salt["corosync.runtime"]() is None
    assert node.salt["corosync.links"]() == {}
    assert node.salt["corosync.quorum"]() is None


def test_status_is_short(node):
    told = node.salt["corosync.status"]()
    assert told["versions"] == {"local": 5, "cluster_file": 5, "runtime": 5}
    assert told["links"] == {"pve2": {0: "connected"}}
    assert told["quorate"] and told["corosync"] == "3.1.7 active" and told["problems"] == []


def real_check(node, text):
    """Have the real corosync of this machine check a file for this machine."""
    for tool in node.bin.iterdir():
        tool.unlink()
    host = os.uname().nodename
    return node.salt["corosync.check"](text.replace("pve1", host))


def test_check_takes_a_good_file(node):
    assert real_check(node, conf(6, {0: VRACK, 2: PUBLIC})) == {
        "ok": True,
        "success": True,
        "text": "",
        "rc": 0,
        "warnings": [],
    }


@pytest.mark.parametrize(
    ("change", "words"),
    [
        (("nodelist {", "nodelist"), "corosync.conf:1"),
        (("config_version: 6", "config_version: six"), "corosync abort"),
        (("    ring2_addr: 203.0.113.20\n", ""), "Not all nodes have the same number of links"),
        (("version: 2", "version: 3"), "can only parse version 2"),
    ],
)
@pytest.mark.parametrize("to_stderr", ["", "logging {\n  to_stderr: no\n}\n"])
def test_check_tells_why_not(node, change, words, to_stderr):
    told = real_check(node, conf(6, {0: VRACK, 2: PUBLIC}).replace(*change) + to_stderr)
    assert told["ok"] is told["success"] is False
    assert words in told["text"], told
    assert "/tmp" not in told["text"]


def test_check_wants_text(node):
    with pytest.raises(SaltInvocationError, match="latin-1"):
        node.salt["corosync.check"]("€")


def test_how_guests_migrate_is_told(node):
    assert node.salt["corosync.facts"]()["datacenter"] == {}
    node.file("etc/pve/datacenter.cfg", "keyboard: de\nmigration: insecure\n")
    assert node.salt["corosync.facts"]()["datacenter"] == {"migration": {"type": "insecure"}}
    (node.pve / "local").unlink()
    assert node.salt["corosync.facts"]()["datacenter"] is None


def test_corosync_is_asked_about_a_file_that_it_does_not_run(node):
    """Only then: it is one more process for each look at a cluster."""
    assert node.salt["corosync.facts"]()["refused"] is None
    assert node.calls("corosync -t") == []
    node.local.write_text(conf(6))
    assert node.salt["corosync.facts"]()["refused"] == ""
    node.local.write_text(conf(6, extra="  x: REFUSED\n"))
    assert "Missing closing brace" in node.salt["corosync.facts"]()["refused"]
    node.daemon(running=False)
    assert "Missing closing brace" in node.salt["corosync.facts"]()["refused"]
    node.local.write_text("")
    assert node.salt["corosync.facts"]()["refused"] is None


def test_whether_corosync_demands_encryption_is_in_its_features(node):
    assert node.salt["corosync.facts"]()["corosync"]["encrypts"] is False
    node.daemon(features="dbus enforce_encryption without_udpu")
    assert node.salt["corosync.facts"]()["corosync"]["encrypts"] is True


# ---- where the kernel sends what goes over a dead link

ADDRESSES = """[{"ifname": "eth0", "addr_info": [{"local": "10.66.0.1", "prefixlen": 24}]},
 {"ifname": "eth1", "addr_info": [{"local": "198.51.100.10", "prefixlen": 24}]}]"""
# as iproute2 6.1 prints it
ROUTE = '[{{"dst":"{to}","from":"{own}","dev":"{dev}","table":"52","flags":[],"uid":0,"cache":[]}}]'
TWO_LINKS = {
    "1": ["pve1", {"0": "10.66.0.1", "1": "198.51.100.10"}],
    "2": ["pve2", {"0": "10.66.0.2", "1": "203.0.113.20"}],
}
VRACK_WAY = {"peer": "pve2", "link": 0, "from": "10.66.0.1", "to": "10.66.0.2"}
PUBLIC_WAY = {"peer": "pve2", "link": 1, "from": "198.51.100.10", "to": "203.0.113.20"}
OVERLAY = ROUTE.format(to="10.66.0.2", own="10.66.0.1", dev="tailscale0")
GATEWAY = ROUTE.format(to="203.0.113.20", own="198.51.100.10", dev="eth1")


def ip(node, vrack=f"echo '{OVERLAY}'", public=f"echo '{GATEWAY}'"):
    node.tool(
        "ip",
        f"""case "$*" in
        "-j route get 10.66.0.2 from 10.66.0.1") {vrack} ;;
        "-j route get 203.0.113.20 from 198.51.100.10") {public} ;;
        *route*) exit 255 ;;
        *) echo '{ADDRESSES}' ;;
        esac""",
    )


def routes_of(node):
    facts = node.salt["corosync.facts"]()
    assert facts["addresses"]["eth0"] == ["10.66.0.1/24"] and facts["problems"] == []
    return facts["routes"], node.calls("ip -j route")


def test_links_that_live_are_no_reason_to_ask(node):
    ip(node)
    assert routes_of(node) == ([], [])


def test_a_stopped_daemon_has_no_link_to_ask_for(node):
    ip(node)
    node.daemon(running=False)
    assert node.salt["corosync.facts"]()["routes"] == [] and node.calls("ip -j route") == []


def test_only_the_dead_link_is_asked_for_from_its_own_address(node):
    ip(node)
    node.daemon(nodes=TWO_LINKS, dead_links=[0])
    routes, calls = routes_of(node)
    assert routes == [VRACK_WAY | {"dev": "tailscale0"}]
    assert calls == ["ip -j route get 10.66.0.2 from 10.66.0.1"]


def test_of_two_dead_links_the_one_that_leaves_elsewhere_is_known(node):
    ip(node)
    node.daemon(nodes=TWO_LINKS, dead_links=[0, 1], quorate=False)
    routes, calls = routes_of(node)
    assert routes == [VRACK_WAY | {"dev": "tailscale0"}, PUBLIC_WAY | {"dev": "eth1"}] and len(calls) == 2
    own = {"10.66.0.1": ("eth0", "10.66.0.1/24"), "198.51.100.10": ("eth1", "198.51.100.10/24")}
    assert system.elsewhere(routes, own) == [VRACK_WAY | {"dev": "tailscale0", "card": "eth0"}]


@pytest.mark.parametrize(
    "answer",
    [
        "echo 'RTNETLINK answers: Network is unreachable' >&2; exit 2",
        "echo 'RTNETLINK answers: Invalid argument' >&2; exit 2",  # the own address is on no card now
        "echo '[]'",
        "echo 'Command line is not complete. Try option \"help\"'; exit 255",
        "kill -9 $$",
    ],
    ids=["unreachable", "no-address", "empty", "old", "killed"],
)
def test_a_kernel_that_has_no_route_costs_only_the_interface(node, answer):
    ip(node, vrack=answer)
    node.daemon(nodes=TWO_LINKS, dead_links=[0, 1], quorate=False)
    assert routes_of(node)[0] == [VRACK_WAY | {"dev": None}, PUBLIC_WAY | {"dev": "eth1"}]


def test_an_ip_that_hangs_costs_a_second(node):
    ip(node, vrack="exec sleep 60")
    node.daemon(nodes=TWO_LINKS, dead_links=[0, 1], quorate=False)
    start = time.monotonic()
    assert routes_of(node)[0] == [VRACK_WAY | {"dev": None}, PUBLIC_WAY | {"dev": "eth1"}]
    assert time.monotonic() - start < patient(10)


def test_of_a_file_that_is_too_large_only_a_part_is_told_and_a_run_can_replace_it(node):
    """A log was written to it."""
    node.local.write_text("a line of a log\n" * 400_000)
    told = node.salt["corosync.facts"]()["local"]
    assert told["version"] is None and len(told["text"]) == corosync_conf.MAX_FILE + 1
    new = step(1, "local", conf(6), 6, starts_from=[told["sha256"]])
    assert node.salt["corosync.stage"]("run1", [new])["ok"]


@pytest.mark.parametrize(
    "name",
    ["etc/hosts", "etc/corosync/authkey", "etc/network/interfaces", "var/lib/pve-corosync/reached.json"],
)
def test_the_facts_name_a_file_of_a_gigabyte_and_go_on_without_it(node, name):
    os.truncate(node.file(name, ""), 2**30)
    told = node.salt["corosync.facts"]()
    complaints = [*told["problems"], told["next_boot"]["unread"], *(row["path"] for row in told["damaged"])]
    assert any(str(node.root / name) in text for text in complaints)
    assert told["quorum"]["quorate"]


def test_two_nodes_of_a_partition_report_the_digests_of_its_files(monkeypatch):
    monkeypatch.setattr(database, "index", lambda: {"files": {}})
    quorum, nodes = {"quorate": True, "members": [5, 2, 4, 3]}, dict.fromkeys("abcde")
    running = {nodeid: {"nodeid": nodeid, "nodes": nodes} for nodeid in quorum["members"]}
    assert [nodeid for nodeid in running if _index_database(quorum, running[nodeid], [])] == [2, 3]


@pytest.mark.parametrize(("is_lossy", "pings"), [(True, {"192.0.2.2": True}), (False, None)])
def test_a_node_that_loses_packets_pings_the_peers_that_are_online(node, monkeypatch, is_lossy, pings):
    networks = [{f"pve{n}": f"{subnet}.{n}" for n in (1, 2, 3)} for subnet in ("10.66.0", "192.0.2")]
    bursts = {"10.66.0.2": {"sent": 100, "lost": 50 * is_lossy, "limit": None, "scattered": is_lossy}}
    monkeypatch.setattr("pve_corosync.pillar.reader.list_networks", lambda pillar: networks)
    monkeypatch.setattr("pve_corosync.node.burst.start_bursts", lambda *_: lambda: bursts)
    monkeypatch.setattr("pve_corosync.node.ping._ping", lambda *_: True)
    monkeypatch.setattr("pve_corosync.node.ping.BRIEF_S", 10)
    assert node.salt["corosync.facts"]().get("pings") == pings


def test_a_receive_endangers_only_a_guest_of_this_node(node, monkeypatch):
    ids = {"200": {"node": files.host()}, "201": {"node": files.host()}, "300": {"node": "other"}}
    node.file("etc/pve/.vmlist", json.dumps({"ids": ids}))
    kinds = {"200": "receive", "201": "send", "300": "receive", "999": "receive"}
    running = [{"guest": vmid, "kind": kind, "job": f"{vmid}-0", "pid": 7} for vmid, kind in kinds.items()]
    monkeypatch.setattr(transfers, "find_transfers", lambda table: dict(enumerate(running)))
    node.tool("cat", 'case "$1" in *.vmlist) sleep 2;; esac; exec /bin/cat "$@"')  # a busy node
    facts = node.salt["corosync.facts"]()
    assert (facts["receiving_guests"], facts["problems"]) == (["200"], [])


def test_a_receive_for_a_guest_of_unknown_place_is_a_problem(node, monkeypatch):
    (node.root / "etc/pve/.vmlist").mkdir()
    receive = {"guest": "200", "kind": "receive", "job": "200-0", "pid": 7}
    monkeypatch.setattr(transfers, "find_transfers", lambda table: {7: receive})
    (problem,) = node.salt["corosync.facts"]()["problems"]
    assert ".vmlist" in problem and "200" in problem
