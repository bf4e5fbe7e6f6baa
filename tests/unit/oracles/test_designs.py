"""Whichever network fails, on whichever design: status names a command that moves what it must, and no more.

The oracle judges the simulated cluster, never a report of the product.
"""

import itertools
import random

import pytest

from tests.support.simulator.network_designs import DESIGNS, PILLARS, build_site

PROTECTED = "protected"  # the pillar of ``protect=True``
OUTAGES = [
    (name, count, pillar, failed)
    for name, design in DESIGNS.items()
    for count, pillar, failed in itertools.product((2, 3, 5), (*PILLARS, PROTECTED), design.failures)
]
SMALL = [outage for outage in OUTAGES if outage[1] < 5]
SAMPLE = random.Random(44).sample([outage for outage in SMALL if outage[2] != PROTECTED], 7)
SAMPLE += random.Random(44).sample([outage for outage in SMALL if outage[2] == PROTECTED], 7)


def find_fault(site, failed, pillar):
    """Return what is wrong with the outcome of an outage, "" if nothing is."""
    before, traffic, links = site.state(), site.traffic(), site.links()
    site.sim.dead = set(failed)
    needed = not site.has_quorum() or set(failed) & {*traffic.values()}
    command = site.status()["verdict"]["command"]
    if not needed:
        return f"a needless command: {command}" if command else ""
    if "corosync.failover" not in command:
        return "no failover is named"
    site.type(command)
    if fault := _find_fault_of_failover(site, failed, traffic, links):
        return fault
    is_as_written = pillar == "old" and command.endswith("corosync.failover")  # it prefers the failed link
    if set(site.links()[: -len({*failed} & {*links}) or None]) & {*failed} and not is_as_written:
        return "the failed network is a preferred link"
    moved = site.state()
    if "corosync.failover" in site.status()["verdict"]["command"]:
        return "status names a failover again"
    site.reboot()
    site.highstate()
    if site.state() != moved or not site.has_quorum():
        return "a reboot or highstate undoes it"
    if pillar == PROTECTED or not command.endswith("corosync.failover"):
        site.type("salt-run corosync.failback")
        if site.state() != moved:
            return "a failback leads onto the failed network"
    site.sim.dead = set()
    site.highstate()
    if site.state() != moved:
        return "highstate fails back"
    command = site.status()["verdict"]["command"]
    if command != "salt-run corosync.failback":
        return "no failback is named"
    site.type(command)
    site.highstate()
    if site.state() != before:
        return "the failback does not restore everything"
    return "" if site.status()["verdict"]["kind"] == "healthy" else "not healthy at the end"


def _find_fault_of_failover(site, failed, traffic, links):
    now = site.traffic()
    others = set(site.design.networks) - {*failed} - site.design.dedicated
    if not site.has_quorum():
        return "no quorum"
    for user, network in now.items():
        if network in failed:
            return f"{user} stay on the failed network"
        if traffic[user] not in failed and network != traffic[user]:
            return f"{user} leave a healthy network"
        if network in site.design.dedicated and others:
            return f"{user} use a network that is Corosync's alone"
    if traffic["names"] not in failed and site.count_publications():
        return "an address is published for nothing"
    if not set(links) <= set(site.links()):
        return "a link is gone"
    if not {*failed} & {*links} and site.links() != links:
        return "links change, though none is down"
    return ""


def find_faults(outages):
    faults = {}
    for name, count, pillar, failed in outages:
        with build_site(DESIGNS[name], count, pillar) as site:
            if pillar == PROTECTED:
                site.adopt(protect=True)
                site.highstate()
            if fault := find_fault(site, failed, pillar):
                faults[name, count, pillar, failed] = fault
    return faults


@pytest.mark.slow
def test_a_sample_of_outages_ends_right():
    assert find_faults(SAMPLE) == {}


@pytest.mark.nightly
@pytest.mark.parametrize("design", DESIGNS)
def test_every_outage_of_a_design_ends_right(design):
    assert find_faults(outage for outage in OUTAGES if outage[0] == design) == {}


def test_the_oracle_sees_names_that_leave_a_healthy_network():
    with build_site(DESIGNS["recommended"], 2, "old") as site:
        traffic, links = site.traffic(), site.links()
        site.type("salt-run corosync.failover")
        assert _find_fault_of_failover(site, ("ring0",), traffic, links) == "names leave a healthy network"
