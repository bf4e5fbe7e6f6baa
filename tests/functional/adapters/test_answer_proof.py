"""Only a return that Salt has stored counts as a minion's answer, unless the job cache does not work."""

import contextlib
import copy
import os
import time
import types

import pytest
import salt.config
import salt.daemons.masterapi
import salt.loader
import salt.utils.job
from pve_corosync.adapters import salt_master

from tests.support.fakes.disks import FULL_EXT4, fake_disk

pytestmark = pytest.mark.releases

OWN, FOREIGN = "of pve2", "of web1"


class FakeMaster(contextlib.AbstractContextManager):
    """A master whose bus is a list. Events and returns pass Salt's own code, and its job cache is real."""

    def __init__(self, folder):
        places = dict.fromkeys(("cachedir", "extension_modules", "sock_dir", "pki_dir"), str(folder))
        files = {"pidfile": str(folder / "pid"), "conf_file": str(folder / "master")}
        self.folder = folder
        self.opts = salt.config.DEFAULT_MASTER_OPTS.copy() | places | files | {"id": "master"}
        self.daemon_changes = {}  #: where the running daemon's options differ from its files
        self.returners = salt.loader.returners(self.opts, {}, whitelist=["local_cache"])
        self.events = []
        self.steps = []  #: what happens to the job, one step each time that the bus is empty
        self.jid = None
        for name in ("master", "pid"):
            (folder / name).touch()

    def __exit__(self, *_error):
        return None

    def fire_event(self, data, tag):
        self.events.append({"tag": tag, "data": copy.deepcopy(data)})

    def fire_ret_load(self, load):
        pass

    def get_event(self, wait, **_options):
        if not self.events and self.steps:
            self.steps.pop(0)()
        return self.events.pop(0) if self.events else time.sleep(wait)

    def run_job(self, minions, fun, _arg, jid, **_options):
        self.returners["local_cache.prep_jid"](passed_jid=jid)
        if fun != "saltutil.find_job":
            self.jid = jid
        return {"jid": jid, "minions": minions}

    def build_return(self, value):
        return {"id": "pve2", "jid": self.jid, "fun": "f", "return": value, "retcode": 0, "success": True}

    def send_foreign_event(self, tag="pve2", **changes):
        event = {"tag": f"salt/job/{self.jid}/ret/{tag}", "data": self.build_return(FOREIGN) | changes}
        receiver = types.SimpleNamespace(opts=self.opts, event=self)
        salt.daemons.masterapi.RemoteFuncs._minion_event(receiver, {"id": "web1", "events": [event]})
        assert self.events, "Salt passes it on"

    def send_return(self, with_event=True):
        minion = types.SimpleNamespace(returners=self.returners)
        opts = self.opts | self.daemon_changes
        salt.utils.job.store_job(opts, self.build_return(OWN), self if with_event else None, minion)

    def announce_return(self):
        self.fire_event(self.build_return(OWN), f"salt/job/{self.jid}/ret/pve2")

    def edit_configuration(self):
        os.utime(self.folder / "master", (time.time() + 1,) * 2)
        os.utime(self.folder / "pid", (time.time() - 60,) * 2)

    def ask_pve2(self, *steps, function="corosync.facts"):
        """Return what the runners' publisher takes for pve2's answer."""
        self.steps = list(steps)
        publisher = salt_master.of({"__opts__": self.opts, "__file__": salt_master.__file__})
        vars(publisher).update(client=self, bus=lambda: self, reached=lambda minions: set())
        publisher.called.add("pve2")  # it has announced no restart
        return publisher.publish(["pve2"], function, {}, 0.2).get("pve2", {}).get("return")


@pytest.fixture
def master(tmp_path):
    return FakeMaster(tmp_path)


@pytest.mark.parametrize(
    "event",
    [{}, {"tag": "web1"}, {"tag": "web1", "id": "web1"}, {"id": ["pve2"]}, {"id": None}],
    ids=["tag and id agree", "only the id", "neither", "a list as id", "no id"],
)
def test_an_event_of_another_minion_does_not_replace_the_answer(master, event):
    assert master.ask_pve2(lambda: master.send_foreign_event(**event), master.send_return) == OWN


def test_an_event_of_another_minion_is_no_answer_of_an_offline_node(master):
    for name in ("master", "pid"):  # a master that has just started waits for its minions to connect
        os.utime(master.folder / name, (time.time() - 60,) * 2)
    assert master.ask_pve2(master.send_foreign_event) is None


def test_an_event_between_a_return_and_its_storage_does_not_replace_it(master):
    steps = master.announce_return, master.send_foreign_event, lambda: master.send_return(with_event=False)
    assert master.ask_pve2(*steps) == OWN


@pytest.mark.parametrize(
    "setting", [{"job_cache": False}, {"ext_job_cache": "redis"}, {"master_job_cache": "mysql"}], ids=str
)
def test_a_master_without_a_local_job_cache_gets_its_answers(master, setting):
    master.opts |= setting
    assert master.ask_pve2(master.announce_return, function="corosync.rebuild_wanted") == OWN


def test_a_job_cache_that_awaits_the_masters_restart_loses_no_answer(master):
    master.daemon_changes = {"job_cache": False}
    master.edit_configuration()
    assert master.ask_pve2(master.send_return) == OWN


def test_an_edited_configuration_keeps_the_proof_if_the_cache_works(master):
    master.edit_configuration()
    assert master.ask_pve2(master.send_return) == OWN
    assert master.ask_pve2(master.send_foreign_event, master.send_return) == OWN


def test_on_a_full_disk_only_answers_that_grant_access_need_the_proof(master):
    with fake_disk(FULL_EXT4, takes_writes=False):
        assert master.ask_pve2(master.announce_return) == OWN
        assert master.ask_pve2(master.send_foreign_event, function="pvecm.identity") is None


@pytest.mark.parametrize("content", [b"", b"\xc1"], ids=["empty", "garbage"])
def test_a_damaged_file_of_the_cache_loses_no_answer(master, content):
    def damage_return():
        master.send_return()
        (path,) = master.folder.glob("jobs/*/*/pve2/return.p")
        path.write_bytes(content)

    assert master.ask_pve2(damage_return) == OWN
