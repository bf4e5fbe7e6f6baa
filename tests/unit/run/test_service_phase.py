"""The phase that reloads the services, against nodes that answer what the test says."""

from pve_corosync.run import service_phase

from tests.support.builders.phase_backends import moved, names


def test_nodes_that_have_just_reloaded_are_not_asked_again():
    backend = moved()
    report = service_phase.reload_services(backend.request, backend, always=True, reloaded=["pve1"])
    assert report["result"] == "done" and [*report["services"]] == ["pve2"]
    assert ("refresh_services", ["pve2"]) in names(backend)
