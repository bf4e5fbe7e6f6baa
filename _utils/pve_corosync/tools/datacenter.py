"""What ``datacenter.cfg`` says of the networks for migration and replication.

PVE runs ``ip address show to CIDR up`` on the peer and needs exactly one distinct address (PVE/Network.pm,
PVE/CLI/pvecm.pm mtunnel); the first ssh goes to the primary address all the same (PVE/SSHInfo.pm).
``replication:`` (from PVE 9.0) is used alone if it is there, even without a network; else ``migration:``
(PVE/Replication.pm).
"""

from __future__ import annotations

import ipaddress
import json
import re
from collections.abc import Callable, Collection, Iterable, Sequence

from pve_corosync import addresses as ip
from pve_corosync import conf
from pve_corosync.findings import Finding, found
from pve_corosync.texts import split_lines

_USERS = ("migration", "replication")
OLD_KEY = "migration_unsecure"
#: the values that turn it on, in any case (``parse_boolean`` in PVE/JSONSchema.pm)
TRUE = ("1", "on", "yes", "true")


def settings(text: str) -> dict[str, dict]:
    """Return the two properties that are set: ``{"migration": {"type": "secure", "network":
    "10.66.0.0/24"}}``.

    :param text: datacenter.cfg, ``""`` if there is none. The last line of a key wins; a bare word is its
    ``type``. The old key ``migration_unsecure`` counts if ``migration`` has none (PVE/DataCenterConfig.pm).
    """
    properties: dict[str, dict[str, str]] = {}
    for line in split_lines(text):
        key, separator, value = line.partition(":")
        if line.startswith("#") or not separator or key.strip() not in _USERS:
            continue
        properties[key.strip()] = parse_value(value)
    if old := find_line(text, OLD_KEY):
        kind = "insecure" if old[1].strip().lower() in TRUE else "secure"
        properties["migration"] = {"type": kind} | properties.get("migration", {})
    return properties


def find_line(text: str, key: str) -> re.Match[str] | None:
    """Return the line of a key that counts, which is the last one; its group 1 is the value."""
    lines = list(re.finditer(rf"(?m)^[ \t]*{key}:(.*)$", text))
    return lines[-1] if lines else None


def parse_value(value: str) -> dict[str, str]:
    parts = [part.strip() for part in value.split(",") if part.strip()]
    return dict((part if "=" in part else f"type={part}").split("=", 1) for part in parts)


def _used(settings: dict) -> dict[str, dict]:
    return {user: settings.get(user if user in settings else "migration", {}) for user in _USERS}


def insecure(settings: dict) -> list[str]:
    """Return what goes without encryption to the address of a node's name: migration, replication."""
    rows = _used(settings).items()
    return [user for user, row in rows if row.get("type") == "insecure" and not row.get("network")]


def find_subnets(settings: dict) -> dict[str, str]:
    """Return the subnet of migration and that of replication; "" where it goes by the node names."""
    return {user: row.get("network", "") for user, row in _used(settings).items()}


def data_networks(settings: dict) -> dict[str, str]:
    """Return the networks in use: ``{"10.66.0.0/24": "migration and replication"}``; empty if none is set."""
    users: dict[str, list[str]] = {}
    for user, row in _used(settings).items():
        if network := row.get("network"):
            users.setdefault(network, []).append(user)
    return {network: " and ".join(names) for network, names in users.items()}


def where_data_goes(settings: dict, interfaces: dict) -> tuple[dict, list[Finding]]:
    """Return ``{network: {"used_by", "addresses": those of this node in it}}``, and a finding on each network
    with which a job would fail.

    :param interfaces: ``{interface: [address/prefix]}`` of the interfaces that are up.
    """
    own = {ipaddress.ip_interface(text).ip for texts in interfaces.values() for text in texts}
    networks = {}
    problems = []
    for network, users in data_networks(settings).items():
        there: list[str] = []
        error = None
        try:
            wanted = ipaddress.ip_network(network, strict=False)
            there = sorted(str(address) for address in own if address in wanted)
            code = "datacenter-network-several" if there else "datacenter-network-none"  # unless exactly one
        except ValueError as exc:
            code = "datacenter-network-bad"
            error = exc
        networks[network] = {"used_by": users, "addresses": there}
        if len(there) != 1:
            words = {"count": len(there), "error": error}
            problems.append(found(code, "node", words=words, network=network, used_by=users, addresses=there))
    return networks, problems


# ---- a network that a layout leaves ----

#: the value of a line whose network is replaced. Without one, Proxmox VE takes the address of a node's name;
#: and nobody said of that network that it needs no encryption.
REPLACED = " secure"
#: the record of replaced values. It is in /etc/pve, so every node has it and it is lost only together with
#: datacenter.cfg.
RECORD = "priv/pve-corosync-datacenter.json"


def leads_to(network: str, addresses: Collection[str]) -> bool:
    """Tell whether a network of datacenter.cfg has one of some addresses."""
    return any(ip.is_in(address, network) for address in addresses)


def find_addresses(subnet: str, networks: Iterable[dict[str, str]]) -> dict[str, str]:
    """Return ``{node: address}`` in a subnet; of two addresses of a node, that of the first network."""
    addresses: dict[str, str] = {}
    for network in networks:
        addresses = {node: at for node, at in network.items() if ip.is_in(at, subnet)} | addresses
    return addresses


def follow(
    text: str,
    replaced: dict[str, dict],
    layout: str,
    home: str,
    left: Collection[str],
    networks: Sequence[dict[str, str]] = (),
    regained: Collection[str] = (),
    gone: Collection[str] = (),
) -> tuple[str, dict[str, dict]]:
    """Return datacenter.cfg as a layout needs it, and what is replaced in it: ``{"migration":
    {"value": text of the line, "layout": where it gets it back, "addresses": {node: address},
    "pillar": [all addresses of the pillar at that time]}}``.

    A value that somebody changed meanwhile stays.

    :param replaced: as it was returned for the layout before. :param home: the pillar's layout.
    :param left: the addresses of the nodes on the networks that the layout leaves.
    :param networks: ``{node: address}`` of each network of the pillar.
    :param regained: the addresses of networks that return, whichever layout the pillar had when they left.
    :param gone: the subnets of :func:`list_gone_subnets`; they are forgotten instead of restored.
    """
    still: dict[str, dict] = {}
    for user in _USERS:
        if not (line := find_line(text, user)):
            continue
        value = line[1]
        own = replaced.get(user)
        now = parse_value(value)
        if own and now not in (parse_value(REPLACED), parse_value(own["value"])):
            own = None
        if not own:
            if not leads_to(now.get("network", ""), left):
                continue
            own = {"value": value, "layout": home, "addresses": find_addresses(now["network"], networks)}
            own["pillar"] = _list_addresses(networks)
        subnet = get_subnet(own)
        is_given_up = layout == home and subnet in gone and not leads_to(subnet, _list_addresses(networks))
        if own["layout"] == layout or leads_to(subnet, regained) or is_given_up:
            value = value if subnet in gone else own["value"]
        else:
            value = REPLACED
            still[user] = own
        text = text[: line.start(1)] + value + text[line.end(1) :]
    return text, still


def get_subnet(row: dict) -> str:
    return parse_value(row["value"]).get("network", "")


def _list_addresses(networks: Iterable[dict[str, str]]) -> list[str]:
    return sorted({address for network in networks for address in network.values()})


def list_gone_subnets(
    replaced: dict[str, dict],
    own: Collection[str],
    networks: Sequence[dict[str, str]],
    is_forced: bool,
    is_down: Callable[[dict[str, str]], bool],
) -> list[str]:
    """Return the replaced subnets that the cluster has given up.

    The pillar lacks such a subnet, and either this node has no address in it, or it is down. If the pillar
    still has the subnet, a card may only have failed, and the guard against moves decides. With ``force``
    there is no guard, so a missing address is enough.

    :param own: this node's addresses, with their prefix lengths.
    :param networks: those of the pillar; empty if not known.
    :param is_down: tests the recorded ``{node: address}`` of a subnet.
    """
    present = [text.partition("/")[0] for text in own]
    gone = []
    for subnet, row in {get_subnet(row): row for row in replaced.values()}.items():
        is_unlisted = bool(networks) and not leads_to(subnet, _list_addresses(networks))
        if leads_to(subnet, present):
            is_gone = is_unlisted and is_down(row.get("addresses") or {})
        else:
            is_gone = is_unlisted or is_forced
        if is_gone:
            gone.append(subnet)
    return gone


def describe_gone_subnets(
    text: str, forgotten: dict[str, dict], own: Collection[str], networks: Sequence[dict[str, str]]
) -> list[dict[str, str]]:
    """Return ``{"key", "network", "successor"}`` of each line that stays without its subnet.

    The successor is the one subnet that this node and the pillar have gained since, or else "".

    :param forgotten: the rows that :func:`follow` has dropped from its record. :param text: its result.
    """
    present = settings(text)
    rows = []
    for key, row in forgotten.items():
        added = set(_list_addresses(networks)).difference(row["pillar"]) if row.get("pillar") else set()
        subnets = {ip.network(address) for address in own if address.partition("/")[0] in added}
        if present.get(key) == parse_value(REPLACED):
            successor = subnets.pop() if len(subnets) == 1 else ""
            rows.append({"key": key, "network": get_subnet(row), "successor": successor})
    return rows


def map_replaced_subnets(text: str, record: str) -> dict[str, str]:
    """Return ``{subnet: the layout that gets it back}`` of what is replaced; none if the record is damaged.

    :param record: the text of :data:`RECORD`, "" if there is none.
    """
    present = settings(text)
    try:
        return {
            subnet: str(row["layout"])
            for user, row in json.loads(record or "{}").items()
            if (subnet := get_subnet(row)) and present.get(user) == parse_value(REPLACED)
        }
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError):
        return {}


def report_forgotten_lines(answer: dict) -> list[Finding]:
    """Return a finding for each line that ``pve_node.data_network`` does not restore, by its answer."""
    secure = [found("datacenter-stays-secure", key=key) for key in answer.get("stays_secure", ())]
    return secure + [
        found(
            "datacenter-network-none",
            "gone",
            words={"successor": row["successor"] or "SUBNET"},
            network=row["network"],
            used_by=row["key"],
            addresses=[],
        )
        for row in answer.get("gone", ())
    ]


def changed(old: str, new: str) -> dict:
    """Return ``{"replaced": [network], "restored": [network], "diff": text}`` of two texts of the file."""
    before, after = (set(data_networks(settings(text))) for text in (old, new))
    return {
        "replaced": sorted(before - after),
        "restored": sorted(after - before),
        "diff": conf.diff_changed_lines(
            _blank_other_keys(old), _blank_other_keys(new), "/etc/pve/datacenter.cfg"
        ),
    }


def _blank_other_keys(text: str) -> str:
    """Return the file with every line emptied but those of migration and replication: ``http_proxy`` may hold
    a password, and a diff can list an unchanged line as removed and added."""
    return "".join(
        f"{line}\n" if line.partition(":")[0].strip() in (*_USERS, OLD_KEY) else "\n"
        for line in split_lines(text)
    )
