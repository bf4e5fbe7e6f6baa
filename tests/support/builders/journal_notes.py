"""The journal of a simulated run, as the notes that its account is made of."""

import json

from tests.support.simulator.simulated_cluster import cluster, run

HEAD = {"jid": "20261126", "cluster": "prod"}


def notes(loses=(), **how):
    """The journal of a run, as it lies on the disk."""
    backend, times = cluster(**how), []
    note, backend.loses = backend.write_journal, dict(loses)

    def timed(event, tag="run", **data):
        times.append(backend.elapsed())
        note(event, tag, **data)

    backend.write_journal = timed
    run(backend)
    rows = [HEAD | row | {"time": 1000 + at, "at": at} for at, row in zip(times, backend.notes)]
    return json.loads(json.dumps(rows))
