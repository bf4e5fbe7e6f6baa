"""A failback restores what the failover replaced, also if a file of /etc/pve is missing for one read."""

import pytest
from pve_corosync.tools import datacenter

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.simulated_machine import Machine


@pytest.mark.parametrize("name", ["datacenter.cfg", datacenter.RECORD])
def test_a_file_that_is_hidden_during_its_rename_does_not_count_as_empty(monkeypatch, name):
    ask = Machine.ask_etc_pve
    hidden = [name]

    def ask_during_a_rename(machine, request, timeout):
        answer = ask(machine, request, timeout)
        if hidden and datacenter.RECORD in request.get("names", ()):
            answer["files"][hidden.pop()] = None
        return answer

    with build_world(Sequence("recommended", 2, "generated")) as world:
        before = world.sim.read_etc_pve("pve1")["datacenter.cfg"]
        world.type("salt-run corosync.failover avoid-bulk")
        assert world.sim.read_etc_pve("pve1")["datacenter.cfg"] != before
        monkeypatch.setattr(Machine, "ask_etc_pve", ask_during_a_rename)
        assert world.type("salt-run corosync.failback")[0]["retcode"] == 0
        assert not hidden and world.sim.read_etc_pve("pve1")["datacenter.cfg"] == before
