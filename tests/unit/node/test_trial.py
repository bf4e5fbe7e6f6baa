"""The test writes on new links: which detours count, and how long a refused write is repeated."""

import itertools
from types import SimpleNamespace

import pytest
from pve_corosync.cluster.networks.blame import Evidence
from pve_corosync.cluster.networks.samples import Sample
from pve_corosync.cluster.node import Node
from pve_corosync.node import etc_pve_client, trial

UP = {"connected": True, "down_count": 0}
TRIAL = {"sockets": {"pve1": [["10.66.0.1", 5405]], "pve2": [["10.66.0.2", 5405]]}}


@pytest.fixture(autouse=True)
def _sound_links(monkeypatch):
    """Links 0 and 2 are up to both peers, and the clock moves by a second at each reading."""
    node = Node("pve1", {"links": {peer: {0: UP, 2: UP} for peer in ("pve2", "pve3")}})
    monkeypatch.setattr(trial.sampler, "take_sample", lambda *_: Sample(0, node))
    monkeypatch.setattr(trial.sampler, "add_bursts", lambda sample, *_: sample)
    monkeypatch.setattr(trial, "time", SimpleNamespace(monotonic=itertools.count().__next__, sleep=float))


@pytest.mark.parametrize(
    ("detours", "fails"),
    [({"pve2": [0]}, True), ({"pve2": [2]}, False), ({"pve3": [0]}, False)],
    ids=["past the tested link", "over the tested link", "to a peer that the step does not await"],
)
def test_only_a_detour_past_a_tested_path_fails_the_trial(monkeypatch, detours, fails):
    monkeypatch.setattr(etc_pve_client, "write_samples", lambda *_: None)
    monkeypatch.setattr(trial.traffic, "find_detours", lambda *_: detours)
    error, is_network = trial.run_trial("pve1", TRIAL, {2: ["pve2"]})
    assert bool(error) == is_network == fails


@pytest.mark.parametrize(("refusals", "fails"), [(1, False), (100, True)])
def test_a_refused_write_is_repeated_until_the_time_is_over(monkeypatch, refusals, fails):
    tries = itertools.count()

    def write_samples(*_):
        if next(tries) < refusals:
            raise etc_pve_client.NoAnswer("busy")

    monkeypatch.setattr(etc_pve_client, "write_samples", write_samples)
    error, _is_network = trial.run_trial("pve1", TRIAL, {2: ["pve2"]})
    assert bool(error) == fails and next(tries) <= trial.TRIAL_S


def test_a_trial_passes_although_the_daemon_leaves_out_a_links_down_count(monkeypatch):
    node = Node("pve1", {"links": {"pve2": {2: UP | {"down_count": None}}}})
    monkeypatch.setattr(trial.sampler, "take_sample", lambda *_: Sample(0, node))
    monkeypatch.setattr(etc_pve_client, "write_samples", lambda *_: None)
    assert trial.run_trial("pve1", TRIAL, {2: ["pve2"]}) == ("", False)


def test_writes_that_pass_at_once_need_no_other_proof(monkeypatch):
    """The counters may still show the loss that the failover was made for."""
    monkeypatch.setattr(etc_pve_client, "write_samples", lambda *_: None)
    monkeypatch.setattr(trial, "collect_evidence", lambda *_, **_how: Evidence(loses_packets=True))
    assert trial.run_trial("pve1", TRIAL, {2: ["pve2"]}) == ("", False)
