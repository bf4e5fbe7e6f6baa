"""Dead nodes leave and others join, beside a QDevice and beside each other. No command costs quorum."""

import pytest
from pve_corosync import conf

from tests.support.incidents.world import Killed
from tests.support.simulator.member_site import get_finding, list_errors, read_command
from tests.support.simulator.simulated_qdevice import LMS_SECTION

DEVICE = "salt-run corosync.device"
STATUS = "salt-run corosync.status"


@pytest.mark.parametrize("dead", [["pve2"], ["pve4"], ["pve3", "pve4"]], ids="+".join)
def test_a_dead_node_and_the_qdevice_leave_together(member_site, dead):
    site = member_site(int(dead[-1][-1]), device=True)
    site.lose(*dead)
    site.pillar["skip"] = dead[:-1]
    remove = f"salt-run corosync.remove {dead[-1]}"
    site.refuse(remove, "remove-qdevice")

    site.pillar["device"] = False
    assert site.succeed(f"{remove} test=True")["result"] == "test" and site.has_vote
    assert site.succeed(remove)["result"] == "removed"
    assert dead[-1] not in site.members
    assert not site.has_section and site.list_leftovers() == []


@pytest.mark.parametrize("is_arbiter_up", [True, False])
@pytest.mark.parametrize("changes", [1, 2])
def test_a_removal_with_the_qdevice_resumes(member_site, changes, is_arbiter_up):
    site = member_site(2, device=True)
    site.arbiter.is_up = is_arbiter_up
    site.lose("pve2")
    site.pillar["device"] = False
    left = iter(range(changes - 1, -1, -1))

    def kill():
        if not next(left):
            site.world.is_killed = True
            raise Killed

    site.world.on_change = kill
    assert site.world.run("corosync.remove", "pve2", force="remove-no-quorum")["result"] == "interrupted"
    assert site.quorate == ["pve1"]

    site.succeed("salt-run corosync.remove pve2")
    daemon = site.sim.daemons["pve1"]
    assert daemon.cluster == daemon.local and not site.has_section and site.list_leftovers() == []


def test_a_node_that_is_only_cut_off_does_not_inherit_the_arbiter(member_site):
    site = member_site(2, device=True)
    site.lose("pve2")
    site.world.nodes.open = {(site.sim.address("public", "pve2"), 22)}
    site.pillar["device"] = False
    site.refuse("salt-run corosync.remove pve2", "remove-alive")
    assert site.has_vote


def remove_by_force(site):
    site.lose("pve2")
    report = site.succeed("salt-run corosync.remove pve2 force=remove-qdevice")
    assert site.members == ["pve1"] and site.has_vote
    site.forget("pve2")
    return report


@pytest.mark.parametrize("protect", [True, False])
@pytest.mark.parametrize("is_arbiter_up", [True, False])
def test_a_single_node_gets_rid_of_the_qdevice_that_a_force_has_left(member_site, protect, is_arbiter_up):
    site = member_site(2, device=True, protect=protect)
    report = remove_by_force(site)
    site.arbiter.is_up = is_arbiter_up

    site.pillar["device"] = False
    site.succeed(read_command(report, "remove-qdevice"))
    assert site.quorate == ["pve1"] and not site.has_section and site.list_leftovers() == []
    site.succeed(STATUS)


def test_status_starts_the_stopped_qdevice_of_a_single_node(member_site):
    site = member_site(2, device=True)
    remove_by_force(site)
    site.sim.stop_qdevice("pve1")
    assert site.quorate == []
    assert site.world.ask_status()["command"] == "salt pve1.site.example service.start corosync-qdevice"


def test_a_removed_node_that_is_still_preferred_stops_no_failover(member_site):
    site = member_site(4, protect=False)
    site.device["prefer"] = "pve4"
    site.add_device()
    site.lose("pve4")
    site.succeed("salt-run corosync.remove pve4 force=remove-qdevice")
    site.succeed("salt-run corosync.failover degraded")


def test_a_node_that_has_not_joined_blocks_no_change_of_the_qdevice(member_site):
    site = member_site(3)
    site.make_new("pve3")
    site.add_device()
    report = site.refuse("salt-run corosync.rebuild pve3", "add-qdevice")

    site.pillar["device"] = False
    site.succeed(read_command(report, "add-qdevice"))
    site.succeed("salt-run corosync.rebuild pve3")
    assert site.quorate == ["pve1", "pve2", "pve3"]
    site.succeed(STATUS)


@pytest.mark.parametrize("count", [2, 4])
def test_a_new_node_replaces_a_skipped_one_and_gets_the_qdevice(member_site, count):
    site = member_site(count + 1)
    dead, new = f"pve{count}", f"pve{count + 1}"
    site.make_new(new)
    site.add_device()
    site.lose(dead)
    site.pillar["skip"] = [dead]
    site.refuse(f"salt-run corosync.rebuild {new}", "add-qdevice")

    site.pillar["device"] = False
    if count == 2:  # the survivor needs the vote
        site.succeed(read_command(site.refuse(DEVICE, "device-not-whole"), "device-not-whole"))
    else:
        assert get_finding(site.succeed(DEVICE), "node-skipped")["data"] == {"node": dead}
        site.succeed(f"salt-run corosync.remove {dead}")
    site.forget(dead)
    site.pillar["device"] = dict(site.device)
    (report,) = site.world.type(f"salt-run corosync.rebuild {new}")  # one of two has no quorum for a moment
    site.succeed(read_command(report, "device-differs"))
    assert new in site.quorate and site.has_vote
    assert site.world.ask_status()["kind"] == "healthy"


def test_two_dead_nodes_of_five_are_removed_once_they_are_skipped(member_site):
    site = member_site(5)
    site.lose("pve4", "pve5")
    report = site.refuse("salt-run corosync.remove pve4", "remove-not-level")
    assert "corosync:skip" in report["findings"][0]["text"]

    site.pillar["skip"] = report["findings"][0]["data"]["nodes"]
    assert (
        get_finding(site.succeed("salt-run corosync.remove pve4"), "node-skipped")["data"]["node"] == "pve5"
    )
    site.succeed("salt-run corosync.remove pve5")
    assert site.members == site.quorate == ["pve1", "pve2", "pve3"]


@pytest.mark.parametrize("edits_pillar", [True, False])
def test_the_last_of_three_nodes_gets_quorum_with_the_second_removal(member_site, edits_pillar):
    site = member_site(3)
    site.lose("pve2", "pve3")
    site.pillar["skip"] = ["pve3"]
    site.refuse("salt-run corosync.remove pve2", "remove-no-quorum")
    report = site.succeed("salt-run corosync.remove pve2 force=remove-no-quorum")
    assert site.members == ["pve1", "pve3"] and site.quorate == []
    if edits_pillar:
        site.forget("pve2")

    site.succeed(read_command(report, "remove-no-quorum"))
    assert site.members == site.quorate == ["pve1"]
    assert "pve2" not in site.sim.daemons["pve1"].cluster


def test_the_last_man_standing_keeps_the_qdevice_until_the_last_removal(member_site):
    site = member_site(3)
    site.sim.add_qdevice(section=LMS_SECTION)
    site.lose("pve2", "pve3")
    site.pillar.update(device=False, skip=["pve3"])
    report = site.refuse("salt-run corosync.remove pve2", "remove-qdevice")
    assert "force=remove-qdevice" in get_finding(report, "remove-qdevice")["remedy"]

    site.succeed("salt-run corosync.remove pve2 force=remove-qdevice")
    site.succeed("salt-run corosync.remove pve3")
    assert site.members == site.quorate == ["pve1"] and not site.has_section


def test_no_removal_ends_the_quorum_of_pvecm_expected(member_site):
    site = member_site(3)
    site.lose("pve2", "pve3")
    site.sim.daemons["pve1"].needs = 1
    site.pillar["skip"] = ["pve3"]
    site.refuse("salt-run corosync.remove pve2", "remove-no-quorum")

    site.world.boot("pve3")
    site.pillar["skip"] = []
    site.succeed("salt-run corosync.remove pve2")
    assert site.quorate == ["pve1", "pve3"]


@pytest.mark.parametrize("is_forgotten_early", [False, True])
def test_the_third_node_returns_between_the_two_removals(member_site, is_forgotten_early):
    site = member_site(3)
    site.lose("pve2", "pve3")
    site.pillar["skip"] = ["pve3"]
    report = site.succeed("salt-run corosync.remove pve2 force=remove-no-quorum")
    assert "remove-in-pillar" not in [item["code"] for item in report["findings"]]
    if is_forgotten_early:
        site.forget("pve2")
    site.pillar["skip"] = []
    site.world.boot("pve3")
    site.world.settle()
    for _ in range(3):
        site.world.follow(site.world.ask_status()["command"])
    assert site.quorate == ["pve1", "pve3"]
    if not is_forgotten_early:
        assert "salt-run corosync.remove pve2" in get_finding(report, "rebuild-old-key")["remedy"]
        report = site.succeed("salt-run corosync.remove pve2")
        assert get_finding(report, "old-key-revoked")
        site.forget(get_finding(report, "remove-in-pillar")["data"]["node"])
    assert site.quorate == ["pve1", "pve3"] and "pve2" not in site.sim.daemons["pve3"].cluster
    site.succeed(STATUS)


@pytest.mark.parametrize(("count", "result"), [(3, "reached"), (2, "refused")])
def test_a_start_ignores_a_removed_node_unless_the_file_was_cut_down_to_one(member_site, count, result):
    site = member_site(count)
    *others, silent = site.sim.daemons
    site.lose(silent)
    doc = conf.parse(site.sim.daemons["pve1"].local)
    doc.remove_node(silent)
    doc.set_version(doc.version + 1)
    for daemon in map(site.sim.daemons.get, others):
        daemon.start(doc.text)
    site.sim.daemons["pve1"].runs = False
    site.world.settle()

    assert site.world.type("salt-call --local corosync.apply rejoin=True", ["pve1"])[0]["result"] == result


def test_a_dead_node_is_removed_beside_a_reinstalled_one(member_site):
    site = member_site(3)
    site.lose("pve2")
    site.reinstall("pve3")
    assert list_errors(site.type("salt-run corosync.rebuild pve3")) == ["rebuild-silent"]
    site.refuse("salt-run corosync.remove pve2", "remove-no-quorum")

    site.succeed("salt-run corosync.remove pve2 force=remove-no-quorum")
    assert site.quorate == ["pve1"]
    site.forget("pve2")
    assert site.world.run("corosync.rebuild", "pve3")["result"] == "rebuilt"


def test_a_reinstalled_node_keeps_its_entry_if_the_others_have_quorum(member_site):
    site = member_site(5)
    site.lose("pve5")
    site.reinstall("pve4")
    site.succeed("salt-run corosync.remove pve5")
    assert site.members == ["pve1", "pve2", "pve3", "pve4"]


@pytest.mark.parametrize("is_in_pillar", [True, False])
@pytest.mark.parametrize("by", ["status", "watch", "console"])
def test_a_skip_that_has_outlived_its_node_stops_no_failover(member_site, by, is_in_pillar):
    site = member_site(3, protect=False)
    world = site.world
    site.pillar.update(skip=["pve3"], watch={"failover": "auto"})
    site.lose("pve3")
    site.succeed("salt-run corosync.remove pve3")
    if not is_in_pillar:
        site.forget("pve3")
    item = get_finding(site.type(STATUS), "skip-unknown")
    assert (item["severity"], item["data"]["value"]) == ("warning", "pve3")
    assert "pve1" not in item["remedy"] and "pve2" not in item["remedy"]

    site.sim.dead = {"private"}
    world.settle()
    if by == "watch":
        for _ in range(3):
            world.type("salt-run corosync.watch_look")
            world.nodes.sleep(20)
    else:
        world.has_master = by == "status"
        world.follow(world.ask_status(None if world.has_master else "pve1")["command"], ["pve1", "pve2"])
    assert site.quorate == ["pve1", "pve2"]


@pytest.mark.parametrize("program", ["salt-run corosync.failover", "salt-call --local corosync.apply"])
def test_a_mistyped_skip_on_a_command_line_is_refused(member_site, program):
    site = member_site(3, protect=False)
    (report,) = site.world.type(f"{program} degraded skip=pve33", ["pve1"])
    assert report["retcode"] and list_errors(report) == ["skip-unknown"]


@pytest.mark.parametrize("by", ["arbiter", "pvecm expected"])
def test_a_reinstalled_node_whose_vote_would_be_missing_leaves_with_the_dead_one(member_site, by):
    site = member_site(3)
    if by == "arbiter":
        site.sim.add_qdevice(section=LMS_SECTION)
    site.lose("pve2")
    site.reinstall("pve3")
    if by != "arbiter":
        site.sim.daemons["pve1"].needs = 1
    site.pillar["device"] = False
    assert site.quorate == ["pve1"]
    site.succeed("salt-run corosync.remove pve2")
    assert site.members == site.quorate == ["pve1"]


@pytest.mark.parametrize("is_arbiter_up", [True, False])
def test_a_skipped_node_does_not_inherit_the_votes_of_the_last_man_standing(member_site, is_arbiter_up):
    site = member_site(5)
    site.sim.add_qdevice("votes" if is_arbiter_up else "mute", LMS_SECTION)
    site.lose("pve4", "pve5")
    site.pillar.update(device=False, skip=["pve4", "pve5"])
    remove, forces = "salt-run corosync.remove pve4", ["remove-qdevice"]
    if is_arbiter_up:
        assert read_command(site.refuse(DEVICE, "device-not-whole"), "device-not-whole") == remove
    else:
        forces.append("remove-no-quorum")
    assert sorted(list_errors(site.type(remove))) == sorted(forces) and site.has_section

    site.succeed(f"{remove} force={','.join(forces)}")
    assert site.has_section
    site.succeed("salt-run corosync.remove pve5 force=remove-no-quorum")
    assert site.members == site.quorate == ["pve1", "pve2", "pve3"] and not site.has_section
