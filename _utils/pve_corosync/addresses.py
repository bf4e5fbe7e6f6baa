"""IP addresses: canonical form, family, what a link can use. Nothing is resolved here."""

from __future__ import annotations

import functools
import ipaddress
from typing import Any

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Network = ipaddress.IPv4Network | ipaddress.IPv6Network
#: private, shared (carriers, VPNs), unique local and link-local addresses
_PRIVATE = "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 169.254.0.0/16 fc00::/7 fe80::/10"
PRIVATE = [ipaddress.ip_network(text) for text in _PRIVATE.split()]


def parse(text: Any) -> Address | None:
    """Return the address object, an IPv4-mapped IPv6 address as the IPv4 address it stands for, else None.

    :param text: str; brackets, a prefix length or a zone are not taken.
    """
    return _parse(text) if isinstance(text, str) else None


@functools.lru_cache(maxsize=4096)  # a plan of 32 nodes asks for the same 256 addresses half a million times
def _parse(text: str) -> Address | None:
    if "%" in text:
        return None
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def canonical(text: Any) -> str:
    """Return the canonical spelling of an IP address, or the text itself if it is none."""
    return _canonical(text) if isinstance(text, str) else str(text)


@functools.lru_cache(maxsize=4096)
def _canonical(text: str) -> str:
    address = parse(text)
    return text if address is None else str(address)


def family(text: Any) -> str:
    """Return ``ipv4``, ``ipv6``, or ``""`` for anything else."""
    address = parse(text)
    return "" if address is None else f"ipv{address.version}"


def looks_like_name(text: Any) -> bool:
    """Tell whether a text could be a host name (a letter in it, no colon)."""
    return (
        isinstance(text, str)
        and ":" not in text
        and any(c.isalpha() for c in text)
        and all(c.isalnum() or c in "-._" for c in text)
    )


def unusable(text: Any) -> str:
    """Return why an IP address cannot carry a link, or ``""``.

    IPv4 link-local addresses pass: people set them by hand on a direct cable; the IPv6 ones need a zone.
    """
    return _find_defect(text) if isinstance(text, str) else ""


@functools.lru_cache(maxsize=4096)
def _find_defect(text: str) -> str:
    address = parse(text)
    if address is None:
        return ""
    for name, bad in (
        ("loopback", address.is_loopback),
        ("multicast", address.is_multicast),
        ("unspecified", address.is_unspecified),
        ("broadcast", str(address) == "255.255.255.255"),
        ("link-local", address.version == 6 and address.is_link_local),
    ):
        if bad:
            return name
    return ""


@functools.lru_cache(maxsize=4096)
def interface(text: str) -> ipaddress.IPv4Interface | ipaddress.IPv6Interface | None:
    """Return address and prefix of ``10.66.0.1/24``, or None."""
    try:
        return ipaddress.ip_interface(text)
    except ValueError:
        return None


def zoned(text: Any) -> bool:
    """Tell whether a text is an address with the interface behind it, as link-local ones need it."""
    return isinstance(text, str) and "%" in text and parse(text.partition("%")[0]) is not None


def private(text: str) -> bool:
    """Tell whether an IP address is not one of the Internet."""
    address = ipaddress.ip_address(text)
    return any(address in network for network in PRIVATE)


def is_private_ip(text: Any) -> bool:
    """Tell whether a text is a private IP address; False for a host name, which :func:`private` refuses."""
    return parse(text) is not None and private(text)


def network(text: str) -> str:
    """Return the subnet of an ``address/prefix`` text, "" for what is none."""
    parsed = interface(text)
    return "" if parsed is None else str(parsed.network)


def is_in(address: str, subnet: str) -> bool:
    """Tell whether an address is in the subnet of an ``address/prefix`` text; False for what is neither."""
    parsed = parse(address)
    within = interface(subnet)
    return parsed is not None and within is not None and parsed in within.network


def written(network: Network) -> str:
    """Return a network as people write it: that of a single address without a prefix length."""
    return str(network.network_address) if network.prefixlen == network.max_prefixlen else str(network)


def overlap(one: str, two: str) -> bool:
    """Tell whether the subnets of two ``address/prefix`` texts overlap; host routes (/32, /128) never do."""
    first = interface(one)
    second = interface(two)
    if first is None or second is None or first.version != second.version:
        return False
    longest = first.network.max_prefixlen
    if longest in (first.network.prefixlen, second.network.prefixlen):
        return False
    return first.network.overlaps(second.network)
