"""``salt-run corosync.failover`` and ``failback`` as an operator types them, and what Ctrl-C does to them."""

import os
import signal
import subprocess

import pytest

from lab.patience import patient
from lab.shell import wait_for
from tests.support.salt_site import PUBLIC


@pytest.mark.nightly
def test_failover_and_failback_take_one_command_each(site):
    site.cut("vrack")
    before = site.files()
    ret = site.text("corosync.failover", "test=True")
    assert ret.returncode == 0 and PUBLIC in ret.stdout and site.files() == before, ret
    ret = site.text("corosync.failover")
    assert ret.returncode == 0 and "QUORUM IS BACK" in ret.stderr, ret
    assert ret.stdout.startswith("prod failed over to public at"), ret
    assert len(ret.stdout.splitlines()) <= 15, ret  # the progress above it grows on a slow machine
    (run,) = site.run("corosync.journal").data["runs"]
    assert (run["result"], len(run["phases"])) == ("reached", 6), "all phases are one run"
    ret = site.run("corosync.failback")
    assert (ret.returncode, ret.data["result"], ret.codes[0]) == (1, "refused", "goal-cannot-carry"), ret
    site.heal()
    ret = site.text("corosync.failback")
    assert ret.returncode == 0 and ret.stdout.startswith("prod is healthy on nominal"), ret
    assert "QUORUM" not in ret.stderr, ret


def test_an_unknown_layout_is_refused(site):
    ret = site.run("corosync.failover", "nosuch")
    assert ret.returncode == 2 and "degraded" in ret.data["findings"][0]["text"], ret


@pytest.mark.nightly
@pytest.mark.parametrize("words", [("corosync.failover",), ("state.orchestrate", "orch.failover")], ids=len)
def test_ctrl_c_prints_the_step_that_was_under_way_and_how_to_resume(site, words):
    site.cut("vrack")
    site.fault("pve1", slow=4)
    command = site.signalled(*words)
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, start_new_session=True, **pipes) as running:
        wait_for(lambda: site.is_in_step("pve1"), 20)
        os.killpg(running.pid, signal.SIGINT)
        out, err = running.communicate(timeout=patient(60))
    assert running.returncode != 0 and "Traceback" not in out + err, (out, err)
    said = " ".join((err + out).split())
    assert "interrupted: step 1, add link" in said and "the nodes finish it" in said, (out, err)
    assert f"Go on: salt-run {' '.join(words)}" in said, (out, err)
    assert len(err.partition("interrupted")[2].splitlines() + out.splitlines()) <= 4, (out, err)
    site.fault("pve1", slow=0)
    assert site.run("corosync.failover").returncode == 0
    assert {facts["busy"] for facts in site.salt("*", "corosync.facts").data.values()} == {None}
