"""The README's four commands and then the three main uses, on two nodes whose watch is armed throughout.

The nodes run a strict fail2ban that exempts no node. It must count none of our connections as an attack.
"""

import time

import pytest

from lab.cluster import MASTER, wait_for
from lab.runbook import commands
from lab.stability import StabilityMonitor
from tests.lab.support import fail2ban, installed
from tests.lab.support.installed import PILLAR, read_yaml, type_line
from tests.lab.support.phases import PUBLIC, VRACK, codes, heal, members, run, undisturbed
from tests.lab.support.watching import acted, said, watch

pytestmark = pytest.mark.timeout(3000)

CONF = "/etc/pve/corosync.conf"


def cut_vrack(lab):
    lab.stop_switch("vrack")
    wait_for(lambda: not any(map(lab.connected, lab.nodes)), 40, what="link 0 to go down")


def assert_position(lab, layout, addresses):
    """Insist that all nodes write and have their names on these addresses, and that status agrees."""
    for node in lab.nodes:
        assert lab.healthy(node) and members(lab, node) == addresses
        priority = lab.exec(node, ["corosync-cmapctl", "totem.interface.1.knet_link_priority"]).stdout
        assert priority.strip().endswith("= 2") == (layout == "degraded")
    assert run(lab, "corosync.status")[1]["in_force"] == [layout]
    mode = watch(lab)
    assert mode["armed"], mode["text"]


def fail_over(lab):
    """The operator is faster than the watch, which waits for ``primary_hold`` while writes work."""
    cut_vrack(lab)
    type_line(lab, *commands("Fail over", "uses.md"))
    assert_position(lab, "degraded", PUBLIC)


def fail_back_too_early(lab):
    before = lab.read("pve1", CONF)
    code, report = run(lab, "corosync.failback")
    assert (code, report["result"]) == (1, "refused"), report
    assert "primary-dead" in codes(report)
    assert lab.read("pve1", CONF) == before


def rebuild(lab):
    installed.reinstall_with_minion(lab, "pve2")
    *_preview, highstate = commands("Rebuild a node", "uses.md")
    start = ["systemctl", "show", "-p", "InvocationID", "salt-minion"]
    before = lab.exec("pve2", start).stdout
    type_line(lab, f"{lab.retarget(highstate)} --state-output=mixed", timeout=400)
    wait_for(lambda: lab.exec("pve2", start).stdout != before, 60, what="the minion's restart")
    lab.wait_minions()
    assert installed.has_beacon(lab) == [True, True]
    assert_position(lab, "degraded", PUBLIC)


def return_by_the_pillar(lab):
    heal(lab)
    highstate, _at_once = commands("Return by the pillar", "uses.md")
    (edit,) = read_yaml("Return by the pillar")
    edit = edit.replace("failback_after: 600", "failback_after: 0")
    lab.write(MASTER, PILLAR, lab.read(MASTER, PILLAR).replace("\ncorosync:\n", f"\ncorosync:\n{edit}"))
    type_line(lab, "salt 'pve*' saltutil.refresh_pillar wait=True")
    type_line(lab, f"{highstate} --state-output=mixed", timeout=400)
    assert_position(lab, "nominal", VRACK)
    assert installed.has_timers(lab) == [True, True]


def let_the_watch_fail_over(lab):
    with StabilityMonitor(lab) as monitor:
        begun = time.time()
        lab.stop_switch("vrack")
        acted(lab, "failover", "go-on")
    for node in lab.nodes:
        assert all(sample.quorate for sample in monitor.samples[node])
        assert monitor.samples[node][-1].time > begun + 30
    assert_position(lab, "degraded", PUBLIC)


def fail_back(lab):
    heal(lab)
    type_line(lab, "salt-run corosync.failback")
    assert_position(lab, "nominal", VRACK)


def exempt_the_nodes_as_the_probe_says(lab):
    (item,) = [item for item in run(lab, "corosync.probe")[1]["findings"] if item["code"] == "ban-tool"]
    assert item["data"]["nodes"] == [*lab.nodes]
    fail2ban.exempt_nodes(lab, *item["data"]["exemption"])
    code, report = run(lab, "corosync.probe")
    assert code == 0 and "ban-tool" not in codes(report, "warning"), report


@pytest.mark.core
def test_the_four_commands_and_the_three_main_uses(boot):
    lab = boot("root", fail2ban.PACKAGES)
    fail2ban.start(lab)
    installed.type_pip(lab, installed.PIP)
    installed.protect(lab)
    said(lab, "watch-healthy")
    fail2ban.assert_no_strikes(lab)

    with undisturbed(lab):
        fail_over(lab)
        fail_back_too_early(lab)
    fail2ban.assert_no_strikes(lab)
    rebuild(lab)
    with undisturbed(lab):
        return_by_the_pillar(lab)
        assert watch(lab)["failovers"] == 0
        let_the_watch_fail_over(lab)
        fail_back(lab)
    fail2ban.strike_from_master(lab)
    # ``pvecm add`` runs ssh-copy-id, which begins a login without a key to learn the member's version.
    fail2ban.assert_no_strikes(lab, allowed={"pve1": 1})
    exempt_the_nodes_as_the_probe_says(lab)
