"""One reading of the pillar `corosync`, which reports every problem at once."""

from __future__ import annotations

import difflib
import re
import shlex
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync import corosync_timers, timespec
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options, lossy_links
from pve_corosync.pillar.keys import (
    ANY_LAYOUT,
    DEVICE,
    FIREWALL,
    LAYOUT,
    LINK,
    NODE,
    TABLE,
    TOP,
    TOTEM_KEYS,
    WATCH,
    Key,
)
from pve_corosync.texts import parse_integer

# PVE::JSONSchema, format pve-node; a host name label has at most 63 characters.
NODE_NAME = re.compile(r"[a-zA-Z0-9]([a-zA-Z0-9\-]{0,61}[a-zA-Z0-9])?")
NETWORK_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.\-]*")
#: it stands in commands to copy, as a target of `salt`: no quote, no glob, no comma.
MINION_ID = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.@+=:\-]*")
#: what Salt takes besides, as long as a copied command does nothing else by it.
ODD_MINION_ID = re.compile(r"(?!-)[^\s\x00-\x1f\x7f/\\,*?\[\]'\"`$;&|<>]+")
#: a text is cut that is longer, in letters.
LONG = 1000
#: the packet size that every IPv4 host takes, and the smallest that knet considers.
MIN_MTU = 576
#: keys with a hint of their own where they are missing.
WITH_HINT = ("cluster_name", "nodeid", "layout")
#: what people write for a key, and what is not spelled like it.
MEANT = {"ip": "addresses", "ips": "addresses", "ring0_addr": "addresses", "id": "nodeid"}


def _cut(text: Any) -> Any:
    """Return a text without its middle where that would fill a screen: a pillar may have any."""
    return f"{text[:300]} … {text[-100:]}" if isinstance(text, str) and len(text) > LONG else text


def _totem_apart(row: dict) -> dict:
    """Move the keys of totem that the cluster or a layout sets into a mapping of their own, as text."""
    given = {key: row.pop(key, None) for key in TOTEM_KEYS}
    row["totem"] = {key: str(value) for key, value in given.items() if value is not None}
    return row


def networks_of(cluster: dict) -> dict[str, dict[str, str]]:
    """Return every network of the cluster: ``{network: {node: IP}}``."""
    networks: dict[str, dict[str, str]] = {}
    for node, row in cluster["nodes"].items():
        for network, address in row["addresses"].items():
            networks.setdefault(network, {})[node] = address
    return networks


class Reading:
    """One reading of a pillar: the cluster as far as it has been read, and each problem with its place."""

    def __init__(self) -> None:
        self.findings: list[Finding] = []
        self.cluster: dict[str, Any] = {
            "nodes": {},
            "layouts": {},
            "skip": [],
            "fast_ping": dict(link_options.FAST_PING),
            lossy_links.KEY: False,
            "firewall": {"management": None, "ssh": "peers"},
            "watch": None,
            "device": None,
        }

    def read(self, pillar: Any) -> dict[str, Any]:
        """Return the cluster that a pillar describes, as far as it is right."""
        if isinstance(pillar, dict) and [*pillar] == ["corosync"]:
            self.add("pillar-unknown-key", "corosync:corosync", "corosync", ", ".join(TABLE[TOP]), "twice")
        elif self.has_keys(pillar, "corosync", TOP):
            self.section(pillar, "corosync", TOP, self.cluster)
            _totem_apart(self.cluster)
            self.ping_timeouts()
        return self.cluster

    # ---- the engine ----------------------------------------------------------------------------------------

    def add(
        self,
        code: str,
        place: str,
        given: Any,
        allowed: str,
        case: str = "",
        words: dict[str, Any] | None = None,
        remedy: str = "",
        severity: str | None = None,
        **data: Any,
    ) -> None:
        """Add one finding; its place is ``corosync:nodes:pve2:nodeid``.

        :param given: what stands there, for the text. :param words, remedy, severity: see ``findings.found``.
        """
        data = {"place": place, "allowed": allowed} | data
        words = data | {"given": given} | (words or {})
        data = {key: _cut(value) for key, value in data.items()}
        item = found(code, case, severity=severity, words=words, remedy=remedy, **data)
        item["text"] = _cut(item["text"])
        item["remedy"] = _cut(item["remedy"])
        self.findings.append(item)

    def is_reported(self, *places: str) -> bool:
        return any(item["data"]["place"] in places for item in self.findings)

    def is_there(self, value: Any, place: str, allowed: str, empty: Any = "") -> bool:
        """Report a value that is missing, or was masked by Salt on its way; tell whether there is one."""
        if value is None or value == empty:
            key = place.rpartition(":")[2]
            self.add("pillar-missing", place, value, allowed, key if key in WITH_HINT else "")
        elif isinstance(value, str) and value and not value.strip("*"):
            self.add("pillar-masked", place, value, allowed)
        else:
            return True
        return False

    def is_mapping(self, value: Any, place: str, allowed: str) -> bool:
        """Tell whether a value is a mapping that holds something, and report it if not."""
        if not self.is_there(value, place, allowed, {}):
            return False
        if not isinstance(value, dict):
            self.add(
                "pillar-type", place, value, allowed, "of-list" if isinstance(value, list) else "mapping"
            )
        return isinstance(value, dict)

    def has_keys(self, value: Any, place: str, section: str, also: str = "") -> bool:
        """Tell whether a value is a mapping as a section of the table describes it; report it if not."""
        return self.is_mapping(value, place, f"{also}a mapping with {', '.join(TABLE[section])}")

    def known_keys(self, given: dict, place: str, known: Any, code: str = "pillar-unknown-key") -> None:
        """Report every key that is not known, with the nearest one that is."""
        for key in given:
            if key not in known:
                near = difflib.get_close_matches(MEANT.get(key, str(key)), known, n=1)
                words = {"section": place, "near": near}
                case = "near" if near else ""
                self.add(code, f"{place}:{key}", key, ", ".join(known), case, words, key=str(key))

    def section(self, given: dict, place: str, section: str, good: dict[str, Any]) -> dict[str, Any]:
        """Read the keys of a section in the order of the table, each by the method named after its kind.

        A key of the kind ``number`` is read by :meth:`_number`, and so on.

        :param good: takes the values; what it holds already counts for a key that is not given.
        """
        keys = TABLE[section]
        self.known_keys(given, place, keys, "option-unknown" if section == LINK else "pillar-unknown-key")
        for name, key in keys.items():
            if name in given or key.default == "needed":
                read_kind = getattr(self, f"_{key.kind}")
                good[name] = read_kind(given.get(name), f"{place}:{name}", key)
            elif key.kind in ("number", "choice"):
                good[name] = key.value
        return good

    def one_of(self, names: Any, value: Any, place: str, code: str) -> str:
        """Return a name if the pillar has it; report it if not, with the nearest one, and return ""."""
        if str(value) in names:
            return str(value)
        near = [name for name in names if name.lower() == str(value).lower()]
        near = near or difflib.get_close_matches(str(value), names, n=1)
        remedy = format_message("write", name=near[0]) if near else ""
        allowed = ", ".join(sorted(names)) or "none"
        self.add(code, place, value, allowed, "not-in-pillar", remedy=remedy, value=str(value))
        return ""

    # ---- plain kinds ---------------------------------------------------------------------------------------

    def _number(self, value: Any, place: str, key: Key) -> int | str | None:
        if (number := key.parse_number(value)) is not None:
            return number
        low, _, high, *unit = key.range.split()
        allowed = link_options.numbers(int(low), int(high), *unit)
        if key.is_in_seconds:
            allowed += f", {timespec.OR_DURATION}"
        if key.default != "needed" or self.is_there(value, place, allowed, None):
            self.add(key.code, place, value, allowed, value=value)
        return key.value

    def _mtu(self, value: Any, place: str, key: Key) -> int | None:
        number = key.parse_number(value)
        if number is not None and not 0 < number < MIN_MTU:
            return number
        allowed = link_options.numbers(MIN_MTU, int(key.range.split()[2]), "bytes")
        self.add(key.code, place, value, f"0, or {allowed}", value=value)
        return None

    def _choice(self, value: Any, place: str, key: Key) -> int | str | None:
        if value in key.range.split():
            return value
        allowed = key.range.replace(" ", ", ")
        self.add(key.code, place, value, allowed, value=str(value))
        return key.value

    def _flag(self, value: Any, place: str, _key: Key) -> bool:
        if not isinstance(value, bool):
            self.add("pillar-type", place, value, "true or false")
        return value is True

    def _option(self, value: Any, _place: str, _key: Key) -> Any:
        return value  # the options of a link are checked together

    def _layout(self, value: Any, place: str, key: Key) -> str | None:
        names = self.cluster["layouts"]
        if key.default != "needed":
            allowed = {*names, ANY_LAYOUT}
            return None if value is None else self.one_of(allowed, value, place, key.code) or None
        if not self.is_there(value, place, ", ".join(sorted(names)) or "none"):
            return ""
        return self.one_of(names, value, place, "layout-unknown")

    def _node(self, value: Any, place: str, key: Key) -> str | None:
        nodes = self.cluster["nodes"]
        return None if value is None else self.one_of(nodes, value, place, key.code) or None

    def _network(self, value: Any, place: str, _key: Key) -> str:
        """Return a network, if every node has an address on it, and all of one family."""
        nodes = self.cluster["nodes"]
        if not nodes:
            return ""  # they are missing or wrong, and reported
        known = sorted(networks_of(self.cluster))
        if not self.is_there(value, place, ", ".join(known) or "none, no node has an address"):
            return ""
        if any(item["data"]["place"].endswith(f":addresses:{value}") for item in errors(self.findings)):
            return ""  # its addresses are wrong, and reported
        network = self.one_of(known, value, place, "network-unknown")
        if not network:
            return ""
        families: dict[str, str] = {}
        for name, node in nodes.items():
            here = f"corosync:nodes:{name}:addresses:{network}"
            if network in node["addresses"]:
                families[name] = ip.family(node["addresses"][network])
            elif not self.is_reported(here, f"corosync:nodes:{name}:addresses"):  # once, for the first use
                data = {"node": name, "network": network}
                words = {"user": place}
                self.add("address-missing", here, "", "an IP address on every node", words=words, **data)
        if len(set(families.values())) > 1:
            mixed = [f"{name} {family}" for name, family in families.items()]
            self.add("family-mixed", place, mixed, "one family in a network", "pillar", network=network)
        return network

    def _address(self, value: Any, place: str, _key: Key | None = None) -> str:
        allowed = "an IPv4 or IPv6 address without prefix length or zone"
        if value is None or value == "":
            self.add("address-missing", place, value, allowed, "empty")
        elif ip.looks_like_name(value) and ip.parse(value) is None:
            self.add("address-host-name", place, value, allowed, value=value)
        elif ip.zoned(value):
            self.add("address-unusable", place, value, allowed, "link-local", value=value)
        elif ip.parse(value) is None:
            network = ip.interface(value) if isinstance(value, str) else None
            remedy = format_message("write", name=str(network.ip)) if network else ""
            self.add("address-bad", place, value, allowed, remedy=remedy, value=str(value))
        elif ip.unusable(value):
            words = {"kind": ip.unusable(value)}
            self.add("address-unusable", place, value, allowed, words=words, value=value)
        else:
            return ip.canonical(value)
        return ""

    # ---- the cluster and its nodes -------------------------------------------------------------------------

    def _cluster_name(self, name: Any, place: str, _key: Key) -> str:
        allowed = "the name in totem { cluster_name }, no blanks, #, { or }"
        if not self.is_there(name, place, allowed):
            return ""
        if not isinstance(name, str):
            self.add("pillar-type", place, name, allowed, "text", {"quoted": repr(str(name))})
            return ""
        if len(name) > 256 or not name.isprintable() or any(c.isspace() or c in "#{}" for c in name):
            self.add("cluster-name-bad", place, name, allowed, value=name)
            return ""
        if len(name) > 15 or not NODE_NAME.fullmatch(name):
            allowed = "letters, digits and inner hyphens, at most 15"
            self.add("cluster-name-odd", place, name, allowed, value=name)
        return name

    def _nodes(self, nodes: Any, place: str, _key: Key) -> dict[str, dict]:
        good: dict[str, dict] = {}
        if not self.is_mapping(nodes, place, "a mapping of node names"):
            return good
        for name, node in nodes.items():
            here = f"{place}:{name}"
            if not isinstance(name, str) or not NODE_NAME.fullmatch(name):
                allowed = "letters, digits and inner hyphens, at most 63, as text"
                case = "" if isinstance(name, str) else "no-text"
                self.add("node-name-bad", here, name, allowed, case, value=str(name))
            if self.has_keys(node, here, NODE):
                good[str(name)] = self.section(node, here, NODE, {"minion": str(name)})
        self._each_once(good)
        return good

    def _minion(self, value: Any, place: str, key: Key) -> str | None:
        if value is None and key.default == "none":
            return None
        if not isinstance(value, str) or not ODD_MINION_ID.fullmatch(value):
            allowed = "the id that `salt-key -L` prints: letters, digits, - _ . @ + = : as text"
            self.add("pillar-type", place, value, allowed, "minion")
            return ""
        if not MINION_ID.fullmatch(value):
            words = {"given": value, "quoted": shlex.quote(value)}
            self.findings.append(found("pillar-type", "shell", severity="warning", words=words, place=place))
        return value

    def _addresses(self, addresses: Any, place: str, _key: Key) -> dict[str, str]:
        good: dict[str, str] = {}
        if not self.is_mapping(addresses, place, "a mapping network: IP address"):
            return good
        for network, address in addresses.items():
            here = f"{place}:{network}"
            if not isinstance(network, str) or not NETWORK_NAME.fullmatch(network):
                case = "network" if isinstance(network, str) else "network-no-text"
                self.add("pillar-type", here, network, "letters, digits, - _ . as text", case)
            elif known := self._address(address, here):
                good[network] = known
        return good

    def _each_once(self, nodes: dict[str, dict]) -> None:
        """No two nodes have one nodeid, minion or address."""
        seen: dict[tuple, str] = {}
        for name, node in nodes.items():
            place = f"corosync:nodes:{name}"
            rows = [(kind, f"{place}:{kind}", node[kind]) for kind in ("nodeid", "minion")]
            rows += [("address", f"{place}:addresses:{net}", own) for net, own in node["addresses"].items()]
            for kind, here, value in rows:
                first = seen.setdefault((kind, value), here)
                if not value or first == here:
                    continue
                code = f"{kind}-duplicate"
                allowed = f"each {kind} once"
                if first.startswith(f"{place}:"):
                    code = "address-shared"
                    allowed = "an address of its own for each network, if the node has one"
                self.add(code, here, value, allowed, "pillar", value=value, first=first)

    # ---- layouts -------------------------------------------------------------------------------------------

    def _layouts(self, layouts: Any, place: str, _key: Key) -> dict[str, dict]:
        good: dict[str, dict] = {}
        if not self.is_mapping(layouts, place, "a mapping of layout names"):
            return good
        for name, layout in layouts.items():
            good[str(name)] = {"name": str(name), "links": {}, "primary": "", "totem": {}}
            if self.has_keys(layout, f"{place}:{name}", LAYOUT):
                _totem_apart(self.section(layout, f"{place}:{name}", LAYOUT, good[str(name)]))
        return good

    def _links(self, links: Any, place: str, _key: Key) -> dict[int, dict]:
        good: dict[int, dict] = {}
        if links == {}:
            self.add("link-count", place, links, "1 to 8 links")
        elif self.is_mapping(links, place, "a mapping link number: {network: NAME}"):
            for key, link in links.items():
                here = f"{place}:{key}"
                number = link_options.link_number(key)
                if number is None:
                    meant = re.fullmatch(r"(?:link|ring)([0-7])(?:_addr)?", str(key))
                    remedy = format_message("write", name=int(meant[1])) if meant else ""
                    self.add("link-number-bad", here, key, "0 to 7", remedy=remedy, value=str(key))
                    continue
                row = self._link(link, here)
                if number in good:
                    self.add("link-number-duplicate", here, place, "each link once", value=number)
                good.setdefault(number, row)
        if good and 0 not in good:
            self.add("ring0-missing", place, sorted(good), "link 0 and up to seven more")
        self._each_network_once(good, place)
        self._each_socket_once(good, place)
        return dict(sorted(good.items()))

    def _link(self, link: Any, place: str) -> dict[str, Any]:
        good: dict[str, Any] = {"network": "", "options": {}}
        if isinstance(link, str) and link:
            self.add("pillar-type", place, link, f"a mapping with {', '.join(TABLE[LINK])}", "link")
        elif self.has_keys(link, place, LINK):
            self.section(link, place, LINK, good)
            options = {name: good.pop(name) for name in link_options.OPTIONS if name in good}
            good["options"] = link_options.to_conf(self._good_options(options, place))
        return good

    def _good_options(self, options: dict[str, Any], place: str) -> dict[str, Any]:
        """Return the options of a link, none if one of them is wrong."""
        wrong = link_options.check(options, place)
        self.findings += wrong
        return {} if errors(wrong) else options

    def _each_network_once(self, links: dict[int, dict], place: str) -> None:
        networks: dict[str, str] = {}
        for number, link in links.items():
            here = f"{place}:{number}"
            network = link["network"]
            first = networks.setdefault(network, here)
            if network and first != here:
                words = {"here": here, "first": first}
                self.add(
                    "network-twice", f"{here}:network", network, "each network once", "", words, value=network
                )

    def _each_socket_once(self, links: dict[int, dict], place: str) -> None:
        """Report each link that would bind the socket of a link with a lower number."""
        allowed = "each port once on an address; the default is 5405 + link number"
        networks = networks_of(self.cluster)
        seen: dict[tuple, int] = {}
        reported = set()
        for number, link in sorted(links.items()):
            here = f"{place}:{number}"
            port = link_options.port(number, link["options"])
            for node, address in networks.get(link["network"], {}).items():
                first = seen.setdefault((node, address, port), number)
                if first != number and number not in reported:
                    reported.add(number)
                    words = {"here": here, "other": f"{place}:{first}", "address": address, "node": node}
                    self.add("option-port-shared", f"{here}:port", port, allowed, "", words, value=port)

    def ping_timeouts(self) -> None:
        """Report links whose timers would keep Corosync from starting (``conf.startup_settings``), and take
        the highest number of pongs with which it starts: no failover may fail on it."""
        for name, layout in self.cluster["layouts"].items():
            token = corosync_timers.token_timeout(
                self.cluster["totem"] | layout["totem"], len(self.cluster["nodes"])
            )
            for number, link in layout["links"].items():
                if corosync_timers.ping_timeout(link["options"], token) < corosync_timers.MIN_PING_TIMEOUT:
                    place = f"corosync:layouts:{name}:links:{number}:pong_count"
                    value = int(link["options"]["knet_pong_count"])
                    most = max(1, token // corosync_timers.MIN_PING_TIMEOUT)
                    words = {"token": token, "most": most, "least": value * corosync_timers.MIN_PING_TIMEOUT}
                    self.add("option-range", place, value, f"1 to {most}", "pongs", words, value=value)
                    self.findings[-1]["severity"] = "warning"
                    link["options"]["knet_pong_count"] = str(most)

    # ---- the rest ------------------------------------------------------------------------------------------

    def _skip(self, skip: Any, place: str, _key: Key) -> list[str]:
        nodes = self.cluster["nodes"]
        if skip is None:
            return []
        allowed = ", ".join(sorted(nodes)) or "none"
        if not isinstance(skip, list):
            self.add("pillar-type", place, skip, f"a list of node names out of {allowed}", "list")
            return []
        for name in skip:
            if str(name) not in nodes:
                # the name of a node that is gone must not stop a failover
                severity = "warning" if NODE_NAME.fullmatch(str(name)) else "error"
                self.add(
                    "skip-unknown", place, name, allowed, "not-in-pillar", severity=severity, value=str(name)
                )
        return [str(name) for name in skip if str(name) in nodes]

    def _fast_ping(self, given: Any, place: str, _key: Key) -> dict[str, int | None]:
        if given is False or given == {}:  # a way to say: the default timers, also in an emergency
            return {}
        if not self.is_mapping(given, place, "a mapping with ping_interval and ping_timeout in ms, or false"):
            return {}
        self.known_keys(given, place, tuple(link_options.FAST_PING))
        options = {key: value for key, value in given.items() if key in link_options.FAST_PING}
        return {key: parse_integer(value) for key, value in self._good_options(options, place).items()}

    def _firewall(self, given: Any, place: str, _key: Key) -> dict[str, Any]:
        good = self.cluster["firewall"]  # the defaults
        usable = given == {} or self.has_keys(given, place, FIREWALL)
        return self.section(given, place, FIREWALL, good) if usable else good

    def _management(self, given: Any, place: str, key: Key) -> list[str]:
        allowed = "a list of addresses and CIDRs from which ssh stays possible; [] for the nodes only"
        if not isinstance(given, list):
            self.add("pillar-type", place, given, allowed, "list")
            return []
        good = []
        for number, item in enumerate(given):
            entry = ip.interface(item if isinstance(item, str) else repr(item))
            if entry and entry.network.prefixlen:
                good.append(ip.written(entry.network))
            else:
                case = "everything" if entry else "address"
                self.add(key.code, f"{place}:{number}", item, allowed, case, value=str(item))
        return good

    def _watch(self, given: Any, place: str, _key: Key) -> dict[str, Any] | None:
        """Return the policy of the watch, None if the cluster is not watched; ``{}``: it only reports."""
        if given is None or given is False:
            return None
        wrong = given != {} and not self.has_keys(given, place, WATCH)
        return self.section({} if wrong else given, place, WATCH, {"failover": None, "mail": True})

    def _device(self, given: Any, place: str, key: Key) -> dict[str, Any] | bool | None:
        """Return the quorum device: None if the pillar leaves it as it is, False if there is to be none."""
        if given is None or given is False:
            return given
        if not self.has_keys(given, place, DEVICE, "false, or "):
            return None
        good = self.section(given, place, DEVICE, {"host": "", "minion": None, "prefer": None})
        for name, node in self.cluster["nodes"].items():
            for what, own in (("host", node["addresses"].values()), ("minion", [node["minion"]])):
                if good[what] and good[what] in own:
                    allowed = "a machine that is not a node of the cluster"
                    words = {"node": name}
                    self.add("device-value", f"{place}:{what}", good[what], allowed, "on-node", words)
        return good
