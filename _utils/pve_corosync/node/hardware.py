"""The IDs by which a hypervisor's guest configuration identifies this machine: UUID and MAC addresses."""

from __future__ import annotations

import glob

from pve_corosync.node import files

#: the files with this machine's UUID and MAC addresses. The UUID alone is not enough: only root may read it,
#: and a container shows the UUID of its host.
ID_FILES = ("/sys/class/dmi/id/product_uuid", "/sys/class/net/*/address")


def list_machine_ids() -> list[str]:
    """Return the SMBIOS UUID and the MAC addresses that this process can read, in lower case."""
    paths = [path for pattern in ID_FILES for path in sorted(glob.glob(files.path(pattern)))]
    ids = [files.try_read_text(path).strip().lower() for path in paths]
    return [value for value in ids if value.strip("0:-")]
