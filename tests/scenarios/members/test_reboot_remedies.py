"""The remedy of each check before a reboot leads on. ``test_reboot_guest_remedies.py`` has those of HA."""

import contextlib
import re

import pytest

pytest.importorskip("salt")

from tests.support.remedies.following import find_finding, follow_remedy
from tests.support.remedies.premises import open_premises
from tests.support.screen_rules import ARGUMENT

pytestmark = pytest.mark.slow

REBOOT = "salt-run corosync.reboot pve1"
CEPH = {"configured": True, "osds": [], "noout": [], "up": [], "steady_s": 600}
CEPH |= {"refusals": [], "unanswered": [], "lagging": []}


@pytest.fixture
def open_cluster():
    with contextlib.ExitStack() as stack:
        yield lambda cluster="3", **how: stack.enter_context(
            open_premises(cluster, "plain", **{"has_ha": False} | how)
        )


def override_facts(premises, **facts):
    """Have pve1 report other facts for a reboot, for as long as they are in the dict that is returned."""
    nodes = premises.world.nodes
    report = nodes.corosync_ready_facts
    nodes.corosync_ready_facts = lambda name, brief=False: report(name, brief) | ({} if brief else facts)
    return facts


def test_a_node_that_is_off_is_booted(open_cluster):
    premises = open_cluster()
    premises.world.power_off("pve1")
    follow_remedy(premises, REBOOT, "reboot-silent", lambda item: premises.world.boot("pve1"))


@pytest.mark.parametrize("function", ["corosync.facts", "corosync.ready_facts"])
@pytest.mark.parametrize(
    ("key", "error", "repair"),
    [
        ("reboot-silent/error", "MemoryError", "service_restart"),
        ("reboot-silent/no-code", "'corosync.facts' is not available.", "saltutil_sync_all"),
    ],
)
def test_a_minion_that_answers_with_an_error_is_repaired(open_cluster, function, key, error, repair):
    premises = open_cluster()
    nodes = premises.world.nodes
    nodes.returns[function, "pve1"] = error
    setattr(nodes, repair, lambda name, *_arguments: nodes.returns.pop((function, name)))
    follow_remedy(premises, REBOOT, key)


def test_a_slow_minion_is_waited_for_and_not_restarted(open_cluster):
    premises = open_cluster()
    world, respond, slow = premises.world, premises.world._respond, {"pve1"}
    late = {"return": "no answer in time", "retcode": 1, "success": False, "code": "slow"}
    world._respond = lambda name, *call: late if name in slow else respond(name, *call)
    world.nodes.service_restart = lambda *call: pytest.fail("a restart adds to the load")
    follow_remedy(premises, REBOOT, "reboot-silent/slow", lambda item: slow.clear())


def test_a_write_that_was_not_timed_is_tried_again(open_cluster):
    premises = open_cluster()
    returns = premises.world.nodes.returns
    returns["corosync.time_write", "pve2"] = ...
    item = find_finding(lambda: premises.world.type(REBOOT)[0], "reboot-unread/writes")
    assert "pve2" in item["remedy"] and "corosync.status" not in item["remedy"]  # it knows no more
    follow_remedy(premises, REBOOT, "reboot-unread/writes", lambda item: returns.clear())


def test_a_node_with_an_unknown_watchdog_is_made_to_answer(open_cluster):
    premises = open_cluster("2", has_ha=True)
    stopped = premises.world.stopped_minions
    stopped.add("pve2")
    line = f"{REBOOT} maintenance=True force=reboot-quorum"
    follow_remedy(premises, line, "reboot-unread/watchdog", lambda item: stopped.clear())


def test_a_member_whose_minion_is_silent_is_made_to_answer(open_cluster):
    premises = open_cluster()
    premises.world.stopped_minions.add("pve2")
    follow_remedy(
        premises, REBOOT, "reboot-unread/member", lambda item: premises.world.stopped_minions.clear()
    )


def test_two_nodes_get_a_qdevice(open_cluster):
    follow_remedy(open_cluster("2"), REBOOT, "reboot-quorum/two")


def test_the_qdevice_of_the_pillar_is_set_up(open_cluster):
    premises = open_cluster("2")
    premises.pillar["device"] = premises.device
    follow_remedy(premises, REBOOT, "reboot-quorum/device")


def test_a_node_that_is_away_is_brought_back(open_cluster):
    follow_remedy(open_cluster(state="off"), REBOOT, "reboot-quorum/away")


@pytest.mark.parametrize("fault", ["its service is stopped", "its arbiter is reinstalled"])
def test_a_qdevice_gets_its_vote_back(open_cluster, fault):
    premises = open_cluster("2Q")
    if fault == "its arbiter is reinstalled":
        premises.arbiter.reinstall()
    else:
        for name in premises.sim.daemons:
            premises.sim.stop_qdevice(name)
    follow_remedy(premises, REBOOT, "reboot-quorum/mute")


def test_a_stopped_corosync_is_started_for_its_vote(open_cluster):
    premises = open_cluster()
    premises.sim.harm("pve2", "corosync is stopped")
    follow_remedy(premises, REBOOT, "reboot-quorum")


def test_a_storage_that_the_node_serves_is_given_up_by_force(open_cluster):
    premises = open_cluster()
    premises.sim.storage_cfg = "nfs: nas\n\tserver 10.66.0.1\n\texport /srv\n\tcontent images\n"
    item = find_finding(lambda: premises.world.run("corosync.ready", "pve1"), "reboot-storage")
    (argument,) = [match[0] for match in ARGUMENT.finditer(item["remedy"])]
    assert premises.world.type(f"salt-run corosync.ready pve1 {argument}")[0]["result"] == "ready"


def test_quorum_is_restored_first(open_cluster):
    premises = open_cluster()
    premises.set_dead("private")
    follow_remedy(premises, REBOOT, "reboot-quorum/none")


def test_ha_is_taken_out_of_service_on_two_nodes(open_cluster):
    follow_remedy(open_cluster("2", has_ha=True), REBOOT, "reboot-fence")


def test_an_unmounted_etc_pve_is_mounted(open_cluster):
    premises = open_cluster()
    premises.sim.harm("pve2", "/etc/pve is not mounted")
    follow_remedy(premises, REBOOT, "reboot-writes/unwritable")


def test_a_lossy_network_is_left(open_cluster):
    premises = open_cluster()
    premises.sim.lose("private", 30)
    follow_remedy(premises, REBOOT, "reboot-writes")


def test_a_network_is_left_that_loses_packets_while_writes_pass(open_cluster):
    premises = open_cluster()
    premises.sim.lose("private", 30)
    premises.world.nodes.corosync_time_write = lambda name: {"write_hangs": False}
    follow_remedy(premises, REBOOT, "reboot-writes/unstable")


def test_a_key_that_prevents_the_start_is_removed(open_cluster):
    premises = open_cluster()
    section = "system {\n  priority: high\n}\n\n"

    def edit_file(old, new, version):
        for daemon in premises.sim.daemons.values():
            text = re.sub(r"config_version: \d+", f"config_version: {version}", daemon.cluster)
            daemon.local = daemon.cluster = text.replace(old, new)
        premises.sim.change([*premises.sim.daemons])

    def remove_key(item):
        assert "system.priority" in item["remedy"]
        edit_file(section, "", re.search(r"config_version (\d+)", item["remedy"])[1])

    edit_file("quorum {", f"{section}quorum {{", premises.sim.daemons["pve1"].version + 1)
    follow_remedy(premises, REBOOT, "reboot-start/key", remove_key)


@pytest.mark.parametrize("state", ["disabled", "masked", ""])
def test_a_unit_that_would_not_start_is_enabled(open_cluster, state):
    premises = open_cluster()
    units = {"corosync": "enabled", "pve-cluster": "enabled", "networking": state}
    premises.sim.daemons["pve1"].next_boot = {"units": units}

    def enable(name, unit, *options):
        """systemctl enables neither a masked nor a missing unit, and Salt unmasks only on request."""
        if units[unit] == "disabled" or (units[unit] == "masked" and "unmask=True" in options):
            units[unit] = "enabled"

    def install(item):
        if "apt-get install --reinstall ifupdown2" in item["remedy"]:
            units["networking"] = "enabled"

    premises.world.nodes.service_enable = enable
    follow_remedy(premises, REBOOT, "reboot-start", install)


def test_the_host_name_is_set(open_cluster):
    premises = open_cluster()
    boot = premises.sim.daemons["pve1"].next_boot = {"name": "debian"}

    def set_name(item):
        boot["name"] = re.search(r"hostnamectl set-hostname (\S+)", item["remedy"])[1]

    follow_remedy(premises, REBOOT, "reboot-start", set_name)


def test_a_node_that_reports_nothing_of_its_next_boot_is_synced(open_cluster):
    premises = open_cluster()
    daemons = premises.sim.daemons
    daemons["pve1"].next_boot = {"units": None, "name": None, "addresses": None}
    premises.world.nodes.saltutil_sync_all = lambda name, *_arguments: daemons[name].next_boot.clear()
    follow_remedy(premises, REBOOT, "reboot-unread/start")


def test_the_run_of_a_console_is_waited_for(open_cluster):
    premises = open_cluster()
    nodes = premises.world.nodes
    nodes.busy["pve1"], nodes.locked_at["pve1"] = "console-run", nodes.clock
    follow_remedy(premises, REBOOT, "reboot-busy", lambda item: nodes.corosync_finish("pve1", "console-run"))


def test_an_old_file_is_replaced(open_cluster):
    premises = open_cluster()
    daemon = premises.sim.daemons["pve1"]
    daemon.local = daemon.local.replace(f"config_version: {daemon.version}", "config_version: 1")
    premises.sim.settle = lambda: None  # pmxcfs copies the file only after a change
    follow_remedy(premises, REBOOT, "reboot-start")


@pytest.mark.parametrize(
    ("key", "job"),
    [
        ("reboot-replication", {"failed": True}),
        ("reboot-replication/old", {"due": 2}),
    ],
)
def test_a_replication_job_is_run(open_cluster, key, job):
    premises = open_cluster()
    jobs = {"100-0": {"target": "pve2", "failed": False, "age_s": 7200, "due": 0} | job}
    override_facts(premises, jobs=jobs)
    premises.world.nodes.pvesr_run = lambda name, job: jobs[job].update(failed=False, age_s=1, due=0) or {}
    follow_remedy(premises, "salt-run corosync.ready pve1", key)


@pytest.mark.parametrize(
    ("key", "facts"),
    [
        ("reboot-unread", {"jobs": None, "problems": {"jobs": "pvesr has failed"}}),
        ("reboot-unread/ceph", {"ceph": None}),
        ("reboot-ceph", {"ceph": CEPH | {"refusals": ["unsafe to stop osd.0"]}}),
        ("reboot-ceph/monitor", {"ceph": CEPH | {"lagging": ["mon.pve2"]}}),
        ("reboot-ceph/settling", {"ceph": CEPH | {"steady_s": 1}}),
        ("reboot-busy/tasks", {"tasks": ["UPID:pve1:00000001:00000001:00000001:vzdump:100:root@pam:"]}),
        ("reboot-busy/packages", {"packages": ["apt"]}),
        ("reboot-busy/incoming", {"incoming": True}),
    ],
)
def test_the_commands_after_a_wait_or_a_repair_pass(open_cluster, key, facts):
    premises = open_cluster()
    facts = override_facts(premises, **facts)
    follow_remedy(premises, "salt-run corosync.ready pve1", key, lambda item: facts.clear())
