"""A change with ``confirm=`` that nobody confirms."""

import functools

from pve_corosync.masterless import rollback_timer

from tests.support.simulator.simulated_machine import replaced
from tests.support.simulator.simulated_minion import Minion


def let_confirmation_expire(site):
    """Start on each node what its rollback timer starts; return the reports."""
    reports = []
    for name, record in dict(site.backend.ready).items():
        site.backend.ready[name] = None
        site.backend.sleep(record["due"])
        minion = Minion(site.backend, name, site.pillar, is_local=True)
        functions = {"corosync.apply": functools.partial(minion.call, "corosync.apply")}
        with replaced([(site.backend, "rolling_back", name)]):
            reports.append(rollback_timer._roll_back(functions, record, RuntimeError))
    return reports
