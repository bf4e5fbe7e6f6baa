"""A guest's configuration, and what in it prevents a migration (PVE/QemuMigrate.pm, PVE/LXC/Migrate.pm)."""

import re
from pathlib import Path

from ha_lib.common import PVE, found_in

_VOLUME = re.compile(r"(?m)^((?:ide|sata|scsi|virtio|mp)\d+|rootfs): ([^,\n]+)(.*)")


def get_pid_file(service):
    """Return the file that exists while a guest runs."""
    kind, _, vmid = service.partition(":")
    return Path("/run/qemu-server" if kind == "vm" else "/run/lxc", f"{vmid}.pid")


def read_config(vmid, node="*"):
    return "".join(path.read_text() for path in found_in(f"nodes/{node}/*/{vmid}.conf"))


def split_snapshots(config):
    """Return the current configuration, and ``{snapshot: its configuration}``."""
    current, *rest = re.split(r"(?m)^\[(.+)\]$", config)
    return current, dict(zip(rest[::2], rest[1::2]))


def find_lock(config):
    match = re.search(r"(?m)^lock: (\S+)", split_snapshots(config)[0])
    return match[1] if match else ""


def list_local_devices(config):
    return re.findall(r"(?m)^((?:hostpci|usb)\d+):", split_snapshots(config)[0])


def can_start(service):
    """Return whether this node has the devices of a container (PVE/LXC.pm); no migration looks at them."""
    config = split_snapshots(read_config(service.partition(":")[2]))[0]
    return all(Path(path).exists() for path in re.findall(r"(?m)^dev\d+: (?:path=)?([^,\n]+)", config))


def has_disks(service):
    """Return whether this node has the local volumes of a guest."""
    volumes = [disk["volid"] for disk in list_local_disks(read_config(service.partition(":")[2]))]
    return all(Path("/var/lib/lab-volumes", volume.replace(":", "/")).exists() for volume in volumes)


def list_local_disks(config):
    """Return the volumes as the API does. Storages are local if their name begins with ``local``."""
    current, snapshots = split_snapshots(config)
    disks = {}
    for snapshot, text in {"": current, **snapshots}.items():
        for key, volid, options in _VOLUME.findall(text):
            if not volid.startswith(("local", "/")) or "shared=1" in options:
                continue
            row = {"volid": volid, "drivename": key, "is_attached": int(not snapshot), "shared": 0}
            row |= {"cdrom": int("media=cdrom" in options), "replicate": int("replicate=0" not in options)}
            row |= {"is_cloudinit": int(volid.endswith("cloudinit")), "is_unused": 0, "is_vmstate": 0}
            disk = disks.setdefault(volid, row)
            if snapshot:
                disk.setdefault("referenced_in_snapshot", {})[snapshot] = 1
    return list(disks.values())


def is_replicated(vmid, target):
    try:
        text = (PVE / "replication.cfg").read_text()
    except OSError:
        return False
    return bool(re.search(rf"(?m)^local: {vmid}-\d+\n(?:\s+(?!target).*\n)*\s+target {target}$", text))


def list_errors(service, target):
    """Return the log lines of a migration that cannot succeed."""
    kind, _, vmid = service.partition(":")
    config = read_config(vmid)
    lines = []
    if lock := find_lock(config):
        why = f"{kind.upper()} is locked ({lock})"
    elif kind == "ct":
        mounts = [disk["drivename"] for disk in list_local_disks(config) if disk["volid"].startswith("/")]
        why = f"cannot migrate local bind mount point '{mounts[0]}'" if mounts else ""
    elif devices := list_local_devices(config):
        why = f"can't migrate VM which uses local devices: {', '.join(devices)}"
    else:
        lines = _list_disk_errors(config, is_replicated(vmid, target))
        why = "Problem found while scanning volumes - can't migrate VM - check log" if lines else ""
    if lines:
        lines += [f"ERROR: {why}", "aborting phase 1 - cleanup resources"]
    return [*lines, f"ERROR: migration aborted (duration 00:00:00): {why}"] if why else []


def _list_disk_errors(config, replicated):
    lines = []
    for disk in list_local_disks(config):
        if disk["volid"].startswith("/"):
            why = "local file/device"
        elif disk["cdrom"] and not disk["is_cloudinit"]:
            why = "local cdrom image"
        elif re.search(r":base-\d+-[^/]+/", disk["volid"]):
            why = "it's a clone"
        elif "referenced_in_snapshot" in disk and not (replicated and disk["replicate"]):
            why = "online storage migration not possible if non-replicated snapshot exists"
        else:
            continue
        lines.append(f"can't migrate local disk '{disk['volid']}': {why}")
    return lines
