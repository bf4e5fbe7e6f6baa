"""The retransmits that a node counts while a write hangs."""

import itertools
import threading

import pytest
from pve_corosync.cluster.networks import blame
from pve_corosync.node import subprocesses, timed_write


@pytest.mark.parametrize(
    ("counts", "is_resending"),
    [([4, 9, 15, 30], True), ([4, 4, 10, 10], False), ([1, 2, 3, *[4] * timed_write.SAMPLES], False)],
    ids=["it keeps resending", "one lost packet", "that is over"],
)
def test_only_the_latest_samples_count(monkeypatch, counts, is_resending):
    outputs = itertools.chain(
        (f"stats.srp.mcast_retx (u64) = {count}" for count in counts), itertools.repeat("")
    )
    has_read_all = threading.Event()

    def query(*_keys, timeout):
        if not (text := next(outputs)):
            has_read_all.set()
        return {"stats": subprocesses.Result(rc=0, out=text, err="", seconds=0)}

    monkeypatch.setattr(timed_write.daemon, "query", query)
    monkeypatch.setattr(timed_write, "SAMPLE_S", 0.001)
    with timed_write.sample_retransmits() as sampled:
        assert has_read_all.wait(30)
    assert blame.is_resending(sampled) is is_resending
