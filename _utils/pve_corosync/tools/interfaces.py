"""Commands and parsers for ifupdown2's ``ifquery``, which reads ``/etc/network/interfaces``.

Measured with ifupdown2 3.0.0; ``tests/contract/test_ifupdown2.py`` compares the result with ``ifup -a``.
``tests/contract/test_bonds.py`` does so for bonds and VLANs, with Debian 13.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.texts import parse_integer, split_lines

#: ``ifquery`` runs in ``/``, because a boot resolves a relative ``source`` from there. The memory limit stops
#: it if a file has a line such as ``source /dev/zero``.
_IFQUERY = ("prlimit", "--data=268435456", "env", "--chdir=/", "ifquery")
#: Address methods that get the address from a server or a router.
DYNAMIC_METHODS = ("dhcp", "dhcp6", "auto", "ppp")
#: Address methods with which ifupdown2 ignores ``address`` lines.
_IGNORING_METHODS = ("dhcp", "ppp")
#: Prefixes of the keys that make ifupdown2 create an interface.
_CREATING_KEYS = (
    "bridge-ports",
    "bond-slaves",
    "bond-mode",
    "vxlan-id",
    "link-type",
    "tunnel-",
    "vrf-table",
    "veth-",
)
#: The values of ``ovs-type`` for which ifupdown2 creates the interface. An ``OVSPort`` is an existing card.
_CREATED_OVS_TYPES = ("OVSBridge", "OVSBond", "OVSIntPort", "OVSTunnel", "OVSPatchPort")
_YES = (["yes"], ["on"], ["1"])


@dataclass
class Interface:
    """All stanzas of one interface, reduced to the settings that affect its addresses."""

    #: All static addresses, each with its prefix length removed.
    addresses: list[str] = field(default_factory=list)
    #: Those of ``addresses`` for which the file gives neither a prefix length nor a netmask.
    bare: list[str] = field(default_factory=list)
    #: The IP versions (4, 6) whose address comes from a server or a router, as with DHCP.
    dynamic: list[int] = field(default_factory=list)
    #: The interface's Open vSwitch ports, which ifupdown2's dependency graph lacks.
    ovs_ports: list[str] = field(default_factory=list)
    #: The words of ``bond-slaves``, in the file's order. ifupdown2's dependency graph loses that order.
    slaves: list[str] = field(default_factory=list)
    is_created: bool = False
    is_bridge: bool = False
    is_bond: bool = False
    is_ovs: bool = False
    #: The tag of a VLAN, or of a port of Open vSwitch; 0 for none.
    tag: int = 0
    is_vlan_aware: bool = False
    #: The ranges of tags that a VLAN-aware bridge, or one of its ports, lets pass.
    vids: list[list[int]] = field(default_factory=list)
    #: The VLAN that a VLAN-aware bridge, or one of its ports, sends untagged; 0 if it is not set.
    pvid: int = 0
    #: Whether an ``up`` or ``post-up`` command runs ``bridge vlan add``, which lets further tags pass.
    has_vlan_script: bool = False
    is_kept_down: bool = False


def make_interface(name: str) -> Interface:
    """Return an interface without settings. A name such as ``bond0.10`` makes it a VLAN."""
    suffix = re.search(r"\.([0-9]+)(?::.*)?$", name)
    return Interface(tag=int(suffix[1]) if suffix else 0)


def build_commands(path: str) -> tuple[dict[str, list[str]], dict[str, bytes]]:
    """Return ``{name: ifquery command}`` for an interfaces file, and ``{name: standard input}`` where needed.

    The commands list the interfaces that start at boot (``auto``), all ``stanzas``, their dependency
    ``graph``, and the ``applied`` state. ``ifquery -a`` omits interfaces that only start as a part of others,
    so ``stanzas`` and ``graph`` read the file through an input that begins with ``auto all``.
    """
    commands = {
        "auto": [*_IFQUERY, "-a", "-l", "-d", "-i", path],
        "stanzas": [*_IFQUERY, "-a", "-o", "json", "-i", "-"],
        "graph": [*_IFQUERY, "-a", "-p", "list", "-i", "-"],
        "applied": [*_IFQUERY, "-a", "--print-savedstate"],
    }
    return commands, dict.fromkeys(("stanzas", "graph"), f"auto all\nsource {path}\n".encode())


def build_hotplug_command(path: str) -> list[str]:
    """Return the command that lists ``allow-hotplug`` interfaces, which start at boot if they are cards."""
    return [*_IFQUERY, "-l", "--allow=hotplug", "-i", path]


def parse_sources(log: str) -> list[str]:
    """Return the files that ``ifquery -d`` opened, and the patterns of their ``source`` lines."""
    opened = re.findall(r"processing interfaces file (.+)", log)
    patterns = re.findall(r"processing sourced line \.\.'source\s+([^\s']+)", log)
    folders = re.findall(r"processing source-directory line \.\.'\S+\s+([^\s']+)", log)
    return sorted({*opened, *patterns, *(f"{folder}/*" for folder in folders)})


def scan_addresses(text: str) -> list[str]:
    """Return the addresses on the ``address`` lines of an interfaces file, without their prefixes."""
    return [ip.canonical(host) for host in re.findall(r"(?m)^[ \t]*address[ \t]+([^\s/]+)", text)]


def scan_sources(text: str) -> list[str]:
    """Return the patterns of the files that an interfaces file includes."""
    rows = re.findall(r"(?m)^[ \t]*source(-directory)?[ \t]+(\S+)", text)
    return [f"{name}/*" if is_folder else name for is_folder, name in rows]


def parse_refusal(log: str) -> str | None:
    """Return the error with which ifupdown2 rejected a file that it had opened.

    Return "" if the error is that the file has no interface to bring up, and None if there is no error.
    """
    match = re.search(r"processing interfaces file .*error: main exception: ([^\n]*)", log, re.DOTALL)
    if not match:
        return None
    return "" if match[1].startswith("no ifaces found") else match[1]


def parse_graph(text: str) -> dict[str, list[str]]:
    """Return ``{interface: the interfaces that it is built on}`` from ``ifquery -p list``."""
    rows = re.findall(r"^(\S+) : \[(.*)\]$", text, re.MULTILINE)
    return {name: re.findall(r"'([^']+)'", lower) for name, lower in rows}


def parse_stanzas(text: str) -> dict[str, Interface]:
    """Return the interfaces in the output of ``ifquery -o json``.

    :raises ValueError: the text has an unexpected format.
    """
    interfaces: dict[str, Interface] = {}
    try:
        for stanza in json.loads(text.strip() or "[]"):
            interface = interfaces.setdefault(stanza["name"], make_interface(stanza["name"]))
            config = {key: _as_list(value) for key, value in stanza["config"].items()}
            _add_method(interface, _as_list(stanza.get("addr_family")), stanza.get("addr_method"))
            if stanza.get("addr_method") not in _IGNORING_METHODS:
                _add_addresses(interface, config)
            _add_link_settings(interface, config)
            _add_vlan_settings(interface, stanza["name"], config)
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"unexpected JSON ({error!r})") from None
    return interfaces


def parse_applied(text: str) -> dict[str, Interface]:
    """Return the interfaces that ifupdown2 has brought up since boot, from ``ifquery --print-savedstate``."""
    interfaces: dict[str, Interface] = {}
    interface = Interface()
    for words in map(str.split, split_lines(text)):
        if len(words) > 1 and words[0] == "iface":
            interface = interfaces.setdefault(words[1], Interface())
            _add_method(interface, words[2:], words[-1])
        elif len(words) > 1 and words[0] == "address":
            _add_addresses(interface, {"address": words[1:2]})
        elif words and words[0] in ("ovs-options", "ovs_options"):
            interface.tag = _parse_ovs_tag(words[1:])
    return interfaces


def _as_list(value: Any) -> list[str]:
    return value if isinstance(value, list) else [value or ""]


def _add_method(interface: Interface, families: list[str], method: str | None) -> None:
    if method in DYNAMIC_METHODS:
        interface.dynamic += [6 if family == "inet6" else 4 for family in families if "inet" in family]


def _add_addresses(interface: Interface, config: dict[str, list[str]]) -> None:
    netmasks = dict(enumerate(config.get("netmask", ())))
    for index, value in enumerate(config.get("address", ())):
        host, _, prefix = value.partition("/")
        if ip.interface(value) is None:
            # Skip a value that is no valid address. A comment after the address is one case, and ifupdown2
            # rejects such a line too.
            continue
        interface.addresses.append(ip.canonical(host))
        if not prefix and not netmasks.get(index):
            interface.bare.append(ip.canonical(host))


def _add_link_settings(interface: Interface, config: dict[str, list[str]]) -> None:
    interface.ovs_ports += " ".join(config.get("ovs-ports", []) + config.get("ovs-bonds", [])).split()
    interface.slaves += " ".join(config.get("bond-slaves", [])).split()
    interface.is_created |= any(key.startswith(_CREATING_KEYS) for key in config)
    interface.is_created |= any(kind in _CREATED_OVS_TYPES for kind in config.get("ovs-type", ()))
    interface.is_bridge |= "bridge-ports" in config
    interface.is_bond |= "bond-slaves" in config or "bond-mode" in config
    interface.is_ovs |= "ovs-type" in config
    interface.is_kept_down |= config.get("link-down") in _YES


def _add_vlan_settings(interface: Interface, name: str, config: dict[str, list[str]]) -> None:
    def read_number(key: str) -> int:
        return parse_integer(config.get(key, [""])[0].strip()) or 0

    if "ovs-options" in config:
        interface.tag = _parse_ovs_tag(config["ovs-options"])
    elif "vlan-raw-device" in config or interface.tag:
        interface.tag = (
            read_number("vlan-id") or interface.tag or parse_integer(name.removeprefix("vlan")) or 0
        )
    interface.is_vlan_aware |= config.get("bridge-vlan-aware") in _YES
    interface.pvid = read_number("bridge-access") or read_number("bridge-pvid") or interface.pvid
    # If a stanza repeats a key such as bridge-vids, use only its first line, as ifupdown2 does.
    vids = config.get("bridge-access") or config.get("bridge-vids") or config.get("bridge-trunk") or [""]
    for first, last in re.findall(r"([0-9]+)(?:-([0-9]+))?", vids[0]):
        interface.vids.append([int(first), int(last or first)])
    commands = " ".join(config.get("up", []) + config.get("post-up", []))
    interface.has_vlan_script |= bool(re.search(r"\bbridge\s+vlan\s+add\b", commands))


def _parse_ovs_tag(options: list[str]) -> int:
    match = re.search(r"\btag=([0-9]+)", " ".join(options))
    return int(match[1]) if match else 0
