"""Links that do not connect, and the probe's explanation of them."""

from pve_corosync.cluster.step_outcome import decode_result, select_outcomes
from pve_corosync.plan.plan import Step, Wait
from pve_corosync.run import probe
from pve_corosync.run.run import Run

from tests.support.builders.clusters import as_cluster


def explain(backend, outcome):
    step = Step("cluster", 6, "", "", wait=Wait({0: [["pve1", "pve2"]]}))
    links = probe.unconnected(step, select_outcomes({"pve1": decode_result(outcome, 1, "")}))
    return probe.after(Run(backend.request, backend), links, as_cluster(backend.gather()[0]))


DEAD = {"number": 1, "ok": False, "seen": {"connected": {"0": {"pve2": False}}}}
