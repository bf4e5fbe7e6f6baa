"""The rules for every screen find what they are for, and status keeps them where it once did not."""

import pytest
from pve_corosync.findings import found
from pve_corosync.render.screen_blocks import format_remedy

pytest.importorskip("salt")

from tests.support.incidents.rules import BrokenRule
from tests.support.screen_rules import find_self_referral, find_wrong_argument


def build_status(kind, command):
    return {"do": "status", "verdict": {"kind": kind, "text": "", "command": command}, "findings": []}


def test_status_may_name_itself_only_while_something_ends_by_itself():
    assert find_self_referral("_runners", build_status("wrong", "salt-run corosync.status"))
    assert not find_self_referral("_runners", build_status("upgrade", "salt-run corosync.status"))
    assert not find_self_referral("_runners", build_status("wrong", "salt-call --local corosync.status"))


@pytest.mark.parametrize(
    ("text", "is_wrong"),
    [
        ("add skip=pve2", True),
        ("add force=remove-no-quorum", False),
        ("add force=remove-unknown", True),
        ("first: salt-run corosync.device skip=pve2", True),
        ("first: salt-run corosync.failover skip=pve2, then go on", False),
        ("salt -L a,b corosync.apply cluster=prod", True),
    ],
)
def test_a_printed_argument_must_be_one_of_its_command(text, is_wrong):
    report = {"findings": [], "next": [text]}
    assert bool(find_wrong_argument("_runners", "corosync.remove", report)) == is_wrong


def test_a_printed_command_that_costs_quorum_is_harm(design_world):
    world = design_world("guide/2/generated")
    world.sim.add_qdevice()
    world.power_off("pve2")
    command = (
        world.ask_status()["command"].replace("test.ping", "corosync.device_stop").replace("pve2", "pve1")
    )
    world.screen_judge.judge_screen("_runners", "corosync.device", {"findings": [], "next": [command]})
    with pytest.raises(BrokenRule) as broken:
        world.type(command)
    assert broken.value.rule == "no harm"


def test_only_a_command_that_can_be_forced_offers_it():
    item = found("remove-no-quorum", nodes=["pve1"], words={"node": "pve2"})
    assert "force=remove-no-quorum" in format_remedy(item, {"do": "remove"})
    assert "force=" not in format_remedy(item, {"do": "status"})


def test_the_status_of_a_console_takes_the_skip_that_it_prints(design_world):
    world = design_world("guide/3/generated")
    world.power_off("pve3")
    assert "skip=pve3" in "\n".join(world.ask_status("pve1")["also"])

    (report,) = world.type("salt-call --local corosync.status skip=pve3", ["pve1"])

    assert report["verdict"]["kind"] == "healthy"
