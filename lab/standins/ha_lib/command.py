"""The command ha-manager."""

import sys
import time

from ha_lib.common import (
    DEAD_AFTER,
    NODE,
    DomainLock,
    Failure,
    home,
    keep_resources,
    manager,
    mounted,
    old,
    quorate,
    read,
    record,
    resources,
    waiting_commands,
    write,
)


def age_text(timestamp):
    return "active" if time.time() - timestamp <= DEAD_AFTER else "old timestamp - dead?"


def lrm_line(node, entry):
    if not entry.get("timestamp"):
        print(f"unable to read file '/etc/pve/nodes/{node}/lrm_status'", file=sys.stderr)
        return f"lrm {node} (unable to read lrm status)"
    text, mode, state = (
        age_text(entry["timestamp"]),
        entry.get("mode", "active"),
        entry.get("state", "unknown"),
    )
    if text == "active" and state in ("active", "maintenance"):
        watchdog = "watchdog active"
    else:
        watchdog = "watchdog released" if mode == "disarm" else "watchdog standby"
    if text == "active":
        text = f"{mode} mode" if mode != "active" else ("idle" if state == "wait_for_agent_lock" else state)
    elif mode in ("maintenance", "disarm"):
        text = f"{mode} mode"
    shown = time.ctime(entry["timestamp"])
    return f"lrm {node} ({text}, {shown})" if old() else f"lrm {node} ({text}, {watchdog}, {shown})"


def fencing_line(status):
    disarm = status.get("disarm")
    if disarm:
        watchdog = "released" if disarm["state"] == "disarmed" else "active"
        return f"fencing {disarm['state']}, resource mode: {disarm['mode']} (CRM watchdog {watchdog})"
    armed = "master_node" in status and age_text(status.get("timestamp", 0)) == "active"
    return "fencing armed (CRM watchdog active)" if armed else "fencing standby (CRM watchdog standby)"


def show_status():
    status = manager()
    print("quorum OK" if quorate() else f"quorum No quorum on node '{NODE}'!")
    if "master_node" in status and "timestamp" in status:
        text = age_text(status["timestamp"])
        if quorate() and text != "active" and not resources():
            text = "idle"
        disarm = status.get("disarm")
        extra = f" - {disarm['state']}, resource mode: {disarm['mode']}" if disarm else ""
        print(f"master {status['master_node']} ({text}, {time.ctime(status['timestamp'])}){extra}")
    if not old():
        print(fencing_line(status))
    for node in sorted(status.get("node_status", {})):
        print(lrm_line(node, read(f"nodes/{node}/lrm_status", {})))
    known = status.get("service_status", {})
    for name, state in sorted(resources().items()):
        row = known.get(name, {"node": home(name) or "---", "state": "queued"})
        shown = "ignore" if status.get("disarm", {}).get("mode") == "ignore" else row["state"]
        if (shown, state) == ("stopped", "disabled") or state == "ignored":
            shown = state
        print(f"service {name} ({row['node']}, {shown})")


def crm_command(words):
    allowed = {"arm-ha": 1, "disarm-ha": 2, "node-maintenance": 3}
    if not words or words[0] not in allowed or (old() and words[0] != "node-maintenance"):
        raise Failure(f"ERROR: unknown command 'ha-manager crm-command {' '.join(words[:1])}'")
    if len(words) != allowed[words[0]]:
        raise Failure("400 not enough arguments")
    if words[0] == "node-maintenance" and words[1] not in ("enable", "disable"):
        raise Failure(f"ERROR: unknown command 'ha-manager crm-command node-maintenance {words[1]}'")
    if words[0] == "disarm-ha" and words[1] not in ("freeze", "ignore"):
        why = f"value '{words[1]}' does not have a value in the enumeration 'freeze, ignore'"
        raise Failure(f"400 Parameter verification failed.\nresource-mode: {why}")
    if words[0] == "node-maintenance":
        words = [f"{words[1]}-node-maintenance", words[2]]
    with DomainLock():
        if not write("ha/crm_commands", waiting_commands() + " ".join(words) + "\n"):
            raise Failure("cfs-lock 'domain-ha' error: no quorum!", 13)


def change(command, words):
    with DomainLock("update resources config failed: "):
        services = resources()
        if command == "remove":
            services.pop(words[0], None)
        else:
            state = (
                words[words.index("--state") + 1] if "--state" in words else services.get(words[0], "started")
            )
            has_failed = manager().get("service_status", {}).get(words[0], {}).get("state") == "error"
            if command == "set" and has_failed and state != "disabled":
                raise Failure(f"service '{words[0]}' in error state, must be disabled and fixed first")
            services[words[0]] = state
        keep_resources(services)


def command_line(words):
    record("ha-manager " + " ".join(words))
    if not mounted():
        text = "".join(f"ipcc_send_rec[{n}] failed: Connection refused\n" for n in (1, 2, 3))
        raise Failure(text + "Unable to load access control list: Connection refused", 111)
    command, rest = (words[0], words[1:]) if words else ("help", [])
    if command == "status":
        show_status()
    elif command == "crm-command":
        crm_command(rest)
    elif command in ("add", "set", "remove"):
        change(command, rest)
    elif command == "help":
        verbs = ["crm-command node-maintenance disable <node>", "crm-command node-maintenance enable <node>"]
        verbs += [] if old() else ["crm-command arm-ha", "crm-command disarm-ha <resource-mode>"]
        print("\n".join(f"       ha-manager {verb}" for verb in verbs))
    else:
        raise Failure(f"ERROR: unknown command 'ha-manager {command}'")
