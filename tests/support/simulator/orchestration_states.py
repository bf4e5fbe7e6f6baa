"""The states of ``orch.failover``, run on a simulated cluster without Salt's state compiler."""

import functools
import importlib.util
import types

from pve_corosync.plan import phases

from tests.support.package_layout import REPO

JID = "20261126000000000000"


def load_states(world, given, test=False):
    spec = importlib.util.spec_from_file_location("corosync_orch", REPO / "_states/corosync_orch.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    functions = {
        name: functools.partial(world.run, name) for name in ("corosync.failover", "corosync.failback")
    }
    runner = types.SimpleNamespace(runner=lambda *_, **__: functions)
    module.salt = types.SimpleNamespace(loader=runner, utils=module.salt.utils)
    module.__opts__ = {"test": test, "master_job_cache": ""}
    module.__pillar__, module.__context__ = given, {"corosync_run.given": given}
    module.__orchestration_jid__ = JID
    return module


def run_states(module):
    rows = []
    for number, phase in enumerate(phases.PHASES.values()):
        rows.append(module.phase(phase, "failover", "failover", carries_out=phase))
        if number < 2 and rows[-1]["result"] is False:  # failhard
            break
    return rows
