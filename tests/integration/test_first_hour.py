"""The first hour: docs/install.md typed word for word on a master with pillar, states and top files.

The code comes from a checkout, from a package, and by GitFS from an address outside the checkout.
"""

import json
import re
import subprocess
import sys

import pytest
import salt.utils.yaml
from _gitfs import PAGE, git, gitfs_lines
from conftest import REPO, SIM, Site

from lab.patience import SYNC_S, patient
from lab.shell import wait_for

TEXT = PAGE.read_text()
#: what the simulated nodes cannot do: they have no nftables.
NOT_HERE = "salt 'pve*' state.apply corosync.firewall"


def commands(title):
    """The commands of a section of the page, in its order."""
    section = TEXT.split(f"\n## {title}\n")[1].split("\n## ")[0]
    return [line for line in re.findall(r"^    (salt.+)$", section, re.M) if line != NOT_HERE]


def wanted(text):
    """A top file with the entry that the page has one add to the list under 'pve*'."""
    top = salt.utils.yaml.safe_load(text)
    top["base"]["pve*"].append("corosync")
    return salt.utils.yaml.safe_dump(top)


class UnsyncedSite(Site):
    """A master and minions that get the code only by the commands of the page."""

    def __init__(self, *args):
        super().__init__(*args)
        self.settings["timeout"] = round(patient(SYNC_S))  # of `salt`, which the page types without one

    def sync(self):
        self.wait_minions()


@pytest.fixture(
    params=["checkout", *(pytest.param(way, marks=pytest.mark.nightly) for way in ("package", "gitfs"))]
)
def master(request, tmp_path):
    """Someone's master, with a pillar and a state for the nodes; it gets the code in one way of the page."""
    srv, pillar = tmp_path / "srv", tmp_path / "pillar"
    for folder, name, text in ((srv, "web", "x: {test.nop: []}\n"), (pillar, "mine", "colour: blue\n")):
        folder.mkdir()
        (folder / f"{name}.sls").write_text(text)
        (folder / "top.sls").write_text(f"base:\n  'pve*':\n    - {name}\n")
    forking = request.getfixturevalue("forking")
    site = UnsyncedSite(sys.executable, forking, pillar, [srv, SIM, REPO / "states"])
    if request.param == "package":
        python, packages = request.getfixturevalue("installed")
        site = UnsyncedSite(python, python, pillar, [srv, SIM, packages / "saltext/pve_corosync/sls"])
    elif request.param == "gitfs":
        clone = tmp_path / "clone"
        subprocess.run(["git", "clone", "-q", "--bare", str(REPO), str(clone)], check=True)
        git(clone, "branch", "-f", "main", "HEAD")
        site = UnsyncedSite(sys.executable, forking, pillar, [srv, SIM])
        site.settings |= gitfs_lines(f"file://{clone}")
    with site:
        if request.param == "gitfs":
            for line in re.findall(r"^    (salt-run fileserver.+)$", TEXT, re.M):
                typed(site, pillar, line)
        yield site, srv, pillar


def typed(site, pillar, line):
    """Type a line in a shell of the master; its pillar is elsewhere here."""
    done = site.exec("master", ["sh", "-c", line.replace("/srv/pillar", str(pillar))])
    assert done.returncode == 0, (line, done.stdout, done.stderr)
    return done.stdout


def test_the_page_leads_from_nothing_to_a_failover(master):
    site, srv, pillar = master
    for line in commands("3. Sync the modules"):
        typed(site, pillar, line)
    describe, *send = commands("4. Describe the cluster")
    typed(site, pillar, describe)
    top = pillar / "top.sls"
    top.write_text(wanted(top.read_text()))
    for line in send:
        typed(site, pillar, line)
    status, *others = commands("5. Check")
    wait_for(lambda: "prod is healthy on nominal" in typed(site, pillar, status), 20)
    said = [typed(site, pillar, line) for line in others]
    assert "nothing to do" in said[0] and "add link 2 on public" in said[1], said
    assert site.salt("pve1", "pillar.ls").data == {"pve1": ["colour", "corosync"]}, "what was there stays"
    alone = site.exec("pve1", ["salt-call", "--local", "--out=json", "corosync.plan", "degraded"])
    assert json.loads(alone.stdout)["local"]["cluster"] == "prod", "the node has a pillar of its own"
    top = srv / "top.sls"
    top.write_text(wanted(top.read_text()))
    assert site.salt("pve1", "state.show_top").data == {"pve1": {"base": ["web", "corosync"]}}
    site.cut("vrack")
    ret = site.text("corosync.failover")
    assert ret.returncode == 0 and "QUORUM IS BACK" in ret.stderr, ret
