"""The look at the daemon of a simulated node, which no library of Corosync reaches: asked of its tools."""

__virtualname__ = "corosync_look"


def __virtual__():
    return __virtualname__


def look(patience=0.3, counts=False):
    running, quorum = __salt__["corosync.runtime"](), __salt__["corosync.quorum"]()
    if not running:
        return {"state": "stopped"}
    ids = {row["nodeid"]: name for name, row in running["nodes"].items()}
    links = {
        peer: {str(number): link["connected"] for number, link in rows.items()}
        for peer, rows in __salt__["corosync.links"]().items()
    }
    return {
        "state": "running",
        "age": 500.0,
        "node": ids[running["nodeid"]],
        "nodeid": running["nodeid"],
        "nodes": sorted(running["nodes"]),
        "members": sorted(ids[number] for number in quorum["members"]),
        "quorate": quorum["quorate"],
        "version": running["version"],
        "local": running["version"],
        "links": links,
        "downs": {peer: dict.fromkeys(rows, 1) for peer, rows in links.items()},
        "pongs": {peer: dict.fromkeys(rows, 1) for peer, rows in links.items()},
    }
