"""A mistyped address that is only saved on the master, under an armed watch on real daemons."""

import json
import time

import pytest

from lab.seed import MASTER, MORE_PILLAR
from tests.lab.support.links import NOMINAL, addresses, healthy, version
from tests.lab.support.phases import PUBLIC, VRACK, members, run
from tests.lab.support.watching import acted, await_first_check, brought, forgotten, said, watch

pytestmark = [pytest.mark.waits, pytest.mark.nightly]

IDLE_S = 300


def save_typos(lab):
    """Mistype pve2's address on the network in use, and on that of the failover. No minion is refreshed."""
    pillar = json.loads(lab.read(MASTER, MORE_PILLAR))
    mistyped = {"vrack": VRACK["pve2"] + "2", "public": PUBLIC["pve2"] + "2"}
    pillar["corosync"]["nodes"] = {"pve2": {"addresses": mistyped}}
    lab.write(MASTER, MORE_PILLAR, json.dumps(pillar))


def describe(lab):
    started = ["systemctl", "show", "--property=ExecMainStartTimestampMonotonic", "pve-cluster"]
    return [(version(lab, node), members(lab, node), lab.exec(node, started).stdout) for node in lab.nodes]


def test_a_saved_typo_leaves_an_armed_watch_idle_and_a_cut_is_still_ended(booted_lab):
    with brought(booted_lab) as lab:
        forgotten(lab, failover="auto", boot_grace=0)
        await_first_check(lab)
        before = describe(lab)

        save_typos(lab)
        end = time.monotonic() + IDLE_S
        while time.monotonic() < end:  # a quiet cluster is checked less often by itself
            report = run(lab, "corosync.watch_look")[1]
            time.sleep(30)
        assert "corosync:nodes:pve2:addresses:" in said(lab, "watch-pillar")["text"], report
        assert (describe(lab), addresses(lab), watch(lab)["failovers"]) == (before, NOMINAL, 0)
        code, status = run(lab, "corosync.status")
        assert (code, status["verdict"]["kind"], status["verdict"]["command"]) == (1, "wrong", "")

        lab.cut("vrack")
        acted(lab, "failover")
        healthy(lab)
        assert members(lab, "pve1") == PUBLIC
        assert {*PUBLIC.values()} in addresses(lab).values()
