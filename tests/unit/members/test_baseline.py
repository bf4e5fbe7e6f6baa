"""A rolling reboot demands again what worked before it, and says what it cannot check."""

import pytest
from pve_corosync import commands
from pve_corosync.members import reboot
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.render.member_screens import format_readiness

from tests.support.simulator.rebooting_cluster import Guest, RebootingCluster
from tests.support.simulator.simulated_cluster import pillar

pytestmark = pytest.mark.slow

DRBD = "drbd: mirror\n\tcontroller 10.60.0.1\n\tresourcegroup two\n"


def list_rebooted(site):
    return [name for name, _guests in site.reboots]


def find_error(report):
    assert (report["result"], report["findings"][0]["code"]) == ("failed", "reboot-failed")
    return report["findings"][0]["text"]


def check_readiness(site, *nodes, skip=()):
    request = build_request(load_config(pillar(site.nodes)), "nominal", skip=skip)
    return reboot.report_readiness(request, site, site.gather()[0], nodes)


def test_no_node_is_rebooted_after_a_container_has_not_started_on_another():
    site = RebootingCluster()
    site.services["ct:101"].starts_on = ("pve1",)
    for _attempt in range(2):
        assert "ct:101" in find_error(site.reboot(*site.nodes))
        assert site.reboots == [] and not site.kept_free
    assert site.services["vm:100"].node == "pve1"
    site.services["ct:101"].state = "stopped"
    assert site.reboot(*site.nodes)["result"] == "done"


def test_a_container_that_does_not_start_after_its_return_stops_the_run():
    site = RebootingCluster()
    site.on_reboot = lambda name: setattr(site.services["ct:101"], "starts_on", ("pve2", "pve3"))
    assert "ct:101" in find_error(site.reboot(*site.nodes))
    assert list_rebooted(site) == ["pve1"]


@pytest.mark.parametrize(
    "cards, named",
    [
        ({"vmbr1": ["vmbr1"], "bond0": ["eno1", "eno2"]}, "vmbr1"),
        ({"bond0": ["eno1", "eno2"]}, "vmbr1"),
        ({"vmbr1": ["enp2s0"], "bond0": ["eno1"]}, "bond0"),
    ],
    ids=["a bridge without its port", "no bridge", "half a bond"],
)
def test_guests_do_not_return_to_a_node_that_lacks_a_card(cards, named):
    site = RebootingCluster()
    before = site.cards["pve1"]
    site.on_reboot = lambda name: name == "pve1" and site.cards.update(pve1=cards)
    for _attempt in range(2):
        assert named in find_error(site.reboot(*site.nodes))
        assert list_rebooted(site) == ["pve1"] and site.list_guests("pve1") == {}
    site.cards["pve1"] = before
    assert site.reboot(*site.nodes)["result"] == "done"
    assert list_rebooted(site) == list(site.nodes)


def test_renamed_cards_and_the_vlans_of_guests_are_no_loss():
    site = RebootingCluster()
    site.cards["pve1"] |= dict.fromkeys(["vmbr1v20", "enp2s0.20", "fwbr100i0"], ["enp2s0"])
    site.on_reboot = lambda name: site.cards.update(pve1={"vmbr1": ["nic2"], "bond0": ["nic0", "nic1"]})
    assert site.reboot("pve1")["result"] == "done"


def test_a_forced_run_goes_on_and_names_the_loss():
    site = RebootingCluster()
    site.on_reboot = lambda name: site.cards["pve1"].pop("vmbr1", None)
    report = site.reboot(*site.nodes, force=["reboot-lost"])
    assert [(item["code"], item["data"]["lost"]) for item in report["findings"]] == [
        ("reboot-lost", ["vmbr1"])
    ]
    assert (report["result"], report["retcode"], len(site.reboots)) == ("done", 0, 3)
    assert "vmbr1" in report["summary"]


def test_a_storage_that_another_node_has_lost_stops_the_run():
    site = RebootingCluster()
    site.on_reboot = lambda name: site.inactive.add(("pve3", "tank"))
    error = find_error(site.reboot(*site.nodes))
    assert "tank" in error and "pve3" in error and list_rebooted(site) == ["pve1"]


@pytest.mark.parametrize("onboot, result", [(True, "failed"), (False, "done")])
def test_a_guest_outside_ha_is_awaited_if_it_starts_with_its_node(onboot, result):
    site = RebootingCluster()
    guest = site.unmanaged["pve2"]["200"] = {"kind": "vm", "name": "db", "runs": True, "onboot": onboot}
    site.on_reboot = lambda name: guest.update(runs=False)
    assert site.reboot("pve2", "pve3", force=["reboot-guests"])["result"] == result


def test_a_fault_from_before_the_reboot_does_not_stop_the_run():
    site = RebootingCluster()
    site.inactive.add(("pve3", "tank"))
    site.cards["pve1"]["vmbr1"] = ["vmbr1"]
    assert site.reboot(*site.nodes)["result"] == "done"


def test_a_positive_answer_names_what_only_a_run_checks_and_the_unchecked_storages():
    site = RebootingCluster(policy="migrate")
    site.sim.storage_cfg = DRBD
    report = check_readiness(site, "pve1")
    guests, storages = report["nodes"]["pve1"]["unchecked"]
    assert report["result"] == "ready"
    assert commands.command("reboot", "pve1") in guests and "mirror" in storages
    for shown in (report, check_readiness(site, *site.nodes)):
        assert "mirror" in str(format_readiness(shown))
    report = site.reboot(*site.nodes, force=["reboot-unchecked"])
    assert [item["code"] for item in report["findings"]] == ["reboot-unchecked"]
    assert len(site.reboots) == len(site.nodes)


def test_the_first_line_names_a_skipped_node():
    assert "pve2" in check_readiness(RebootingCluster(), "pve3", skip=["pve2"])["summary"]


def test_a_hint_has_each_code_once():
    assert (
        commands.argument("force", "reboot-ha", "reboot-busy", "reboot-ha") == "force=reboot-ha,reboot-busy"
    )


@pytest.mark.parametrize("address, result", [("bc:24:11:00:01:00", "done"), ("bc:24:11:00:01:01", "refused")])
def test_a_master_that_is_a_guest_outlasts_only_a_live_migration(address, result):
    site = RebootingCluster(policy="migrate")
    site.machine_ids = [address]
    readiness = check_readiness(site, *site.nodes)
    assert "master" in [row["what"] for row in readiness["nodes"]["pve1"]["checks"]]
    assert readiness["first"][-1] == "pve1"
    assert site.reboot("pve1", force=["reboot-guests"])["result"] == result


def test_a_container_that_was_on_its_way_when_the_run_began_must_start():
    site = RebootingCluster()
    site.services["ct:101"].starts_on = ("pve1",)
    site.kept_free.add("pve1")
    site.manage()
    assert "ct:101" in find_error(site.reboot(*site.nodes))
    assert site.reboots == []


def test_a_vnet_of_the_sdn_that_is_missing_after_the_boot_stops_the_run():
    site = RebootingCluster()
    site.cards["pve1"]["srv10"] = ["enp2s0"]
    site.on_reboot = lambda name: site.cards["pve1"].pop("srv10", None)
    assert "srv10" in find_error(site.reboot(*site.nodes))
    assert list_rebooted(site) == ["pve1"]


def test_a_guest_of_ha_on_another_node_that_fails_during_the_reboot_stops_the_run():
    site = RebootingCluster()
    guest = site.services["vm:102"] = Guest("pve3")
    site.on_reboot = lambda name: vars(guest).update(runs=False, starts_on=())
    assert "vm:102" in find_error(site.reboot(*site.nodes))
    assert list_rebooted(site) == ["pve1"]


def test_a_vlan_may_be_renamed_with_its_card_but_not_vanish():
    def reboot_with(cards):
        site = RebootingCluster()
        site.cards["pve1"] = {"eno1.50": ["eno1"]}
        read_facts = site.sim.facts

        def with_address(name, group):
            facts = read_facts(name, group)
            own = dict.fromkeys(site.cards[name], ["10.50.0.1/24"]) if name == "pve1" else {}
            return facts | {"addresses": facts["addresses"] | own}

        site.sim.facts = with_address
        site.on_reboot = lambda name: site.cards.update(pve1=cards)
        return site.reboot("pve1")

    assert reboot_with({"nic0.50": ["nic0"]})["findings"] == []
    assert "VLAN 50" in find_error(reboot_with({}))


def test_the_containers_on_a_bridge_of_docker_are_no_cards():
    site = RebootingCluster()
    site.cards["pve1"]["docker0"] = ["veth1a2b3c4"]
    site.on_reboot = lambda name: site.cards["pve1"].update(docker0=["docker0"])
    assert site.reboot("pve1")["result"] == "done"


def test_a_forced_run_still_waits_for_what_may_come_back():
    site = RebootingCluster()
    guest = site.services["vm:102"] = Guest("pve3")
    slow = site.unmanaged["pve2"]["200"] = {"kind": "vm", "name": "db", "runs": True, "onboot": True}
    list_guests = site.pve_guests_list
    asked = []

    def start_late(name):
        if site.reboots:
            asked.append(name)
            slow["runs"] = len(asked) > 3
        return list_guests(name)

    site.pve_guests_list = start_late
    site.on_reboot = lambda name: vars(guest).update(runs=False, state="error")
    report = site.reboot("pve2", force=["reboot-guests", "reboot-lost"])
    assert [item["data"]["lost"] for item in report["findings"]] == [["vm:102"]] and slow["runs"]


def test_the_last_line_names_a_node_that_could_not_be_checked():
    site = RebootingCluster()
    site.returns["corosync.storage_states", "pve1"] = "pvesm status: no answer in time"
    rebooted = format_message("rebooted/only", nodes=["pve1", "pve2"])
    summary = site.reboot("pve1", "pve2", force=["reboot-unread"])["summary"]
    assert summary == format_message("rebooted/unchecked", summary=rebooted, nodes=["pve1"])


@pytest.mark.parametrize("fails, result", [(True, "failed"), (False, "done")])
def test_a_network_that_only_a_failover_would_use_is_demanded_too(fails, result):
    site = RebootingCluster()
    site.on_reboot = lambda name: fails and site.sim.dead.add("public")
    assert site.reboot("pve1", "pve2")["result"] == result
    assert len(site.reboots) == (1 if fails else 2)
