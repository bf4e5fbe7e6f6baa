"""The phase that runs the replication jobs, against nodes that answer what the test says."""

import pytest
from pve_corosync.api.settings import parse_settings
from pve_corosync.messages import format_message
from pve_corosync.run import replication_phase

from tests.support.builders.phase_backends import PUBLIC, moved


def job(**more):
    return {
        "target": "pve2",
        "ok": True,
        "error": "",
        "seconds": 1.0,
        "log": [],
        "path": {"address": PUBLIC["pve2"], "source": "members", "network": None},
        "probe": {
            "ok": True,
            "connection": {"from": PUBLIC["pve1"], "from_port": 51000, "to": PUBLIC["pve2"]},
        },
        "seen": {"addresses": [PUBLIC["pve2"]]},
    } | more


def replicate(reported):
    """``reported`` is what pve1 returns."""
    backend = moved()
    backend.ran["pve1"] = reported
    return replication_phase.replicate(backend.request, backend)


def test_a_successful_job_is_reported_as_done():
    report = replicate({"jobs": {"100-0": job()}})
    assert (report["result"], report["findings"]) == ("done", [])
    assert report["jobs"][0]["data"] == PUBLIC["pve2"]


def test_a_job_that_failed_is_named_with_its_error():
    report = replicate(
        {"jobs": {"100-0": job(ok=False, error="timed out")}, "failed": {"100-0": "timed out"}}
    )
    assert (report["result"], report["retcode"]) == ("failed", 1)
    assert [row["text"] for row in report["findings"]] == [
        format_message("replication-failed", job="100-0", node="pve1", error="timed out")
    ]
    assert report["open"] == ["replication", "exit checklist"]


@pytest.mark.parametrize(
    ("error", "remedy"),
    [
        (
            "No common base snapshot on volume(s) tank:vm-1-disk-0,tank:vm-1-disk-1",
            "zfs list -t all",
        ),
        ("volume 'tank/vm-100-disk-0' already exists", "zfs rename tank/vm-100-disk-0"),
        ("missing replicate feature on volume 'local-lvm:vm-100-disk-1'", "`replicate=0`"),
        ("storage 'tank' is not available on node 'pve2'", "pve2; "),
        ("cannot receive new filesystem stream: out of space", "list -o space"),
        ("something new", "/var/log/pve/replicate/100-0"),
        ("ssh: connect to host 10.77.0.2 port 22: Connection timed out", "10.77.0.0/24"),
        ("failed to get ip for node 'pve2' in network '10.77.0.0/24'", "10.77.0.0/24"),
    ],
)
def test_a_job_that_would_fail_again_gets_the_remedy_for_its_cause(error, remedy):
    way = {"address": PUBLIC["pve2"], "source": "members", "network": "10.77.0.0/24"}
    result = {"jobs": {"100-0": job(ok=False, error=error, path=way)}, "failed": {"100-0": error}}
    (row,) = replicate(result)["findings"]
    assert row["text"] == format_message("replication-failed", job="100-0", node="pve1", error=error)
    assert remedy in row["remedy"]


def test_a_running_job_is_reported_and_is_no_failure():
    result = job(ok=False, running=True, error="still running after 150 s, as process 7")
    report = replicate({"jobs": {"100-0": result}, "running": {"100-0": result["error"]}})
    assert (report["result"], report["retcode"]) == ("done", 0)
    (row,) = report["findings"]
    assert (row["code"], row["severity"]) == ("replication-running", "warning")
    assert "corosync.verify degraded" in row["remedy"]
    went = {"job": "100-0", "source": "pve1", "target": "pve2", "data": PUBLIC["pve2"]}
    assert report["summary"] == format_message("replication/running", **went)


def test_a_replication_network_is_named():
    way = {"address": PUBLIC["pve2"], "source": "members", "network": "10.66.0.0/24"}
    report = replicate({"jobs": {"100-0": job(path=way)}})
    assert (report["result"], report["findings"]) == ("done", [])
    done = {"job": "100-0", "source": "pve1", "target": "pve2", "data": "10.66.0.0/24"}
    assert report["summary"] == format_message("replication/done", **done)


def test_the_wait_for_a_job_is_a_setting_and_an_argument():
    backend = moved()
    backend.settings = parse_settings({"replication_timeout": 300})
    replication_phase.replicate(backend.request, backend)
    replication_phase.replicate(backend.request, backend, timeout=900)
    asked = [kwarg for function, _, kwarg in backend.calls if function == "pvesr.run_all"]
    assert [(row["timeout"], row["budget"]) for row in asked] == [(300, 580), (900, 900)]


def test_no_job_at_all_is_no_failure():
    assert replicate({})["result"] == "already"
