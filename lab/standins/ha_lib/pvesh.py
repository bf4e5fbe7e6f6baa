"""`pvesh get PATH --output-format json` for this node's migrations (PVE/API2/Qemu.pm and Tasks.pm)."""

import json
import re
import sys

from ha_lib.common import NODE, found_in, quorate
from ha_lib.migration import list_local_devices, list_local_isos, list_tasks, read_config


def get_preconditions(vmid):
    if not quorate():
        sys.exit("cluster not ready - no quorum?")
    config = read_config(vmid)
    if not config:
        sys.exit(f"Configuration file 'nodes/{NODE}/qemu-server/{vmid}.conf' does not exist")
    others = [path.name for path in found_in("nodes/*") if path.name != NODE]
    return {
        "running": 1,
        "allowed_nodes": others,
        "not_allowed_nodes": {node: {} for node in others},
        "local_disks": [{"volid": iso, "cdrom": 1, "is_unused": 0} for iso in list_local_isos(config)],
        "local_resources": list_local_devices(config),
    }


def get(path, options):
    if match := re.fullmatch(rf"/nodes/{NODE}/qemu/(\d+)/migrate", path):
        return get_preconditions(match[1])
    tasks = {task["upid"]: task for task in reversed(list_tasks())}
    limit = int(options.get("--limit", 50))
    if path == f"/nodes/{NODE}/tasks":
        rows = [task for task in tasks.values() if options.get("--vmid") in (None, task["id"])]
        return [{key: row[key] for key in row.keys() - {"log"}} for row in rows[:limit]]
    match = re.fullmatch(rf"/nodes/{NODE}/tasks/(.+)/log", path)
    if not match or match[1] not in tasks:
        sys.exit(f"No 'get' handler defined for '{path}'")
    return [{"n": number, "t": line} for number, line in enumerate(tasks[match[1]]["log"][:limit], 1)]


def main(words):
    options = dict(zip(words[2::2], words[3::2]))
    if words[:1] != ["get"] or options.get("--output-format") != "json":
        sys.exit(f"the lab's pvesh only knows: get PATH --output-format json, not {' '.join(words)}")
    print(json.dumps(get(words[1], options)))
