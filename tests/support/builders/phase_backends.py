"""Simulated clusters on which the phases after the links are still to run."""

from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run import name_phase

from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import NODES, SimulatedCluster, cluster, pillar, run

VRACK = {name: simulation.address("vrack", number) for number, name in enumerate(NODES, 1)}
PUBLIC = {name: simulation.address("public", number) for number, name in enumerate(NODES, 1)}


def moved(layout="degraded", certificates="keep", **request):
    """The backend of a phase, after the links and nothing else have moved to a layout."""
    backend = cluster(layout, dead=())
    assert run(backend)["retcode"] == 0
    config = load_config(pillar() | {"certificates": certificates})
    return SimulatedCluster(build_request(config, layout, **request), backend.sim)


def names(backend):
    return [(function.split(".")[1], nodes) for function, nodes, _ in backend.calls]


def move(backend, **more):
    return name_phase.move_primary(backend.request, backend, **more)
