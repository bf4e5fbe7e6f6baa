"""Three nodes of real daemons: two of them have the quorum, whatever becomes of the third."""

import json
import shlex
import time

import pytest

from lab.cluster import MASTER, wait_for
from lab.runbook import commands
from tests.lab.support.highstates import changes, highstate, unmet
from tests.lab.support.links import PUBLIC, VRACK, addresses, cut_off, files, healthy, reach, version
from tests.lab.support.phases import arm_ha, codes, flat, heal, members, ready, run, starts, typed
from tests.lab.support.reinstalled import GUESTS, reinstall, unlike
from tests.lab.support.watching import acted, brought, forgotten, in_force, restart_master, said
from tests.support.repeats import repeat_weekly

pytestmark = pytest.mark.nightly


@pytest.fixture
def three(booted_three):
    """They are in their first state, their minions answer, and every replication job has run."""
    booted_three.reset()
    booted_three.wait_minions()
    booted_three.exec("pve1", ["pvesr", "run", "--id", "100-0"], check=True)
    return booted_three


@pytest.mark.weekly
def test_of_three_nodes_two_stay_quorate_and_take_the_third_back(three):
    """Its entry is overwritten, so that it has its nodeid again, and the others never lose quorum."""
    three.write("pve1", "/etc/pve/nodes/pve3/qemu-server/1300.conf", "memory: 64\n")
    before = three.exec("pve1", GUESTS, check=True).stdout
    reinstall(three, "pve3")
    wait_for(lambda: three.members("pve1") == ["pve1", "pve2"], 30, what="pve3 to be gone")
    told = json.loads(three.salt_run("--out=json", "corosync.rebuild", "pve3", "test=True").stdout)
    assert "its entry is overwritten" in told["summary"] and three.members("pve1") == ["pve1", "pve2"], told
    losses = ["journalctl", "--no-pager", "-o", "cat", "-u", "pve-cluster", "--grep", "node lost quorum"]
    lost = three.exec("pve1", losses).stdout
    done = three.salt_run("state.orchestrate", "orch.rebuild", 'pillar={"node": "pve3"}', timeout=400)
    assert done.returncode == 0, done.stdout + done.stderr
    assert all(map(three.healthy, three.nodes)) and len(files(three)) == 1
    assert {node: three.members(node) for node in three.nodes} == dict.fromkeys(three.nodes, three.nodes)
    assert three.exec("pve1", losses).stdout == lost
    assert three.exec("pve1", GUESTS, check=True).stdout == before
    assert not unlike(three)
    states = highstate(three, "pve3")["pve3"]
    assert unmet(states) == {}
    assert changes(highstate(three, "pve3")["pve3"]) == {}


def test_a_node_leaves_for_good_and_a_new_one_joins(three):
    """Out by pvecm delnode, and two keep the quorum; one that nobody lists joins, and all know its name."""
    refused = three.salt_run("state.orchestrate", "orch.remove", 'pillar={"node": "pve3"}')
    assert refused.returncode == 1 and "pve3 is still a member" in flat(refused.stdout), refused
    reinstall(three, "pve3")
    wait_for(lambda: three.members("pve1") == ["pve1", "pve2"], 30, what="pve3 to be gone")
    done = three.salt_run("state.orchestrate", "orch.remove", 'pillar={"node": "pve3"}')
    assert done.returncode == 0 and "pve3 was removed" in flat(done.stdout), done
    left = ["pve1", "pve2"]
    (text,) = files(three, left)
    assert "pve3" not in text and all(map(three.quorate, left))
    for node in left:
        three.exec(node, ["sed", "-i", "/pve3/d", "/etc/hosts"], check=True)
    done = three.salt_run("state.orchestrate", "orch.add", 'pillar={"node": "pve3"}', timeout=400)
    assert done.returncode == 0, done.stdout + done.stderr
    assert {node: three.members(node) for node in three.nodes} == dict.fromkeys(three.nodes, three.nodes)
    assert all("pve3" in three.read(node, "/etc/hosts") for node in left)
    assert not unlike(three)


def absences(lab, node, since):
    """Return ``[(begin, end)]``: when a node's pmxcfs had no quorum, as its journal has it."""
    ask = ["journalctl", "--no-pager", "-o", "short-unix", "-u", "pve-cluster", f"--since=@{since}"]
    found = []
    for line in lab.exec(node, ask, check=True).stdout.splitlines():
        if "node lost quorum" in line:
            found.append([float(line.split()[0])])
        elif "node has quorum" in line and found:
            found[-1].append(float(line.split()[0]))
    return [tuple(row) for row in found]


def test_a_restart_goes_from_node_to_node_and_two_of_three_may_always_write(three):
    """An unchanged link carries: one daemon at a time is away, until its node may write to /etc/pve again."""
    before, since = starts(three, "corosync"), int(time.time())
    code, report = run(three, "corosync.restart")
    assert (code, report["result"]) == (0, "reached"), report
    now = starts(three, "corosync")
    assert all(now[node] != before[node] for node in three.nodes)
    away = {node: absences(three, node, since) for node in three.nodes}
    assert all(away.values()), away
    rows = sorted(row for rows in away.values() for row in rows)
    assert all(one[1] < two[0] for one, two in zip(rows, rows[1:])), away


def test_three_nodes_fail_over_and_come_home(three):
    cut_off(three)
    report = reach(three, "degraded")
    assert len(report["done"][0]["nodes"]) == 3
    healthy(three)
    heal(three)
    report = reach(three, "nominal")
    assert len(report["rings"]) == 1


@pytest.mark.weekly
def test_two_of_three_go_without_a_dead_third(three):
    three.crash("pve3")
    left = ["pve1", "pve2"]
    wait_for(lambda: three.members("pve1") == ["pve1", "pve2"], 40, what="pve3 to be missed")
    before = files(three, left)
    code, screen = typed(three, "One node unreachable", 0)
    assert code == 1 and screen.startswith("prod has quorum, but"), screen
    assert "pve3 does not answer" in screen, screen
    code, report = run(three, "corosync.apply", "degraded")
    assert (code, report["result"]) == (1, "refused")
    assert "node-silent" in codes(report, None)
    assert files(three, left) == before
    code, screen = typed(three, "One node unreachable", 1)
    assert code == 0 and "salt-run corosync.failback skip=pve3" in screen, screen
    healthy(three, left)
    assert addresses(three, left)[0] == set(PUBLIC.values())


@pytest.mark.weekly
def test_after_a_power_cut_the_nodes_only_have_to_be_booted(three):
    """pve1 is back first. It names no command, and whoever is booted next brings the quorum back."""
    before = version(three, "pve1")
    for node in ("pve2", "pve3"):
        three.crash(node)
    wait_for(lambda: not three.quorate("pve1"), 40, what="pve1 to lose quorum")
    verdict = run(three, "corosync.status")[1]["verdict"]
    assert (verdict["kind"], verdict["command"]) == ("no-quorum", ""), verdict
    there = three.exec("pve1", ["salt-call", "--local", "--out=json", "corosync.status"], timeout=100)
    verdict = json.loads(there.stdout)["local"]["verdict"]
    assert (verdict["kind"], verdict["command"]) == ("no-quorum", ""), verdict
    three.boot("pve2")
    wait_for(lambda: three.quorate("pve1") and three.quorate("pve2"), 60, what="quorum")
    three.boot("pve3")
    wait_for(lambda: three.members("pve1") == three.nodes, 60, what="pve3 to be a member")
    assert version(three, "pve1") == before


@pytest.mark.weekly
def test_a_node_that_was_off_in_a_failover_comes_back_alone(three):
    """Its Corosync ends, as its file is older. The command that was named changes nothing elsewhere."""
    left = ["pve1", "pve2"]
    back = three.retarget(commands("One node unreachable")[2])
    three.crash("pve3")
    three.cut("vrack")
    wait_for(lambda: not any(map(three.quorate, left)), 40, what="the nodes to lose quorum")
    command, said = types_what_status_names(three)
    assert command == "salt-run corosync.failover skip=pve3" and back in said, said
    three.heal()
    three.boot("pve3")
    three.wait_minions()
    runs = ["systemctl", "is-active", "-q", "corosync"]
    wait_for(lambda: three.exec("pve3", runs).returncode != 0, 60, what="its Corosync to end")
    before, began = files(three, left), starts(three, "corosync")
    verdict = run(three, "corosync.status")[1]["verdict"]
    assert (verdict["kind"], verdict["command"]) == ("stopped", back), verdict
    done = three.exec(MASTER, back.split(), timeout=200)
    assert done.returncode == 0, done.stdout + done.stderr
    assert three.members("pve1") == three.nodes and files(three) == before
    assert [starts(three, "corosync")[node] for node in left] == [began[node] for node in left]


#: a disk on which nothing more fits, as a file system of its own.
FULL_DISK = """
mkdir -p /run/full && mount -t tmpfs -o size=64k full /run/full && cp -a /etc/corosync/. /run/full
cat /dev/zero > /run/full/rest 2>/dev/null
mount --bind /run/full /etc/corosync
"""


def types_what_status_names(lab):
    """Type the command of the first lines on the master; return it, and what it prints."""
    code, report = run(lab, "corosync.status")
    told = report["verdict"]
    assert (code, told["kind"]) == (1, "no-quorum"), told
    done = lab.exec(MASTER, shlex.split(told["command"]), timeout=400)
    print(told["text"], told["command"], done.stderr, done.stdout, sep="\n")
    return told["command"], flat(done.stdout)


@pytest.mark.weekly
@pytest.mark.parametrize("failover", ["corosync.failover", "state.orchestrate orch.failover"])
def test_a_dead_pve_cluster_of_the_third_keeps_two_from_nothing(three, failover):
    """They have names and replication on the public network; what the screen names then does the rest."""
    left = ["pve1", "pve2"]
    three.exec("pve3", ["systemctl", "stop", "pve-cluster"], check=True)
    cut_off(three)
    before = starts(three, "corosync")
    done = three.salt_run(*failover.split(), timeout=400)
    print(done.stderr, done.stdout)
    screen = flat(done.stdout)
    assert done.returncode == 1 and "prod has quorum, but /etc/pve is not mounted on pve3" in screen
    healthy(three, left)
    assert {node: members(three, "pve1").get(node) for node in left} == {node: PUBLIC[node] for node in left}
    start = three.retarget("salt pve3 service.start pve-cluster")
    assert start in screen and three.exec(MASTER, start.split(), timeout=60).returncode == 0
    wait_for(lambda: three.writable("pve3"), 30, what="the /etc/pve of pve3")
    done = three.salt_run(*failover.split(), timeout=400)
    assert done.returncode == 0, done.stdout + done.stderr
    healthy(three)
    assert members(three, "pve1") == PUBLIC and starts(three, "corosync") == before


@pytest.mark.weekly
@pytest.mark.parametrize(
    "harm", ["systemctl stop corosync", FULL_DISK], ids=["corosync stopped", "disk full"]
)
def test_a_fault_of_the_third_does_not_keep_two_from_their_quorum(three, harm):
    """The vRack fails besides; status names the command, and no daemon of the two is restarted."""
    left = ["pve1", "pve2"]
    three.exec("pve3", ["sh", "-c", harm], check=True)
    try:
        cut_off(three)
        before = starts(three, "corosync")
        command, said = types_what_status_names(three)
        assert "skip=pve3" in command and "has quorum" in said, said
        healthy(three, left)
        now = starts(three, "corosync")
        assert [now[node] for node in left] == [before[node] for node in left]
    finally:
        three.exec("pve3", ["sh", "-c", "umount /etc/corosync; umount /run/full"])


@pytest.mark.weekly
def test_a_file_that_corosync_refuses_does_not_keep_the_cluster_from_its_failover(three):
    """A comment stands behind a value: the daemons refuse the reload and run on, until the vRack fails."""
    good, path = three.read("pve1", "/etc/pve/corosync.conf"), "/etc/corosync/corosync.conf"
    bad = good.replace("linknumber: 0", "linknumber: 0  # VLAN 30")
    runs = version(three, "pve1")
    bad = bad.replace(f"config_version: {runs}", f"config_version: {runs + 1}")
    three.write("pve1", "/etc/pve/corosync.conf", bad)
    wait_for(
        lambda: all(three.read(node, path) == bad for node in three.nodes), 30, what="the file everywhere"
    )
    code, report = run(three, "corosync.status")
    assert (code, report["verdict"]["kind"]) == (1, "next-start") and "VLAN 30" in report["summary"], report
    cut_off(three)
    command, said = types_what_status_names(three)
    assert command.endswith("corosync.failover") and "failed over to public" in said, said
    healthy(three)
    (text,) = files(three)
    assert "VLAN 30" not in text and "secauth: on" in text


@pytest.mark.weekly
def test_a_node_may_be_rebooted_if_ha_allows_it_and_its_corosync_starts_again(three):
    assert ready(three, "pve2")[0] == 0
    arm_ha(three)
    three.exec(
        "pve1", ["sh", "-c", "mkdir -p /run/qemu-server && touch /run/qemu-server/100.pid"], check=True
    )
    code, said = ready(three, "pve1")
    assert "VM 100 (shop) would be down" in said and ready(three, "pve2")[0] == 0
    good = three.read("pve2", "/etc/corosync/corosync.conf")
    three.write("pve2", "/etc/corosync/corosync.conf", good.replace("linknumber: 0", "linknumber: 0  # VLAN"))
    code, said = ready(three, "pve2")
    assert code == 1 and "pve2 would not come back" in said


@pytest.mark.weekly
def test_a_tab_in_the_pillar_does_not_keep_the_cluster_from_its_failover(three):
    """The last good one, which the nodes have kept, takes its place."""
    assert run(three, "corosync.status")[0] == 0
    top, roots = three.read(MASTER, "/srv/pillar/top.sls"), "/etc/salt/master.d/tab.conf"
    three.exec(MASTER, ["mkdir", "-p", "/srv/tab", "/etc/salt/master.d"], check=True)
    three.write(MASTER, "/srv/tab/top.sls", f"{top.rstrip()}\n    - tab\n")
    three.write(MASTER, "/srv/tab/tab.sls", "corosync:\n\tlayout: nominal\n")
    three.write(MASTER, roots, "pillar_roots: {base: [/srv/tab, /srv/pillar]}\n")
    try:
        restart_master(three)
        cut_off(three)
        command, said = types_what_status_names(three)
        assert "corosync.failover" in command and "has quorum" in said, said
        healthy(three)
    finally:
        three.exec(MASTER, ["rm", roots], check=True)
        restart_master(three)


@pytest.mark.parametrize("fault", repeat_weekly("off", "corosync stopped"))
def test_two_of_three_fail_over_by_themselves_without_the_third(three, fault):
    with brought(three):
        forgotten(three, boot_grace=0)  # or it would wait for a node that is off
        three.crash("pve3") if fault == "off" else three.exec("pve3", ["systemctl", "stop", "corosync"])
        left = ["pve1", "pve2"]
        wait_for(lambda: three.members("pve1") == ["pve1", "pve2"], 40, what="pve3 to be missed")
        before = version(three, "pve1")
        said(three, "watch-silent" if fault == "off" else "watch-daemon")
        assert version(three, "pve1") == before, "they have quorum"
        three.cut("vrack")
        begun = time.monotonic()
        wait_for(lambda: not any(map(three.quorate, left)), 40, what="the nodes to lose quorum")
        wait_for(lambda: all(map(three.quorate, left)), 90, what="the quorum")
        print(f"quorum {time.monotonic() - begun:.1f} s after the cut")
        # pve3 may wait for the vRack: that link stays where it is
        in_force(three, {0: set(VRACK.values()), 1: set(PUBLIC.values())}, 180, left)
        assert acted(three, "failover")["failovers"] == 1
        healthy(three, left)
