"""`pvesh get PATH --output-format json` for this node's migrations (PVE/API2/Qemu.pm and Tasks.pm).

`pvesh delete` stops a task, and `pvesh create` runs `startall`.
"""

import json
import re
import sys

from ha_lib.common import NODE, found_in, quorate
from ha_lib.guests import find_lock, get_pid_file, list_local_devices, list_local_disks, read_config
from ha_lib.migration import list_tasks

#: by the name in the API's paths: the kind of guest, and the folder of its configuration.
KINDS = {"qemu": ("vm", "qemu-server"), "lxc": ("ct", "lxc")}


def fail(text, status=255):
    print(text, file=sys.stderr)
    sys.exit(status)


def get_preconditions(kind, folder, vmid):
    if not quorate():
        fail("cluster not ready - no quorum?")
    config = read_config(vmid, NODE)
    if not config:
        fail(f"Configuration file 'nodes/{NODE}/{folder}/{vmid}.conf' does not exist", 2)
    if lock := find_lock(config):
        fail(f"{kind.upper()} is locked ({lock})")
    others = [path.name for path in found_in("nodes/*") if path.name != NODE]
    running = int(get_pid_file(f"{kind}:{vmid}").exists())
    if kind == "ct":  # nothing about its mounts
        return {"running": running, "allowed-nodes": others, "not-allowed-nodes": {}}
    return {
        "running": running,
        "allowed_nodes": others,
        "not_allowed_nodes": {node: {} for node in others},
        "local_disks": list_local_disks(config),
        "local_resources": list_local_devices(config),
    }


def get(path, options):
    if match := re.fullmatch(rf"/nodes/{NODE}/(qemu|lxc)/(\d+)/migrate", path):
        return get_preconditions(*KINDS[match[1]], match[2])
    tasks = {task["upid"]: task for task in reversed(list_tasks())}
    limit = int(options.get("--limit", 50))
    if path == f"/nodes/{NODE}/tasks":
        rows = [task for task in tasks.values() if options.get("--vmid") in (None, task["id"])]
        return [{key: row[key] for key in row.keys() - {"log"}} for row in rows[:limit]]
    match = re.fullmatch(rf"/nodes/{NODE}/tasks/(.+)/log", path)
    if not match or match[1] not in tasks:
        sys.exit(f"No 'get' handler defined for '{path}'")
    return [{"n": number, "t": line} for number, line in enumerate(tasks[match[1]]["log"][:limit], 1)]


def change(verb, path):
    from storage_lib import guests, tasks  # `get` is called far more often

    if verb == "create" and path in (f"/nodes/{NODE}/startall", "/nodes/localhost/startall"):
        tasks.run_task("startall", "", guests.start_all)
    elif verb == "delete" and path.startswith(f"/nodes/{NODE}/tasks/"):
        tasks.stop_task(path.rpartition("/")[2])
    else:
        sys.exit(f"No '{verb}' handler defined for '{path}'")


def main(words):
    if words[:1] in (["create"], ["delete"]):
        change(*words[:2])
        return
    options = dict(zip(words[2::2], words[3::2]))
    if words[:1] != ["get"] or options.get("--output-format") != "json":
        sys.exit(f"the lab's pvesh only knows: get PATH --output-format json, not {' '.join(words)}")
    print(json.dumps(get(words[1], options)))
