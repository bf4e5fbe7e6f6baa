"""The runner ``corosync`` by ``salt-run``: a run's steps, signals and confirmation, on real minions."""

import json
import signal
import subprocess
import time

import pytest
from pve_corosync.adapters import salt_master

from lab.patience import patient
from lab.shell import wait_for
from tests.support.package_layout import REPO
from tests.support.salt_site import PUBLIC


@pytest.mark.nightly
def test_failover_and_return(site):
    site.cut("vrack")
    ret = site.run("corosync.apply", "degraded")
    assert (ret.returncode, ret.data["result"]) == (0, "reached"), ret
    assert [step["act"] for step in ret.data["steps"]][:2] == ["local", "publish"]
    assert ret.data["seconds"]["quorate"] <= ret.data["seconds"]["total"]
    assert "link-dead" in ret.codes and "links to degraded: " in ret.stderr
    reached = site.versions()
    assert len(reached) == 1

    ret = site.run("corosync.apply", "degraded")
    assert (ret.returncode, ret.data["result"]) == (0, "already"), ret
    ret = site.run("corosync.apply", "nominal")
    assert (ret.returncode, ret.data["result"]) == (1, "refused") and "goal-cannot-carry" in ret.codes, ret
    assert site.versions() == reached

    site.heal()
    ret = site.run("corosync.apply", "nominal", "progress=False")
    assert (ret.returncode, ret.data["result"]) == (0, "reached") and "links to" not in ret.stderr, ret
    assert {step["act"] for step in ret.data["steps"]} == {"cluster"}
    assert site.run("corosync.verify").returncode == 0
    assert site.run("corosync.verify", "degraded").returncode == 1


def test_ports_are_tested_by_another_file_of_the_same_runner(site):
    """Salt joins the files of one virtual name."""
    ret = site.run("corosync.probe", "degraded")
    assert (ret.returncode, ret.data["result"]) == (0, "done"), ret
    assert {row["link"] for row in ret.data["ways"]} >= {"0 public"}
    assert all(row["arrives"] for row in ret.data["ways"]), ret


@pytest.mark.nightly
def test_a_tab_in_the_pillar_hides_no_outage(site):
    """The nodes have kept the last good one, also where a refresh has taken it from their minions' memory."""
    assert site.run("corosync.status").data["verdict"]["kind"] == "healthy"
    (site.pillar / "corosync.sls").write_text("corosync:\n\tlayout: nominal\n")
    site.salt("*", "saltutil.refresh_pillar", "wait=True")
    site.cut("vrack")
    ret = site.run("corosync.status")
    assert ret.returncode == 1 and ret.data["verdict"]["kind"] == "no-quorum", ret
    assert ret.data["verdict"]["command"] == "salt-run corosync.failover"
    (item,) = [item for item in ret.data["findings"] if item["code"] == "pillar-render"]
    assert "line 2" in item["text"] and "the last good one is used" in item["text"], item
    ret = site.run("corosync.apply", "degraded")
    assert (ret.returncode, ret.data["result"]) == (0, "reached"), ret
    site.write_pillar()  # the minions of the next test have it, too
    site.salt("*", "saltutil.refresh_pillar", "wait=True")


@pytest.mark.nightly
def test_a_previewed_edit_outlasts_a_state_run_but_not_a_refresh_without_it(site):
    def plan_without_pillar():
        (site.pillar / "corosync.sls").write_text("corosync:\n\tlayout: nominal\n")
        return site.run("corosync.plan").data["layout"]

    site.salt("*", "saltutil.refresh_pillar", "wait=True")
    site.write_pillar(layout="degraded")
    site.run("corosync.status")
    time.sleep(1)  # Salt dates a pillar in whole seconds
    site.salt("*", "state.apply", "corosync.key", "test=True")
    assert plan_without_pillar() == "degraded"

    site.write_pillar()
    site.salt("*", "saltutil.refresh_pillar", "wait=True")
    assert plan_without_pillar() == "nominal"


def test_events_tell_the_steps(site):
    with site.heard() as event:
        ret = site.run("corosync.apply", "degraded")
        assert ret.returncode == 0, ret
        assert event(f"corosync/prod/run/{ret.data['jid']}/1")
        wait_for(lambda: site.webhook.received, 30, what="a notification")
    assert site.webhook.received[0]["text"].startswith("prod: ")


def test_a_hangup_does_not_end_a_run(site):
    site.cut("vrack")
    site.fault("pve1", slow=2)
    command = site.signalled("corosync.apply", "degraded")
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as running:
        wait_for(lambda: site.is_in_step("pve1"), 20)
        running.stderr.close()
        running.send_signal(signal.SIGHUP)
        running.stdout.read()
        assert running.wait() == 0
    assert site.run("corosync.journal", "last=1").data["runs"][0]["result"] == "reached"


@pytest.mark.nightly
def test_a_run_that_was_killed_is_gone_on_with(site):
    site.cut("vrack")
    site.fault("pve1", slow=4)
    command = site.signalled("corosync.apply", "degraded")
    killed = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    wait_for(lambda: site.is_in_step("pve1"), 20)
    killed.kill()
    killed.wait()
    held = site.salt("pve1", "corosync.facts").data["pve1"]["busy"]["txn"]
    site.fault("pve1", slow=0)
    for words in (("corosync.plan", "degraded"), ("corosync.status",)):
        ret = site.run(*words)
        (row,) = [item for item in ret.data["findings"] if item["code"] == "run-dead"]
        assert held in row["text"] and "run-busy" not in ret.codes, ret
    assert site.run("corosync.journal", "last=1").data["runs"][0]["result"] == "broken off"
    ret = site.run("corosync.apply", "degraded")
    assert (ret.returncode, ret.data["result"]) == (0, "reached"), ret
    assert [held in item["text"] for item in ret.data["before"] if item["code"] == "run-dead"] == [True]
    assert {facts["busy"] for facts in site.salt("*", "corosync.facts").data.values()} == {None}


def test_a_job_that_was_killed_on_its_minion_is_not_waited_for(site):
    """Salt's own find_job tells it, of a real minion."""
    runner = {"__opts__": dict(site.config), "__file__": str(REPO / "_runners/corosync.py")}
    silent = []
    words = {"cmd": "kill -9 $PPID", "python_shell": True}

    def silent_or_slow(minions, _slow):
        silent.append(minions)

    told = salt_master.of(runner).publish(
        site.minions, "cmd.run", words, patient(30), on_silence=silent_or_slow
    )
    assert sorted(told) == sorted(site.minions) == sorted(silent[0])
    assert {row["return"].partition(":")[0] for row in told.values()} == {
        "the minion does not work on cmd.run any more"
    }


def test_what_is_typed_wrong_changes_nothing(site):
    before = site.files()
    ret = site.run("corosync.apply", "degraded", "skp=pve2")
    assert (ret.returncode, ret.codes) == (2, ["argument-unknown"]), ret
    assert ret.data["findings"][0]["remedy"] and site.files() == before


@pytest.mark.nightly
def test_a_silent_node_is_refused_and_can_be_skipped(site):
    before = site.files()
    with site.silent("pve2"):
        ret = site.run("corosync.apply", "degraded")
        assert (ret.returncode, ret.data["result"], ret.codes[0]) == (1, "refused", "node-silent"), ret
        assert site.files() == before
        ret = site.run("corosync.status", "skip=pve2")
        assert "node-silent" not in ret.codes and "node-skipped" in ret.codes, ret


@pytest.mark.nightly
def test_a_failing_step_is_told_and_the_same_command_goes_on(site):
    site.cut("vrack")
    site.fault("pve2", refusals=2)
    ret = site.text("corosync.apply", "degraded")
    assert ret.returncode == 1, ret
    said = " ".join(ret.stdout.split())
    for words in (
        "stopped in step 1",
        "pve2: corosync refused version",
        "the cluster is in this state now",
        "go on: salt-run corosync.apply degraded",
        "go back: salt-run corosync.apply nominal",
    ):
        assert words in said, ret
    assert "Traceback" not in ret.stdout + ret.stderr
    ret = site.run("corosync.apply", "degraded")
    assert (ret.returncode, ret.data["result"]) == (0, "reached"), ret


@pytest.mark.nightly
def test_a_run_that_is_to_be_confirmed_and_its_confirmation(site):
    ret = site.run("corosync.apply", "degraded", "confirm=600")
    assert ret.returncode == 0 and ret.data["confirm"]["layout"] == "nominal", ret
    assert all("pve-corosync-back.timer" in site.units(node) for node in site.nodes)
    ret = site.run("corosync.confirm")
    assert ret.returncode == 0 and ret.data["nodes"] == {"pve1": "nominal", "pve2": "nominal"}, ret
    assert not any("pve-corosync-back.timer" in site.units(node) for node in site.nodes)
    ret = site.run("corosync.confirm")
    assert ret.returncode == 0 and "no rollback is pending" in ret.data["summary"], ret


@pytest.mark.nightly
def test_a_failover_of_many_runs_them_side_by_side_and_one_that_fails_stops_no_other(site):
    site.cut("vrack")
    before = site.versions()
    ret = site.run("state.orchestrate", "orch.failover", 'pillar={"cluster": "needed"}', "test=True")
    assert ret.returncode == 0 and "1 would be changed, nothing was written" in ret.stdout, ret
    assert PUBLIC in ret.stdout and site.versions() == before, ret
    given = json.dumps({"cluster": ["nope", "prod"]})
    ret = site.run("state.orchestrate", "orch.failover", f"pillar={given}")
    assert ret.returncode == 1 and max(site.versions()) > max(before), ret
    assert "nope: begun (1 of 2)" in ret.stderr and "prod: begun (2 of 2)" in ret.stderr
    (row,) = ret.data["data"]["master"].values()
    assert "cluster 'nope' is in no pillar" in " ".join(row["comment"].split()), row["comment"]
    assert site.run("corosync.fleet").data["clusters"][0]["in_force"] == ["degraded"]
