"""The reader of Proxmox VE's section files, such as ``storage.cfg`` and those of HA and replication.

Source: pve-common f665029, ``parse_config`` in PVE/SectionConfig.pm.
"""

from __future__ import annotations

import re

from pve_corosync.texts import split_lines

_HEADER = re.compile(r"(\S+):\s*(\S+)\s*")
_PROPERTY = re.compile(r"\s+(\S+)(?:\s+(.*\S))?\s*")


def parse_sections(text: str) -> dict[str, dict[str, str]]:
    """Return ``{"type:name": properties}``. A property without a value is "1".

    If a property is repeated, its first value counts. Only an empty line ends a section. Proxmox VE ignores a
    header within one, and properties outside of one.
    """
    sections: dict[str, dict[str, str]] = {}
    properties: dict[str, str] | None = None
    for line in split_lines(text):
        if line.lstrip().startswith("#"):
            continue
        if not line:
            properties = None
        elif properties is None:
            if header := _HEADER.fullmatch(line):
                properties = sections[f"{header[1].lower()}:{header[2]}"] = {}
        elif match := _PROPERTY.fullmatch(line):
            properties.setdefault(match[1], match[2] or "1")
    return sections


def split_list(text: str) -> list[str]:
    """Return the entries of a property that is a list."""
    return re.findall(r"[^\s,;]+", text)
