"""Status and highstate on real daemons, after the repairs that forums advise."""

import contextlib
import json
import shlex

import pytest

from lab import seed
from lab.cluster import wait_for
from tests.lab.support.phases import flat, run

pytestmark = pytest.mark.nightly

LOCAL_FILE = "/etc/corosync/corosync.conf"
KEY = "/etc/corosync/authkey"
#: the setting that restores quorum -> the edit of the local file.
EDITS = {
    "two_node": ("quorum {\n", "quorum {\n  two_node: 1\n"),
    "quorum_votes": ("quorum_votes: 1", "quorum_votes: 2"),
    "pvecm expected 1": None,
}


@contextlib.contextmanager
def lose_second_node(lab):
    """Switch pve2 off, and skip it in the pillar."""
    lab.wait_minions()
    lab.crash("pve2")
    try:
        lab.write(seed.MASTER, seed.MORE_PILLAR, json.dumps({"corosync": {"skip": ["pve2"]}}))
        wait_for(lambda: not lab.quorate("pve1"), 30, what="pve1 to lose quorum")
        yield
    finally:
        lab.write(seed.MASTER, seed.MORE_PILLAR, "{}")
        lab.boot("pve2")


@pytest.mark.parametrize(
    "setting", [pytest.param(name, marks=pytest.mark.core if name == "two_node" else ()) for name in EDITS]
)
def test_the_survivor_keeps_its_quorum_through_status_and_a_highstate(lab, setting):
    with lose_second_node(lab):
        if edit := EDITS[setting]:
            lab.write("pve1", LOCAL_FILE, lab.read("pve1", LOCAL_FILE).replace(*edit, 1))
            lab.exec("pve1", ["corosync-cfgtool", "-R"], check=True)
        else:
            lab.exec("pve1", ["corosync-quorumtool", "-e", "1"], check=True)
        wait_for(lambda: lab.writable("pve1"), 30, what="pve1 to take writes")
        edited = lab.read("pve1", LOCAL_FILE)
        assert (edited != lab.read("pve1", "/etc/pve/corosync.conf")) == bool(edit)

        code, report = run(lab, "corosync.status")
        assert code == 1 and setting in report["verdict"]["text"], report["verdict"]
        assert not report["verdict"]["command"]
        typed = lab.salt_run("corosync.failback", "skip=pve2", timeout=400)
        assert typed.returncode == 1 and setting in flat(typed.stdout), typed.stdout
        states = lab.call("-t", "300", "pve1", "state.apply", timeout=400)["pve1"]
        (links,) = [state for key, state in states.items() if key.endswith("ring_layout")]
        assert not links["changes"] and setting in flat(links["comment"]), links
        assert lab.quorate("pve1") and lab.writable("pve1") and lab.read("pve1", LOCAL_FILE) == edited


def test_status_names_the_restart_for_a_copied_key(lab):
    lab.wait_minions()
    replace_key = f"cp -p {KEY} /run/authkey && head -c 256 /dev/urandom >{KEY} && systemctl restart corosync"
    lab.exec("pve2", ["sh", "-c", replace_key], check=True)
    wait_for(lambda: not lab.quorate("pve1") and not lab.connected("pve1"), 30, what="the link to go down")
    lab.exec("pve2", ["cp", "-p", "/run/authkey", KEY], check=True)

    verdict = run(lab, "corosync.status")[1]["verdict"]
    assert verdict["command"] == f"salt {lab.minion('pve2')} service.restart corosync", verdict
    lab.exec(seed.MASTER, shlex.split(verdict["command"]), check=True)
    wait_for(lambda: all(map(lab.writable, lab.nodes)), 60, what="both nodes to take writes")


def test_status_names_local_mode_until_pve_cluster_runs_again(lab):
    lab.wait_minions()
    lab.exec("pve2", ["systemctl", "stop", "pve-cluster"], check=True)
    lab.exec(
        "pve2",
        ["systemd-run", "--collect", "--unit=local-mode", "--property=Type=forking", "pmxcfs", "-l"],
        check=True,
    )
    wait_for(lambda: lab.writable("pve2"), 30, what="the local pmxcfs to take writes")

    code, report = run(lab, "corosync.status")
    assert code == 1 and "pmxcfs -l" in report["verdict"]["text"], report["verdict"]
    lab.exec("pve2", ["systemctl", "stop", "local-mode"], check=True)
    lab.exec("pve2", ["systemctl", "start", "pve-cluster"], check=True)
    wait_for(lambda: run(lab, "corosync.status")[0] == 0, 90, what="status to find no fault")
