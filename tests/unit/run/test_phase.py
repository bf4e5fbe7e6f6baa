"""What all phases after the links share, against nodes that answer what the test says."""

from dataclasses import replace

import pytest
from pve_corosync.messages import format_message
from pve_corosync.run import certificate_phase, name_phase, replication_phase, service_phase

from tests.support.builders.phase_backends import move, moved
from tests.support.builders.plain_findings import finding

LEFT = {
    "txn": "7",
    "since": 1.0,
    "undo": [{"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA again"}],
}
PHASES = {
    "move_primary": name_phase.move_primary,
    "update_certs": certificate_phase.update_certs,
    "reload_services": service_phase.reload_services,
    "replicate": replication_phase.replicate,
}
#: phase -> the function of a node with which it fails.
FAILING = {
    "move_primary": "pve_node.names",
    "update_certs": "pve_certs.update",
    "reload_services": "corosync.refresh_services",
    "replicate": "pvesr.run_all",
}


@pytest.mark.parametrize("do", FAILING)
def test_a_failed_phase_reports_that_a_killed_run_left_ha_released(do):
    backend = moved(certificates="renew")
    backend.certified["pve1"] = "10.9.9.9"
    backend.returns = {(FAILING[do], "pve1"): "disk full"}
    report = PHASES[do](backend.request, backend)
    assert report["retcode"] == 1 and "ha-left-released" not in [row["code"] for row in report["findings"]]
    backend.undo["pve1"] = LEFT
    report = PHASES[do](backend.request, backend)
    (item,) = [row for row in report["findings"] if row["code"] == "ha-left-released"]
    assert format_message("ha-left-released/by-run", runs=["7"], open=["arm HA again (pve1)"]) in item["text"]
    assert item["remedy"].endswith(" salt-run corosync.apply degraded")


@pytest.mark.parametrize("do", ["update_certs", "replicate"])
def test_a_forced_finding_does_not_fail_the_phases_after_the_links(do, monkeypatch):
    backend = moved()
    move(backend)
    seen, found = backend.gather()
    other = finding("code-differs", "pve2 has other code", data={"node": "pve2"})
    monkeypatch.setattr(backend, "gather", lambda: (seen, [*found, other]))
    refused = PHASES[do](backend.request, backend)
    assert refused["result"] == "refused" and refused["retcode"]
    backend.request = replace(backend.request, force=["code-differs"])
    report = PHASES[do](backend.request, backend)
    assert report["retcode"] == 0, report
    assert "code-differs" in [item["code"] for item in report["findings"]], "and it stays in sight"


def test_a_phase_that_is_done_says_nothing_of_ha():
    backend = moved()
    backend.undo["pve1"] = LEFT
    report = service_phase.reload_services(backend.request, backend)
    assert report["retcode"] == 0 and report["findings"] == []
