"""The beacon ``corosync``: which looks make an event, and what its configuration may hold."""

import json
import pathlib

import pytest
import yaml
from pve_corosync import timespec
from pve_corosync.cluster.networks import flapping
from pve_corosync.cluster.networks.link_history import LinkHistory
from pve_corosync.node import beacon_note, files

from _beacons import corosync as beacon

jinja2 = pytest.importorskip("jinja2")

STATE = pathlib.Path(__file__).resolve().parents[3] / "states/corosync/watch.sls"

WELL = {
    "state": "running",
    "age": 500.0,
    "node": "pve1",
    "nodeid": 1,
    "quorate": True,
    "members": ["pve1", "pve2"],
    "nodes": ["pve1", "pve2"],
    "version": 5,
    "local": 5,
    "links": {"pve2": {"0": True}},
}
CUT = WELL | {"links": {"pve2": {"0": False}}}
LOST = CUT | {"quorate": False, "members": ["pve1"]}
CONFIG = [{"interval": 1}, {"again": 10}, {"_beacon_name": "corosync"}]


class Minion:
    """Ticks of a second; ``now`` is what the next look finds."""

    def __init__(self, monkeypatch, root):
        monkeypatch.setattr(files, "root", lambda: str(root))
        self.note = root / "run/pve-corosync/watch.json"
        self.clock, self.now = 1000.0, dict(WELL)
        monkeypatch.setattr(beacon.time, "monotonic", lambda: self.clock)
        history = LinkHistory()
        self.functions = {
            beacon.LOOK: lambda counts: dict(self.now),
            beacon.HISTORY: lambda look: beacon_note.record_look(history, look, self.clock),
        }
        monkeypatch.setattr(beacon, "__salt__", self.functions, raising=False)
        beacon._SEEN.clear()

    def tick(self, found=None, seconds=1):
        """The events of some seconds."""
        self.now, events = self.now if found is None else found, []
        for _ in range(seconds):
            events += beacon.beacon(CONFIG)
            self.clock += 1
        return events


@pytest.fixture
def minion(monkeypatch, tmp_path):
    made = Minion(monkeypatch, tmp_path)
    yield made
    beacon._SEEN.clear()


def test_the_first_look_says_how_things_are(minion):
    (event,) = minion.tick()
    assert (event["tag"], event["changes"], event["wrong"]) == ("begin", [], [])
    assert event["look"] == WELL


def test_each_change_is_told_once_and_what_is_wrong_every_ten_seconds(minion):
    minion.tick()
    (event,) = minion.tick(CUT)
    assert (event["tag"], event["changes"]) == ("change", ["link 0 to pve2 is dead"])
    assert event["wrong"] == ["link 0 to pve2 is dead"]
    assert minion.tick(seconds=9) == []
    (event,) = minion.tick()
    assert (event["tag"], event["changes"]) == ("still", [])
    (event,) = minion.tick(LOST)
    assert event["changes"] == ["quorum is lost", "pve2 left"]
    (event,) = minion.tick(WELL)
    assert event["changes"] == ["quorum is back", "pve2 joined", "link 0 to pve2 is connected"]
    assert event["wrong"] == []


def test_a_healthy_node_is_quiet_but_for_a_sign_of_life(minion):
    minion.tick()
    events = minion.tick(seconds=120)
    assert [event["tag"] for event in events] == ["alive", "alive"]


@pytest.mark.parametrize("token_round_ms", [None, 36, 685, 999])
def test_a_token_that_is_quick_or_idle_or_unknown_is_no_fault(minion, token_round_ms):
    """An idle cluster of three nodes holds its token for 685 ms in each round."""
    minion.tick()
    assert minion.tick(WELL | {"token_round_ms": token_round_ms}, seconds=30) == []


def test_a_slow_token_is_wrong_although_all_links_are_up(minion):
    minion.tick()
    events = minion.tick(WELL | {"token_round_ms": 1022})
    events += minion.tick(WELL | {"token_round_ms": 2100}, seconds=10)
    events += minion.tick(WELL | {"token_round_ms": 36})
    assert [(event["tag"], event["wrong"]) for event in events] == [
        ("change", ["the token is slow"]),
        ("still", ["the token is slow"]),
        ("change", []),
    ]


def test_a_stopped_or_hung_daemon_is_wrong_and_a_busy_one_is_nothing(minion):
    minion.tick()
    assert minion.tick({"state": "busy", "for": 0.3}, seconds=3) == []
    (event,) = minion.tick({"state": "hung", "for": 3.4})
    assert (event["changes"], event["wrong"]) == (
        ["corosync is hung, was running"],
        ["corosync is hung"],
    )
    (event,) = minion.tick({"state": "stopped", "local": 5})
    assert event["wrong"] == ["corosync is stopped"]
    (event,) = minion.tick(WELL)
    assert (event["changes"], event["wrong"]) == (["corosync is running, was stopped"], [])


def test_versions_may_differ_for_a_while_as_in_a_change_but_not_for_long(minion):
    minion.tick()
    (event,) = minion.tick(WELL | {"local": 6})
    assert event["changes"] == ["the local file's version is 6, was 5"] and event["wrong"] == []
    events = minion.tick(seconds=31)
    assert [event["tag"] for event in events] == ["change"]
    assert events[0]["wrong"] == ["the daemon runs version 5, the local file has 6"]
    (event,) = minion.tick(WELL)
    assert event["wrong"] == []


def test_since_when_links_are_dead_is_kept_for_who_asks_the_node(minion):
    minion.tick()
    well = {"dead": {}, "flapping": {}, "disturbed": {}, "lost_pings": {}, "is_resending": False}
    assert json.loads(minion.note.read_text()) == well | {"at": 1000.0, "alive": {"pve2": {"0": 1000.0}}}
    minion.tick(CUT)
    minion.tick(LOST, seconds=12)
    kept = json.loads(minion.note.read_text())
    assert kept["dead"] == {"pve2": {"0": 1001.0}} and kept["at"] == 1013.0 and kept["alive"] == {}
    minion.tick(WELL)
    minion.tick(seconds=60)
    kept = json.loads(minion.note.read_text())
    assert kept == well | {"at": 1074.0, "alive": {"pve2": {"0": 1014.0}}}


def test_what_knet_waited_before_it_called_a_link_dead_counts(minion):
    minion.tick()
    minion.tick(CUT | {"silent": {"0": 0.75}})
    minion.tick(LOST | {"silent": {"0": 0.75}}, seconds=12)
    assert json.loads(minion.note.read_text())["dead"] == {"pve2": {"0": 1000.25}}


def pinged(count, up=True, silent=0.75):
    """Return a look with so many answered pings."""
    link = {"links": {"pve2": {"0": up}}, "pongs": {"pve2": {"0": count}}}
    return WELL | link | ({} if up else {"silent": {"0": silent}, "interval": {"0": 0.75}})


def test_a_link_is_dead_since_the_ping_after_the_last_answer(minion):
    """knet needs up to 1.5 s and a look up to 1 s more; the counter of answers has stood still since."""
    minion.tick()
    for count in (7, 8, 10):
        minion.tick(pinged(count))  # the last of these at 1003
    minion.tick(pinged(10))
    minion.tick(pinged(10, up=False))  # at 1005: dead since 1004.25 by knet
    assert json.loads(minion.note.read_text())["dead"] == {"pve2": {"0": 1003.75}}
    minion.tick(seconds=20)
    assert json.loads(minion.note.read_text())["dead"] == {"pve2": {"0": 1003.75}}


def test_what_knet_waited_counts_where_it_is_the_longer_time(minion):
    minion.tick()
    minion.tick(pinged(7))
    minion.tick(pinged(7, up=False, silent=2.5))
    assert json.loads(minion.note.read_text())["dead"] == {"pve2": {"0": 999.5}}


def test_an_answer_on_a_dead_link_is_a_sign_of_life_and_noted_at_once(minion):
    minion.tick()
    minion.tick(pinged(7))
    minion.tick(pinged(7, up=False), seconds=3)
    minion.tick(pinged(8, up=False))  # at 1005
    assert json.loads(minion.note.read_text())["dead"] == {"pve2": {"0": 1005.0}}
    minion.tick(seconds=3)
    assert json.loads(minion.note.read_text())["dead"] == {"pve2": {"0": 1005.0}}


def test_a_beacon_that_stood_still_knows_nothing_of_that_time(minion):
    """A node that was paused for seconds got no answers, whatever the network did."""
    minion.tick()
    minion.tick(pinged(7))  # at 1001
    minion.clock += 8
    minion.tick(pinged(7, up=False))  # at 1010: by knet alone
    assert json.loads(minion.note.read_text())["dead"] == {"pve2": {"0": 1009.25}}


class Link:
    """A link with one ping a second, and its counters."""

    def __init__(self, minion):
        self.minion = minion
        self.counts = {"pings": 100, "pongs": 90, "downs": 2}

    def play(self, seconds, **look):
        """Return what is wrong after some seconds.

        In each, a ping is answered (.), lost (x), lost as the link goes down (X), or answered with the one
        before (2); or the node stood still, and calls the link down without a ping (S).
        """
        for second in seconds:
            self.counts["pings"] += second != "S"
            self.counts["pongs"] += {".": 1, "2": 2}.get(second, 0)
            self.counts["downs"] += second in "XS"
            self.minion.tick(WELL | {key: {"pve2": {"0": n}} for key, n in self.counts.items()} | look)
        return beacon._SEEN["wrong"]

    @property
    def flapping(self):
        return json.loads(self.minion.note.read_text())["flapping"]


def test_lost_pings_are_reported_until_they_are_long_ago(minion):
    link = Link(minion)
    assert link.play("..x..") == []
    assert link.play("x.") == ["link 0 to pve2 loses packets"]
    assert [event["tag"] for event in minion.tick(seconds=10)] == ["still"]
    assert link.play("." * 20) == [] and link.flapping == {}


@pytest.mark.parametrize(
    "seconds",
    ["..xX" + "x" * 20 + "....", "..x2..x2..x2..x", "..S..S..S..S..", "..x" + "." * 30 + "x.."],
    ids=["a reboot of the peer", "late answers", "this node is busy", "a rare loss"],
)
def test_what_is_no_unstable_link(minion, seconds):
    link = Link(minion)
    assert [wrong for second in seconds if (wrong := link.play(second))] == []


@pytest.mark.parametrize(
    ("seconds", "ago"),
    [("..x.x..x.", 6), ("..x....x..", 2), ("..xxx....", None), ("...x2x2.", None), ("....x", None)],
    ids=["losses in a row", "an earlier loss", "it is over", "late answers", "the ping is on its way"],
)
def test_it_notes_since_when_a_link_loses_pings_without_a_pause(minion, seconds, ago):
    Link(minion).play(seconds)
    noted = json.loads(minion.note.read_text())["disturbed"]
    assert noted == ({} if ago is None else {"pve2": {"0": minion.clock - 1 - ago}})


def test_short_pauses_of_a_peer_are_no_flapping(minion):
    link = Link(minion)
    for _ in range(6):
        assert link.play("." * 11 + "xxxX") == []
        link.counts["pongs"] += 4
    assert link.flapping == {}


def test_a_ping_on_its_way_after_a_cut_is_no_loss(minion):
    link = Link(minion)
    assert [wrong for second in "..xXxx...x2.." if (wrong := link.play(second))] == []


def test_loss_on_one_link_does_not_hide_that_on_another(minion):
    for pings in range(12):
        values = {"links": True, "pings": pings, "pongs": pings // 2}
        minion.tick(WELL | {key: {"pve2": dict.fromkeys("01", value)} for key, value in values.items()})
    assert beacon._SEEN["wrong"] == [f"link {number} to pve2 loses packets" for number in "01"]


def test_a_cut_is_reported_while_an_upgrade_has_removed_the_history(minion):
    minion.tick()
    del minion.functions[beacon.HISTORY]
    (event,) = minion.tick(CUT)
    assert event["wrong"] == ["link 0 to pve2 is dead"]


def test_the_faults_of_an_old_note_are_not_known(minion):
    Link(minion).play("..x.x.x.")
    assert beacon_note.read_note(minion.clock)["lost_pings"] == {"pve2": {"0": {"sent": 7, "lost": 2}}}
    assert beacon_note.read_note(minion.clock + 20) == {"alive_for": {"pve2": {"0": 28.0}}}
    assert beacon_note.read_note(minion.clock + 80) == {}


def test_it_notes_since_when_messages_are_resent(minion):
    link = Link(minion)
    for count in (5, 9, 9, 9, 9, 9, 20, 20, 90, 300):
        link.play(".", retransmits=count)
    assert json.loads(minion.note.read_text())["disturbed"] == {"pve2": {"0": minion.clock - 4}}


def test_the_third_failure_within_two_minutes_is_noted_until_it_is_long_ago(minion):
    link = Link(minion)
    flap = "." * 40 + "xXx"
    link.play(flap * 2)
    assert link.flapping == {}
    assert link.play(flap) == ["link 0 to pve2 keeps failing"]
    assert link.flapping == {"pve2": {"0": {"failures": 3, "sent": 89, "lost": 9}}}
    assert link.play("." * flapping.RECENT_S) == [] and link.flapping == {}


def test_a_link_flaps_for_as_long_as_by_the_log(minion):
    link = Link(minion)
    link.play("..xX" * flapping.MIN_FAILURES + "." * (flapping.RECENT_S - 1))
    assert link.flapping
    link.play("..")
    assert not link.flapping


def test_failures_that_are_minutes_apart_are_no_flapping(minion):
    link = Link(minion)
    link.play(("." * 70 + "xXx") * 4)
    assert link.flapping == {}


@pytest.mark.parametrize("since", [{"version": 6, "local": 6}, {"age": 3.0}], ids=["link change", "restart"])
def test_what_was_lost_before_a_link_change_or_a_restart_is_forgotten(minion, since):
    link = Link(minion)
    assert link.play("..xX..xX..xX.")
    assert link.play("..xX.", **since) == [] and link.flapping == {}


def test_a_daemon_that_hangs_in_between_forgets_nothing(minion):
    link = Link(minion)
    link.play("..xX..xX..")
    minion.tick({"state": "hung", "for": 3.4})
    link.play("xX.")
    minion.tick({"state": "hung", "for": 3.4})
    assert link.flapping["pve2"]["0"]["failures"] == 3


def test_retransmits_are_reported_if_they_go_on(minion):
    """Where only large packets are dropped, no ping is lost."""
    link = Link(minion)
    assert [link.play("...", retransmits=count) for count in (5, 900, 900)] == [[]] * 3
    link.play(".", retransmits=901)
    assert link.play(".", retransmits=902) == ["messages have to be sent again"]


def test_counters_are_not_told_in_an_event(minion):
    minion.tick()
    (event,) = minion.tick(pinged(7, up=False))
    assert not {"pongs", "downs", "dead_for"} & set(event["look"])


def test_a_note_that_cannot_be_written_ends_nothing(minion):
    minion.note.parent.parent.write_text("no folder")
    assert [event["tag"] for event in minion.tick()] == ["begin"]


def test_a_new_link_and_a_lost_one_are_changes(minion):
    minion.tick()
    (event,) = minion.tick(WELL | {"links": {"pve2": {"1": True}}})
    assert event["changes"] == ["link 0 to pve2 is gone", "link 1 to pve2 is connected"]


@pytest.mark.parametrize(
    ("config", "text"),
    [
        ({"interval": 1}, "must be a list"),
        ([{"agian": 3}], "agian: no such key; allowed: interval, again, alive"),
        ([{"interval": "1s"}], "interval: '1s' is not a number"),
        ([{"again": 0}], "again: 0 is not a number of seconds from 1 to 86400"),
        ([{"again": "soon"}, {"alive": True}], "again: 'soon' is not a number"),
        (["interval"], "'interval' is not a 'key: value' pair"),
    ],
)
def test_a_wrong_configuration_is_refused_with_its_reason(config, text):
    ok, said = beacon.validate(config)
    assert not ok and text in said


@pytest.mark.parametrize("value", [*(f"1{unit}" for unit in timespec.UNITS), "90 s", "10min", "1.5h", 7])
def test_its_own_options_take_the_durations_of_the_pillar(value):
    seconds = timespec.convert_duration(value)
    assert beacon._options([{"again": value}, {"alive": value}]) == {"again": seconds, "alive": seconds}
    assert beacon.validate([{"alive": value}])[0] == isinstance(seconds, int)


def test_every_problem_is_told_at_once():
    said = beacon.validate([{"again": "soon"}, {"alive": True}])[1]
    assert "again" in said and "alive" in said


def test_the_usual_configuration_is_valid():
    assert beacon.validate(CONFIG)[0]


@pytest.mark.parametrize(
    ("watch", "function"),
    [
        ({}, "beacon.present"),
        ({"failover": "degraded"}, "beacon.present"),
        (False, "beacon.absent"),
        (None, "beacon.absent"),
        (True, "beacon.present"),
        ("degraded", "beacon.present"),
    ],
)
def test_a_pillar_that_is_wrong_does_not_take_the_beacon_out(watch, function):
    """Its events are what has the master look, and tell that the pillar is wrong."""
    text = jinja2.Template(STATE.read_text()).render(salt={"pillar.get": lambda _key, _default: watch})
    assert list(yaml.safe_load(text)["watch of corosync"]) == [function]


def test_a_silent_import_is_reported_like_any_other_fault_and_searched_for_rarely(monkeypatch, tmp_path):
    minion = Minion(monkeypatch, tmp_path)
    searches = []
    minion.functions[beacon.IMPORTS] = lambda: searches.append(minion.clock) or len(searches) in (2, 3)
    events = minion.tick(seconds=4 * beacon.IMPORTS_S)
    kinds = [(event["tag"], bool(event["wrong"])) for event in events]
    assert kinds == [("begin", False), ("change", True), ("still", True), ("still", True), ("change", False)]
    assert len(searches) == 4
