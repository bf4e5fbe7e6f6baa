"""Contract of ``corosync_look.look`` with real daemons: what it says, what it costs, that nothing leaks."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.contract.contract_nodes import wait_for

REPO = Path(__file__).resolve().parents[2]
LOOKS = int(os.environ.get("LOOKS", "5000"))
#: answers one line of JSON for each line that it reads: an expression.
DRIVER = r"""
import gc, importlib.util, json, os, resource, subprocess, sys, threading, time
repo = sys.argv[1]
functions = {}
def load(path="_modules/corosync_look.py"):
    spec = importlib.util.spec_from_file_location(path.replace("/", "_")[:-3], os.path.join(repo, path))
    module = importlib.util.module_from_spec(spec)
    module.__opts__, module.__context__, module.__salt__ = {}, {}, functions
    spec.loader.exec_module(module)
    return module
look = load()
def begin_beacon(note):
    global beacon
    beacon = load("_beacons/corosync.py")
    sys.path.insert(0, os.path.join(repo, "_utils"))
    corosync = load("_modules/corosync.py")
    corosync.beacon_note.NOTE = note
    functions.update({beacon.LOOK: look.look, beacon.HISTORY: corosync.link_history})
def tick():
    now = time.clock_gettime(time.CLOCK_BOOTTIME)
    beacon.beacon([])
    return now
def ready():
    while look.look(patience=5)["state"] == "busy":
        time.sleep(0.05)
    assert look.look(patience=5)["state"] == "running", look.look(patience=5)
def reloads(times):
    global look
    for _ in range(times):
        look = load()
        ready()
    gc.collect()
def size(path):
    try:
        return os.stat(path).st_size
    except FileNotFoundError:  # the daemon has just taken its side away
        return 0
def held():
    shm = sum(size(os.path.join(d, n)) for d, _, names in os.walk("/dev/shm") for n in names)
    return [len(os.listdir("/proc/self/fd")), shm]
def cpu(times):
    ready()
    begun = time.process_time()
    for _ in range(times):
        assert look.look(patience=5, counts=True)["state"] == "running"
    own = (time.process_time() - begun) / times
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    for _ in range(10):
        for argv in (["corosync-cmapctl", "totem."], ["corosync-cmapctl", "-m", "stats", "stats.knet."],
                     ["corosync-quorumtool", "-s"]):
            subprocess.run(argv, stdout=subprocess.DEVNULL, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    three = (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) / 10
    return [own * 1000, three * 1000]
def rss():
    with open("/proc/self/statm") as file:
        return int(file.read().split()[1]) * resource.getpagesize()
def timed():
    begun = time.monotonic()
    found = look.look()
    return [found, time.monotonic() - begun]
def silence():
    def of(name):
        words = ["corosync-cmapctl", "-g", "runtime.config.totem.interface.0.knet_ping_" + name]
        return int(subprocess.run(words, stdout=subprocess.PIPE, text=True).stdout.split()[-1])
    return (of("timeout") - of("interval")) / 1000
def forked():
    pid = os.fork()
    if pid == 0:
        ready()
        look._STATE["holder"] = None
        os._exit(0)
    return os.waitpid(pid, 0)[1]
print("ready", flush=True)
for line in sys.stdin:
    print(json.dumps(eval(line)), flush=True)
"""


class Driver:
    """A process in a node that has loaded the module, as the minion does, and is asked line by line."""

    def __init__(self, node):
        self.process = subprocess.Popen(
            node.inside(sys.executable, "-c", DRIVER, REPO),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self.process.stdout.readline() == "ready\n"

    def __call__(self, expression):
        self.process.stdin.write(expression + "\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def look(self):
        return self("look.look(patience=5)")


@pytest.fixture
def driver(pve1):
    made = Driver(pve1)
    yield made
    made.process.stdin.close()
    made.process.wait(10)


def test_a_look_says_what_the_daemon_knows(cluster, pve1, pve2, driver):
    found = driver("look.look(patience=5, counts=True)")
    assert found["state"] == "running" and found["quorate"] is True
    assert (found["node"], found["nodeid"], found["nodes"]) == ("pve1", 1, ["pve1", "pve2"])
    assert found["members"] == ["pve1", "pve2"] and found["links"] == {"pve2": {"0": True}}
    assert found["version"] == found["local"] == 1
    assert 0 < found["age"] < 3600
    assert isinstance(found["token_round_ms"], int)
    downs = found["downs"]["pve2"]["0"]
    assert found["silent"] == {} and found["pongs"]["pve2"]["0"] > 0

    pve2.link("vrack", False)
    lost = {"quorate": False, "links": {"pve2": {"0": False}}}
    wait_for(lambda: lost.items() <= driver.look().items(), "the look sees the loss")
    found = driver("look.look(patience=5, counts=True)")
    assert found["members"] == ["pve1"]
    assert found["downs"]["pve2"]["0"] == downs + 1
    assert found["silent"] == {"0": driver("silence()")} and found["dead_for"] == {}
    pongs = found["pongs"]
    assert driver("look.look(patience=5, counts=True)")["pongs"] == pongs, "nobody answers a ping"
    pve2.link("vrack", True)
    wait_for(lambda: driver("look.look(patience=5, counts=True)")["pongs"] != pongs, "one ping is answered")


@pytest.mark.nightly
@pytest.mark.parametrize("late", [0.2, 0.5, 0.9])
def test_the_beacon_knows_when_a_link_died_and_never_too_early(pve1, pve2, driver, tmp_path, late):
    """What it notes is no earlier than the cut, so that no hold that counts from it is too short."""
    note = tmp_path / "watch.json"
    driver(f"begin_beacon({str(note)!r})")
    for _ in range(3):
        driver("tick()")
        time.sleep(1)
    begun = driver("tick()")
    time.sleep(late)
    cut = time.clock_gettime(time.CLOCK_BOOTTIME)
    pve2.link("vrack", False)
    for second in range(1, 5):
        time.sleep(max(0.0, begun + second - time.clock_gettime(time.CLOCK_BOOTTIME)))
        driver("tick()")
    dead = json.loads(note.read_text())["dead"]["pve2"]["0"]
    print(f"\ndead {dead - cut:.2f} s after the cut")
    assert cut <= dead <= cut + 1.6, "a look's second and what the daemon takes to tell"
    told = driver("look.look(patience=5, counts=True)")["dead_for"]["pve2"]["0"]
    assert told == pytest.approx(time.clock_gettime(time.CLOCK_BOOTTIME) - dead, abs=0.5)
    kept = json.loads(note.read_text())
    note.write_text(json.dumps(kept | {"at": kept["at"] - 20}))
    assert driver("look.look(patience=5, counts=True)")["dead_for"] == {}, "nobody keeps the note up"


def test_a_look_costs_less_than_three_programs_and_nothing_stays(driver):
    own, three = driver("cpu(300)")
    print(f"\none look {own:.2f} ms of CPU, three programs {three:.2f} ms: ratio {own / three:.3f}")
    assert own < three / 2  # measured 0.01 to 0.05: that handles are kept is what is proved
    driver("reloads(2)")
    files, memory = driver("held()")  # the daemon takes its side of the memory away a moment later
    driver("reloads(50)")
    wait_for(lambda: driver("held()") <= [files, memory], "descriptors and shared memory are given back")
    assert driver("forked()") == 0, "a child of the minion makes handles of its own"
    assert driver.look()["state"] == "running", "and leaves its parent's alone"
    assert driver("held()")[0] == files


@pytest.mark.nightly
def test_thousands_of_looks_leave_nothing_behind(driver):
    """LOOKS=86400 makes it a day of them."""
    driver("cpu(1000)")

    files, shared = driver("held()")
    before = driver("rss()")
    own, _three = driver(f"cpu({LOOKS})")
    grown = (driver("rss()") - before) / 1024
    print(f"\n{LOOKS} looks: {own:.3f} ms of CPU each, {grown:+.0f} KiB of memory, {files} descriptors")
    wait_for(lambda: driver("held()") <= [files, shared], "descriptors and shared memory are given back")
    assert grown < 4096, "a leak of 1 KiB a look would be 5 MB"


def test_a_daemon_that_hangs_holds_nobody_up_and_one_that_left_is_seen(fresh):
    node = fresh.nodes[0]
    fresh.start()
    driver = Driver(node)
    assert driver.look()["state"] == "running"
    node.signal("corosync", "STOP")
    seen = [driver("timed()") for _ in range(3)]
    assert {found["state"] for found, _ in seen} == {"busy"}
    wait_for(lambda: driver("look.look()")["state"] == "hung", "a silence of seconds counts")
    assert driver("reloads.__globals__['load']().look()")["state"] == "hung", "new code asks no second time"
    assert driver("sum(t.name == 'pve-corosync-look' for t in threading.enumerate())") == 1
    node.signal("corosync", "CONT")
    wait_for(lambda: driver.look()["state"] == "running", "it answers again")

    node.stop("corosync")
    wait_for(lambda: driver.look()["state"] == "stopped", "it left")
    node.start_corosync()
    wait_for(lambda: driver.look()["state"] == "running", "the next daemon is asked")
    assert driver.look()["age"] < 60
    driver.process.stdin.close()
    driver.process.wait(10)
