"""The orchestrations as states of the master: the whole way and back, test runs, failures, the journal."""

import pathlib

import pytest

from tests.support.salt_site import PUBLIC


def states(ret):
    """The states of an orchestration by their names, in the order that they ran."""
    (rows,) = ret.data["data"].values()
    return {row["__id__"]: row for row in sorted(rows.values(), key=lambda row: row["__run_num__"])}


def test_a_test_run_shows_plan_and_files_and_writes_nothing(site):
    site.cut("vrack")
    before = site.files()
    ret = site.run("state.orchestrate", "orch.failover", "test=True")
    rows = states(ret)
    assert {row["result"] for row in rows.values()} == {None} and len(rows) == 6, ret
    diffs = rows["1 links"]["changes"]["diffs"]
    assert PUBLIC in diffs["the cluster file, the local file of pve1, the local file of pve2"]
    assert rows["1 links"]["changes"]["steps"] and rows["6 exit checklist"]["changes"] == {}
    assert site.files() == before and site.run("corosync.journal").data["runs"] == []


@pytest.mark.nightly
def test_failover_a_second_run_and_the_way_home(site):
    site.cut("vrack")
    ret = site.run("state.orchestrate", "orch.failover")
    assert ret.returncode == 0 and states(ret)["1 links"]["changes"]["steps"], ret
    assert "QUORUM IS BACK" in ret.stderr and "reached and verified" in ret.stdout
    last = " ".join(ret.stderr.split()).rpartition("prod failed over to public")[2]
    verdict, _, warning = last.partition(" WARNING: ")
    assert verdict.endswith("salt-run corosync.failback") and "vrack is repaired" in verdict, ret.stderr
    assert warning.startswith("migration and replication share public with Corosync's last link. To limit")
    assert warning.endswith("give replication jobs a `rate`.")
    reached, before = site.files(), site.run("corosync.journal").data["runs"]
    ret = site.run("state.orchestrate", "orch.failover")
    assert ret.returncode == 0 and not any(row["changes"] for row in states(ret).values()), ret
    runs = site.run("corosync.journal").data["runs"]
    assert runs[0]["result"] == "already" and len(runs) == len(before) + 1
    ret = site.run("state.orchestrate", "orch.nominal")
    (row,) = states(ret).values()
    assert (ret.returncode, row["result"]) == (1, False) and "goal-cannot-carry" in row["comment"], ret
    assert site.files() == reached
    site.heal()
    ret = site.run("state.orchestrate", "orch.nominal")
    assert ret.returncode == 0 and len(states(ret)) == 6, ret
    assert ret.stderr.splitlines()[-1].startswith("prod is healthy on nominal"), ret.stderr


@pytest.mark.nightly
def test_a_failure_is_the_report_and_stands_once(site):
    site.cut("vrack")
    site.fault("pve2", refusals=2)
    ret = site.text("state.orchestrate", "orch.failover", "--log-level=error", out="highstate")
    assert ret.returncode == 1 and ret.stdout.count("pve2: corosync refused version") <= 2, ret
    assert "retcode" not in ret.stdout and "Traceback" not in ret.stdout + ret.stderr, ret
    assert "go on: " not in ret.stderr, "Salt logs the comment of a failed state"
    assert "prod has NO QUORUM" in ret.stdout and "salt-run corosync.failover" in ret.stdout, ret
    (row, *_) = site.run("corosync.journal", "last=1").data["runs"]
    assert (row["result"], row["layout"]) == ("failed", "degraded")


GUARDED = """
include: [orch.failover]
my guard:
  test.fail_without_changes:
    - require: [{{corosync_run: {after}}}]
    - require_in: [{{corosync_run: {before}}}]
"""


def write_guard(site, after, before):
    folder = pathlib.Path(site.config["file_roots"]["base"][0])
    (folder / "guarded.sls").write_text(GUARDED.format(after=after, before=before))


def list_phases(site):
    return [row["phase"] for row in site.run("corosync.journal").data["runs"][0]["phases"]]


@pytest.mark.nightly
def test_a_failing_state_between_two_phases_stops_the_later_ones(site):
    site.cut("vrack")
    write_guard(site, "1 links", "2 primary network")
    ret = site.run("state.orchestrate", "guarded")
    results = {name: row["result"] for name, row in states(ret).items()}
    assert results == {"1 links": True, "my guard": False, "2 primary network": False}, ret
    assert ret.returncode == 1 and list_phases(site) == ["links"]
    assert "STOPPED HALF-WAY, not carried out: primary network, certificates" in ret.stderr
    write_guard(site, "2 primary network", "3 certificates")
    ret = site.run("state.orchestrate", "guarded")
    assert states(ret)["5 replication"]["comment"].startswith("not carried out"), ret
    assert list_phases(site) == ["links", "primary network"]
    assert "STOPPED HALF-WAY, not carried out: certificates, services" in ret.stderr


@pytest.mark.nightly
def test_a_webhook_gets_three_sentences(site):
    site.cut("vrack")
    with site.heard() as event:
        assert site.run("state.orchestrate", "orch.failover").returncode == 0
        events = [event("corosync/prod/run/")]
        while not events[-1].get("summary", "").endswith("checks passed"):
            events.append(event("corosync/prod/run/"))
    begun, quorum, ended = (data["message"] for data in events if data["notify"])
    assert begun.startswith("prod: a change to layout degraded has begun")
    assert quorum == "prod: the cluster has quorum on layout degraded" and ended.endswith("checks passed")
