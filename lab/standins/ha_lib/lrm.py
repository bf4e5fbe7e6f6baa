"""pve-ha-lrm: it holds a watchdog while it has services, and carries out their migrations."""

import time

from ha_lib.common import (
    IDLE_ROUNDS,
    MOVES,
    NODE,
    Status,
    Stop,
    Watchdog,
    active_services,
    has_option,
    home,
    manager,
    manager_alive,
    paced,
    quorate,
    record,
    resources,
)
from ha_lib.guests import can_start, find_lock, get_pid_file, has_disks, read_config
from ha_lib.migration import Migration

#: the exit code for a service whose file is on another node (Tools.pm).
WRONG_NODE = 3
#: seconds that a start waits for a missing disk. The real one waits for 300 (ZFSPoolPlugin.pm).
DISK_WAIT = 15


def start_guest(name):
    """Return whether a guest runs, after starting it if it can."""
    pid = get_pid_file(name)
    if not pid.exists() and home(name) in (NODE, None) and can_start(name):
        pid.parent.mkdir(exist_ok=True)
        pid.touch()
    return pid.exists()


def stop_guest(name):
    """Stop a guest, and return the exit code."""
    if home(name) not in (NODE, None):
        return WRONG_NODE
    if get_pid_file(name).exists() and find_lock(read_config(name.partition(":")[2])):
        return 1
    get_pid_file(name).unlink(missing_ok=True)
    return 0


class Lrm:
    """The local resource manager, by LRM.pm: one state out of four, and the mode that it is asked for."""

    def __init__(self):
        self.stop, self.watchdog, self.idle = Stop(), Watchdog("lrm"), 0
        self.state = "wait_for_agent_lock"
        self.migrations = {}  # by the uid of the manager's request
        self.results = {}
        self.running = {}
        self.waiting = {}  # until when the start of a service waits for its disks

    def migrate(self, status):
        """Start the migrations that the manager asks for, and report those that have ended."""
        rows = status.get("service_status", {}).items()
        moving = [(name, row) for name, row in rows if row["state"] in MOVES.values()]
        asked = {row["uid"]: (name, row) for name, row in moving if row["node"] == NODE}
        current = {row.get("uid") for _, row in rows if row["state"] in ("request_stop", *MOVES.values())}
        self.results = {uid: result for uid, result in self.results.items() if uid in current}
        for uid in asked.keys() - self.results.keys() - self.migrations.keys():
            name, row = asked[uid]
            self.migrations[uid] = Migration(name, row["target"])
        if self.migrations:
            time.sleep(0.2)  # one that fails at once is reported in this round
        for uid, migration in list(self.migrations.items()):
            if migration.has_ended():
                self.results[uid] = {"exit_code": self.migrations.pop(uid).finish()}

    def run_guests(self, status):
        """Start and stop what is to run here or not; a guest that has left does not run here any more."""
        self.running = {}
        for name, row in status.get("service_status", {}).items():
            if time.monotonic() < self.waiting.get(name, 0):
                continue  # one worker for each service
            has_waited = self.waiting.pop(name, None)
            if row["node"] != NODE or row["state"] == "stopped":
                get_pid_file(name).unlink(missing_ok=True)
            elif row["state"] == "request_stop" and row["uid"] not in self.results:
                self.results[row["uid"]] = {"exit_code": stop_guest(name)}
            elif row["state"] != "started":
                continue
            elif not has_option("needs-disks") or has_disks(name):
                self.running[name] = start_guest(name)
            elif has_waited:
                self.running[name] = False
            else:
                self.waiting[name] = time.monotonic() + DISK_WAIT

    def mode(self, status):
        if status.get("node_request", {}).get(NODE, {}).get("maintenance"):
            return "maintenance"  # before all others
        if self.stop.asked:
            return "restart"
        return "disarm" if status.get("disarm") else "active"

    def go_idle(self):
        self.watchdog.release()
        self.state, self.idle = "wait_for_agent_lock", 0

    def protect(self):
        """Renew the lock and the watchdog, which takes quorum."""
        if quorate():
            self.watchdog.hold()
        self.state = "active" if quorate() else "lost_agent_lock"

    def step(self, status):
        """Take one step, and return the mode."""
        mode, busy = self.mode(status), active_services(status, NODE)
        if self.state == "wait_for_agent_lock":
            if mode != "disarm" and busy and quorate() and not self.stop.asked:
                self.protect()
        elif self.state == "lost_agent_lock" or (self.watchdog.held and not quorate()):
            self.protect()
        elif self.state == "active" and mode == "maintenance":
            self.state = "maintenance"
        elif self.state == "active" and mode == "disarm":
            self.go_idle()
        elif self.state == "active":
            # it stays active for 60 idle rounds, over a minute (seen with 4.0.7, 5.2.0)
            here = [row for row in status.get("service_status", {}).values() if row["node"] == NODE]
            self.idle = 0 if here else self.idle + 1
            if self.idle > IDLE_ROUNDS:
                self.go_idle()
        elif mode == "disarm" and not busy:
            self.go_idle()
        elif mode != "maintenance" and not busy:
            self.protect()
        if self.state == "maintenance" and not busy:
            self.watchdog.release()  # and it keeps the state
        return mode


def lrm():
    own, kept = Lrm(), Status(f"nodes/{NODE}/lrm_status")
    record("pve-ha-lrm start")
    while True:
        status = manager()
        mode = own.step(status)
        own.watchdog.feed(quorate())
        if quorate():
            own.migrate(status)
            own.run_guests(status)
        kept.write({"mode": mode, "state": own.state, "results": own.results, "running": own.running})
        # with services it waits for the CRM to freeze them, which needs quorum and a living master
        frozen = quorate() and (manager_alive() or not resources()) and not active_services(status, NODE)
        if own.stop.asked and (not own.watchdog.held or frozen):
            own.watchdog.release()
            record("pve-ha-lrm stop")
            return
        time.sleep(paced(10 if own.state == "active" else 5))
