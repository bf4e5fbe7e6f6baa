"""Every result has one meaning, and screen, journal and report agree on the result of a run."""

import typing

import pytest
from pve_corosync import results
from pve_corosync.history import journal, outage_report

from tests.support.simulator.network_designs import DESIGNS, build_site


def test_every_result_has_a_meaning():
    successes = [*results.CHANGED, *results.UNCHANGED, *results.PREVIEW]
    others = [*results.PENDING, *results.REJECTED, *results.UNFINISHED]
    assert sorted(successes + others) == sorted(typing.get_args(results.Result))


def test_a_result_of_a_later_release_is_neither_a_success_nor_a_failure():
    assert not results.is_success("postponed")
    assert not results.is_failure("postponed")


def test_a_failover_that_moves_only_the_node_names_is_a_change_everywhere():
    with build_site(DESIGNS["recommended"]) as site:
        site.sim.dead = {"lan"}
        report = site.type(site.status()["verdict"]["command"])
        past = journal.summarize_run(site.read_journal(), has_ended=True)
    assert report["phases"][0]["result"] == "already"
    assert report["result"] == past["result"] == "reached"


@pytest.mark.parametrize("design, network", [("guide", "private"), ("recommended", "lan")])
def test_the_report_names_the_network_that_was_down(design, network):
    with build_site(DESIGNS[design]) as site:
        site.sim.dead = {network}
        site.type(site.status()["verdict"]["command"])
        account = outage_report.Account(site.read_journal())
    assert account.down == [network]
    assert f"Network {network} was down." in outage_report.html(account)


def test_the_report_of_planned_work_names_no_network():
    with build_site(DESIGNS["guide"]) as site:
        site.type("salt-run corosync.failover")
        assert outage_report.Account(site.read_journal()).down == []
