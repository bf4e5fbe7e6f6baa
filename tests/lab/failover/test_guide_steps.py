"""The manual's table of the steps by hand, typed from top to bottom while the vRack is down."""

import shlex

import pytest

from lab.seed import MASTER
from tests.lab.support.links import cut_off, healthy
from tests.lab.support.phases import PUBLIC, members
from tests.support.manual_commands import read_guide_steps


@pytest.mark.nightly
@pytest.mark.timeout(900)
def test_no_step_fails_during_a_failover(lab):
    lab.wait_minions()
    cut_off(lab)
    for step in read_guide_steps():
        done = lab.exec(MASTER, shlex.split(step.replace("LAYOUT", "degraded")), timeout=400)
        print(f"$ {step}\n{done.stdout[:600]}")
        assert done.returncode == 0, (step, done.stdout, done.stderr)
    healthy(lab)
    assert members(lab, "pve1") == members(lab, "pve2") == PUBLIC
