"""What ``qm list`` and ``pct list`` print of the guests of a node, and what a guest's file says of its start.

Sources: qemu-server 9.2.6 ``PVE/CLI/qm.pm`` and ``QemuServer.pm`` (vmstatus); pve-container 6
``PVE/CLI/pct.pm`` and ``LXC.pm`` (vmstatus). Both print nothing where a node has none.
"""

from __future__ import annotations

import re

from pve_corosync.texts import split_lines
from pve_corosync.tools.corosync import matched

#: folder below ``/etc/pve/nodes/NODE`` -> the kind as HA names it, ``vm:100``.
KINDS = {"qemu-server": "vm", "lxc": "ct"}
#: VMID NAME STATUS MEM(MB) BOOTDISK(GB) PID; a guest without a name is "VM 100".
_QM = re.compile(r"\s*(\d+) (.+?) +(\S+) +\d+(?:\.\d+)? +[\d.]+ \d+\s*\Z")
#: VMID Status Lock Name; the lock is mostly empty, and no name has a blank.
_PCT = re.compile(r"(\d+) +(\S+) +(?:\S+ +)?(\S+)\s*\Z")


def qm_list(text: str) -> dict[str, dict]:
    """Return the virtual machines of ``qm list``: ``{"100": {"kind", "name", "runs"}}``.

    One that is paused, or about to start, runs as well.

    :raises OutputError: a line that does not fit.
    """
    return {
        match[1]: {"kind": "vm", "name": match[2].strip(), "runs": match[3] != "stopped"}
        for match in matched("qm list", _QM, _rows(text))
    }


def pct_list(text: str) -> dict[str, dict]:
    """Return the containers of ``pct list``, as :func:`qm_list` does.

    :raises OutputError: a line that does not fit.
    """
    return {
        match[1]: {"kind": "ct", "name": match[3], "runs": match[2] != "stopped"}
        for match in matched("pct list", _PCT, _rows(text))
    }


def _rows(text: str) -> list[str]:
    return [line for line in split_lines(text) if line.strip() and line.split()[0] != "VMID"]


def starts_at_boot(text: str) -> bool:
    """Tell whether a guest is started with its node.

    :param text: its file; what follows the first ``[`` belongs to snapshots (PVE/AbstractConfig.pm).
    """
    current = re.split(r"^\[", text, maxsplit=1, flags=re.MULTILINE)[0]
    return re.search(r"^onboot:\s*1\s*$", current, re.MULTILINE) is not None
