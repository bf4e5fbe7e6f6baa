"""Parsers for ``qm list``, ``pct list`` and the configuration of a guest.

Sources: qemu-server 9.2.6 ``PVE/CLI/qm.pm`` and ``QemuServer.pm`` (vmstatus); pve-container 6
``PVE/CLI/pct.pm`` and ``LXC.pm`` (vmstatus). Both commands print nothing on a node without guests.
"""

from __future__ import annotations

import re

from pve_corosync.texts import split_lines
from pve_corosync.tools.corosync import matched
from pve_corosync.tools.storage import drop_base

#: ``{folder below /etc/pve/nodes/NODE: the prefix of its guests' IDs in HA}``, as in ``vm:100``.
KINDS = {"qemu-server": "vm", "lxc": "ct"}
PROGRAMS = {"qemu-server": "qm", "lxc": "pct"}
#: the locks in a guest's config that count as mere leftovers once its node has failed. HA's recovery removes
#: the same locks (Manager.pm).
LEFTOVER_LOCKS = "backup mounted migrate clone rollback snapshot snapshot-delete suspending suspended".split()
#: matches a row of ``qm list``: VMID NAME STATUS MEM(MB) BOOTDISK(GB) PID. A guest without a name is shown as
#: "VM 100".
_QM = re.compile(r"\s*(\d+) (.+?) +(\S+) +\d+(?:\.\d+)? +[\d.]+ \d+\s*\Z")
#: matches a row of ``pct list``: VMID Status Lock Name. The lock is usually empty, and names contain no
#: spaces.
_PCT = re.compile(r"(\d+) +(\S+) +(?:\S+ +)?(\S+)\s*\Z")
_DRIVE = re.compile(r"^(rootfs|(?:ide|sata|scsi|virtio|efidisk|tpmstate|mp)\d+):\s*(\S+)", re.MULTILINE)
_VOLUME = re.compile(r"(?:^|,)(?:file=|volume=)?([A-Za-z][\w.-]*:[^,]+)")
_HOOK = r"lxc\.hook\.(?!version)[\w-]+"
_PROGRAM = r"/[\w./-]+(?!\S)"
_HOST_PATHS = [
    re.compile(pattern, re.MULTILINE)
    for pattern in (
        r"^(?:rootfs|(?:ide|sata|scsi|virtio|mp|dev)\d+):\s*(?:(?:.*,)?(?:file|volume|path)=|.*,)?(/[^,\n]*)",
        r"^lxc\.mount\.entry\s*[:=]\s*(?!.*[ ,]optional\b)(/(?!/)\S*)",
        r"^hookscript:\s*(\S+)",
        rf"^{_HOOK}\s*[:=]\s*({_PROGRAM})",
        # A hook command that does not start with a plain path, and the address of a network share, may
        # contain a password. So the next two patterns capture only the setting's key, and not its value.
        rf"^({_HOOK})\s*[:=][ \t]*(?!{_PROGRAM})\S",
        r"^(lxc\.mount\.entry)\s*[:=]\s*//",
    )
]


def parse_qm_list(text: str) -> dict[str, dict]:
    """Parse ``qm list`` into virtual machines: ``{"100": {"kind", "name", "runs"}}``.

    A VM that is paused or about to start counts as running.

    :raises OutputError: a line has an unexpected format.
    """
    return {
        match[1]: {"kind": "vm", "name": match[2].strip(), "runs": match[3] != "stopped"}
        for match in matched("qm list", _QM, _list_rows(text))
    }


def parse_pct_list(text: str) -> dict[str, dict]:
    """Parse ``pct list`` into containers, in the form of :func:`parse_qm_list`.

    :raises OutputError: a line has an unexpected format.
    """
    return {
        match[1]: {"kind": "ct", "name": match[3], "runs": match[2] != "stopped"}
        for match in matched("pct list", _PCT, _list_rows(text))
    }


def _list_rows(text: str) -> list[str]:
    return [line for line in split_lines(text) if line.strip() and line.split()[0] != "VMID"]


def starts_at_boot(text: str) -> bool:
    """Return whether a guest starts when its node boots.

    :param text: The guest's config file. Its sections from the first ``[`` on are snapshots, and are ignored
        (PVE/AbstractConfig.pm).
    """
    return re.search(r"^onboot:\s*1\s*$", _drop_snapshots(text), re.MULTILINE) is not None


def is_template(text: str) -> bool:
    return re.search(r"^template:\s*1\s*$", _drop_snapshots(text), re.MULTILINE) is not None


def find_lock(text: str) -> str:
    """Return the lock in a guest's config file, or ""."""
    lock = re.search(r"^lock:\s*(\S+)", _drop_snapshots(text), re.MULTILINE)
    return lock[1] if lock else ""


def has_leftover_lock(text: str) -> bool:
    """Return whether a guest's config has a lock, such as ``backup``, that a failed node can leave."""
    return find_lock(text) in LEFTOVER_LOCKS


def list_ids(text: str) -> list[str]:
    """Return the SMBIOS UUID and the MAC addresses in a guest's config file, which identify the guest."""
    current = _drop_snapshots(text)
    uuids = re.findall(r"^smbios1:.*?\buuid=([0-9a-fA-F-]{36})", current, re.MULTILINE)
    addresses = re.findall(r"^net\d+:.*?=((?:[0-9a-fA-F]{2}:){5}[0-9a-fA-F]{2})\b", current, re.MULTILINE)
    return [value.lower() for value in (*uuids, *addresses)]


def map_disks(text: str) -> dict[str, str]:
    """Return ``{drive: volume}`` of what a guest needs to start: no CD-ROM, unused disk or host path."""
    return {
        drive: drop_base(match[1])
        for drive, value in _DRIVE.findall(_drop_snapshots(text))
        if "media=cdrom" not in value and (match := _VOLUME.search(value))
    }


def list_bridges(text: str) -> list[str]:
    """Return the bridges of a guest's network devices."""
    return sorted(set(re.findall(r"^net\d+:.*?\bbridge=([^,\s]+)", _drop_snapshots(text), re.MULTILINE)))


def list_host_paths(text: str) -> list[str]:
    """Return the folders, devices and hook scripts that a guest needs on its node, besides storages.

    For a network share, and for an LXC hook that does not start with a plain path, the list has the setting's
    key, because the value may contain a password.
    """
    current = _drop_snapshots(text)
    return [path for pattern in _HOST_PATHS for path in pattern.findall(current)]


def _drop_snapshots(text: str) -> str:
    return re.split(r"^\[", text, maxsplit=1, flags=re.MULTILINE)[0]
