"""What a node reports of a test write that hangs, or that pmxcfs refuses."""

import errno
from types import SimpleNamespace

import pytest
from pve_corosync.node import etc_pve_client, timed_write

HANGS = "hangs"


@pytest.mark.parametrize(
    ("answers", "verdict"),
    [
        pytest.param([HANGS], "hangs", id="it hangs"),
        pytest.param([errno.EBUSY, HANGS], "hangs", id="it hangs after one refusal"),
        pytest.param([errno.EIO] * 99, "refused", id="a broken database"),
        pytest.param([errno.EIO] * 7 + [HANGS], "refused", id="the last try has too little time"),
        pytest.param([errno.EACCES] * 99, "", id="no quorum"),
    ],
)
def test_a_hanging_write_is_told_from_a_refused_one(monkeypatch, answers, verdict):
    pauses, left = [], iter(answers)

    def write_samples(*_):
        answer = next(left)
        raise etc_pve_client.NoAnswer("no", late=answer == HANGS, errno=None if answer == HANGS else answer)

    monkeypatch.setattr(etc_pve_client, "write_samples", write_samples)
    monkeypatch.setattr(timed_write.writes, "HANGING_S", 8 * timed_write.RETRY_S)
    monkeypatch.setattr(
        timed_write, "time", SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append)
    )
    monkeypatch.setattr(timed_write.hung_requests, "is_at_limit", lambda: False)
    monkeypatch.setattr(timed_write.sampler, "PAUSE_S", 60)
    report = timed_write.time_write()
    assert (report["write_hangs"], "write_refused" in report) == (verdict == "hangs", verdict == "refused")
