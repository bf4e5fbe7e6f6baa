"""Migration and replication on Corosync's last link: a warning, and with HA armed no job is started."""

import pytest
from pve_corosync.cluster.networks.shared_link import find_shared_link
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import BEST_FAILOVER, build_request
from pve_corosync.run.forecast import preview_failover

from tests.support.builders.checklist_facts import JOB
from tests.support.simulator.network_designs import DESIGNS, build_site

PLAIN = "salt-run corosync.failover"
BOTH = ["migration", "replication"]


def preview(site):
    return preview_failover(build_request(load_config(site.pillar), BEST_FAILOVER), site.backend)


def count_replications(site):
    return site.world.called.count("pvesr.run_all")


def arm_ha(site):
    for daemon in site.sim.daemons.values():
        daemon.ha = {"armed": True, "configured": True}


@pytest.mark.parametrize(
    ("design", "down", "shared"),
    [
        ("guide", {"private"}, ("public", BOTH)),
        ("guide", set(), None),
        ("recommended", {"ring0", "ring1"}, None),
        ("recommended", {"ring0", "ring1", "bulk"}, ("lan", BOTH)),
        ("recommended, replication apart", {"ring0", "ring1", "bulk"}, ("lan", ["migration"])),
    ],
)
def test_preview_and_status_say_what_shares_the_last_link(design, down, shared):
    with build_site(DESIGNS[design], count=2) as site:
        site.sim.dead = down
        planned = preview(site)
        request = build_request(load_config(site.pillar), planned["layout"])
        site.type(PLAIN)
        if not shared:
            assert find_shared_link(request.view(site.backend.gather()[0])) is None
            return
        warning = format_message("users-share", network=shared[0], users=shared[1])
        assert warning in planned["next"] and warning in site.status()["verdict"]["also"]


@pytest.mark.parametrize("is_armed", [True, False])
def test_jobs_are_started_on_the_last_link_only_without_ha_or_on_request(is_armed):
    with build_site(DESIGNS["guide"], count=2) as site:
        site.sim.dead = {"private"}
        site.backend.jobs["pve1"] = {"100-0": dict(JOB)}
        if is_armed:
            arm_ha(site)
        assert (
            preview(site)["changes"]["later"]["replication"] == format_message("replication/held")
        ) == is_armed
        report = site.type(PLAIN)
        assert report["retcode"] == 0 and count_replications(site) == (not is_armed)
        assert ("replication-held" in [item["code"] for item in report["findings"]]) == is_armed
        site.type("salt-run corosync.replicate degraded")
        assert count_replications(site) == 1 + (not is_armed)


def test_a_job_that_failed_in_the_outage_and_is_not_started_does_not_fail_the_run():
    with build_site(DESIGNS["guide"], count=2) as site:
        site.sim.dead = {"private"}
        site.backend.jobs["pve1"] = {"100-0": JOB | {"state": "no route to host", "fail_count": 2}}
        arm_ha(site)
        report = site.type(PLAIN)
        (item,) = [item for item in report["findings"] if item["code"] == "check-by-hand"]
        assert report["retcode"] == 0 and item["remedy"].endswith("salt-run corosync.replicate degraded")
