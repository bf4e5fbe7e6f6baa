"""On a real master, an event of one minion never counts as the answer of the other in a rebuild."""

import base64
import pathlib
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest
import salt.channel.client
import salt.config

MARKER_KEY = "ssh-rsa " + base64.b64encode(b"a marker, and no key").decode()


@pytest.fixture
def send_as_pve2(site):
    """A function that has pve1's minion send an event that looks like pve2's return to a job."""
    opts = dict(salt.config.minion_config(str(site.folder / "pve1/minion")).items())
    opts |= {"master_ip": "127.0.0.1", "master_uri": f"tcp://127.0.0.1:{opts['master_port']}"}
    pve2 = site.naming.minion("pve2")

    def send_events(*events):
        channel.send({"cmd": "_minion_event", "id": opts["id"], "events": list(events)})

    def send(job, value):
        data = {"id": pve2, "jid": job["jid"], "fun": job["fun"], "return": value, "retcode": 0}
        send_events({"tag": f"salt/job/{job['jid']}/ret/{pve2}", "data": data | {"success": True}})

    with salt.channel.client.ReqChannel.factory(opts) as channel:
        send_events()  # authenticates, so that the real event is quick
        yield send


@pytest.fixture
def key_gate(site):
    """A file that must exist before pve2's ``ssh-keygen`` starts, which delays its ``pvecm.identity``."""
    gate, program = site.folder / "pve2/gate", site.folder / "pve2/bin/ssh-keygen"
    wait = f'for _ in $(seq 500); do [ -e "{gate}" ] && break; sleep 0.1; done'
    program.write_text(f'#!/bin/sh\n{wait}\nexec {shutil.which("ssh-keygen")} "$@"\n')
    program.chmod(0o755)
    yield gate
    program.unlink()
    gate.unlink(missing_ok=True)


def wait_for_job(next_event, function):
    """Return the next published job of a function."""
    while (job := next_event("salt/job/")).get("fun") != function or "minions" not in job:
        pass
    return job


def reinstall_pve2(site):
    site.exec("pve2", ["systemctl", "stop", "corosync"], check=True)
    for name in ("corosync/authkey", "corosync/corosync.conf", "pve/corosync.conf"):
        pathlib.Path(site.world.root("pve2"), "etc", name).unlink()


def test_another_minion_cannot_confirm_a_rebuild_request(site, send_as_pve2):
    pve2 = site.naming.minion("pve2")
    with site.heard() as next_event, site.silent("pve2"), ThreadPoolExecutor() as pool:
        runner = pool.submit(site.run, "corosync.rebuild_asked", pve2, "pve2", "nonce")
        job = wait_for_job(next_event, "corosync.rebuild_wanted")
        send_as_pve2(job, {"wanted": True, "text": "", "node": "pve2"})
        assert next_event(f"salt/job/{job['jid']}/ret/{pve2}")["return"]["wanted"], "Salt passes it on"
        assert not runner.done()
        done = runner.result()
    assert (done.returncode, done.data["do"], done.codes) == (1, "rebuild_asked", ["argument-bad"]), done


@pytest.mark.nightly
def test_a_rebuild_admits_only_the_ssh_key_that_the_node_has_reported(site, send_as_pve2, key_gate):
    reinstall_pve2(site)
    authorized = pathlib.Path(site.world.root("pve1"), "root/.ssh/authorized_keys")
    with site.heard() as next_event, ThreadPoolExecutor() as pool:
        runner = pool.submit(site.run, "corosync.rebuild", "pve2")
        job = wait_for_job(next_event, "pvecm.identity")
        send_as_pve2(job, {"public": MARKER_KEY, "host_key": MARKER_KEY, "keys": [], "host_keys": []})
        assert next_event(f"salt/job/{job['jid']}/ret/")["return"]["public"] == MARKER_KEY
        key_gate.touch()
        done = runner.result()
    own_key = pathlib.Path(site.world.root("pve2"), "root/.ssh/id_rsa.pub").read_text()
    assert authorized.read_text() == own_key, done
