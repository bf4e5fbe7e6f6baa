"""What commands cost as their inputs grow: a line for each size, on the simulator and the fakes."""

import base64
import contextlib
import json
import logging
import subprocess
import tempfile
import time
from pathlib import Path
from unittest import mock

import pytest
from pve_corosync.cluster import facts, ha_rules
from pve_corosync.node import database, files, stalled_transfers, subprocesses
from pve_corosync.node import facts as own_facts
from pve_corosync.node import peers as ssh_peers
from pve_corosync.plan import planner
from pve_corosync.tools import firewall, firewall_additions, firewall_effect, hosts

from tests.support.builders.clusters import as_cluster
from tests.support.fakes._corosync_world import Node
from tests.support.fakes.fake_proc import add_process
from tests.support.incidents.world import open_plain_world
from tests.support.package_layout import REPO
from tests.support.simulator import simulation

NODES = (2, 4, 8, 16, 32)
LINKS = (1, 2, 4, 8)
GUESTS = (1000, 3000, 9000)
PROCESSES = (1000, 3000, 9000)
PROCESSES_PER_TRANSFER = 100
#: the facts that a node takes from ``ip -d -j addr``.
INTERFACE_FACTS = ("addresses", "cards", "bonds", "portless", "underlays", "no_carrier")


def milliseconds(count, links, runs=3):
    """
    Return the CPU time of one plan, with the rules, in ms: the least of some runs.

    count
        Nodes.
    links
        Links; the goal moves the last one to another network on the planned path. With all eight numbers in
        use it is taken away instead.
    """
    names = [*simulation.NETS, *(f"net{number}" for number in range(6))]
    for number, name in enumerate(names[3:]):
        simulation.NETS.setdefault(name, f"10.{number}.0.{{}}")
    nodes = [f"pve{number}" for number in range(1, count + 1)]
    now = {number: names[number] for number in range(links)}
    wanted = now | {links - 1: names[links]}
    if links == LINKS[-1]:
        wanted.pop(links - 1)
    goal = simulation.layout(wanted, nodes)
    times = []
    for number in range(runs):
        observed = simulation.Sim(now, nodes, version=5 + number).observed()  # no text that was read before
        start = time.process_time()
        made = planner.plan(as_cluster(observed, goal))
        times.append(1000 * (time.process_time() - start))
        assert made.complete and made.path == "planned", made
    return min(times)


def measure_ha_rules(count):
    """Return the CPU time in ms for reading HA's files, if each guest has a rule of its own."""
    ids = range(100, 100 + count)
    texts = {
        ha_rules.RESOURCES: "".join(f"vm: {vmid}\n\n" for vmid in ids),
        ha_rules.RULES: "".join(f"node-affinity: r{n}\n\tresources vm:{n}\n\tnodes pve1\n\n" for n in ids),
    }
    start = time.process_time()
    affinities = ha_rules.parse_affinities(texts)
    seconds = time.process_time() - start
    assert len({row.rule for row in affinities.values()}) == count
    return 1000 * seconds


def measure_transfers(count):
    """Return the CPU time in ms for checking the transfers of a node with so many processes."""
    with tempfile.TemporaryDirectory() as root:
        for pid in range(count):
            task = f"task UPID:pve1:{pid:08X}:0A:0B:qmigrate:{100 + pid}:root@pam:"
            add_process(Path(root), pid, ["kvm" if pid % PROCESSES_PER_TRANSFER else task], parent=count)
        with (
            mock.patch.object(files, "root", lambda: root),
            mock.patch.object(subprocesses, "output", return_value="") as listing,
        ):
            start = time.process_time()
            stalled_transfers.list_stalls()
            seconds = time.process_time() - start
    assert listing.called
    return 1000 * seconds


def time_call(function, *args):
    """Return the CPU seconds of a call, without those of the programs that it starts."""
    start = time.process_time()
    function(*args)
    return time.process_time() - start


def make_interface(name, kind="", master=None, link=None, address=None):
    """Return a row of ``ip -d -j addr``."""
    addresses = [{"local": address, "prefixlen": 24}] if address else []
    row = {
        "ifname": name,
        "flags": ["UP", "LOWER_UP"],
        "master": master,
        "link": link,
        "addr_info": addresses,
    }
    tag = {"info_data": {"id": int(name.partition(".")[2])}} if kind == "vlan" else {}
    return row | {"linkinfo": {"info_kind": kind} | tag}


def list_guest_interfaces(count):
    """Return a bridge with guests, each with the four interfaces that Proxmox VE's firewall gives it."""
    rows = [make_interface("vmbr9", "bridge")]
    for vmid in range(100, 100 + count):
        rows += [
            make_interface(f"fwbr{vmid}i0", "bridge"),
            make_interface(f"tap{vmid}i0", "tun", f"fwbr{vmid}i0"),
            make_interface(f"fwln{vmid}i0", "veth", f"fwbr{vmid}i0", f"fwpr{vmid}p0"),
            make_interface(f"fwpr{vmid}p0", "veth", "vmbr9", f"fwln{vmid}i0"),
        ]
    return rows


@contextlib.contextmanager
def open_large_world(count, guests):
    """Yield a simulated cluster whose nodes report their guests' interfaces and files as real ones do."""
    digests = {f"nodes/pve1/qemu-server/{vmid}.conf": f"{vmid:064}" for vmid in range(guests)}
    digests |= {f"firewall/{vmid}.fw": f"{vmid:064}" for vmid in range(guests // 4)}
    with (
        open_plain_world(tuple(f"pve{number}" for number in range(1, count + 1))) as world,
        mock.patch.object(database, "index", lambda: {"version": 7, "mtime": 1, "files": digests}),
    ):
        interfaces = {}
        for name in world.sim.daemons:
            own = world.sim.addresses(name).items()
            rows = [make_interface(card, address=at.partition("/")[0]) for card, (at,) in own]
            text = json.dumps([*rows, *list_guest_interfaces(guests // count)])
            built = facts.build({"addresses": facts.Row(0, text)})
            interfaces[name] = {key: built[key] for key in INTERFACE_FACTS}
        report_facts = world.nodes.report_facts

        def report_all(name):
            report = report_facts(name) | interfaces[name]
            return report | {"database": own_facts._index_database(report["quorum"], report["runtime"], [])}

        world.nodes.report_facts = report_all
        yield world


def measure_master(count, guests, is_one_cut_off):
    """Return the master's CPU seconds until a failover's first step, and the MB of the first answers."""
    with open_large_world(count, guests) as world:
        last = f"pve{count}"
        pairs = [(last, peer) for peer in world.sim.daemons if peer != last]
        cut = {("vrack", *ends) for pair in pairs for ends in (pair, pair[::-1])}
        world.sim.dead |= cut if is_one_cut_off else {"vrack"}
        world.settle()
        size = sum(len(json.dumps(world.nodes.report_facts(name))) for name in world.sim.daemons)
        publish, marks = world.publish, []

        def publish_untimed(minions, function, *more):
            """Note when the simulated nodes begin and end their work, and end the run at its first step."""
            if not world.is_killed:
                marks.append(time.process_time())
            world.is_killed |= function == "corosync.step"
            events = publish(minions, function, *more)
            marks.append(time.process_time())
            return events

        world.publish = publish_untimed
        marks.append(time.process_time())
        assert world.run("corosync.failover")["result"] == "interrupted"
    return sum(end - start for start, end in zip(marks[::2], marks[1::2])), size / 1e6


def measure_console(count, guests):
    """Return the CPU seconds in which a console reads the answers of its peers, if HA manages all guests."""
    names = [f"pve{number}" for number in range(1, count + 1)]
    services = {f"vm:{100 + n}": {"node": names[n % count], "state": "started"} for n in range(guests)}
    shared = {
        "link": "a1ed",
        "resources": "".join(f"vm: {100 + n}\n\tstate started\n\n" for n in range(guests)),
        "manager": json.dumps({"master_node": "pve1", "service_status": services}),
    }
    answers = {}
    for name in names[1:]:
        rows = shared | {
            "addresses": json.dumps([make_interface(name), *list_guest_interfaces(guests // count)])
        }
        encoded = {key: base64.b64encode(rows.get(key, "").encode()).decode() for key, _ in facts.COMMANDS}
        text = "".join(f"{key} 0 {value}\n" for key, value in encoded.items())
        answers[name] = subprocesses.Result(0, text, "", 0.0)
    console = ssh_peers.Peers(dict.fromkeys(answers, ""), {"vrack": dict.fromkeys(answers, "127.0.0.1")})
    console._known_hosts, console._ask = set(), lambda name, *_more: answers[name]
    start = time.process_time()
    read = console.facts({})
    seconds = time.process_time() - start
    assert [len(row["ha"]["resources"]) for row in read.values()] == [guests] * (count - 1)
    return seconds


@contextlib.contextmanager
def open_node():
    """Yield a node of fake programs, with Salt's loader."""
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        patch.setattr("socket.gethostname", lambda: "pve1.example")
        patch.setattr(logging.getLogger("salt.loader.lazy"), "disabled", True)  # of modules that need grains
        yield Node(Path(folder), patch)


def measure_facts(node):
    """Return the CPU seconds of a gather. An earlier one has loaded the code and cached ifquery's answer."""
    assert not node.salt["corosync.facts"](timeout=60)["problems"]
    return time_call(node.salt["corosync.facts"], 60)


def measure_hosts(count):
    """Return the CPU seconds of a gather with so many lines in /etc/hosts, and ten named storages."""
    with open_node() as node:
        lines = [f"10.1.{n // 250}.{n % 250 + 1} host{n}.example host{n}\n" for n in range(count)]
        node.file("etc/hosts", "".join(["10.66.0.1 pve1\n10.66.0.2 pve2\n", *lines]))
        storages = (f"nfs: s{n}\n\tserver host{n}\n\texport /s\n\tpath /mnt/pve/s{n}\n\n" for n in range(10))
        node.file("etc/pve/storage.cfg", "".join(storages))
        return measure_facts(node)


def measure_move(count):
    """Return the CPU seconds for moving the names of 32 nodes in a hosts file with so many other lines."""
    lines = [f"10.66.0.{n} pve{n}.example pve{n}\n" for n in range(1, 33)]
    lines += [f"0.0.0.0 host{n}.example\n" for n in range(count)]
    return time_call(hosts.move, "".join(lines), {f"pve{n}": f"192.0.2.{n}" for n in range(1, 33)})


def measure_storages(count):
    """Return the CPU seconds of a gather with so many storages, and ten times as many mounts and routes."""
    with open_node() as node:
        storages = (
            f"nfs: s{n}\n\tserver 10.5.{n // 250}.{n % 250}\n\tpath /mnt/pve/s{n}\n\n" for n in range(count)
        )
        node.file("etc/pve/storage.cfg", "".join(storages))
        node.file("proc/mounts", "".join(f"tank/{n} /tank/{n} zfs rw 0 0\n" for n in range(10 * count)))
        routes = (f"eth0 {n:04X}090A 00000000 0001 0 0 0 FFFFFFFF 0 0 0\n" for n in range(10 * count))
        node.file("proc/net/route", "".join(["Iface Destination\n", *routes]))
        return measure_facts(node)


def measure_bridges(count):
    """Return the CPU seconds of a gather on a node with so many VLANs, each with a bridge and an address."""
    rows = [make_interface("eth0", address="10.66.0.1"), make_interface("eth1")]
    stanzas = ["auto eth0\niface eth0 inet static\n address 10.66.0.1/24\n"]
    for tag in range(2, count + 2):
        bridge, vlan, address = f"vnet{tag}", f"eth1.{tag}", f"10.{100 + tag // 250}.{tag % 250}.1"
        rows += [
            make_interface(vlan, "vlan", bridge, "eth1"),
            make_interface(bridge, "bridge", address=address),
        ]
        stanzas += [
            f"auto {bridge}\niface {bridge} inet static\n address {address}/24\n bridge-ports {vlan}\n"
        ]
    with open_node() as node:
        node.tool("ip", f"cat {node.file('ip.json', json.dumps(rows))}")
        node.tool("ifquery", f'exec {REPO}/lab/standins/ifquery "$@"')
        node.file("etc/network/interfaces", "".join(stanzas))
        return measure_facts(node)


def measure_silent_ssh(count, wait=5):
    """Return after how many of SSH's timeouts a node has tested its logins to so many silent peers."""
    times = []

    def log_in(_peer):
        times.append(time.monotonic())
        time.sleep(wait)

    with open_node() as node:
        node.tool("pvesr", "exit 0")
        node.salt["pvesr.probe"] = log_in
        node.salt["corosync.exit_facts"]({f"pve{n}": f"127.0.0.{n}" for n in range(1, count + 1)})
    assert len(times) == count - 1
    return 1 + (max(times) - min(times)) / wait


def count_replication_processes(count):
    """Return how many processes ``pvesr.run_all`` starts for so many jobs to one node."""
    jobs = [f"{vmid}-0" for vmid in range(100, 100 + count)]
    listing = "JobID Target Schedule Rate Enabled\n" + "".join(f"{j} local/pve2 */15 - yes\n" for j in jobs)
    status = "JobID Enabled Target LastSync NextSync Duration FailCount State\n"
    status += "".join(f"{job} Yes local/pve2 - pending - 0 OK\n" for job in jobs)
    with open_node() as node:
        nodes = {"pve2": {"id": 2, "online": 1, "ip": "10.66.0.2"}}
        node.file("etc/pve/.members", json.dumps({"nodename": "pve1", "version": 3, "nodelist": nodes}))
        node.file("pvesr/list", listing)
        node.file("pvesr/status", status)
        node.tool("pvesr", f'[ "$1" = run ] || cat "{node.root}/pvesr/$1"')
        node.tool("ssh", "echo 10.66.0.1 51000 10.66.0.2 22")
        run_all = node.salt["pvesr.run_all"]
        with mock.patch.object(subprocess, "Popen", wraps=subprocess.Popen) as start:
            assert sum(row["ok"] for row in run_all()["jobs"].values()) == count
    return start.call_count


def measure_blanks(count):
    """Return the CPU seconds for so many empty lines in cluster.fw, and as many blanks in a hosts line."""
    empty = time_call(firewall_additions.read_cluster_fw, b"[RULES]\n" + b"\n" * count)
    return empty, time_call(hosts.names, b"10.66.0.1 pve1" + b" " * count + b"\n", ["pve1"])


def measure_management(count):
    """Return the CPU seconds for so many addresses in ``firewall:management``: to write, and to check."""
    addresses = [f"10.2.{n // 120}.{n % 120 * 2 + 1}" for n in range(count)]
    peers = {f"pve{n}": f"10.66.0.{n}" for n in range(1, 33)}
    restrictions = [{"service": "ssh", "sources": [*peers.values(), *addresses]}]

    def check_pairs():
        for address in [*peers.values()] * len(peers):
            assert not firewall_effect.is_dropped(restrictions, "ssh", address)

    write = time_call(firewall.cluster_fw, b"[IPSET management]\n", {"vrack": peers}, addresses)
    return write, time_call(check_pairs)


def main():
    """Print a line for each number of links and nodes."""
    for links in LINKS:
        for count in NODES:
            print(f"{count} nodes, {links} links: {milliseconds(count, links):.0f} ms", flush=True)
    for count in GUESTS:
        print(f"{count} guests with an HA rule each: {measure_ha_rules(count):.0f} ms", flush=True)
    for count in PROCESSES:
        transfers = count // PROCESSES_PER_TRANSFER
        print(f"{count} processes, {transfers} transfers: {measure_transfers(count):.0f} ms", flush=True)
    for line in measure_large_inputs():
        print(line, flush=True)


def measure_large_inputs():
    """Yield a line for each input at a usual size, and at one far above it."""
    for count, guests in ((3, 100), (32, 5000)):
        for is_one_cut_off in (False, True):
            seconds, size = measure_master(count, guests, is_one_cut_off)
            fault = "one is cut off" if is_one_cut_off else "the network is down"
            yield f"{count} nodes, {guests} guests, {fault}: {seconds:.2f} s, {size:.1f} MB of answers"
        yield f"{count} nodes, {guests} HA guests, a console's gather: {measure_console(count, guests):.2f} s"
    for count in (10, 10_000):
        yield f"a gather with {count} lines in /etc/hosts: {measure_hosts(count):.2f} s"
        yield f"a move of the names among {count} lines: {measure_move(count):.2f} s"
    for count in (10, 2000):
        yield f"a gather with {count} VLAN bridges: {measure_bridges(count):.2f} s"
    for count in (5, 500):
        yield f"a gather with {count} storages: {measure_storages(count):.2f} s"
    for count in (3, 50):
        yield f"{count} nodes whose SSH is silent: {measure_silent_ssh(count):.1f} timeouts"
    for count in (3, 100):
        yield f"{count} replication jobs: {count_replication_processes(count)} processes"
    for count in (30, 30_000):
        empty, blanks = measure_blanks(count)
        yield f"{count} empty lines in cluster.fw: {empty:.2f} s; blanks in a hosts line: {blanks:.2f} s"
    for count in (10, 2000):
        write, check = measure_management(count)
        yield f"{count} management addresses: {write:.2f} s to write, {check:.2f} s in a status of 32 nodes"
