"""The three main uses in a row on the guide's two nodes, typed as docs/install.md and docs/uses.md give them.

The master has the wheel, and the nodes have nothing but a minion. It is someone's master: it runs as the user
salt, and has other states, another pillar that needs grains, a draft in a second environment, and the key of
a retired node.
"""

import json
import re

import pytest
import yaml

from lab import package, seed
from lab.cluster import MASTER, Lab, wait_for
from lab.runbook import commands
from tests.lab.conftest import SUITES
from tests.lab.support.highstates import all_unmet, changes, layout_state
from tests.lab.support.installed import read_yaml, reinstall_with_minion, type_line
from tests.lab.support.phases import PUBLIC, VRACK, heal, members
from tests.lab.support.reinstalled import DATA, DISK, GUESTS, add_replicated_guest

pytestmark = pytest.mark.timeout(1500)

RETIRED = "pve9.lab.internal"
PILLAR_FILE = f"{seed.PILLAR}/corosync.sls"
DRAFT = {"corosync": {"layouts": {"nominal": {"links": {3: {"network": "public0"}}}}}}
EXISTING = {
    "/srv/salt/motd.sls": "/etc/motd: {file.managed: [contents: Managed by Salt]}",
    "/srv/salt/top.sls": "base: {'pve*': [motd]}",
    f"{seed.PILLAR}/site.sls": "release: {{ grains['oscodename'] }}",
    f"{seed.PILLAR}/top.sls": "base: {'pve*': [site]}",
    f"{seed.DRAFT_PILLAR}/draft.sls": yaml.safe_dump(DRAFT),
    f"{seed.DRAFT_PILLAR}/top.sls": "dev: {'pve*': [draft]}",
}
#: delays the master between the node's confirmation of its request and the first response.
SLOW_PILLAR = """#!py
import time, traceback

def run():
    callers = [frame.name for frame in traceback.extract_stack()]
    if "rebuild_asked" in callers and "rebuild" not in callers:
        with open("/tmp/delays", "a") as file:
            print("40 s", file=file)
        time.sleep(40)
    return {}
"""


@pytest.fixture
def booted_lab(lab_prefix, tmp_path):
    """Master and nodes after the first four steps of the installation."""
    with Lab(f"{lab_prefix}-uses", SUITES[0], wheel=package.build_wheel(tmp_path)) as lab:
        lab.exec(MASTER, ["mkdir", "-p", seed.PILLAR, seed.DRAFT_PILLAR], check=True)
        for path, text in EXISTING.items():
            lab.write(MASTER, path, text)
        keys = "/etc/salt/pki/master/minions"
        lab.exec(MASTER, ["cp", "-p", f"{keys}/{lab.minion('pve1')}", f"{keys}/{RETIRED}"], check=True)
        yield lab


def type_highstate(lab, line):
    """Type a highstate, insist that every state succeeds, and return ``{node: {state: row}}``."""
    done = lab.exec(MASTER, ["sh", "-c", f"{lab.retarget(line)} --out=json --out-indent=-1"], timeout=600)
    nodes = lab.by_node(dict(json.loads(text).popitem() for text in done.stdout.splitlines()))
    has_retired = nodes.pop(RETIRED, None) is not None
    assert nodes and all(isinstance(rows, dict) for rows in nodes.values()), done
    assert all_unmet(nodes) == {} and (has_retired or done.returncode == 0)
    for node, rows in nodes.items():
        row = layout_state(rows)
        print(f"master# {line}", node, row["comment"], row["changes"].get("steps"), sep="\n")
    return nodes


def install(lab):
    describe, status, highstate, probe = commands("By hand", "master.md")[3:]
    type_line(lab, describe)
    for block in read_yaml("The top files"):
        path = block.split()[1]
        top = yaml.safe_load(lab.read(MASTER, path))
        top["base"]["pve*"] += yaml.safe_load(block)["base"]["pve*"]
        lab.write(MASTER, path, yaml.safe_dump(top))
    assert type_line(lab, status).startswith("prod is healthy on nominal")
    type_highstate(lab, highstate)
    type_line(lab, probe)


def type_restarting_highstate(lab, line):
    """Type a node's first highstate, and wait for the restart of its minion."""

    def read_start(node):
        return lab.exec(node, ["systemctl", "show", "-p", "InvocationID", "salt-minion"]).stdout

    before = {node: read_start(node) for node in lab.nodes}
    nodes = type_highstate(lab, line)
    wait_for(lambda: all(read_start(node) != before[node] for node in nodes), 30, what="the restart")
    lab.wait_minions()
    return nodes


def fail_over(lab):
    lab.stop_switch("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    type_line(lab, *commands("Fail over", "uses.md"))
    assert_cluster(lab, PUBLIC, VRACK)


def rebuild(lab, node):
    """Reinstall a node, type its highstate, and return the comment of the state that has joined it."""
    reinstall_with_minion(lab, node)
    assert "corosync.facts" not in lab.call(node, "sys.list_functions")[node]
    *_preview, highstate = commands("Rebuild a node", "uses.md")  # without it, the highstate brings the code
    (rows,) = type_restarting_highstate(lab, highstate).values()
    assert "rebuild" in layout_state(rows)["changes"] and "was revoked" in layout_state(rows)["comment"]
    assert lab.read(node, "/etc/motd") == "Managed by Salt\n"
    return layout_state(rows)["comment"]


def find_recovery(screen):
    """Return the one command on a screen that moves a guest, as it would be copied."""
    (command,) = re.findall(r"-> (salt-run corosync\.recover \d+)", screen)
    return command


def assert_status_names(lab, command):
    status = lab.salt_run("corosync.status")
    print(status.stdout)
    assert status.returncode == 1
    assert find_recovery(status.stdout) == command


def assert_cluster(lab, *links):
    """Insist that every node can write and runs these links, and that the names are on the first."""
    for node in lab.nodes:
        running = lab.exec(node, ["corosync-cfgtool", "-s"], check=True).stdout
        assert re.findall(r"addr\s*= (\S+)", running) == [link[node] for link in links]
        assert lab.healthy(node) and members(lab, node) == links[0]
        assert lab.exec(node, ["getent", "ahostsv4", node]).stdout.split()[0] == links[0][node]


@pytest.mark.nightly
def test_failover_rebuild_and_return(lab):
    highstate, nominal = commands("Return by the pillar", "uses.md")
    install(lab)
    add_replicated_guest(lab, "pve2", "pve1")
    guests = lab.exec("pve1", GUESTS, check=True).stdout

    fail_over(lab)
    recovery = find_recovery(rebuild(lab, "pve2"))
    assert_cluster(lab, PUBLIC, VRACK)
    assert_status_names(lab, recovery)

    heal(lab)
    assert "guest-disks-missing" in type_line(lab, nominal)
    assert_cluster(lab, VRACK)
    assert lab.exec("pve2", GUESTS, check=True).stdout == guests
    type_line(lab, recovery)
    assert "200" in lab.exec("pve1", ["qm", "list"]).stdout.split()

    fail_over(lab)  # it runs the guest's job, which now goes to the rebuilt node
    assert [lab.read(node, DISK) for node in lab.nodes] == [DATA, DATA]
    heal(lab)
    (edit,) = read_yaml("Return by the pillar")
    edit = edit.replace("failback_after: 600", "failback_after: 0")
    lab.write(
        MASTER, PILLAR_FILE, lab.read(MASTER, PILLAR_FILE).replace("\ncorosync:\n", f"\ncorosync:\n{edit}")
    )
    nodes = type_highstate(lab, highstate)
    assert sum(bool(layout_state(rows)["changes"]) for rows in nodes.values()) == 1
    assert all(map(changes, nodes.values()))
    assert_cluster(lab, VRACK)
    assert type_line(lab, "salt-run corosync.status").startswith("prod is healthy on nominal")


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_rebuild_with_a_master_that_answers_after_40_seconds(lab):
    """The node repeats its request meanwhile."""
    install(lab)
    add_replicated_guest(lab, "pve2", "pve1")
    lab.write(MASTER, f"{seed.PILLAR}/site.sls", SLOW_PILLAR)
    recovery = find_recovery(rebuild(lab, "pve2"))
    assert lab.read(MASTER, "/tmp/delays") == "40 s\n"
    assert_cluster(lab, VRACK)

    assert lab.exec("pve2", ["pvesr", "run", "--id", "200-0"]).returncode  # as the scheduler does
    assert_status_names(lab, recovery)
    type_line(lab, "salt-run corosync.rebuild pve2")
    assert lab.read("pve1", DISK) == DATA


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_node_that_cannot_install_nft_gets_a_warning(lab):
    """The lab's nodes reach no package server."""
    lab.exec("pve2", ["dpkg", "--remove", "nftables"], check=True)
    nodes = {node: lab.call(node, "state.apply", "corosync.packages")[node] for node in lab.nodes}
    print(nodes)
    assert all_unmet(nodes) == {}
    assert [node for node, rows in nodes.items() for row in rows.values() if row.get("warnings")] == ["pve2"]
