"""A restart of Corosync after which a node does not come back."""

import re

import pytest

from tests.lab.support.links import version
from tests.lab.support.phases import codes, failing, run, texts

DROP_IN = "/run/systemd/system/corosync.service.d/stale.conf"


@pytest.mark.nightly
def test_a_node_that_starts_with_an_older_file_is_found_named_and_brought_back(lab):
    lab.wait_minions()
    lab.exec("pve2", ["cp", "/etc/corosync/corosync.conf", "/etc/corosync/stale.conf"], check=True)
    lab.exec("pve2", ["mkdir", "-p", DROP_IN.rsplit("/", 1)[0]], check=True)
    lab.write(
        "pve2",
        DROP_IN,
        "[Service]\nExecStartPre=/bin/cp /etc/corosync/stale.conf /etc/corosync/corosync.conf\n",
    )
    lab.exec("pve2", ["systemctl", "daemon-reload"], check=True)
    try:
        code, report = run(lab, "corosync.restart")
        assert (code, report["result"]) == (1, "failed"), report
        assert codes(report)[0] == "step-failed"
        # by itself it exits with status 0; what systemd calls that depends on its ExecStop
        assert re.search("pve2: corosync is (inactive|failed) after the restart", texts(report)), report
        assert "pve1: corosync is" not in texts(report)
        state = {row["node"]: row["corosync"] for row in report["state"]}
        assert state["pve1"] == "active" and state["pve2"] in ("inactive", "failed")

        code, report = run(lab, "corosync.verify")
        assert code == 1 and {"quorum", "versions", "same bytes"} <= set(failing(report)), report
    finally:
        lab.exec("pve2", ["rm", "-f", DROP_IN, "/etc/corosync/stale.conf"], check=True)
        lab.exec("pve2", ["systemctl", "daemon-reload"], check=True)
    code, report = run(lab, "corosync.restart")
    assert (code, report["result"]) == (0, "reached"), report
    assert version(lab, "pve1") == version(lab, "pve2")
