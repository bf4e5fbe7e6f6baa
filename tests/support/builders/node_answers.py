"""Answers of nodes, and the means to put a wrong value at each place in them."""

import copy

from pve_corosync.cluster import response_schemas

from tests.support.simulator import simulation

TWO = ("pve1", "pve2")
GONE = object()
#: what a run that was killed has to undo, as the node noted it.
ENTRY = {"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA"}
VALUES = (
    *(None, [], {}, "", "x", -1, 0, 1, 2**70, 1e308, float("nan"), True, False, 3.5, b"x"),
    *(["x"], {"x": 1}, {"x": {"y": [1]}}, [None], "\x1b[31m\x00", "10.66.0.1", GONE),
)
#: a plain value for each simple check of ``response_schemas``; the first that passes is its example.
EXAMPLES = ("pve1", 1, True, "100", "600", "space", "qemu-server", "send", "orphaned", [1, 1], {}, None)


def list_declared_facts():
    """Return ``{key: form}`` of a node's facts."""
    return {key.rstrip("!"): form for keys, form in response_schemas.FACTS.items() for key in keys.split()}


def build_example(form):
    """Return a value that has a form of ``response_schemas``, with all its keys; None where none is known."""
    if callable(form):
        return next((value for value in EXAMPLES if not response_schemas.checked(value, form)[1]), None)
    if isinstance(form, list):
        return [build_example(form[0])]
    return {
        key: build_example(item)
        for keys, item in form.items()
        for key in ([build_example(keys)] if callable(keys) else keys.replace("!", "").split())
    }


def world(dead=()):
    """Return the facts of two nodes, those of pve2 with everything that a real node tells."""
    nodes = simulation.Sim({0: "vrack"}, TWO, dead=dead).observed()["nodes"]
    facts = nodes["pve2"]
    facts["pmxcfs"]["members"] = {
        "nodename": "pve2",
        "version": 3,
        "cluster": {"name": "prod", "version": 5, "nodes": 2, "quorate": True},
        "nodelist": {name: {"id": n, "online": True, "ip": f"10.66.0.{n}"} for n, name in enumerate(TWO, 1)},
    }
    facts["ha"] |= {"resources": ["vm:100"], "disarm": {"mode": "freeze"}}
    facts["quorum"] |= {"votes": {1: 1, 2: 1}, "nodeid": 2, "qdevice_votes": None}
    facts["runtime"]["interfaces"] = {0: {"knet_transport": "udp", "mcastport": "5405"}}
    facts["runtime"]["members"] = {1: ["10.66.0.1"], 2: ["10.66.0.2"]}
    facts["runtime"]["joined"] = {1: {"status": "joined", "version": 5}}
    facts |= {"cards": {"eth0": ["eth0"]}, "problems": ["x"], "busy": {"txn": "t", "by": "x", "since": 1.0}}
    facts["routes"] = [{"peer": "pve1", "link": 0, "from": "10.66.0.2", "to": "10.66.0.1", "dev": "wg0"}]
    facts["database"] = {"version": 7, "mtime": 1, "files": {"user.cfg": "0" * 64}}
    facts["undo"] = {"txn": "t", "since": 1.0, "undo": [ENTRY]}
    facts["back"] = {"txn": "t", "layout": "nominal", "due": 1.0}
    facts |= {"code": {"core": "0" * 12, "modules": "0" * 12}, "pillar": "0" * 12}
    return nodes


def places(value, path=()):
    """Yield the path of every value in plain data."""
    yield path
    rows = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, item in rows:
        yield from places(item, (*path, key))


def changed(facts, path, value):
    """Return facts with one value changed, or taken out."""
    if not path:
        return None if value is GONE else value
    facts = copy.deepcopy(facts)
    inner = facts
    for key in path[:-1]:
        inner = inner[key]
    if value is GONE:
        del inner[path[-1]]
    else:
        inner[path[-1]] = value
    return facts
