"""pve-ha-crm: the master takes queued commands, and decides where each service runs."""

import os
import time
import uuid
from contextlib import suppress

from ha_lib.common import (
    MASTER_LOCK,
    MOVES,
    NODE,
    PVE,
    Failure,
    Status,
    Stop,
    Watchdog,
    found_in,
    home,
    manager,
    paced,
    quorate,
    read,
    record,
    resources,
    waiting_commands,
)

#: seconds after a node's death (NodeStatus.pm; pmxcfs).
FENCE_DELAY = 60
LOCK_EXPIRES = 120
#: since when this master has missed each node.
absent_since = {}


def take_mastership():
    try:
        MASTER_LOCK.mkdir()
        return True
    except FileExistsError:
        mine = manager().get("master_node") == NODE
        try:
            os.utime(MASTER_LOCK, None if mine else (0, 0))
            return mine
        except OSError:
            return False  # quorum has gone, or its holder is alive or let go in between
    except OSError:
        return False


def carry_out_commands(status):
    """Take over what `ha-manager crm-command` left for the master."""
    taken = PVE / "ha/crm_commands.taken"
    try:
        # A command that comes in between is left for the next round.
        (PVE / "ha/crm_commands").rename(taken)
        commands = taken.read_text().splitlines()
    except OSError:
        return
    for command in commands:
        record(f"crm takes {command}")
        words = command.split()
        if words[0] == "disarm-ha":
            status["disarm"] = {"mode": words[1], "state": "disarming"}
        elif words[0] == "arm-ha":
            status.pop("disarm", None)
        elif words[0] == "enable-node-maintenance" and status.get("disarm"):
            record("ignoring maintenance command - HA stack is disarmed")
        elif words[0] == "enable-node-maintenance" and status["node_status"].get(words[1]) == "online":
            status.setdefault("node_request", {})[words[1]] = {"maintenance": 1}
        elif words[0] == "disable-node-maintenance":
            status.setdefault("node_request", {})[words[1]] = {}
    with suppress(OSError):
        taken.unlink()


def ask_for_migration(name, row, target):
    row.pop("running", None)
    row.update(state=MOVES[name.partition(":")[0]], target=target, uid=uuid.uuid4().hex)


def take_result(name, row):
    """End a migration that the LRM has reported; after a failure the guest runs where it was."""
    result = read(f"nodes/{row['node']}/lrm_status", {}).get("results", {}).get(row["uid"])
    if result is None:
        return
    target = row.pop("target")
    row["state"] = "started"
    if result["exit_code"]:
        record(f"crm failed to move {name} from {row['node']} to {target}")
    else:
        record(f"crm moved {name} from {row['node']} to {target}")
        row["node"] = target


def follow_request(name, row, request):
    """Take a service towards its requested state. Only the LRM of its node can end a stop."""
    result = read(f"nodes/{row['node']}/lrm_status", {}).get("results", {}).get(row.get("uid"))
    if row["state"] == "request_stop" and result:
        row["state"] = "error" if result["exit_code"] else "stopped"
        record(f"crm has {name} in the state {row['state']}")
    elif (row["state"], request) == ("error", "disabled"):
        row["state"] = "stopped"
    elif row["state"] == "started" and request in ("stopped", "disabled"):
        row.pop("running", None)
        row.update(state="request_stop", uid=uuid.uuid4().hex)
    if row["state"] == "stopped":
        row["node"] = home(name) or row["node"]  # in no other state does it notice a moved file
        if request in ("started", "enabled"):
            row["state"] = "started"


def take_start(name, row):
    """Note whether the LRM has started a guest. HA tries once more; relocating it is left out here."""
    runs = read(f"nodes/{row['node']}/lrm_status", {}).get("running", {}).get(name)
    if runs:
        row["running"] = 1
    elif runs is False and row.pop("start_failed", None):
        record(f"crm gives up {name} on {row['node']}")
        row["state"] = "error"
    elif runs is False:
        row["start_failed"] = 1


def next_state(name, row, status, modes):
    """Take one service as far as it gets in one round (Manager.pm manage)."""
    states = status["node_status"]
    online = sorted(node for node, state in states.items() if state == "online")
    if row["state"] in MOVES.values():
        take_result(name, row)
    if row["state"] in (*MOVES.values(), "error") or status.get("disarm"):
        return
    mode = modes.get(row["node"], "active")
    if mode == "restart":
        row["state"] = "freeze"
    elif row["state"] == "freeze" and mode == "active":
        row["state"] = "started"
    if row["state"] != "started":
        return
    if states.get(row["node"]) == "maintenance":
        row["maintenance_node"] = row["node"]
        places = [other.get("target") or other["node"] for other in status["service_status"].values()]
        if online:
            ask_for_migration(name, row, min(online, key=places.count))
    elif row.get("maintenance_node") in online:
        origin = row.pop("maintenance_node")
        if origin != row["node"]:
            ask_for_migration(name, row, origin)


def fence(name, row, request, states):
    """Fence the service of a dead node, and recover it once that node's lock has expired.

    :raises Failure: the guest's file has been moved (next_state_recovery, steal_service).
    """
    node = row["node"]
    if row["state"] in ("freeze", "error") or (row["state"], request) == ("stopped", "disabled"):
        return
    seconds = time.monotonic() - absent_since[node] if node in absent_since else 0
    if seconds >= FENCE_DELAY:
        row.clear()
        row.update(state="fence", node=node)
    online = sorted(other for other, state in states.items() if state == "online")
    if row["state"] != "fence" or not online or 0 < seconds < LOCK_EXPIRES:
        return
    kind, _, vmid = name.partition(":")
    file = f"{'lxc' if kind == 'ct' else 'qemu-server'}/{vmid}.conf"
    try:
        (PVE / "nodes" / node / file).rename(PVE / "nodes" / online[0] / file)
    except OSError as error:
        raise Failure(f"Configuration file 'nodes/{node}/{file}' does not exist") from error
    record(f"crm recovers {name} from {node} to {online[0]}")
    row.update(node=online[0], state="started" if request in ("started", "enabled") else "stopped")


def manage(status):
    """Do what a master does in one round, by Manager.pm and NodeStatus.pm."""
    known = status.setdefault("service_status", {})
    config = {name: state for name, state in resources().items() if state != "ignored"}
    modes = {path.name: read(f"nodes/{path.name}/lrm_status", {}).get("mode") for path in found_in("nodes/*")}
    alive = read(".members", {}).get("nodelist", {})
    status["node_status"] = states = {
        node: "maintenance"
        if mode == "maintenance"
        else "online"
        if alive.get(node, {}).get("online")
        else "unknown"
        for node, mode in modes.items()
    }
    for node, state in states.items():
        if state == "unknown":
            absent_since.setdefault(node, time.monotonic())
        else:
            absent_since.pop(node, None)
    carry_out_commands(status)
    disarm = status.get("disarm")
    if not disarm:
        for name in known.keys() - config.keys():
            del known[name]
        for name, state in config.items():
            wanted = "started" if state in ("started", "enabled") else "stopped"
            follow_request(name, known.setdefault(name, {"state": wanted, "node": home(name)}), state)
            fence(name, known[name], state, states)
    moving = [name for name, row in known.items() if row["state"] in MOVES.values()]
    if disarm and not moving:
        if disarm["mode"] == "freeze":
            for row in known.values():
                if row["state"] != "error":
                    row["state"] = "freeze"
        if all(modes[node] == "disarm" for node, state in states.items() if state == "online"):
            disarm["state"] = "disarmed"
        return
    for name, row in known.items():
        if not disarm or name in moving:
            next_state(name, row, status, modes)
        if row["state"] == "started":
            take_start(name, row)


def crm_round(watchdog, kept):
    status = manager()
    status.pop("timestamp", None)
    status["master_node"] = NODE
    was_disarmed = status.get("disarm", {}).get("state") == "disarmed"
    try:
        manage(status)
    except Failure as error:  # it keeps its lock and its watchdog, and writes no status
        print(f"got unexpected error - {error}", flush=True)
        return
    is_disarmed = status.get("disarm", {}).get("state") == "disarmed"
    if status["service_status"] and not (was_disarmed or is_disarmed):  # it opens one round after arm-ha
        watchdog.hold()
    else:
        watchdog.release()
    kept.write(status)


def crm():
    """The cluster resource manager: who has the lock is master, holds a watchdog and takes commands."""
    stop, watchdog, kept = Stop(), Watchdog("crm"), Status("ha/manager_status")
    record("pve-ha-crm start")
    while not stop.asked:
        wanted = resources() or waiting_commands() or manager().get("master_node") == NODE
        if quorate() and wanted and take_mastership():
            crm_round(watchdog, kept)
        else:
            watchdog.release()  # not master any more: as when it loses the lock
            absent_since.clear()
        watchdog.feed(quorate())
        time.sleep(paced(10))
    watchdog.release()
    if quorate() and manager().get("master_node") == NODE:
        with suppress(OSError):
            MASTER_LOCK.rmdir()
    record("pve-ha-crm stop")
