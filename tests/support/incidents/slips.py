"""Slips: edits that leave a pillar valid, and make it wrong. They are derived from the table of its keys.

Each kind of key has a function that yields ``{path: value}`` for its slips, so a new key of a known kind is
covered at once, and a new kind fails ``test_pillar_incidents.py``.
"""

import copy
import dataclasses
import functools
import itertools

from pve_corosync.pillar import keys
from pve_corosync.pillar.config import parse_pillar

#: every key, as ``corosync:nodes:NAME:nodeid``.
KEYS = {f"{section}:{name}": key for section, rows in keys.TABLE.items() for name, key in rows.items()}
#: the keys that describe the cluster. Any other one says what is wanted.
FACTS = ("corosync:cluster_name", "corosync:nodes")
#: in place of a value: the key is removed.
REMOVED = "(removed)"
ARBITER = "203.0.113.9"
#: what a section needs besides the key that is set.
REQUIRED = {keys.DEVICE: {"host": ARBITER}}
LINK_OPTIONS = {
    "priority": [{"priority": 255}, {"priority": 0}],
    "ping_interval": [{"ping_interval": 20000, "ping_timeout": 40000}],
    "ping_timeout": [{"ping_interval": 400, "ping_timeout": 200}],
    "ping_precision": [{"ping_precision": 1}, {"ping_precision": 20480}],
    "pong_count": [{"pong_count": 1}, {"pong_count": 15}],
    "transport": [{"transport": "sctp"}],
    "port": [{"port": 5450}, {"port": 22}],
}


@dataclasses.dataclass(frozen=True)
class Slip:
    key: str
    values: dict  #: ``{path: value}``

    @property
    def is_untrue(self):
        """Whether the pillar then says what is not so. Any other slip could be a wish."""
        return self.key.startswith(FACTS)

    def apply(self, pillar):
        for (*parents, last), value in self.values.items():
            section = functools.reduce(lambda row, name: row.setdefault(name, {}), parents, pillar)
            if value == REMOVED:
                section.pop(last, None)
            else:
                section[last] = copy.deepcopy(value)

    def __str__(self):
        return ", ".join(f"{':'.join(map(str, path))} = {value}" for path, value in self.values.items())


def list_slips(pillar, name):
    """Return the slips in one of :data:`KEYS` that change a pillar and keep it valid."""
    section, key = name.rpartition(":")[0], KEYS[name]
    slips = []
    for place in _list_places(pillar, section.split(":")[1:]):
        required = {(*place, field): value for field, value in REQUIRED.get(section, {}).items()}
        for values in KINDS[key.kind](pillar, (*place, key.name), key):
            slip, edited = Slip(name, required | values), copy.deepcopy(pillar)
            slip.apply(edited)
            if edited != pillar and parse_pillar(edited).config:
                slips.append(slip)
    return slips


def _list_places(section, parts):
    """Return the paths of a section, with each name that the pillar has for ``NAME`` or ``NUMBER``."""
    if not parts:
        return [()]
    names = [*section] if parts[0].isupper() else parts[:1]
    return [(name, *rest) for name in names for rest in _list_places(section.get(name) or {}, parts[1:])]


def _get(pillar, path):
    return functools.reduce(lambda row, name: (row or {}).get(name), path, pillar)


def _set_each(path, values):
    return ({path: value} for value in values)


def _swap(pillar, one, two):
    return {one: _get(pillar, two), two: _get(pillar, one)}


def _swap_with_other_nodes(pillar, path):
    return (_swap(pillar, path, ("nodes", other, *path[2:])) for other in pillar["nodes"] if other > path[1])


def _list_networks(pillar):
    return [*next(iter(pillar["nodes"].values()))["addresses"]]


def _mistake_number(pillar, path, key):
    """The limits, and a zero too many or too few."""
    low, _, high, *_ = key.range.split()
    now = _get(pillar, path) or key.value or 3 * int(low) or 650
    yield from _set_each(path, [int(low), int(high), now * 10, now // 10])
    yield from _swap_with_other_nodes(pillar, path) if path[0] == "nodes" else ()


def _mistake_addresses(pillar, path, _key):
    """A digit too many, another subnet, and the address of another node or network."""
    own = _get(pillar, path)
    for network, address in own.items():
        first, second, rest = address.split(".", 2)
        yield from _set_each((*path, network), [f"{address}2", f"{first}.{int(second) + 1}.{rest}"])
        yield from _swap_with_other_nodes(pillar, (*path, network))
    for one, two in itertools.combinations(own, 2):
        yield _swap(pillar, (*path, one), (*path, two))


def _mistake_minion(pillar, path, _key):
    yield {path: f"{_get(pillar, path) or 'arbiter'}x"}
    yield from _swap_with_other_nodes(pillar, path) if path[0] == "nodes" else ()


def _mistake_nodes(pillar, path, _key):
    """A member is missing, or has another name."""
    for name, row in pillar["nodes"].items():
        yield {(*path, name): REMOVED}
        yield {(*path, name): REMOVED, (*path, f"{name}x"): row}


def _mistake_cluster(pillar, path, _key):
    """Another name, and the whole pillar of another cluster: with the same nodes, or with its own."""
    yield {path: "test"}
    for suffix in ("", "0"):
        nodes = {
            name + suffix: row | {"addresses": {net: f"{at}0" for net, at in row["addresses"].items()}}
            for name, row in pillar["nodes"].items()
        }
        yield {path: "test", ("nodes",): nodes}


def _mistake_links(pillar, path, _key):
    """A link is missing or added, two have changed their numbers, or one is left on any network."""
    links = _get(pillar, path)
    yield from ({(*path, number): REMOVED} for number in links)
    yield from (_swap(pillar, (*path, one), (*path, two)) for one, two in itertools.combinations(links, 2))
    for network in _list_networks(pillar):
        yield {(*path, max(links) + 1): {"network": network}}
        yield {path: {0: {"network": network}}}


def _mistake_layouts(pillar, path, _key):
    """A layout is missing, or has another one's content."""
    names = _get(pillar, path)
    yield from ({(*path, name): REMOVED} for name in names)
    yield from (_swap(pillar, (*path, one), (*path, two)) for one, two in itertools.combinations(names, 2))


def _mistake_option(_pillar, path, key):
    return ({(*path[:-1], name): value for name, value in row.items()} for row in LINK_OPTIONS[key.name])


def _choose_from(list_values):
    return lambda pillar, path, key: _set_each(path, list_values(pillar, key))


KINDS = {
    "cluster_name": _mistake_cluster,
    "nodes": _mistake_nodes,
    "addresses": _mistake_addresses,
    "minion": _mistake_minion,
    "layouts": _mistake_layouts,
    "links": _mistake_links,
    "option": _mistake_option,
    "number": _mistake_number,
    "layout": _choose_from(lambda pillar, key: pillar["layouts"]),
    "network": _choose_from(lambda pillar, key: _list_networks(pillar)),
    "node": _choose_from(lambda pillar, key: pillar["nodes"]),
    "skip": _choose_from(lambda pillar, key: [[name] for name in pillar["nodes"]]),
    "choice": _choose_from(lambda pillar, key: key.range.split()),
    "flag": _choose_from(lambda pillar, key: [True, False]),
    "mtu": _choose_from(lambda pillar, key: [576, 9000]),
    "address": _choose_from(lambda pillar, key: [f"{ARBITER}9"]),
    "management": _choose_from(lambda pillar, key: [[], ["192.0.2.0/24"]]),
    "fast_ping": _choose_from(lambda pillar, key: [{}, {"ping_interval": 2000, "ping_timeout": 4000}]),
    "firewall": _choose_from(lambda pillar, key: [{"management": []}, REMOVED]),
    "watch": _choose_from(lambda pillar, key: [False, {}]),
    "device": _choose_from(lambda pillar, key: [False, {"host": ARBITER}]),
}
