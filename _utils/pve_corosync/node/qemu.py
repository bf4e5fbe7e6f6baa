"""The QEMU processes of this node's VMs, and their monitors (QEMU's docs/interop/qmp-spec.rst)."""

from __future__ import annotations

import json
import re
import socket
from typing import Any

from pve_corosync.node import files
from pve_corosync.node.processes import Process, ProcessTable

#: seconds for each answer of QEMU. It talks to one client at a time, so pvestatd may be first.
QMP_TIMEOUT = 2.0
_PID_FILE = re.compile(r"/run/qemu-server/([0-9]+)\.pid$", re.MULTILINE)


def find_vms(table: ProcessTable) -> dict[Process, str]:
    """Return ``{QEMU: VMID}``. Nothing here can block: it reads neither a command line nor ``/etc/pve``."""
    # QEMU keeps its pid file open. So a stale pid file, whose pid is in use again, misleads nobody.
    return {
        process: match[1]
        for process in table.list_trusted("kvm", "qemu-system-")
        if (match := _PID_FILE.search("\n".join(process.list_open_files())))
    }


def query(guest: str, command: str) -> Any:
    """Return the answer of a VM's QEMU to a command without arguments.

    :raises files.Failed: QEMU refuses the command, or does not answer in time.
    """
    requests = [{"execute": "qmp_capabilities"}, {"execute": command, "id": "ours"}]
    try:
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.settimeout(QMP_TIMEOUT)
            monitor.connect(files.path(f"/run/qemu-server/{guest}.qmp"))
            monitor.sendall("".join(f"{json.dumps(request)}\n" for request in requests).encode())
            with monitor.makefile("rb") as lines:
                return next(row for row in map(json.loads, lines) if row.get("id") == "ours")["return"]
    except (OSError, ValueError, KeyError, StopIteration) as exc:
        raise files.Failed(f"the QEMU of VM {guest} has not answered {command}: {exc!r}") from None
