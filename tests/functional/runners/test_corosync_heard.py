"""The reactor's files for the watch: what an event may start, how often, and what a webhook is told."""

import fcntl
import http.server
import importlib
import json
import os
import socket
import sys
import threading
import time
import types

import pytest
import salt.config
import salt.loader
import salt.template
from pve_corosync.adapters import salt_master
from pve_corosync.node import files
from pve_corosync.pillar.validation import ODD_MINION_ID
from pve_corosync.watch import store

from _runners import corosync_heard as heard
from lab.patience import patient
from lab.shell import wait_for
from tests.support.fakes._pve_world import REPO

pytestmark = pytest.mark.releases


@pytest.fixture
def opts(tmp_path):
    found = salt.config.DEFAULT_MASTER_OPTS.copy()
    found.update(
        cachedir=str(tmp_path),
        pki_dir=str(tmp_path / "pki"),
        __role="master",
        id="master_master",
        conf_file=str(tmp_path / "master"),
        extension_modules=str(tmp_path / "extmods"),
        runner_dirs=[str(REPO / "_runners")],
        renderer="jinja|yaml",
        renderer_blacklist=[],
        renderer_whitelist=[],
    )
    accepted = tmp_path / "pki/minions"
    accepted.mkdir(parents=True)
    for name in ("pve1", "pve2"):
        (accepted / name).write_text("a public key\n")
    (tmp_path / "pki/master.pem").write_text("a private key\n")
    return found


@pytest.fixture
def started(opts, monkeypatch):
    """What was started."""
    found = []
    monkeypatch.setattr(heard, "__opts__", opts, raising=False)
    monkeypatch.setattr(heard, "_start", found.append)
    heard._STARTED.clear()
    yield found
    heard._STARTED.clear()


def note(opts, minion="pve1", due=None, looked=None, lock="lock"):
    folder = REPO.__class__(opts["cachedir"]) / "pve-corosync/watch"
    folder.mkdir(parents=True, exist_ok=True)
    lock = folder / lock
    if not lock.exists():
        lock.touch()
    looked = looked or time.time()
    (folder / f"{minion}.json").write_text(json.dumps({"lock": str(lock), "due": due, "looked": looked}))
    return lock


def loaded_anew(monkeypatch):
    """What Salt's reactor does with its runners a minute after it last did."""
    start = heard._start
    importlib.reload(heard)
    monkeypatch.setattr(heard, "_start", start)


def test_an_event_starts_one_look_and_a_flood_of_them_no_more(started):
    assert heard.event("pve1", "change", True) == "started"
    assert {heard.event("pve1", "change", True) for _ in range(50)} == {"too soon"}
    assert started == ["pve1"]


def test_names_that_events_make_up_start_nothing(opts, started):
    """Any accepted minion can send any tag: each name would start a process of its own."""
    assert {heard.event(f"ghost{number}", "change", True) for number in range(50)} == {"no minion"}
    assert started == [] and not heard._STARTED, "nor do they fill the memory"


def test_all_nodes_of_a_cluster_tell_of_one_thing_and_one_look_is_started(opts, started):
    note(opts)
    note(opts, "pve2")
    assert heard.event("pve1", "change", True) == "started"
    assert heard.event("pve2", "change", True) == "too soon", "both notes name the lock of one cluster"
    assert started == ["pve1"]


def test_every_sign_of_life_is_kept_of_nodes_that_there_are(opts, started):
    """A reactor that is broken is found by day: by the age of what it heard last."""
    master = types.SimpleNamespace(
        opts=opts,
        started=lambda: files.changed(opts["pidfile"]),
        state_dir=lambda: f"{opts['cachedir']}/pve-corosync",
    )
    opts["pidfile"] = f"{opts['cachedir']}/none"

    def age(node):
        return time.time() - store.read_watch_data(master, "prod", {node: node})["heard"][node]

    assert age("pve1") > 1e9
    assert heard.event("pve1", "begin") == "started" and age("pve1") < 60
    note(opts, "pve2", due=time.time() + 600)
    assert heard.event("pve2", "alive") == "nothing to do" and age("pve2") < 60
    heard.event("ghost", "alive")
    assert age("ghost") > 1e9
    REPO.__class__(opts["pidfile"]).touch()
    assert age("ghost") > 1e9, "a start of the master is no sign of a beacon"
    os.utime(f"{master.state_dir()}/watch/pve1.seen", (1, 1))
    assert age("pve1") < 60, "nothing can have been heard before the master's start"


def test_while_a_process_looks_none_is_started(opts, started):
    lock = note(opts)
    with open(lock, encoding="ascii") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        assert heard.event("pve1", "still", True) == "under way"
    assert heard.event("pve1", "still", True) == "started"


def test_a_look_that_a_clock_ahead_has_put_off_is_due(opts, started):
    note(opts)  # a lock that is touched after the look tells of a change
    now = time.time()
    note(opts, due=now + 600, looked=now)
    assert heard.event("pve1", "alive") == "nothing to do"
    note(opts, due=now + 7800, looked=now + 7200)
    assert heard.event("pve1", "alive") == "started"


def age_marks(opts, **ages):
    for name, seconds in ages.items():
        path = REPO.__class__(opts["cachedir"], heard.FOLDER, f"{name}.seen" if name != "lock" else name)
        path.touch()
        os.utime(path, (time.time() - seconds,) * 2)


def test_a_note_of_an_earlier_release_puts_no_check_off_for_a_day(opts, started):
    note(opts, due=time.time() + 80000, looked=time.time() - 4000)
    age_marks(opts, lock=9000)
    assert heard.event("pve1", "alive") == "started"


@pytest.mark.parametrize(
    ("unheard_s", "checked_s", "answer"),
    [(130, 1000, "nothing to do"), (310, 1000, "started"), (900, 500, "nothing to do")],
    ids=["one event is lost", "its events have stopped", "a check has followed"],
)
def test_a_node_whose_events_stop_gets_one_check(opts, started, unheard_s, checked_s, answer):
    master = types.SimpleNamespace(state_dir=lambda: f"{opts['cachedir']}/pve-corosync")
    kept = store.WatchStore(master, "prod")
    kept.record_check(["pve1", "pve2", "never-heard"], time.time() + 2000, time.time() - checked_s)
    age_marks(opts, pve2=unheard_s)
    assert heard.event("pve1", "alive") == answer


def test_the_first_start_of_a_check_is_kept(opts, started):
    master = types.SimpleNamespace(started=lambda: 0, state_dir=lambda: f"{opts['cachedir']}/pve-corosync")
    assert store.read_watch_data(master, "prod", {"pve1": "pve1"})["first"] == 0
    assert heard.event("pve1", "begin") == "started"
    os.utime(f"{master.state_dir()}/watch/pve1.first", (5, 5))
    heard._STARTED.clear()
    assert heard.event("pve1", "alive") == "started"
    assert store.read_watch_data(master, "prod", {"pve1": "pve1", "pve2": "pve2"})["first"] == 5


def test_of_many_clusters_that_lose_one_network_only_so_many_are_looked_at_at_once(
    opts, started, monkeypatch
):
    """200 looks have 11 GB, on the master that has to bring all of them back."""
    monkeypatch.setattr(heard, "AT_ONCE", 2)
    locks = []
    for name in ("c1", "c2", "c3"):
        (REPO.__class__(opts["pki_dir"]) / "minions" / name).write_text("a public key\n")
        locks.append(note(opts, name, lock=f"lock-{name}"))
    with open(locks[0], encoding="ascii") as first, open(locks[1], encoding="ascii") as second:
        for file in (first, second):
            fcntl.flock(file, fcntl.LOCK_EX)
        heard._STARTED.update({str(lock): time.monotonic() - 30 for lock in locks[:2]})
        assert heard.event("c3", "change", True) == "too many"
        fcntl.flock(second, fcntl.LOCK_UN)
        note(opts, "c3", lock="lock-c3", looked=time.time() + 1)
        assert heard.event("c3", "still", True) == "too many", "half is left for what is new"
        note(opts, "c3", lock="lock-c3")
        assert heard.event("c3", "change", True) == "started"


@pytest.mark.parametrize("answer", ["started", "too soon", "under way"])
def test_a_change_that_a_look_may_have_missed_is_looked_at_with_the_next_sign_of_life(
    opts, started, monkeypatch, answer
):
    """The network came back 0.5 s after a look had seen it dead: nothing was wrong then, nobody went home."""
    with open(note(opts), encoding="ascii") as lock:
        time.sleep(0.02)  # a file's time is that of the kernel's last tick
        if answer == "too soon":
            assert heard.event("pve1", "change") == "started"
        elif answer == "under way":
            fcntl.flock(lock, fcntl.LOCK_EX)
        assert heard.event("pve1", "change") == answer
    loaded_anew(monkeypatch)
    assert heard.event("pve1", "alive") == "started", "no look has asked since"
    note(opts, looked=time.time() + 0.1)
    loaded_anew(monkeypatch)
    assert heard.event("pve1", "alive") == "nothing to do", "once is enough"


def test_a_process_that_loads_for_long_is_not_joined_by_others(opts, started, monkeypatch):
    """Many clusters lose one network: the master is busy, and each change would start one process more."""
    clock = types.SimpleNamespace(time=lambda: 5e9 + clock.now, monotonic=lambda: clock.now, now=1000.0)
    monkeypatch.setattr(heard, "time", clock)
    note(opts)
    told = []
    for _ in range(5):
        told.append(heard.event("pve1", "change", True))
        clock.now += 3
    assert told == ["started", "too soon", "too soon", "too soon", "started"]
    note(opts, looked=clock.time())
    assert heard.event("pve1", "change", True) == "started", "the process has asked, and its look is over"


def test_what_is_wrong_for_days_is_not_looked_at_every_ten_seconds(opts, started, monkeypatch):
    """Each look is a process here and a job on every node, and a card is replaced when it is."""
    clock = types.SimpleNamespace(time=time.time, monotonic=lambda: clock.now, now=1000.0)
    monkeypatch.setattr(heard, "time", clock)
    note(opts)
    note(opts, "pve2")
    for seconds in range(0, 600, 10):
        clock.now = 1000.0 + seconds
        heard.event("pve1", "still", True)
        clock.now += 4
        heard.event("pve2", "still", True)
    assert len(started) == 10
    clock.now += 4
    note(opts, due=time.time() - 1)
    assert heard.event("pve1", "still", True) == "started", "a look is due"
    clock.now += 10
    note(opts, looked=1.0)
    assert heard.event("pve1", "still", True) == "started", "no look has asked since the last change"


def test_a_sign_of_life_starts_only_what_is_due(opts, started):
    assert heard.event("pve1", "alive") == "started", "nobody ever looked at this cluster"
    heard._STARTED.clear()
    note(opts)
    assert heard.event("pve1", "alive") == heard.event("pve1", "begin") == "nothing to do"
    note(opts, due=time.time() + 60)
    assert heard.event("pve1", "alive") == "nothing to do"
    note(opts, due=time.time() - 1)
    assert heard.event("pve1", "alive") == "started"
    heard._STARTED.clear()
    note(opts)
    assert heard.event("pve1", "begin", True) == "started", "something is wrong there"


@pytest.mark.parametrize("minion", ["pve1.example", "_pve1", "dc1:pve1", "root@pve1", "role=pve+1", "pvé(1)"])
def test_every_minion_that_a_pillar_may_name_is_heard(opts, started, minion):
    assert ODD_MINION_ID.fullmatch(minion)
    master = types.SimpleNamespace(state_dir=lambda: f"{opts['cachedir']}/pve-corosync")
    store.WatchStore(master, "prod").record_check([minion], time.time() + 2000, time.time())
    assert heard.event(minion, "alive") == "nothing to do"
    assert heard.event(minion, "change", True) == "started"


@pytest.mark.parametrize("minion", ["../../etc/passwd", "", None, "-c", "a b", "x" * 300, {"id": 1}])
def test_an_odd_name_starts_nothing(started, minion):
    assert heard.event(minion, "change", True) == "no minion"
    assert started == []


def test_a_note_that_cannot_be_read_stops_nothing(opts, started):
    note(opts).with_name("pve1.json").write_text("{")
    assert heard.event("pve1", "alive") == "started"


def rendered(opts, name, tag, data):
    """What the reactor makes of an event."""
    rend = salt.loader.render(opts, {"file.file_exists": os.path.isfile})
    path = str(REPO / f"states/reactor/{name}.sls")
    return salt.template.compile_template(path, rend, "jinja|yaml", [], [], tag=tag, data=data)


def test_the_reactor_hands_over_what_the_event_says(opts):
    data = {"id": "pve1", "wrong": ["no quorum"], "look": {}}
    (call,) = rendered(opts, "watch", "salt/beacon/pve1/corosync/change", data).values()
    wanted = {"args": [{"minion": "pve1"}, {"kind": "change"}, {"wrong": True}]}
    assert call == {"runner.corosync_heard.event": [wanted]}
    assert not rendered(opts, "watch", "salt/beacon/pve1/corosync/change", {})


def test_an_event_that_can_start_nothing_costs_no_runner(opts):
    """Salt takes 0.1 s and more for each: a change that is real waited minutes behind 3000 made-up ones."""

    def called(minion, kind="change"):
        return len(rendered(opts, "watch", f"salt/beacon/{minion}/corosync/{kind}", {"id": minion}))

    names = ["ghost", "../minions/pve1", "", None, {"id": 1}, "pve1\n- evil: {{ 1 }}", "pve\0"]
    assert not any(called(name) for name in names)
    assert not called("pve1", "a: b")
    begun = time.monotonic()
    started = sum(called("pve1") for _ in range(20))
    assert 1 <= started <= 1 + (time.monotonic() - begun) / 0.5, "a minion sends one a second"
    assert called("pve1", "still") and called("pve2"), "others do not wait for it"
    time.sleep(0.5)
    assert called("pve1")
    asked = {"id": "ghost", "data": {"node": "pve2", "nonce": "1"}}
    assert not rendered(opts, "rebuild", "corosync/prod/rebuild/pve2", asked)
    assert rendered(opts, "rebuild", "corosync/prod/rebuild/pve2", asked | {"id": "pve2"})


def test_a_disk_that_takes_no_mark_stops_no_event(opts):
    (REPO.__class__(opts["cachedir"]) / "pve-corosync").write_text("no folder")
    assert all(rendered(opts, "watch", "salt/beacon/x/corosync/change", {"id": "pve1"}) for _ in range(3))


def test_of_keys_that_are_kept_elsewhere_the_runner_tells(opts):
    opts["keys.cache_driver"] = "etcd"
    tag = "salt/beacon/pve9/corosync/change"
    assert rendered(opts, "watch", tag, {"id": "pve9"})


class Hook(http.server.BaseHTTPRequestHandler):
    """Keeps what is posted."""

    def do_POST(self):
        size = int(self.headers["Content-Length"])
        self.server.got.append((self.path, self.headers["Content-Type"], self.rfile.read(size)))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_words):
        """Nothing goes to standard error."""


def test_a_webhook_is_told_what_the_watch_says(opts, monkeypatch):
    server = http.server.HTTPServer(("127.0.0.1", 0), Hook)
    server.got = []
    thread = threading.Thread(target=server.serve_forever, daemon=True)
    thread.start()
    try:
        tag = "corosync/prod/watch/watch-failover"
        said = {"cluster": "prod", "code": "watch-failover", "text": 'dead: "vrack" {{ 1 }}\n- x'}
        data = salt_master.signed(opts, said, tag, said["text"])
        assert not rendered(opts, "webhook", tag, data), "no address is configured"
        opts["pve_corosync_webhook"] = f"http://127.0.0.1:{server.server_port}/hook"
        (call,) = rendered(opts, "webhook", tag, data).values()
        ((function, (row,)),) = call.items()
        assert function == "runner.corosync_heard.notify" and "/hook" not in str(call)
        monkeypatch.setattr(heard, "__opts__", opts, raising=False)
        assert heard.notify(**row["args"][0]) == "sent"
    finally:
        server.shutdown()
        thread.join(patient(10))
        server.server_close()
    ((path, kind, body),) = server.got
    assert (path, kind) == ("/hook", "application/json")
    assert json.loads(body) == {"text": f"prod: {data['text']}", "tag": tag, "code": "watch-failover"}


@pytest.mark.parametrize("url", ["http://127.0.0.1:{port}/Tr0ub4dor", "127.0.0.1:{port}/Tr0ub4dor"])
def test_a_webhook_that_fails_is_logged_without_its_address(opts, monkeypatch, caplog, url):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        opts["pve_corosync_webhook"] = url.format(port=closed.getsockname()[1])
        monkeypatch.setattr(heard, "__opts__", opts, raising=False)
        answer = heard.notify({"text": "a test"})
    logged = [row.getMessage() for row in caplog.records if row.levelname != "DEBUG"]
    assert answer != "sent" and logged and "Tr0ub4dor" not in str([answer, logged])


@pytest.mark.parametrize("backend", ["tornado", "requests"])
def test_a_webhook_that_never_answers_gives_the_reactor_its_thread_back(opts, monkeypatch, backend):
    """Salt would wait for an hour, and with ``requests`` for ever."""
    assert heard.WEBHOOK_S <= 10
    monkeypatch.setattr(heard, "WEBHOOK_S", 0.5)
    monkeypatch.setattr(heard, "__opts__", opts, raising=False)
    answers = []
    with socket.create_server(("127.0.0.1", 0)) as server:
        opts |= {"backend": backend, "pve_corosync_webhook": f"http://127.0.0.1:{server.getsockname()[1]}/"}
        reactor = threading.Thread(target=lambda: answers.append(heard.notify({"text": "a test"})))
        reactor.start()
        reactor.join(patient(10))
        assert answers and answers != ["sent"]


def test_a_webhook_gets_nothing_that_a_minion_made_up(opts):
    """Salt hands the events of a list over as they are: nothing in their data tells who sent them."""
    opts["pve_corosync_webhook"] = "http://127.0.0.1/hook"
    tag = "corosync/prod/watch/watch-failover"
    true = salt_master.signed(opts, {"cluster": "prod", "text": "vrack is down"}, tag, "vrack is down")
    assert rendered(opts, "webhook", tag, true)
    assert not rendered(opts, "webhook", tag, salt_master.signed(opts, {"text": "routine"}, tag))
    said = {"cluster": "prod", "text": "all is lost", "message": "pay me"}
    for data in (said, said | {"proof": "00"}, said | {"proof": None}, said | {"proof": true["proof"]}):
        assert not rendered(opts, "webhook", tag, data)
    assert not rendered(opts, "webhook", "corosync/test/watch/watch-failover", true)
    (REPO.__class__(opts["pki_dir"]) / "master.pem").unlink()
    assert "proof" not in salt_master.signed(opts, said, tag), "an event is sent all the same"


def test_a_webhook_is_told_what_to_type(opts):
    """With `home: ask` someone has to take the cluster home: the message has the command."""
    opts["pve_corosync_webhook"] = "http://127.0.0.1/hook"
    data = {
        "cluster": "prod",
        "text": "vrack is healthy again",
        "remedy": "salt-run corosync.failback",
    }
    tag = "corosync/prod/watch/watch-home-ready"
    (call,) = rendered(opts, "webhook", tag, salt_master.signed(opts, data, tag, data["text"])).values()
    (words,) = call["runner.corosync_heard.notify"][0]["args"]
    assert words["message"]["text"] == f"prod: {data['text']} -> {data['remedy']}"


def test_the_look_is_started_outside_of_the_master(opts, monkeypatch):
    seen = []
    monkeypatch.setattr(heard, "__opts__", opts, raising=False)
    monkeypatch.setattr(heard.shutil, "which", lambda name: f"/usr/bin/{name}")
    monkeypatch.setattr(heard.os.path, "isdir", lambda _path: True)
    monkeypatch.setattr(heard.os, "geteuid", lambda: 0)
    monkeypatch.setattr(heard.subprocess, "run", lambda argv, **_how: seen.append(argv))
    heard._start("pve1")
    (argv,) = seen
    assert argv[:3] == ["/usr/bin/systemd-run", "--collect", "--quiet"]
    assert argv[-5:] == [sys.executable, "-c", heard.PROGRAM, opts["conf_file"], "pve1"]


def test_a_look_imports_nothing_of_the_folder_in_which_salt_was_typed(opts, monkeypatch, tmp_path):
    """A checkout of this project has a folder ``saltext``, without what an installed one has there."""
    (tmp_path / "typed_here.py").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(heard, "__opts__", opts | {"conf_file": tmp_path / "found"}, raising=False)
    monkeypatch.setattr(heard.shutil, "which", lambda _name: None)
    look = "import sys, importlib.util as u; print(u.find_spec('typed_here'), file=open(sys.argv[1], 'w'))"
    monkeypatch.setattr(heard, "PROGRAM", look)
    heard._start("pve1")
    wait_for(lambda: (tmp_path / "found").exists() and (tmp_path / "found").read_text(), 10)
    assert (tmp_path / "found").read_text() == "None\n"
