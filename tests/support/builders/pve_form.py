"""corosync.conf as Proxmox VE writes it: what a test begins with."""

from __future__ import annotations

from pve_corosync.conf import Document

_TOTEM = {"ip_version": "ipv4-6", "link_mode": "passive", "secauth": "on", "version": "2"}


def _write(section: dict, indent: str = "") -> list:
    """Return the lines of a section: keys sorted, two blanks a level, a blank line after a top section."""
    lines = []
    for key, value in sorted(section.items()):
        for block in value if isinstance(value, list) else [value]:
            if isinstance(block, dict):
                lines += [f"{indent}{key} {{", *_write(block, indent + "  "), f"{indent}}}"]
                lines += [] if indent else [""]
            else:
                lines.append(f"{indent}{key}: {block}")
    return lines


def _node(name: str, nodeid: int, addresses: dict, votes: int = 1) -> dict:
    rings = {f"ring{link}_addr": address for link, address in addresses.items()}
    return {"name": name, "nodeid": nodeid, "quorum_votes": votes} | rings


def render(cluster_name: str, nodes: dict, links: dict, version: int, totem: dict | None = None) -> bytes:
    """Return a fresh corosync.conf in PVE's form (source: PVE/Corosync.pm, write_conf and the create call).

    :param nodes: ``{name: {"nodeid": int, "votes": int (1)}}``.
    :param links: ``{link: {"addresses": {name: address}, "options": {key: value}}}``.
    :param version: config_version, from 1.
    :param totem: further keys of the totem section, over PVE's defaults; None as value leaves a default out.
    """
    of_node = {
        name: {link: entry["addresses"][name] for link, entry in links.items() if name in entry["addresses"]}
        for name in nodes
    }
    interfaces = [
        (entry.get("options") or {}) | {"linknumber": link} for link, entry in sorted(links.items())
    ]
    more = {key: value for key, value in {**_TOTEM, **(totem or {})}.items() if value is not None}
    tree = {
        "logging": {"debug": "off", "to_syslog": "yes"},
        "nodelist": {
            "node": [_node(name, **row, addresses=of_node[name]) for name, row in sorted(nodes.items())]
        },
        "quorum": {"provider": "corosync_votequorum"},
        "totem": {"cluster_name": cluster_name, "config_version": version, "interface": interfaces, **more},
    }
    return "".join(f"{line}\n" for line in _write(tree)).encode("latin-1")


def add_node(document: Document, name: str, nodeid: int, addresses: dict, votes: int = 1) -> Document:
    """Return a document with one node more, as ``pvecm add`` makes it."""
    lines, end = list(document.tree.lines), document.sections("nodelist")[-1].last
    lines[end:end] = [f"{line}\n" for line in _write({"node": _node(name, nodeid, addresses, votes)}, "  ")]
    return Document("".join(lines))
