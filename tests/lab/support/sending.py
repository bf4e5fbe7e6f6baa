"""A replication from pve1 to pve2 that is under way in a lab."""

from lab import seed
from lab.cluster import wait_for

DISK = f"{seed.VOLUMES}/vm-100-disk-0"
SCHEDULER = "lab-scheduler"


def start_send(lab):
    """Have the scheduler begin a send of ten minutes. The next attempt has no rate limit."""
    lab.exec("pve1", ["dd", "if=/dev/urandom", f"of={DISK}", "bs=1M", "count=60"], check=True)
    lab.exec("pve1", ["pvesr", "update", seed.JOB, "--rate", "0.1"], check=True)
    lab.exec("pve1", ["systemd-run", "--collect", f"--unit={SCHEDULER}", "pvesr", "run"], check=True)
    wait_for(lambda: is_busy(lab), 30, what="the receive to begin")
    lab.exec("pve1", ["pvesr", "update", seed.JOB, "--delete", "rate"], check=True)


def pause_reader(lab):
    """Have the send wait, as for a slow disk."""
    reader = lab.exec("pve1", ["pgrep", "-x", "cstream"], check=True).stdout.strip()
    lab.exec("pve1", ["kill", "-STOP", reader], check=True)


def is_busy(lab):
    return "%recv" in lab.exec("pve2", ["zfs", "list", "-H", "-t", "snapshot", "-o", "clones"]).stdout


def list_receivers(lab):
    return lab.exec("pve2", ["pgrep", "-f", "pvesm import"]).stdout.split()
