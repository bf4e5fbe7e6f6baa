"""A migration is a task on its source node (PVE/QemuMigrate.pm); HA stops a container before it begins."""

import json
import os
import re
import subprocess
import time
from pathlib import Path

from ha_lib.common import NODE, PVE, found_in, paced, write
from ha_lib.guests import get_pid_file, list_errors

#: the tasks that have ended, a line of JSON each.
TASKS = Path("/var/log/pve/tasks/lab.jsonl")
#: the shortest one that was seen on the real programs.
SECONDS = 8
#: Perl gives a process its title and its name at once.
WORKER = "$0 = shift; select undef, undef, undef, shift"


def list_tasks():
    return [json.loads(line) for line in TASKS.read_text().splitlines()] if TASKS.exists() else []


def turn_replication(vmid, source, target):
    """Have the jobs of a guest that moved to its replica go to where it was (PVE/ReplicationConfig.pm)."""
    try:
        text = (PVE / "replication.cfg").read_text()
    except OSError:
        return
    job = rf"(?m)^(local: {vmid}-\d+\n(?:\s+(?!target).*\n)*\s+target ){target}$"
    write("replication.cfg", re.sub(job, rf"\g<1>{source}", text))


class Migration:
    """One attempt to move a guest off this node."""

    def __init__(self, service, target):
        kind, _, self.vmid = service.partition(":")
        self.type = "qmigrate" if kind == "vm" else "vzmigrate"
        self.target = target
        self.started = int(time.time())
        self.upid = (
            f"UPID:{NODE}:{os.getpid():08X}:00000000:{self.started:08X}:{self.type}:{self.vmid}:root@pam:"
        )
        self.errors = list_errors(service, target)
        if kind == "ct":
            get_pid_file(service).unlink(missing_ok=True)
        seconds = 0 if self.errors else paced(SECONDS)
        self.worker = subprocess.Popen(["perl", "-e", WORKER, f"task {self.upid}", str(seconds)])

    def has_ended(self):
        return self.worker.poll() is not None

    def finish(self):
        """Hand the guest over, log the task, and return the exit code for the manager."""
        if not self.errors:
            for path in found_in(f"nodes/{NODE}/*/{self.vmid}.conf"):
                folder = PVE / "nodes" / self.target / path.parts[5]
                folder.mkdir(exist_ok=True)
                path.rename(folder / path.name)
            turn_replication(self.vmid, NODE, self.target)
        lines = [f"starting migration of VM {self.vmid} to node '{self.target}'", *self.errors]
        log = [f"{time.strftime('%F %T')} {line}" for line in lines]
        log.append("TASK ERROR: migration aborted" if self.errors else "TASK OK")
        task = {"upid": self.upid, "type": self.type, "id": self.vmid, "starttime": self.started, "log": log}
        task["status"] = "migration aborted" if self.errors else "OK"
        TASKS.parent.mkdir(parents=True, exist_ok=True)
        with TASKS.open("a") as file:
            print(json.dumps(task), file=file)
        return int(bool(self.errors))
