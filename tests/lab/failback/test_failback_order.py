"""A failback on real daemons keeps the public link until the names have moved, and ends at the layout."""

import json

import pytest

from tests.lab.support.highstates import all_unmet, highstate, ring_id
from tests.lab.support.links import PUBLIC, VRACK, addresses
from tests.lab.support.phases import members, orchestrate, reach_failover

pytestmark = [pytest.mark.nightly, pytest.mark.weekly, pytest.mark.main_release]

#: a ``perl`` that saves the state of the links whenever the node publishes its address.
RECORDER = """#!/bin/sh
case "$*" in *nodeip*) corosync-cfgtool -n > /run/links-at-move ;; esac
exec /usr/bin/perl "$@"
"""
PERL = "/usr/local/bin/perl"


def fail_back_by_orchestration(lab):
    assert orchestrate(lab, "nominal")[0] == 0


def fail_back_by_highstate(lab):
    nodes = highstate(lab, "pve*", "pillar=" + json.dumps({"corosync": {"failback": "auto"}}))
    for node, rows in nodes.items():
        print(node, *(row["comment"] for key, row in rows.items() if "link" in key), sep="\n")
    assert all_unmet(nodes) == {}


@pytest.mark.parametrize("fail_back", [fail_back_by_highstate, fail_back_by_orchestration])
def test_every_name_moves_beside_the_public_link(booted_three, fail_back, request):
    lab = booted_three
    reach_failover(lab)
    for node in lab.nodes:
        lab.exec(node, ["rm", "-f", "/run/links-at-move"], check=True)
        lab.write(node, PERL, RECORDER)
        lab.exec(node, ["chmod", "755", PERL], check=True)
        request.addfinalizer(lambda node=node: lab.exec(node, ["rm", "-f", PERL]))
    ring = ring_id(lab, "pve1")

    fail_back(lab)

    for node in lab.nodes:
        links = [line for line in lab.read(node, "/run/links-at-move").splitlines() if "LINK: 2" in line]
        assert len(links) == 2 and all(PUBLIC[node] in line and " connected" in line for line in links)
        assert members(lab, node) == VRACK
    assert addresses(lab) == {0: set(VRACK.values())} and ring_id(lab, "pve1") == ring
