"""The first refusal of a removal names all that is to do, so that there is no second one."""

import pytest

from tests.support.remedies.readings import read_acts
from tests.support.simulator.member_site import get_finding, list_errors

pytestmark = pytest.mark.slow


def test_one_refusal_names_the_qdevice_the_guests_and_all_jobs(open_cluster):
    premises = open_cluster("2Q")
    guests = premises.guests
    guests.add("100", "pve1", replica="pve2", has_ha=True)
    guests.add("200", "pve2", replica="pve1", has_ha=True)
    premises.lose("pve2")

    report = premises.world.run("corosync.remove", "pve2")
    assert {*list_errors(report)} == {"remove-qdevice", "remove-guests", "remove-replication"}
    assert premises.list_members() == ["pve1", "pve2"]

    premises.pillar["device"] = False
    assert guests.is_recovered("200", "pve1")
    for code in ("remove-guests", "remove-replication"):
        act, *arguments = read_acts(get_finding(report, code)["remedy"])[-1]
        assert act == "delete_job"
        guests.delete_job(*arguments)
    guests.run_scheduler()
    assert premises.world.run("corosync.remove", "pve2")["result"] == "removed"
    assert guests.copies == {"100": {"pve1", "pve2"}, "200": {"pve1", "pve2"}}


def test_a_node_that_ssh_reaches_gets_no_advice_on_its_guests(member_site):
    site = member_site(2, device=True)
    site.world.nodes.returns["pvecm.guests", "pve1"] = {"pve2/qemu-server/200.conf": "0" * 64}
    site.lose("pve2")
    site.world.nodes.open = {(site.sim.address("public", "pve2"), 22)}
    assert {*list_errors(site.type("salt-run corosync.remove pve2"))} == {"remove-qdevice", "remove-alive"}
