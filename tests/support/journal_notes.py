"""The journal of a simulated run, as the notes that its account is made of."""

import json

from tests.support.simulated_cluster import cluster, run

HEAD = {"jid": "20261126", "cluster": "prod"}


def notes(loses=(), **how):
    """The journal of a run, as it lies on the disk."""
    ports, times = cluster(**how), []
    note, ports.loses = ports.note, dict(loses)

    def timed(event, tag="run", **data):
        times.append(ports.passed())
        note(event, tag, **data)

    ports.note = timed
    run(ports)
    rows = [HEAD | row | {"time": 1000 + at, "at": at} for at, row in zip(times, ports.notes)]
    return json.loads(json.dumps(rows))
