"""A network in use without a link shows in the fleet and in the metrics, by each node's own pings."""

from functools import partial

import pytest
from pve_corosync.fleet import fleet, metrics, node_view
from pve_corosync.pillar.config import load_config

from tests.support.simulator.network_designs import DESIGNS, build_site


def report_facts(site, name, **options):
    facts = site.backend.gather()[0].answered[name].facts
    ping = partial(site.backend.corosync_ping, name)
    return node_view.add_pings(facts, load_config(site.pillar).get_layout(), ping, **options)


def read_samples(site):
    layouts = load_config(site.pillar).layouts
    lines = metrics.text(report_facts(site, "pve1"), layouts, "nominal", None, 0).splitlines()
    prefix = "pve_corosync_network_up"
    return dict(line.removeprefix(prefix).split() for line in lines if line.startswith(prefix))


def judge(site):
    minions = {load_config(site.pillar).nodes[name].minion: name for name in site.nodes}
    answers = {
        minion: {"return": {"facts": report_facts(site, name, with_spares=True), "pillar": site.pillar}}
        for minion, name in minions.items()
    }
    return fleet.judge("prod", fleet.sort(dict.fromkeys(minions, "prod"), answers)[0]["prod"], minions)


def test_the_metric_has_each_member_on_each_network_in_use():
    with build_site(DESIGNS["recommended"], 3) as site:
        site.sim.dead = {"bulk"}
        site.sim.harm("pve3", "it is off")
        assert read_samples(site) == {'{network="lan",peer="pve2"}': "1", '{network="bulk",peer="pve2"}': "0"}


def test_a_network_that_nothing_uses_is_not_pinged():
    with build_site(DESIGNS["guide"], 2) as site:
        assert read_samples(site) == {}
        assert "pings" not in report_facts(site, "pve1", with_spares=True)


@pytest.mark.parametrize("failed", [{"bulk"}, {"lan"}, {"lan", "bulk"}])
def test_the_fleet_names_the_command_of_status(failed):
    with build_site(DESIGNS["recommended"], 3) as site:
        assert judge(site)["kind"] == "healthy"
        site.sim.dead = failed
        row = judge(site)
        assert not row["ok"] and row["command"] == site.status()["verdict"]["command"] + " cluster=prod"
        assert fleet.way(row)["layout"] in row["command"]
