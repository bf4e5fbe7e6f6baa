"""The three main uses in a row, on the master and the minions of pytest-salt-factories.

Simulated nodes have no package manager and no firewall, so they apply the other states of ``corosync``.
"""

import pytest

from lab.patience import patient
from lab.simulated_node import world

pytestmark = pytest.mark.timeout(patient(600))

STATES = "corosync.links,corosync.key,corosync.names"
LINKS = "corosync_|-links of the cluster_|-links of the cluster_|-ring_layout"


def apply_states(salt_cli, target):
    """Insist that every state succeeds, and return ``{minion: changes of ring_layout}``."""
    ret = salt_cli.run("--static", "state.apply", STATES, minion_tgt=target)
    assert ret.returncode == 0, ret
    return {minion: rows[LINKS]["changes"] for minion, rows in ret.data.items()}


def assert_cluster_runs(site, *networks):
    """Insist that both nodes have quorum, one file, links on these networks, and their names on the first."""
    state = site.world.read()
    assert all(map(site.quorate, site.nodes)) and len(set(site.files().values())) == 1
    for node in site.nodes:
        addresses = [state["addresses"][node][network] for network in networks]
        assert sorted(world.nodes(state, node)[node]["links"].values()) == sorted(addresses)
        assert {site.world.resolve(peer, node)[0] for peer in site.nodes} == {addresses[0]}


def test_fail_over_rebuild_a_node_and_fail_back_by_the_pillar(site, salt_run_cli, salt_cli):
    site.cut("vrack")
    assert salt_run_cli.run("corosync.status").data["verdict"]["kind"] == "no-quorum"
    ret = salt_run_cli.run("state.orchestrate", "orch.failover")
    assert ret.returncode == 0 and "firewall-missing" not in ret.stdout + ret.stderr, ret
    assert_cluster_runs(site, "public", "vrack")

    site.reinstall("pve2")
    assert not site.quorate("pve1")
    assert "rebuild" in apply_states(salt_cli, "pve2.*")["pve2.lab.internal"]
    assert_cluster_runs(site, "public", "vrack")

    site.heal()
    site.write_pillar(failback="auto", failback_after=0)
    assert sum(map(bool, apply_states(salt_cli, "pve*").values())) == 1, "one node makes the change"
    assert_cluster_runs(site, "vrack")
    ret = salt_run_cli.run("corosync.status")
    assert ret.data["in_force"] == ["nominal"] and ret.data["verdict"]["kind"] == "healthy", ret
