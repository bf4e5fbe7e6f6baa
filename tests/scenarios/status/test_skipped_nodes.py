"""A command that status names skips the nodes that status was told to skip."""

import pytest

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

pytestmark = pytest.mark.slow


def add_link(pillar):
    pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}


def change_token(pillar):
    pillar["token"] = 5000


@pytest.mark.parametrize("console", [None, "pve1"], ids=["master", "console"])
@pytest.mark.parametrize("edit", [add_link, change_token])
def test_the_command_that_applies_an_edit_skips_the_offline_node(edit, console):
    with build_world(Sequence("guide", 3, "generated")) as world:
        world.power_off("pve3")
        world.settle()
        world.nodes.sleep(600)
        world.has_master = not console
        edit(world.pillar)
        program = "salt-call --local" if console else "salt-run"

        (report,) = world.type(f"{program} corosync.status skip=pve3", [console])

        command = report["verdict"]["command"]
        assert command == f"{program} corosync.apply skip=pve3"
        assert world.type(command, [console])[0]["retcode"] == 0
