"""The watch: a beacon that its state starts and stops, metrics, and an event that leads to a failover."""

import contextlib
import pathlib
import subprocess

from pve_corosync.node import watch_timer

from tests.support.salt_site import PUBLIC

STATE = "beacon_|-watch of corosync_|-corosync_|-present"


@contextlib.contextmanager
def highstate(site):
    """The minion is at work on states for the block."""
    command = site.command("master", ["salt", "pve1.*", "state.single", "cmd.run", "name=sleep 60"])
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as work:
        while not states_run(site):
            assert work.poll() is None
        yield
        site.salt("pve1", "saltutil.kill_all_jobs")
        work.terminate()


def states_run(site):
    """Tell whether the minion carries out states now."""
    return bool(site.salt("pve1", "saltutil.is_running", "state.*").data["pve1"])


def watched(site):
    """Apply the state of the watch on pve1."""
    return site.salt("pve1", "state.apply", "corosync.watch").data["pve1"]


def test_the_state_starts_the_beacon_and_takes_it_out(site):
    site.write_pillar(watch={})
    with site.heard() as event:
        assert watched(site)[STATE]["result"] is True
        begin = event("salt/beacon/pve1.lab.internal/corosync/begin")
        assert begin["look"]["members"] == ["pve1", "pve2"] and begin["wrong"] == []
        with highstate(site):
            site.cut("vrack")
            change = event("salt/beacon/pve1.lab.internal/corosync/change")
            if change["look"]["quorate"]:  # the cut came between two questions of one look
                change = event("salt/beacon/pve1.lab.internal/corosync/change")
            assert states_run(site), "the beacon looks beside it"
        assert "no quorum" in change["wrong"] and "quorum is lost" in change["changes"], change
    rows = watched(site)
    assert [(row["result"], row["changes"]) for row in rows.values()] == [(True, {})] * 2, rows
    timer = pathlib.Path(site.world.root("pve1") + watch_timer.TIMER_FILE)
    assert timer.exists()
    site.write_pillar(watch=False)
    assert watched(site)[STATE.replace("present", "absent")]["result"] is True
    assert "corosync" not in site.salt("pve1", "beacons.list", "return_yaml=False").data["pve1"]
    assert not timer.exists()


def test_the_state_has_the_minion_write_its_metrics(site, tmp_path):
    target = tmp_path / "exporter/corosync.prom"
    there = pathlib.Path(site.world.root("pve1") + str(tmp_path))  # where the node has it
    there.parent.mkdir(parents=True)
    there.symlink_to(tmp_path)
    words = ("state.apply", "corosync.metrics", f'pillar={{"corosync_metrics": "{target}"}}')
    rows = site.salt("pve1", *words).data["pve1"]
    assert all(row["result"] for row in rows.values()), rows
    job = site.salt("pve1", "schedule.list", "return_yaml=False").data["pve1"]["pve-corosync-metrics"]
    assert (job["function"], job["args"], job["seconds"]) == ("corosync.metrics", [str(target)], 60)
    assert site.salt("pve1", job["function"], *job["args"]).data == {"pve1": str(target)}
    assert 'pve_corosync_layout_in_force{layout="nominal"} 1\n' in target.read_text()
    site.salt("pve1", "state.apply", "corosync.metrics", 'pillar={"corosync_metrics": false}')
    assert "pve-corosync-metrics" not in site.salt("pve1", "schedule.list", "return_yaml=False").data["pve1"]
    assert not target.exists(), "the exporter would tell for ever what it said last"


def test_an_event_starts_a_process_that_asks_decides_and_acts(site):
    """Heard, looked at twice, and acted upon by real processes: nobody types anything but the event."""
    site.write_pillar(watch={"failover": "degraded", "hold": 1})
    site.cut("vrack")
    with site.heard() as event:
        site.start_watch("change", {"id": "pve1.lab.internal", "wrong": ["no quorum"]})
        first = event("corosync/prod/watch/watch-second-look")
        assert first["do"] == "wait" and "vrack" in first["text"], first
        end = event("corosync/prod/watch/ended")
        assert event("corosync/prod/watch/watch-healing")["do"] == "nothing", "it checks again after its run"
    assert end["decision"]["code"] == "watch-failover" and end["steps"]["links"]["retcode"] == 0, end
    assert list(end["steps"]) == ["links", "way"] and end["ok"], end
    assert len(set(site.files().values())) == 1 and PUBLIC in site.shared.read_text()
    assert site.run("corosync.watch", "pause=60").data["watch"]["paused_s"] == 60
    report = site.run("corosync.watch_look", "cluster=prod").data
    assert (report["retcode"], report["result"]) == (0, "watch-paused"), report
    assert site.run("corosync.watch", "resume=True").data["watch"]["paused_s"] == 0
