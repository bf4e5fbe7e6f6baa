"""The recommended installation, while its pillar wants a layout that nobody has applied."""

import pytest

from lab.cluster import MASTER
from tests.lab.support import installed
from tests.lab.support.installed import PILLAR, type_line
from tests.lab.support.links import version
from tests.lab.support.phases import PUBLIC, codes, members, run
from tests.lab.support.watching import acted, said

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(1500)]


def test_the_watch_fails_over_although_the_pillar_already_wants_degraded(boot):
    lab = boot("root")
    installed.type_pip(lab, installed.PIP)
    installed.protect(lab)
    said(lab, "watch-healthy")
    saved = lab.read(MASTER, PILLAR)
    assert "  layout: nominal" in saved
    lab.write(MASTER, PILLAR, saved.replace("  layout: nominal", "  layout: degraded"))
    type_line(lab, "salt 'pve*' saltutil.refresh_pillar wait=True")
    status = run(lab, "corosync.status")[1]
    assert (status["wanted"], status["in_force"]) == ("degraded", ["nominal"])

    lab.stop_switch("vrack")
    acted(lab, "failover", "go-on")
    for node in lab.nodes:
        assert lab.healthy(node) and members(lab, node) == PUBLIC

    before = version(lab, "pve1")
    report = run(lab, "corosync.apply", "nominal")[1]
    assert (report["result"], version(lab, "pve1")) == ("refused", before)
    assert "primary-dead" in codes(report)
