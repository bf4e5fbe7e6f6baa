"""The first hour: docs/install.md typed word for word on a master with pillar, states and top files.

The code comes from a package, from a checkout, and by GitFS from an address outside the checkout.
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


def commands(title):
    """The commands of a section of the page, in its order."""
    section = re.split(r"\n##+ ", TEXT.split(f"# {title}\n")[1])[0]
    return re.findall(r"^ {4,}((?:salt|mkdir).+)$", section, re.M)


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
    params=["package", *(pytest.param(way, marks=pytest.mark.nightly) for way in ("checkout", "gitfs"))]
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
        python, _packages = request.getfixturevalue("installed")  # the first three steps
        site = UnsyncedSite(python, python, pillar, [srv])  # the states are not served yet
    elif request.param == "gitfs":
        clone = tmp_path / "clone"
        subprocess.run(["git", "clone", "-q", "--bare", str(REPO), str(clone)], check=True)
        git(clone, "branch", "-f", "main", "HEAD")
        site = UnsyncedSite(sys.executable, forking, pillar, [srv, SIM])
        site.settings |= gitfs_lines(f"file://{clone}")
    with site:
        if request.param == "gitfs":
            fetch = " && ".join(re.findall(r"^    (salt-run fileserver.+)$", TEXT, re.M))
            wait_for(lambda: site.exec("master", ["sh", "-c", fetch]).returncode == 0, 60, what="the fetch")
        if request.param != "package":
            (sync,) = commands("Sync the modules")
            typed(site, pillar, sync)
        yield site, pillar


def typed(site, pillar, line):
    """Type a line in a shell of the master; its pillar is elsewhere here."""
    done = site.exec("master", ["sh", "-c", line.replace("/srv/pillar", str(pillar))])
    assert done.returncode == 0, (line, done.stdout, done.stderr)
    return done.stdout


def test_the_page_leads_from_nothing_to_a_failover(master):
    site, pillar = master
    *_install, describe, status = steps = commands("Six steps to the first status")
    assert len(steps) == 5, "and the edit of the top file"
    typed(site, pillar, describe)
    top = pillar / "top.sls"
    top.write_text(wanted(top.read_text()))
    assert typed(site, pillar, status).startswith("prod is healthy on nominal")
    _refreshed, probed = (typed(site, pillar, line) for line in commands("Prepare for an outage"))
    assert "open both ways" in probed
    assert site.salt("pve1", "pillar.ls").data == {"pve1": ["colour", "corosync"]}, "what was there stays"
    alone = site.exec("pve1", ["salt-call", "--local", "--out=json", "corosync.plan", "degraded"])
    assert json.loads(alone.stdout)["local"]["cluster"] == "prod", "the node has a pillar of its own"
    site.cut("vrack")
    ret = site.text("corosync.failover")
    assert ret.returncode == 0 and "QUORUM IS BACK" in ret.stderr, ret
