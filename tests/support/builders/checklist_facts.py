"""The facts of a healthy node for the exit checklist."""

ADDRESSES = {"pve1": "198.51.100.10", "pve2": "203.0.113.20"}
JOB = {"enabled": True, "target": "pve2", "state": "OK", "fail_count": 0, "last_sync": "2026-11-23_14:50:50"}


def exit_facts(node):
    peer = "pve2" if node == "pve1" else "pve1"
    known = {
        name: {"present": True, "ok": True, "fingerprints": [f"key of {name}"], "why": ""}
        for name in ADDRESSES
    }
    return {
        "node": node,
        "resolved": {name: [address] for name, address in ADDRESSES.items()},
        "certificates": {
            "problems": [],
            "faults": [],
            "host_key_problems": [],
            "host_key": {"fingerprint": f"key of {node}"},
            "known_hosts": known,
        },
        "jobs": {"100-0": dict(JOB)} if node == "pve1" else {},
        "ha": {
            "facts": {"configured": True, "lrm": "active", "crm": "active", "state": "armed"},
            "status": {"fencing": "armed"},
        },
        "migration": {"set": {}, "networks": {}, "problems": []},
        "services": "",
        "storages": {"local": True},
        "ssh": {
            peer: {"ok": True, "connection": {"from": ADDRESSES[node], "to": ADDRESSES[peer]}, "error": ""}
        },
        "problems": {},
    }
