"""Every file in ``states/orch`` is applied on a real master, and its state reaches the runner."""

import pytest

from tests.support.package_layout import REPO

#: ``{orchestration: (pillar, result in the journal)}`` on a healthy cluster.
CASES = {
    "add": ({"node": "pve2"}, "already"),
    "device": ({}, "already"),
    "nominal": ({}, "already"),
    "reboot": ({"nodes": ["pve2"]}, "refused"),  # the other node would lose quorum
    "rebuild": ({"node": "pve2"}, "already"),
    "remove": ({"node": "pve2"}, "refused"),  # it is online
    "restart": ({}, "reached"),
}
#: test_main_uses.py applies orch.failover.
ORCHESTRATIONS = sorted({path.stem for path in (REPO / "states/orch").glob("*.sls")} - {"failover"})


@pytest.mark.parametrize("name", ORCHESTRATIONS)
def test_an_orchestration_runs_its_command(site, salt_run_cli, name):
    site.write_pillar(device=False)
    pillar, result = CASES[name]
    ret = salt_run_cli.run("state.orchestrate", f"orch.{name}", pillar=pillar)
    assert ret.returncode == (1 if result == "refused" else 0), ret
    (run,) = salt_run_cli.run("corosync.journal").data["runs"]
    assert run["result"] == result, ret
