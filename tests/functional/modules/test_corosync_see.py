"""What one node sees of its cluster by itself: its own facts, those of its peers over ssh, the status."""

import subprocess
import time
from dataclasses import replace
from types import SimpleNamespace

import pytest
from pve_corosync import render
from pve_corosync.adapters import base
from pve_corosync.cluster import facts as node_facts
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis import status
from pve_corosync.node.peers import Peers
from pve_corosync.node.subprocesses import Result
from pve_corosync.pillar.config import parse_pillar

pytestmark = pytest.mark.slow

#: the product's own patience, which the fixture ``pair`` shortens.
SETTLE_S = base.SETTLE_S


def test_another_nodes_facts_have_the_shape_of_its_own(pair):
    own, begin = pair.call("corosync.facts"), time.time()
    seen = pair.observe()
    told = seen["nodes"]["pve2"]
    assert seen["silent"] == [] and seen["why"] == {}
    assert set(told) == set(own) - {
        "code",
        "bursts",
        "flaps",
        "flap_pings",
        "manages_firewall",
        "open_subnet",
        "hosts_changed",
        "disk",
        "disk_folder",
        "alive_for",
        "package",
        "pillar",
        "refused",
        "gateway",
        "servers",
        "lacks_sendmail",
        "lacks_watch_timer",
    }  # nothing of this project runs there
    assert (told["node"], told["minion"], told["problems"]) == ("pve2", "pve2", [])
    for key in ("local", "cluster_file", "corosync", "names", "authkey", "ha", "busy"):
        assert told[key] == own[key], key
    assert told["pmxcfs"]["writable"] and told["links"]["pve1"][0]["connected"]
    assert told["quorum"]["nodeid"] == 2 and told["runtime"]["nodeid"] == 2
    assert int(begin) <= told["time"] <= time.time()


@pytest.mark.parametrize("state", ["healthy", "stopped", "unmounted", "broken"])
def test_a_node_has_the_same_facts_whoever_asks(pair, monkeypatch, state):
    """They are read here by child processes, over ssh by a script, and built in one place."""
    node = pair.one
    node.file("etc/hosts", "127.0.0.1 localhost\n10.66.0.1 PVE1 # here\n10.66.0.2 pve2\n")
    node.file("etc/pve/ha/resources.cfg", "vm: 100\n\tstate started\n")
    node.file("etc/pve/ha/manager_status", '{"disarm": {"mode": "freeze"}}')
    if state == "stopped":
        node.daemon(running=False)
    if state == "unmounted":
        (node.pve / "local").unlink()
        node.tool("stat", 'case "$*" in *pve/local) exit 1 ;; *) exec /usr/bin/stat "$@" ;; esac')
    if state == "broken":
        for name in ("etc/pve/.members", "etc/pve/ha/manager_status", "etc/corosync/corosync.conf"):
            node.file(name, "{")
    here = pair.call("corosync.facts")
    # the script tells the host name of this machine, and drops what commands say of themselves
    node.tool("uname", "echo pve1")
    monkeypatch.setenv("RING_ROOT", str(node.root))
    said = subprocess.run(["sh", "-c", node_facts.SCRIPT], capture_output=True, text=True, check=True).stdout
    there = node_facts.parse(said, "pve1")
    assert here.pop("code") and "code" not in there, "only the code itself can tell which one it is"
    assert here.pop("alive_for") == {} and "alive_for" not in there, "the beacon's note is its own node's"
    assert len(here.pop("pillar")) == 12 and "pillar" not in there, "a minion's pillar is its own"
    assert "package" in here and "package" not in there, "advice is the master's"
    del here["package"]
    assert here.pop("has_bare_entries", False) == (state == "unmounted"), "it is repaired on its own node"
    assert here.pop("bursts") == here.pop("flaps") == {}, "a console measures its own paths"
    assert here.pop("lacks_sendmail") and here.pop("lacks_watch_timer"), "only the watch asks for these"
    del here["flap_pings"]  # they belong to the flaps
    del here["hosts_changed"]  # over ssh, the address that pmxcfs publishes shows a rewrite
    del here["servers"]  # storage.cfg and ceph.conf are never sent over ssh
    # only a node's own minion asks ifupdown2
    here["next_boot"] = {key: here["next_boot"][key] for key in there["next_boot"]}
    for local in ("refused", "disk", "disk_folder", "gateway", "manages_firewall", "open_subnet"):
        assert not here.pop(local) and local not in there, "a peer is not asked to test its file or its disk"
    for facts in (here, there):
        facts.pop("time")
        facts["problems"] = len(facts["problems"])
    assert there == here


def test_ssh_goes_to_pves_own_address_with_its_own_host_key(pair):
    pair.observe()
    line = pair.one.calls("ssh ")[0]
    for word in (
        "-T",
        "BatchMode=yes",
        "ConnectTimeout=6",
        "HostKeyAlias=pve2",
        "GlobalKnownHostsFile=none",
        "/etc/pve/nodes/pve2/ssh_known_hosts",
        "root@10.66.0.2 -- sh -s",
    ):
        assert word in line
    assert len(pair.one.calls("ssh ")) == 1


def test_ssh_does_without_a_host_key_file_that_pve_does_not_keep(pair):
    (pair.one.pve / "nodes/pve2/ssh_known_hosts").unlink()  # pve-cluster before 8.0.6
    assert pair.observe()["silent"] == []
    line = pair.one.calls("ssh ")[0]
    assert "KnownHostsFile" not in line and "HostKeyAlias=pve2" in line


def test_a_run_that_begins_while_pve_cluster_restarts_finds_the_host_keys_later(pair, monkeypatch):
    mounted = pair.call("corosync.facts")
    monkeypatch.setattr("pve_corosync.node.files.root", lambda: str(pair.one.root))
    peers = Peers({"pve2": "pve2"}, {"vrack": {"pve2": "10.66.0.2"}})
    (pair.one.pve / "local").unlink()
    peers.facts(pair.call("corosync.facts"))
    pair.one.mount()
    peers.facts(mounted)
    assert ["nodes/pve2/ssh_known_hosts" in line for line in pair.one.calls("ssh ")] == [False, True]


def test_a_dead_link_is_tried_last(pair):
    pair.quorum(False, dead=[0])
    pair.observe()
    assert "root@203.0.113.20" in pair.one.calls("ssh ")[0]


def test_a_node_that_cannot_be_asked_is_silent_and_says_why(pair):
    pair.deaf.touch()
    seen = pair.observe()
    assert seen["silent"] == ["pve2"]
    assert seen["why"]["pve2"].count("Connection timed out") == 2, "both of its addresses were tried"


def test_a_peer_whose_sshd_turns_connections_away_is_no_silent_one(pair):
    """From the 11th connection that has not logged in it does so at random: MaxStartups of sshd_config(5)."""
    refusals = pair.one.root.parent / "refusals"
    refusals.write_text("...")
    assert pair.observe()["silent"] == [] and refusals.read_text() == ""


def test_a_peer_that_turns_every_connection_away_is_left_alone_soon(pair):
    (pair.one.root.parent / "refusals").write_text("." * 99)
    told = pair.observe()
    assert told["silent"] == ["pve2"] and "reset by peer" in told["why"]["pve2"]
    assert len(pair.one.calls("ssh ")) <= 12


def test_what_is_read_on_a_peer_only_reads(pair):
    before = {path: path.stat().st_mtime_ns for path in pair.two.root.rglob("*") if path.is_file()}
    pair.observe()
    assert {path: path.stat().st_mtime_ns for path in pair.two.root.rglob("*") if path.is_file()} == before
    assert not [line for line in pair.two.calls() if "-R" in line or "restart" in line]


def test_an_answer_that_breaks_off_keeps_what_came(pair):
    pair.two.daemon(hang=True)
    told = pair.observe()["nodes"]["pve2"]
    assert told["runtime"] is None and told["local"]["version"] == 5
    assert any("corosync-cmapctl" in text for text in told["problems"])


@pytest.mark.parametrize("lost", ["cmap ", "key ", "watchdog "])
def test_an_answer_that_a_lossy_network_cuts_short_is_asked_for_at_the_next_address(pair, monkeypatch, lost):
    ask = Peers._ask

    def ask_with_loss(self, name, address, *arguments):
        result = ask(self, name, address, *arguments)
        arrived = result.out[: result.out.index(f"\n{lost}") + 1]
        return replace(result, rc=None, out=arrived) if address == "10.66.0.2" else result

    monkeypatch.setattr(Peers, "_ask", ask_with_loss)
    monkeypatch.setattr("pve_corosync.node.peers.RETRY_TIMEOUT", 60)  # the machine may be busy
    facts = pair.observe()["nodes"]["pve2"]
    assert facts["authkey"] and facts["problems"] == [] and len(pair.one.calls("ssh ")) == 2


def test_a_peer_that_is_slow_on_four_networks_does_not_cost_four_timeouts(pair, monkeypatch):
    waits = []

    def ask_slow_peer(self, name, address, command, timeout, data):
        waits.append(timeout)
        return Result(None, "time 0 \n", "", timeout)

    own = pair.call("corosync.facts")
    monkeypatch.setattr("pve_corosync.node.files.root", lambda: str(pair.one.root))
    monkeypatch.setattr("pve_corosync.node.peers.time", SimpleNamespace(monotonic=lambda: sum(waits)))
    monkeypatch.setattr(Peers, "_ask", ask_slow_peer)
    peers = Peers({"pve2": "pve2"}, {f"net{n}": {"pve2": f"10.66.{n}.2"} for n in range(4)})
    assert peers.facts(own) == {} and waits[1:] == [4]


def format_answer(end, hung=()):
    """Return the rows of an answer before the one named ``end``."""
    names = [name for name, _command in node_facts.COMMANDS]
    return "".join(f"{name} {124 if name in hung else 1} \n" for name in names[: names.index(end)])


@pytest.mark.parametrize(
    ("end", "hung"), [("key", ()), ("resources", ()), ("key", ["quorum"]), ("members", ["quorum"])]
)
def test_an_answer_that_ends_early_for_no_reason_shows_no_fault_of_the_peer(end, hung):
    with pytest.raises(node_facts.FactsError):
        node_facts.parse(format_answer(end, hung))


@pytest.mark.parametrize(
    ("end", "hung"), [("link", ()), ("members", ["link"]), ("link", ["cmap", "stats", "quorum"])]
)
def test_an_answer_that_ends_at_a_blocked_etc_pve_shows_that(end, hung):
    assert node_facts.parse(format_answer(end, hung))["pmxcfs"]["state"] == "hung"


def test_nonsense_is_no_answer():
    with pytest.raises(node_facts.FactsError, match="Welcome"):
        node_facts.parse("Welcome to pve2\n")


def test_status_shows_both_nodes(pair):
    told = pair.call("corosync.status")
    assert told["in_force"] == ["nominal"] and told["result"] == "ok"
    assert told["matrix"]["pve2"]["pve1"] == {0: "connected"}
    assert told["versions"] == {"local": 5, "cluster_file": 5, "runtime": 5}


@pytest.mark.parametrize("who", ["one", "two"])
def test_a_daemon_that_puts_its_answers_off_is_asked_again(pair, who, monkeypatch):
    """It does so while its membership changes: it neither stopped nor hangs (exec/ipc_glue.c)."""
    monkeypatch.setattr(base, "SETTLE_S", SETTLE_S)
    getattr(pair, who).daemon(syncs_until=time.time() + 2)
    assert pair.call("corosync.status")["result"] == "ok"
    getattr(pair, who).daemon(syncs_until=time.time() + 2)
    assert pair.call("corosync.apply")["result"] == "already"


def test_status_holds_the_cluster_to_the_first_layout_in_force_as_the_master_does(pair):
    """Two layouts with the same links, another one wanted: the first in the pillar counts."""
    pair.pillar["layout"] = "degraded"
    one = [item["code"] for item in pair.call("corosync.status")["findings"]]
    pair.pillar["layouts"]["same-links"] = dict(pair.pillar["layouts"]["nominal"], primary="public")
    told = pair.call("corosync.status")
    assert told["in_force"] == ["nominal", "same-links"]
    assert [item["code"] for item in told["findings"]] == one


def skipped(pair):
    pair.pillar["skip"] = ["pve2"]
    pair.deaf.touch()


@pytest.mark.parametrize(
    "scene",
    [lambda pair: None, skipped, lambda pair: pair.quorum(False, dead=[0]), lambda pair: pair.deaf.touch()],
)
def test_a_node_judges_the_same_facts_as_its_master_does(pair, scene):
    scene(pair)
    told, observed = pair.call("corosync.status"), pair.observe()
    nodes = {name: Node(name, facts) for name, facts in observed["nodes"].items()}
    judged = status.build_status(
        "prod", parse_pillar(pair.pillar), Cluster(nodes, tuple(observed["silent"])), []
    )
    for key in ("state", "matrix", "in_force", "wanted", "result", "retcode"):
        assert told[key] == judged[key], key
    own = {item["code"] for item in told["findings"]} - {"peer-unreachable"}
    assert own == {item["code"] for item in judged["findings"] if item["severity"] != "info"}


def test_status_without_a_pillar_shows_this_node_and_asks_nobody(pair):
    pair.pillar = None
    told = pair.call("corosync.status")
    assert [item["code"] for item in told["findings"]] == ["pillar-none"] and told["links"] == {
        "pve2": {0: "connected"}
    }
    assert pair.one.calls("ssh ") == []
    assert told["verdict"]["text"] == (
        "pve1 has quorum, and it has no pillar `corosync`, so nothing can be planned."
    )
    assert "/srv/pillar" in told["verdict"]["also"][0]
    screen = "\n".join(render.format_report(told))
    assert screen.startswith("pve1 has quorum") and "active layout: unknown" in screen
