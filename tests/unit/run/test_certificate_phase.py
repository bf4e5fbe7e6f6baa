"""The phase that renews certificates, against nodes that answer what the test says."""

from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run import certificate_phase, checks

from tests.support.builders.phase_backends import PUBLIC, VRACK, move, moved
from tests.support.simulator.simulated_cluster import NODES, SimulatedCluster, pillar


def test_a_hung_etc_pve_keeps_only_its_node_from_new_certificates():
    backend = moved(certificates="renew")
    move(backend)
    backend.sim.harm("pve2", "/etc/pve hangs")
    report = certificate_phase.update_certs(backend.request, backend)
    assert (report["result"], [row["nodes"] for row in report["done"]]) == ("done", [{"pve1": "ok"}] * 3)
    (item,) = report["findings"]
    assert (item["code"], item["severity"], item["data"]["node"]) == ("pve-hung", "warning", "pve2")


def test_where_every_etc_pve_hangs_there_are_no_new_certificates():
    backend = moved()
    for name in NODES:
        backend.sim.harm(name, "/etc/pve hangs")
    item = certificate_phase.update_certs(backend.request, backend)["findings"][0]
    assert "pve1: /etc/pve did not answer: pmxcfs hangs" in item["text"] and "quor" not in item["text"]
    assert item["remedy"].endswith(" pve1: journalctl -u pve-cluster -n 20")


def renewals(backend):
    return [nodes for function, nodes, _ in backend.calls if function == "pve_certs.update"]


def test_certificates_are_renewed_in_one_call_and_only_once():
    backend = moved(certificates="renew")
    move(backend)
    assert certificate_phase.update_certs(backend.request, backend)["result"] == "done"
    assert certificate_phase.update_certs(backend.request, backend)["result"] == "already"
    assert renewals(backend) == [["pve1", "pve2"]] and backend.certified == PUBLIC


def test_a_foreign_certificate_stays_with_a_note_unless_a_new_one_is_asked_for():
    backend = moved(certificates="renew")
    backend.foreign = {"pve2"}
    move(backend)
    report = certificate_phase.update_certs(backend.request, backend)
    (item,) = report["findings"]
    assert (item["code"], item["severity"], item["data"]["node"]) == ("certificate-kept", "info", "pve2")
    assert report["retcode"] == 0 and renewals(backend) == [["pve1"]]
    certificate_phase.update_certs(backend.request, backend, force=True)
    assert backend.certified == PUBLIC


def test_certificates_are_kept_without_a_finding_and_the_exit_checklist_accepts_them():
    backend = SimulatedCluster(build_request(load_config(pillar()), "degraded"), moved().sim)
    backend.foreign = {"pve2"}
    move(backend)
    report = certificate_phase.update_certs(backend.request, backend)
    assert (report["result"], renewals(backend), backend.certified) == ("already", [], VRACK)
    assert checks.verify_layout(backend.request, backend)["retcode"] == 0
    assert report["findings"] == [] and not any(report["fingerprints"].values())
    renewing = build_request(load_config(pillar() | {"certificates": "renew"}), "degraded")
    assert checks.verify_layout(renewing, backend)["retcode"] == 1


def test_certificates_wait_for_an_etc_pve_that_answers_again():
    backend = moved()
    backend.sim.harm("pve2", "/etc/pve hangs")
    gather, looks = backend.gather, []

    def later():
        looks.append(1)
        backend.sim.daemons["pve2"].hung = len(looks) < 3
        return gather()

    backend.gather = later
    report = certificate_phase.update_certs(backend.request, backend)
    assert len(looks) >= 3 and not [row for row in report["findings"] if "hangs" in row["text"]]
