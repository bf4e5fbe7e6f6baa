# ruff: noqa: E501
"""The keys of the `corosync` pillar, as a table.

Each row is a key: name | kind | range | default | description. Each kind names a method of ``validation.Reading``.
A default that is a number or one word in backquotes is a value, ``none`` is None, and ``needed`` marks a
required key. Other defaults are prose for docs/pillar.md, which has the same rows
(``python3 scripts/make_rules.py``). A section's heading also gives the finding code for an invalid value.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from pve_corosync import timespec
from pve_corosync.texts import parse_integer

#: the value of ``watch:failover`` that lets the watch choose.
ANY_LAYOUT = "auto"
KNET_MTU = "knet_mtu"
#: the keys of corosync.conf's ``totem`` section that the pillar can set, for the cluster or for one layout.
TOTEM_KEYS = ("token", "token_coefficient", KNET_MTU)

_TEXT = """
# corosync | option-range
cluster_name | cluster_name | | needed | the name in `totem { cluster_name }`; a node of another cluster is refused
nodes | nodes | | needed | see below
layouts | layouts | | needed | see below
layout | layout | | needed | the layout for normal operation; `corosync.failback` returns to it, and highstate applies it unless the cluster has [failed over](uses.md#ways-to-fail-back)
failback | choice | ask auto | `ask` | `auto`: [highstate](uses.md#ways-to-fail-back) fails back once the networks are stable; `ask`: it shows the command
failback_after | number | 0 to 604800 s | none | how long highstate must have seen the networks stable before it fails back
skip | skip | | `[]` | nodes that every command goes on without; highstate does not start their Corosync
fast_ping | fast_ping | | `{ping_interval: 200, ping_timeout: 400}` | ping settings in ms for the temporary links of a run, so that they connect sooner; with `{}`, they get the layout's settings
leave_lossy_links | flag | | false | Corosync [leaves a link that loses packets](links.md#leave-a-lossy-link) by itself, if there is another
firewall | firewall | | `{}` | see below
watch | watch | | none | the [automatic failover](watch.md); see below
device | device | | unchanged | a quorum device, see below; `false`: none
certificates | choice | keep renew | `keep` | `renew`: a node [certificate](safety.md#names-services-and-certificates) that lacks the primary address is renewed, which changes its fingerprint
token | number | 1000 to 300000 ms | unchanged | `totem { token }`; needs only a reload
token_coefficient | number | 0 to 60000 ms | unchanged | `totem { token_coefficient }`; needs only a reload
knet_mtu | mtu | 0 to 65535 bytes | unchanged | `totem { knet_mtu }`: the [largest packet](links.md#limit-the-packet-size), at least 576; 0: Corosync discovers it

# corosync:nodes:NAME | nodeid-bad
nodeid | number | 1 to 65535 | needed | the node's id in corosync
addresses | addresses | | needed | the node's address on each network
minion | minion | | the node's name | the id of its Salt minion

# corosync:layouts:NAME | option-range
links | links | | needed | see below
primary | network | | needed | the network that the node names resolve to; replication, migration and the API proxy follow it
token | number | 1000 to 300000 ms | that of `corosync` | for this layout alone
token_coefficient | number | 0 to 60000 ms | that of `corosync` | for this layout alone
knet_mtu | mtu | 0 to 65535 bytes | that of `corosync` | for this layout alone

# corosync:layouts:NAME:links:NUMBER | option-unknown
network | network | | needed | every node must have an address on it
optional | flag | | false | if true, you get no warning while this link is down
priority | option | | 1 | Corosync uses the working link with the highest priority
ping_interval | option | | corosync's own | only together with `ping_timeout`
ping_timeout | option | | corosync's own | only together with `ping_interval`
ping_precision | option | | 64 | number of pings in the latency average; existing links get 64 when you next change them
pong_count | option | | 2 | answered pings before a link counts as up; without `ping_timeout`, at most the token timeout / 200 ms
transport | option | | `udp` | sctp is deprecated
port | option | | 5405 + link number | a port below 1024 is not tested before the link is used

# corosync:firewall | firewall-value
management | management | | SSH is not restricted | who may use SSH besides the nodes; with `[]`, only the nodes may
ssh | choice | peers open | `peers` | `peers` restricts SSH if `management` is set; `open` never restricts it

# corosync:watch | watch-value
failover | layout | | none: report only | the layout to fail over to; `auto`: whichever fits the networks that are down
home | choice | ask auto | `ask` | with `auto`, the watch fails back after the repair; with `ask`, it only shows the command
hold | number | 1 to 40 s | 5 | how long the watch waits before it fails over, if a fault stops writes
primary_hold | number | 5 to 3600 s | 30 | the same, if writes work, but the network of the node names, migration or replication has failed
healthy_for | number | 10 to 604800 s | 600 | how long the network must be stable before the failback
at_most | number | 1 to 100 | 3 | after so many failovers in 24 hours, the watch fails over only if writes stop
boot_grace | number | 0 to 3600 s | 300 | how long after a node's boot the watch waits for networks and nodes that are not up yet
mail | flag | | true | `false`: neither the watch nor the nodes send [mail to root](watch.md#mails)

# corosync:device | device-value
host | address | | needed | the arbiter, on a network that does not fail with the links
minion | minion | | none | the id of the Salt minion on the arbiter's machine; `corosync.device` needs it
prefer | node | | the lowest `nodeid` | the node that keeps quorum if the cluster is split evenly
"""


@dataclass(frozen=True)
class Key:
    """The definition of one key that the pillar ``corosync`` accepts: a row of the table in ``_TEXT``."""

    name: str
    kind: str
    range: str
    default: str
    description: str
    #: the finding code for an invalid value.
    code: str

    @property
    def value(self) -> int | str | None:
        """The default of a number, a flag or a choice; None if the table describes it in prose."""
        if self.kind == "flag":
            return self.default == "true"
        word = re.fullmatch(r"`(\w+)`", self.default)
        return int(self.default) if self.default.isdigit() else word[1] if word else None

    @property
    def is_in_seconds(self) -> bool:
        return self.range.endswith(" s")

    def parse_number(self, value: object) -> int | None:
        """Return a value as a number in the key's range, or else None.

        A key that is measured in seconds also accepts a duration with a unit.
        """
        low, _, high, *_ = self.range.split()
        number = parse_integer(timespec.convert_duration(value) if self.is_in_seconds else value)
        return number if number is not None and int(low) <= number <= int(high) else None


def _parse_table(text: str) -> dict[str, dict[str, Key]]:
    table: dict[str, dict[str, Key]] = {}
    for line in filter(None, text.splitlines()):
        name, *columns = (column.strip() for column in line.split("|"))
        if name.startswith("# "):
            section = table.setdefault(name[2:], {})
            code = columns[0]
        else:
            kind, limits, default, description = columns
            section[name] = Key(name, kind, limits, default, description, code)
    return table


#: the definitions of all pillar keys, as ``{section: {key name: Key}}``. A section is a place in the pillar,
#: such as the top level, a node or a link.
TABLE = _parse_table(_TEXT)
TOP, NODE, LAYOUT, LINK, FIREWALL, WATCH, DEVICE = TABLE
