"""Keeping a disk that a live migration has left half written from outliving its intact copy.

Such a migration writes straight into the replica on its target. If the VM is now on the target, replication
must pause. If it is still on the source, the next replication repairs the replica, and should come soon.
"""

from __future__ import annotations

import contextlib
import glob
import logging
import os
from collections.abc import Iterable

from pve_corosync.node import files, replication_state, subprocesses, tasks
from pve_corosync.node.cluster_file import read_etc_pve
from pve_corosync.node.processes import Process
from pve_corosync.tools import pve
from pve_corosync.tools.corosync import OutputError
from pve_corosync.tools.section_config import parse_sections
from pve_corosync.tools.transfers import Transfer

log = logging.getLogger(__name__)

#: has a file ``VMID-PID`` for each QEMU with half-written disks, with the jobs that were disabled for it.
PAUSED_JOBS = f"{files.STATE_DIR}/paused-jobs"


def pause_jobs(qemu: Process, guest: str) -> None:
    """Disable the replication jobs of a VM with half-written disks, until :func:`resume_jobs`.

    The old node has the intact disks, and usually boots again by itself. A job would overwrite them there,
    and then delete the snapshot for the rollback here (``replicate`` in PVE/Replication.pm).
    """
    note = files.path(f"{PAUSED_JOBS}/{guest}-{qemu.pid}")
    for job, is_enabled in _list_jobs(guest).items():
        if is_enabled and qemu.is_running():
            files.write_json(note, [*(files.read_json(note) or ()), job])
            log.warning("disabling the replication job %s, whose VM has a half-written disk", job)
            subprocesses.output(["pvesr", "disable", job])


def resume_jobs(qemu: Process, guest: str) -> None:
    if paused := files.read_json(note := files.path(f"{PAUSED_JOBS}/{guest}-{qemu.pid}")):
        for job in _list_jobs(guest):
            if job in paused:
                subprocesses.output(["pvesr", "enable", job])
        files.remove(note)


def list_abandoned_jobs(running: Iterable[Transfer]) -> dict[str, list[str]]:
    """Return ``{VMID: jobs}`` that are still paused, although their QEMU was ended by hand or by a reboot.

    Nothing enables them by itself, because the VM may now run on the half-written disk. A note is deleted
    once its jobs are seen enabled or gone. Without a note, ``/etc/pve`` is not read.
    """
    waiting = {f"{row['guest']}-{row['pid']}" for row in running}
    abandoned = {}
    for note in glob.glob(f"{glob.escape(files.path(PAUSED_JOBS))}/*"):
        if (name := os.path.basename(note)) in waiting:
            continue
        jobs = sorted({*(files.read_json(note) or ())})
        with contextlib.suppress(files.Failed, OSError):
            config = parse_sections(read_etc_pve("replication.cfg") or "")
            jobs = [job for job in jobs if config.get(f"local:{job}", {}).get("disable", "0") != "0"]
            if not jobs:
                files.remove(note)
        if jobs:
            abandoned[name.partition("-")[0]] = jobs
    return abandoned


def list_spoiled_guests() -> list[str]:
    """Return the VMs whose last replication to some node was the start of a migration that has failed.

    Proxmox VE leaves that replica as the migration has written it (``phase2_cleanup`` in PVE/QemuMigrate.pm).
    """
    tries = replication_state.read_last_tries() or {}
    spoiled = set()
    for task in tasks.list_ended() if tries else ():
        is_last = any(task.started <= at <= (task.ended or 0) for at in tries.get(task.id, {}).values())
        if task.type == "qmigrate" and task.has_failed and is_last:
            spoiled.add(task.id)
    return sorted(spoiled)


def renew_spoiled_replicas() -> None:
    """Have Proxmox VE replicate the VMs of :func:`list_spoiled_guests` within a minute."""
    for guest in list_spoiled_guests():
        for job, is_enabled in _list_jobs(guest).items():
            if is_enabled:
                subprocesses.output(["pvesr", "schedule-now", job])


def _list_jobs(guest: str) -> dict[str, bool]:
    """Return ``{job: whether it is enabled}`` of a guest."""
    try:
        jobs = pve.pvesr_list(subprocesses.output(["pvesr", "list"]))
    except OutputError as exc:
        raise files.Failed(str(exc)) from None
    return {job: row["enabled"] for job, row in jobs.items() if job.startswith(f"{guest}-")}
