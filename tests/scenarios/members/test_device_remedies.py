"""Each refusal of ``corosync.device`` is followed, and leads to what the pillar asks for."""

import pytest
from pve_corosync import conf
from pve_corosync.messages import format_message

from tests.support.simulator.member_site import HOST, get_finding, read_command

DEVICE = "salt-run corosync.device"


@pytest.fixture
def site(member_site):
    """Two nodes without a QDevice, whose pillar asks for one."""
    site = member_site(2, protect=False)
    site.pillar["device"] = dict(site.device)
    return site


def arrive(site):
    site.succeed(DEVICE)
    assert site.has_vote == bool(site.pillar["device"])
    assert site.world.ask_status()["kind"] == "healthy"


def edit_file(site, old, new):
    """Edit /etc/pve/corosync.conf, with a higher version."""
    file = conf.parse(site.sim.daemons["pve1"].cluster.replace(old, new, 1))
    file.set_version(file.version + 1)
    for daemon in site.sim.daemons.values():
        daemon.cluster = daemon.local = file.text
    site.sim.change([*site.sim.daemons])


@pytest.mark.parametrize(("given", "code"), [(None, "device-none"), ({"host": HOST}, "device-refused")])
def test_what_the_pillar_lacks_is_added(site, given, code):
    del site.pillar["device"]
    site.pillar.update({"device": given} if given else {})
    assert "minion" in get_finding(site.refuse(DEVICE, code), code)["remedy"]
    site.pillar["device"] = site.device
    arrive(site)


def test_status_restores_the_quorum_that_the_change_needs(site):
    site.sim.dead = {"private"}
    report = site.refuse(DEVICE, "device-not-whole")
    site.succeed(site.type(read_command(report, "device-not-whole"))["verdict"]["command"])
    site.succeed(DEVICE)
    assert site.has_vote


def test_the_plan_leads_to_a_layout_of_the_pillar(site):
    site.pillar["layouts"]["nominal"]["links"][2] = {"network": "public"}
    report = site.refuse(DEVICE, "device-not-whole")
    plan = site.succeed(read_command(report, "device-not-whole"))
    site.succeed(plan["next"][0][plan["next"][0].index("salt-run") :])
    arrive(site)


def test_an_offline_node_is_started(member_site):
    site = member_site(2, device=True)
    site.lose("pve2")
    site.pillar["device"] = False
    assert get_finding(site.refuse(DEVICE, "device-not-whole"), "device-not-whole")["data"]["nodes"] == [
        "pve2"
    ]
    site.world.boot("pve2")
    site.world.nodes.sleep(60)
    arrive(site)


def test_a_node_whose_vote_is_needed_is_no_longer_skipped(site):
    site.pillar["skip"] = ["pve2"]
    assert (
        "pve2 from skip" in get_finding(site.refuse(DEVICE, "device-not-whole"), "device-not-whole")["remedy"]
    )
    site.pillar["skip"] = []
    arrive(site)


@pytest.mark.parametrize("change", ["add", "move", "remove"])
def test_an_offline_node_is_skipped_and_catches_up(member_site, change):
    site = member_site(4, device=change != "add")
    site.lose("pve4")
    site.pillar["device"] = change != "remove" and site.sim.add_arbiter("203.0.113.8", "spare")
    assert (
        "corosync:skip" in get_finding(site.refuse(DEVICE, "device-not-whole"), "device-not-whole")["remedy"]
    )
    site.pillar["skip"] = ["pve4"]
    report = site.succeed(DEVICE)

    site.world.boot("pve4")
    site.world.settle()
    site.pillar["skip"] = []
    rejoin = "salt pve4.site.example corosync.apply rejoin=True"
    assert rejoin in get_finding(report, "node-skipped")["remedy"]
    site.succeed(rejoin)
    assert read_command(report, "node-skipped") == DEVICE
    arrive(site)
    assert site.sim.is_served("pve4") if site.pillar["device"] else site.list_leftovers() == []


def test_an_odd_cluster_gives_the_qdevice_up(member_site):
    site = member_site(3)
    site.pillar["device"] = site.device
    remedy = get_finding(site.refuse(DEVICE, "device-odd"), "device-odd")["remedy"]
    assert get_finding(site.type("salt-run corosync.status"), "device-differs")["remedy"] == remedy
    site.pillar["device"] = False
    arrive(site)


def test_the_node_that_makes_the_number_even_joins_first(member_site):
    site = member_site(4)
    site.make_new("pve4")
    site.pillar["device"] = site.device
    site.succeed(read_command(site.refuse(DEVICE, "device-odd"), "device-odd"))
    arrive(site)


@pytest.mark.parametrize(
    ("right", "wrong", "key"),
    [
        ("quorum_votes: 1", "quorum_votes: 2", "quorum_votes"),
        ("quorum {\n", "quorum {\n  two_node: 1\n", "two_node"),
        ("quorum {\n", "quorum {\n  expected_votes: 2\n", "expected_votes"),
    ],
)
def test_a_setting_that_stands_in_the_way_is_edited(site, right, wrong, key):
    edit_file(site, right, wrong)
    assert key in get_finding(site.refuse(DEVICE, "device-refused"), "device-refused")["remedy"]
    edit_file(site, wrong, right)
    arrive(site)


def test_a_cluster_whose_name_no_certificate_can_have_does_without(site):
    site.pillar["cluster_name"] = "_prod"
    for daemon in site.sim.daemons.values():
        daemon.cluster = daemon.local.replace("cluster_name: prod", "cluster_name: _prod")
        daemon.start(daemon.cluster)
    site.refuse(DEVICE, "device-refused")
    site.pillar["device"] = False
    arrive(site)


def test_an_arbiter_on_the_network_of_the_links_gets_another_address(site):
    site.pillar["device"]["host"] = site.sim.address("private", "pve1").rpartition(".")[0] + ".99"
    site.refuse(DEVICE, "device-network")
    site.pillar["device"]["host"] = HOST
    arrive(site)


def test_a_stopped_arbiter_is_started(site):
    site.arbiter.install()
    site.arbiter.is_running = False
    remedy = get_finding(site.refuse(DEVICE, "device-arbiter"), "device-arbiter")["remedy"]
    assert remedy.startswith("salt arbiter service.start corosync-qnetd")
    site.arbiter.is_running = True
    arrive(site)


def test_a_refusal_after_the_installation_says_so_and_the_port_is_opened(site):
    site.arbiter.is_filtered = True
    report = site.refuse(DEVICE, "device-arbiter")
    assert report["summary"] == format_message("device-installed", package="corosync-qnetd", node="arbiter")
    assert site.arbiter.installations == 1
    site.arbiter.is_filtered = False
    arrive(site)


def test_an_arbiter_that_serves_a_namesake_is_replaced(site):
    site.arbiter.install()
    site.arbiter.clients = 'Cluster "prod":\n  Client address: ::ffff:10.0.0.9:41000\n'
    site.refuse(DEVICE, "device-arbiter")
    site.pillar["device"] = site.sim.add_arbiter("203.0.113.8", "spare")
    arrive(site)


def test_an_arbiter_that_does_not_answer_is_brought_back(site):
    site.arbiter.is_up = False
    assert "salt arbiter test.ping" in get_finding(site.type(DEVICE), "device-failed")["text"]
    site.arbiter.is_up = True
    arrive(site)


def test_a_refusal_of_the_planner_keeps_its_remedy(site):
    site.sim.daemons["pve2"].full = True
    assert get_finding(site.refuse(DEVICE, "disk-full"), "disk-full")["remedy"]
    site.sim.daemons["pve2"].full = False
    arrive(site)


def test_status_restores_the_quorum_that_a_cut_has_cost_during_the_run(member_site, monkeypatch):
    site = member_site(2, protect=False, device=True)
    site.pillar["device"] = False
    forget = site.world.nodes.corosync_device_forget

    def cut_and_forget(name):
        site.sim.dead = {"private"}
        return forget(name)

    monkeypatch.setattr(site.world.nodes, "corosync_device_forget", cut_and_forget)
    (report,) = site.world.type(DEVICE)
    text = get_finding(report, "device-failed")["text"]
    assert text == format_message("device-no-quorum", nodes=["pve1", "pve2"])
    site.succeed(site.type(text.partition(": ")[2])["verdict"]["command"])
    site.succeed(DEVICE)
    assert len(site.quorate) == 2 and not site.list_leftovers()
