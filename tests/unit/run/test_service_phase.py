"""The phase that reloads the services, against nodes that answer what the test says."""

from pve_corosync.node import files, services
from pve_corosync.run import service_phase

from tests.support.builders.phase_backends import move, moved


def test_only_the_firewall_is_reloaded_and_only_where_the_address_has_changed():
    backend = moved()
    move(backend, services=False)
    backend.due.discard("pve1")
    backend.run_on_node("pve1", lambda: files.remove(files.path(services.DUE)))
    report = service_phase.reload_services(backend.request, backend)
    assert report["result"] == "done" and backend.reloads == ["pve2"]
    assert "pve-firewall" in report["summary"] and "pveproxy" not in report["summary"]
    assert service_phase.reload_services(backend.request, backend)["result"] == "already"


def test_all_four_services_are_reloaded_on_request():
    backend = moved()
    report = service_phase.reload_services(backend.request, backend, always=True)
    assert report["result"] == "done" and backend.reloads == ["pve1", "pve2"]
    assert all(name in report["summary"] for name in ("pve-firewall", "pvestatd", "pvedaemon", "pveproxy"))
