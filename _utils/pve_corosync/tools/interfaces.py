"""``/etc/network/interfaces``: what ifupdown2 brings up when a node boots (interfaces(5))."""

from __future__ import annotations

from pve_corosync.addresses import canonical, parse
from pve_corosync.texts import split_lines
from pve_corosync.tools.corosync import ip_rows

#: methods by which an interface gets its address from elsewhere.
ELSEWHERE = ("dhcp", "auto", "ppp", "tunnel", "wvdial")
#: what stands for such an address.
DYNAMIC = "dynamic"
#: lines of an interface whose addresses are not its own.
OF_OTHERS = (
    "gateway",
    "netmask",
    "pointopoint",
    "broadcast",
    "network",
    "dstaddr",
    "endpoint",
    "dns-nameservers",
)


#: kinds of interfaces that a service of their own brings up, such as Tailscale, ZeroTier or wg-quick.
OF_SERVICES = ("tun", "wireguard")


def of_services(text: str) -> dict[str, list[str]]:
    """Return the interfaces of VPNs in the form of :func:`at_boot`.

    :param text: of ``ip -d -j addr``, which was understood before.
    """
    kinds = {row["ifname"]: (row.get("linkinfo") or {}).get("info_kind") for row in ip_rows(text)}
    return {name: [DYNAMIC] for name, kind in kinds.items() if kind in OF_SERVICES}


def at_boot(text: str) -> dict[str, list[str]]:
    """Return ``{interface: addresses}`` of those that start with the node; :data:`DYNAMIC` is one of them
    where the address comes from elsewhere.

    An interface without ``auto`` starts if one that has it is built on it. Commands (``up ip address add …``)
    count with the addresses that they name.
    """
    automatic = {"lo"}
    interfaces: dict[str, list[str]] = {}
    name = ""
    for line in split_lines(text.replace("\\\n", " ")):
        key, *words = line.split() or [""]
        if key == "auto" or key.startswith("allow-"):
            automatic.update(words)
        elif key == "iface" and words:
            name = words[0]
            addresses = interfaces.setdefault(name, [])
            if "." in name:  # a VLAN starts its card
                automatic.add(name.partition(".")[0])
            if words[-1] in ELSEWHERE:
                addresses.append(DYNAMIC)
        elif name and not key.startswith(("#", *OF_OTHERS)):
            automatic.update(word for word in words if word != name)
            hosts = [word.partition("/")[0] for word in words]
            interfaces[name] += [canonical(host) for host in hosts if parse(host) is not None]
    return {name: rows for name, rows in interfaces.items() if automatic & {name, "all"}}
