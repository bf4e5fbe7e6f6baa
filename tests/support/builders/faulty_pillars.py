# ruff: noqa: E501
"""Pillars with one fault each, and the findings that they must give."""

import ast
import re

from tests.support.builders.rules_world import pillar


def put(path, value, data=None):
    """Return the good pillar with one place set, or without it; ``path`` holds keys, the last may be new."""
    data = data or pillar()
    if not path:
        return value
    *head, last = path
    at = data
    for key in head:
        at = at[key]
    if value is GONE:
        del at[last]
    else:
        at[last] = value
    return data


GONE = object()
LINKS = ("layouts", "nominal", "links")
#: name | place | its value | the codes of all findings | in a text or remedy | the place that it names, if another
TABLE = """
nothing |  | None | pillar-missing | cluster_name
a list |  | [1] | pillar-type | [1]
the key twice |  | {'corosync': {'cluster_name': 'prod'}} | pillar-unknown-key | `corosync:` | corosync:corosync
masked |  | '**********' | pillar-masked | pillar.raw
unknown key | layot | 1 | pillar-unknown-key | 'layout'
unknown key, no near one | zzz | 1 | pillar-unknown-key | 'zzz'
no cluster name | cluster_name | gone | pillar-missing | pvecm status
cluster name a number | cluster_name | 12 | pillar-type | '12'
cluster name masked | cluster_name | '*****' | pillar-masked | raw
cluster name with a blank | cluster_name | 'a b' | cluster-name-bad | a b
cluster name with a brace | cluster_name | 'a{' | cluster-name-bad | a{
cluster name not PVE's | cluster_name | 'prod_1' | cluster-name-odd | prod_1
no nodes | nodes | {} | pillar-missing | a mapping of node names
nodes a list | nodes | ['pve1'] | pillar-type | pve1
node name | nodes:pve_3 | {'nodeid': 3, 'addresses': {'vrack': '10.66.0.3', 'public': '192.0.2.3'}} | node-name-bad | pve_3
node name a number | nodes:3 | {'nodeid': 3, 'addresses': {'vrack': '10.66.0.3', 'public': '192.0.2.3'}} | node-name-bad | as text
node name ends with a hyphen | nodes:pve- | {'nodeid': 3, 'addresses': {'vrack': '10.66.0.3', 'public': '192.0.2.3'}} | node-name-bad | pvecm nodes
node empty | nodes:pve2 | None | pillar-missing | nodeid
node key | nodes:pve2:adresses | {} | pillar-unknown-key | 'addresses'
no nodeid | nodes:pve2:nodeid | gone | pillar-missing | 1 to 65535
nodeid 0 | nodes:pve2:nodeid | 0 | nodeid-bad | 1 to 65535
nodeid 65536 | nodes:pve2:nodeid | 65536 | nodeid-bad | 65536
nodeid yes | nodes:pve2:nodeid | True | nodeid-bad | True
nodeid text | nodes:pve2:nodeid | 'two' | nodeid-bad | 'two'
nodeid twice | nodes:pve2:nodeid | '1' | nodeid-duplicate | corosync:nodes:pve1:nodeid
minion empty | nodes:pve2:minion | '' | pillar-type | salt-key
minion with a quote | nodes:pve2:minion | "pve2'; reboot #" | pillar-type | letters, digits, - _ . @ + = :
minion that is many | nodes:pve2:minion | 'pve*' | pillar-type | 'pve*'
minion twice | nodes:pve2:minion | 'pve1' | minion-duplicate | corosync:nodes:pve1:minion
no addresses | nodes:pve2:addresses | gone | pillar-missing | network: IP
addresses a list | nodes:pve2:addresses | ['10.66.0.2'] | pillar-type | network: IP
ip for addresses | nodes:pve2:ip | '10.66.0.2' | pillar-unknown-key | 'addresses'
address missing | nodes:pve2:addresses:vrack | gone | address-missing | corosync:layouts:nominal:links:0:network
address empty | nodes:pve2:addresses:vrack | None | address-missing | an IPv4 or IPv6 address
address with prefix | nodes:pve2:addresses:vrack | '10.66.0.2/24' | address-bad | 10.66.0.2/24
address link-local | nodes:pve2:addresses:vrack | 'fe80::2%vmbr1' | address-unusable | link-local
address a number | nodes:pve2:addresses:vrack | 10.66 | address-bad | 10.66
address a name | nodes:pve2:addresses:vrack | 'pve2.example.com' | address-host-name | 'pve2.example.com'
address loopback | nodes:pve2:addresses:vrack | '127.0.1.1' | address-unusable | loopback
address twice | nodes:pve2:addresses:vrack | '10.66.0.1' | address-duplicate | corosync:nodes:pve1:addresses:vrack
address twice, mapped | nodes:pve2:addresses:vrack | '::ffff:10.66.0.1' | address-duplicate | 10.66.0.1
address twice on one node | nodes:pve2:addresses:public | '10.66.0.2' | address-shared | corosync:nodes:pve2:addresses:vrack
families | nodes:pve2:addresses:vrack | 'fd00::2' | family-mixed | pve1 ipv4, pve2 ipv6 | corosync:layouts:nominal:links:0:network
network name a number | nodes:pve2:addresses:4000 | '10.9.0.1' | pillar-type | 4000
network name | nodes:pve2:addresses:a b | '10.9.0.1' | pillar-type | a b
no layouts | layouts | {} | layout-unknown, pillar-missing | a mapping of layout names
layout empty | layouts:nominal | None | pillar-missing | links
layout key | layouts:nominal:lnks | {} | pillar-unknown-key | 'links'
no links | layouts:nominal:links | {} | link-count | 1 to 8
links missing | layouts:nominal:links | gone | pillar-missing | a mapping link number
link number | layouts:nominal:links:8 | {'network': 'public'} | link-number-bad | 0 to 7
link number below 0 | layouts:nominal:links:-1 | {'network': 'public'} | link-number-bad | 0 to 7
link number text | layouts:nominal:links:a | {'network': 'public'} | link-number-bad | 'a'
link as in corosync.conf | layouts:nominal:links:ring1_addr | {'network': 'public'} | link-number-bad | ring1_addr
link a name | layouts:nominal:links:0 | 'vrack' | pillar-type | {network: vrack}
link empty | layouts:nominal:links:0 | None | pillar-missing | network
unknown network | layouts:nominal:links:0:network | 'vrak' | network-unknown | 'vrack'
network twice | layouts:nominal:links:1 | {'network': 'vrack'} | network-twice | corosync:layouts:nominal:links:0 | corosync:layouts:nominal:links:1:network
unknown option | layouts:nominal:links:0:piority | 1 | option-unknown | 'priority'
option range | layouts:nominal:links:0:priority | 256 | option-range | 0 to 255
option pair | layouts:nominal:links:0:ping_interval | 200 | option-pair | ping_timeout | corosync:layouts:nominal:links:0
option zero | layouts:nominal:links:0:priority | '0' | option-priority-zero | 1
option sctp | layouts:nominal:links:0:transport | 'sctp' | option-deprecated | transport
no primary | layouts:nominal:primary | gone | pillar-missing | public, vrack
unknown primary | layouts:nominal:primary | 'publik' | network-unknown | 'public'
no layout wanted | layout | gone | pillar-missing | degraded, nominal
unknown layout | layout | 'nominl' | layout-unknown | 'nominal'
skip no list | skip | 'pve1' | pillar-type | [pve1]
skip unknown | skip | ['pve9'] | skip-unknown | pve9
fast ping text | fast_ping | 'on' | pillar-type | 'on'
fast ping range | fast_ping | {'ping_interval': 50, 'ping_timeout': 400} | option-range | 200 | corosync:fast_ping:ping_interval
firewall empty value | firewall | None | pillar-missing | management
firewall text | firewall | 'on' | pillar-type | 'on'
firewall key | firewall | {'managment': []} | pillar-unknown-key | 'management' | corosync:firewall:managment
firewall ssh | firewall | {'ssh': True} | firewall-value | open | corosync:firewall:ssh
firewall management no list | firewall | {'management': '192.0.2.0/24'} | pillar-type | [192.0.2.0/24] | corosync:firewall:management
firewall management, all wrong at once | firewall | {'management': ['192.0.2.0/33', 7, None, '::/0', '192.0.2.1'], 'ssh': 'closed'} | firewall-value | '::/0' | corosync:firewall:management:3
fast ping key | fast_ping | {'ping_interval': 200, 'ping_timeout': 400, 'pings': 1} | pillar-unknown-key | ping_interval | corosync:fast_ping:pings
"""


def case(row):
    name, path, value, found, said, *place = row.split(" | ")
    keys = [int(key) if re.fullmatch(r"-?\d+", key) else key for key in path.split(":") if key]
    data = put(keys, GONE if value == "gone" else ast.literal_eval(value))
    return name, (data, found.split(", "), *(place or ["corosync" + f":{path}" * bool(path)]), said)


CASES = dict(map(case, TABLE.strip().splitlines())) | {
    "empty": ({}, ["pillar-missing"], "corosync", "nodes"),
    "cluster name too long": (
        put(("cluster_name",), "a" * 257),
        ["cluster-name-bad"],
        "corosync:cluster_name",
        "aaa",
    ),
    "link number twice": (
        put((*LINKS, "0"), {"network": "public"}),
        ["link-number-duplicate"],
        "corosync:layouts:nominal:links:0",
        "each link once",
    ),
    "no link 0": (
        put(LINKS, {1: {"network": "vrack"}}),
        ["ring0-missing"],
        "corosync:layouts:nominal:links",
        "link 0 and up to seven more",
    ),
    "link without network": (
        put((*LINKS, 0), {"priority": 1}),
        ["pillar-missing"],
        "corosync:layouts:nominal:links:0:network",
        "public, vrack",
    ),
    "option timers": (
        put((*LINKS, 0), {"network": "vrack", "ping_interval": 900, "ping_timeout": 800}),
        ["option-timeout-short"],
        "corosync:layouts:nominal:links:0",
        "1800",
    ),
    "port shared": (
        put(
            LINKS,
            {0: {"network": "vrack"}, 1: {"network": "public", "port": 5405}},
            put(("nodes", "pve2", "addresses", "public"), "10.66.0.2"),
        ),
        ["address-shared", "option-port-shared"],
        "corosync:layouts:nominal:links:1:port",
        "5405",
    ),
}
