"""docs/master.md typed word for word with a checkout, and with GitFS from an address outside the checkout.

tests/lab/setup/test_main_uses.py does so with the package. ``pytest -s`` shows how long the first sync takes.
"""

import json
import re
import subprocess
import sys
import time

import pytest
import salt.utils.yaml

from lab.patience import SYNC_S, patient
from lab.runbook import commands
from lab.shell import wait_for
from tests.integration._gitfs import PAGE, git, gitfs_lines
from tests.support.package_layout import REPO
from tests.support.salt_site import SIM, Site

pytestmark = pytest.mark.nightly


class UnsyncedSite(Site):
    """A master and minions that get the code only by the commands of the page."""

    def __init__(self, *args):
        super().__init__(*args)
        self.settings["timeout"] = round(patient(SYNC_S))  # of `salt`, which the page types without one

    def sync(self):
        self.wait_minions()


@pytest.fixture(params=["checkout", "gitfs"])
def site(request, tmp_path, forking):
    """Someone's master, with a pillar and a state for the nodes, and the code in one way of the page."""
    srv, pillar = tmp_path / "srv", tmp_path / "pillar"
    for folder, name, text in ((srv, "web", "x: {test.nop: []}\n"), (pillar, "mine", "colour: blue\n")):
        folder.mkdir()
        (folder / f"{name}.sls").write_text(text)
        (folder / "top.sls").write_text(f"base:\n  'pve*':\n    - {name}\n")
    is_checkout = request.param == "checkout"
    site = UnsyncedSite(sys.executable, forking, pillar, [srv, SIM] + [REPO / "states"] * is_checkout)
    if not is_checkout:
        clone = tmp_path / "clone"
        subprocess.run(["git", "clone", "-q", "--bare", str(REPO), str(clone)], check=True)
        git(clone, "update-ref", "refs/heads/main", "HEAD")
        site.settings |= gitfs_lines(f"file://{clone}")
    with site:
        if not is_checkout:
            fetch = " && ".join(re.findall(r"^    (salt-run fileserver.+)$", PAGE.read_text(), re.M))
            wait_for(lambda: site.exec("master", ["sh", "-c", fetch]).returncode == 0, 60, what="the fetch")
        yield site


def type_line(site, line):
    """Type a line in a shell of the master; its pillar is elsewhere here."""
    words = ["sh", "-c", line.replace("/srv/pillar", str(site.pillar))]
    done = site.exec("master", words, timeout=5 * SYNC_S)
    assert done.returncode == 0, (line, done.stdout, done.stderr)
    return done.stdout


def test_the_page_leads_from_nothing_to_a_failover(site):
    assert "'corosync.status' is not available" in site.run("corosync.status").stdout
    begun = time.monotonic()
    type_line(site, commands("Other ways to install", "master.md")[-1])
    print(f"the first sync of the master and two minions took {time.monotonic() - begun:.1f} s")
    describe, status, _highstate, probe = commands("By hand", "master.md")[3:]
    type_line(site, describe)
    top = salt.utils.yaml.safe_load((site.pillar / "top.sls").read_text())
    top["base"]["pve*"].append("corosync")
    (site.pillar / "top.sls").write_text(json.dumps(top))
    assert type_line(site, status).startswith("prod is healthy on nominal")
    type_line(site, "salt 'pve*' saltutil.refresh_pillar wait=True")  # simulated nodes run no highstate
    type_line(site, probe)
    assert site.salt("pve1", "pillar.ls").data == {"pve1": ["colour", "corosync"]}, "what was there stays"
    alone = site.exec("pve1", ["salt-call", "--local", "--out=json", "corosync.plan", "degraded"])
    assert json.loads(alone.stdout)["local"]["cluster"] == "prod", "the node has a pillar of its own"
    site.cut("vrack")
    assert not any(map(site.quorate, site.nodes))
    type_line(site, *commands("Fail over", "uses.md"))
    assert all(map(site.quorate, site.nodes))
