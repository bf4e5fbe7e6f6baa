"""The tools of Corosync on a simulated node: texts, exit codes and formats of 3.1.9."""

from __future__ import annotations

import re
import sys
import time

from lab.simulated_node import world as cluster
from lab.simulated_node.process import Node, fail

VERSION = "3.1.9"
#: the shortest one that it takes (TOTEM_PRIVATE_KEY_LEN_MIN).
KEY = "k" * 128
STOPPED = {
    "corosync-cfgtool": "Could not initialize corosync configuration API error CS_ERR_LIBRARY",
    "corosync-cmapctl": "Failed to initialize the cmap API. Error CS_ERR_LIBRARY",
    "corosync-quorumtool": "Cannot initialize CMAP service",
}


def daemon(_node: Node, words: list[str]) -> int:
    """``corosync -v`` and ``corosync -t -c FILE``."""
    if "-v" in words:
        print(f"Corosync Cluster Engine, version '{VERSION}'\nCopyright (c) 2006-2021 Red Hat, Inc.")
        return 0
    path = words[words.index("-c") + 1]
    with open(path, "rb") as file:
        # Corosync takes a second section of this name, but the parser here is that of Proxmox VE
        conf = cluster.parsed(re.sub(rb"\nlogging \{\n(  \w+: \w+\n)*\}\n\Z", b"", file.read()))
    if conf and len(conf["totem"].get("key", KEY)) < len(KEY):
        return fail("key is too short", 8)
    if conf:
        return fail("Corosync Cluster Engine exiting normally", 0)
    return fail(f"parser error: {path}:1: the simulated corosync cannot read this file", 8)


def cfgtool(node: Node, words: list[str]) -> int:
    """``corosync-cfgtool -s`` and ``-R``."""
    state = node.world.read()
    if "-R" in words:
        print("Reloading corosync.conf...", flush=True)
    if not cluster.nodes(state, node.name):
        return fail(STOPPED["corosync-cfgtool"])
    if "-R" in words:
        time.sleep(state["nodes"][node.name]["slow"])
        if node.world.reload(node.name):
            print("Done")
            return 0
        return fail("Could not reload configuration. Error CS_ERR_INVALID_PARAM", 0)
    rows, links = cluster.nodes(state, node.name), cluster.links(state, node.name)
    print(f"Local node ID {rows[node.name]['nodeid']}, transport knet")
    for number, address in rows[node.name]["links"].items():
        print(f"LINK ID {number} udp\n\taddr\t= {address}\n\tstatus:")
        for name, row in rows.items():
            up = name == node.name or links[name].get(number)
            text = "localhost" if name == node.name else "connected" if up else "disconnected"
            print(f"\t\tnodeid: {row['nodeid']:>10}:\t{text}")
    return 0


def cmapctl(node: Node, words: list[str]) -> int:
    """``corosync-cmapctl [-m stats] PREFIX…``."""
    state = node.world.read()
    if not cluster.nodes(state, node.name):
        return fail(STOPPED["corosync-cmapctl"])
    stats = words[:2] == ["-m", "stats"]
    found = _stats(state, node.name) if stats else _map(state, node.name)
    prefixes = tuple(words[2:] if stats else words)
    rows = [f"{key} ({kind}) = {value}" for key, kind, value in sorted(found) if key.startswith(prefixes)]
    print("\n".join(rows))
    return 0 if rows else 1


def _map(state, name):
    totem, rows = state["nodes"][name]["running"]["totem"], cluster.nodes(state, name)
    token = int(totem.get("token", 3000)) + int(totem.get("token_coefficient", 650)) * max(0, len(rows) - 2)
    yield "totem.config_version", "u64", totem["config_version"]
    yield "totem.cluster_name", "str", totem["cluster_name"]
    yield "runtime.config.totem.token", "u32", token
    yield "runtime.config.totem.consensus", "u32", token * 6 // 5
    yield "runtime.votequorum.this_node_id", "u32", rows[name]["nodeid"]
    for block in totem.get("interface", ()):
        for key, value in block.items():
            yield f"totem.interface.{block['linknumber']}.{key}", "str", value
    for peer in cluster.members(state, name):
        yield f"runtime.members.{rows[peer]['nodeid']}.status", "str", "joined"
    for place, (peer, row) in enumerate(rows.items()):
        yield f"nodelist.node.{place}.name", "str", peer
        yield f"nodelist.node.{place}.nodeid", "u32", row["nodeid"]
        for number, address in row["links"].items():
            yield f"nodelist.node.{place}.ring{number}_addr", "str", address


def _stats(state, name):
    rows = cluster.nodes(state, name)
    for peer, links in cluster.links(state, name).items():
        for number, connected in links.items():
            key = f"stats.knet.node{rows[peer]['nodeid']}.link{number}"
            yield f"{key}.enabled", "u8", 1
            yield f"{key}.connected", "u8", int(connected)
            yield f"{key}.mtu", "u32", 1397
            yield f"{key}.latency_ave", "u32", 180
            yield f"{key}.down_count", "u32", int(not connected)


def quorumtool(node: Node, words: list[str]) -> int:
    """``corosync-quorumtool -s`` and ``-l``, with any of ``-i`` and ``-H``."""
    state = node.world.read()
    if not cluster.nodes(state, node.name):
        return fail(STOPPED["corosync-quorumtool"])
    rows = cluster.nodes(state, node.name)
    here, yes = cluster.members(state, node.name), cluster.quorate(state, node.name)
    table = ["Membership information", "-" * 22, "    Nodeid      Votes Name"]
    for name in here:
        address = next(iter(rows[name]["links"].values()))
        own = " (local)" if name == node.name else ""
        table.append(f"0x{rows[name]['nodeid']:08x}          1 {address}{own}")
    if "-l" in words:
        print("\n" + "\n".join(table))
        return 0
    ids = sorted(rows[name]["nodeid"] for name in here)
    print(f"""Quorum information
------------------
Date:             {time.strftime("%a %b %e %H:%M:%S %Y")}
Quorum provider:  corosync_votequorum
Nodes:            {len(here)}
Node ID:          0x{rows[node.name]["nodeid"]:08x}
Ring ID:          {ids[0]:x}.{len(here):x}
Quorate:          {"Yes" if yes else "No"}

Votequorum information
----------------------
Expected votes:   {len(rows)}
Highest expected: {len(rows)}
Total votes:      {len(here)}
Quorum:           {len(rows) // 2 + 1} {"" if yes else "Activity blocked"}
Flags:            {"Quorate " if yes else ""}
""")
    print("\n".join(table), file=sys.stdout)
    return 0 if yes else 2
