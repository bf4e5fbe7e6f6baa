"""The node of ``test_bonds.py``. It runs as the only program of a virtual machine, and replaces its network.

For each case on its standard input it boots with one file, predicts for another one, and boots with that.
The far ends of its cards are in the namespace ``switch``, which records the ARP requests that arrive.
"""

import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import sys
import time
from pathlib import Path

from pve_corosync.node import boot_network
from pve_corosync.tools import bonds

CARDS = ("eno1", "eno2", "eno3", "eno4")
INTERFACES = Path("/etc/network/interfaces")
#: linux/if_ether.h, linux/if_packet.h
ETH_P_ALL, SOL_PACKET, PACKET_AUXDATA, TP_STATUS_VLAN_VALID = 3, 263, 8, 16
ARP = b"\x08\x06"


def run(*argv):
    return subprocess.run(argv, check=False, capture_output=True, text=True, cwd="/").stdout


def open_switch():
    """Return a socket that receives every frame in the namespace ``switch``."""
    run("ip", "netns", "add", "switch")
    with open("/proc/self/ns/net") as own, open("/run/netns/switch") as switch:
        os.setns(switch)
        listener = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        os.setns(own)
    listener.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
    listener.setblocking(False)
    return listener


def boot(text):
    for bridge in run("ovs-vsctl", "list-br").split():
        run("ovs-vsctl", "del-br", bridge)
    for row in json.loads(run("ip", "-j", "link")):
        run("ip", "link", "delete", row["ifname"])
    for folder in ("/run/network", "/run/pve-corosync", "/var/tmp/network"):
        shutil.rmtree(folder, ignore_errors=True)
    for name in CARDS:
        run("ip", "link", "add", name, "type", "veth", "peer", "name", f"to-{name}", "netns", "switch")
        run("ip", "-n", "switch", "link", "set", f"to-{name}", "up")
    INTERFACES.write_text(text)
    run("bash", "/usr/share/ifupdown2/sbin/start-networking", "start")


def receive_requests(listener):
    """Return ``{sender's address: VLAN tag}`` of the ARP requests that have arrived since the last call."""
    senders = {}
    with contextlib.suppress(BlockingIOError):
        while True:
            frame, [(_level, _kind, details)], _flags, _from = listener.recvmsg(2000, 100)
            status, *_lengths, tag, _protocol = struct.unpack("IIIHHHH", details)
            if frame[12:14] == ARP:
                senders[socket.inet_ntoa(frame[28:32])] = tag & 4095 if status & TP_STATUS_VLAN_VALID else 0
    return senders


def observe_tags(listener, addresses):
    """Return ``{address: VLAN tag}`` of the addresses whose frames reach the switch within some seconds."""
    receive_requests(listener)
    tags = {}
    for _attempt in range(10):
        for address in addresses:
            with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as sender:
                sender.sendto(b"", (address.rpartition(".")[0] + ".9", 9))
        time.sleep(0.5)
        tags |= receive_requests(listener)
        if tags.keys() >= set(addresses):
            break
    return tags


def main():
    if "init=/project/init" not in Path("/proc/cmdline").read_text():
        sys.exit("this runs only in the virtual machine of debian_vm.py")
    listener = open_switch()
    for group in json.load(sys.stdin):
        boot(group["before"])
        result = {"before": observe_tags(listener, group["addresses"]), "cases": {}}
        result |= {"ip": run("ip", "-d", "-j", "address"), "ovs": run(*bonds.OVS_COMMAND)}
        for name, text in group["cases"].items():
            INTERFACES.write_text(text)
            report = boot_network.report_addresses(result["ip"], may_query=True, timeout=300)
            result["cases"][name] = {"report": report, "after": result["before"]}
        for name, text in group["cases"].items():
            if text != group["before"]:
                boot(text)
                result["cases"][name]["after"] = observe_tags(listener, group["addresses"])
        print("RESULT", json.dumps(result), flush=True)


if __name__ == "__main__":
    main()
