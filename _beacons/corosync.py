"""
Tell the master of every change of links, quorum, members and versions, within a second, and of links that
lose packets or keep failing.

Each look costs the node less than a millisecond (``corosync_look.look``). An event goes out on each change,
again every ``again`` seconds while something is wrong, and every ``alive`` seconds in any case, so that a
master that was away hears of the cluster soon. An event is a hint to look, and no proof of anything: the
master asks the nodes before it acts. See monitoring.md in the manual.

.. code-block:: yaml

    beacons:
      corosync:
        - interval: 1
        - again: 10      # optional
        - alive: 1m      # optional

The state ``corosync.watch`` brings it to the nodes. It uses ``__salt__`` only: a beacon cannot import what
was synced before the minion was restarted.

.. versionadded:: 0.2.0
"""

import collections
import itertools
import json
import logging
import math
import os
import re
import time
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __opts__, __salt__

log = logging.getLogger(__name__)

__virtualname__ = "corosync"

LOOK = "corosync_look.look"
AGAIN_S = 10
ALIVE_S = 60
#: what Salt itself takes from the configuration of any beacon.
SALTS = {"interval", "enabled", "disable_during_state_run", "run_once", "beacon_module", "_beacon_name"}
OWN = {"again": AGAIN_S, "alive": ALIVE_S}
#: the durations of ``timespec.py``, which a beacon cannot import. A test keeps the two equal.
UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
DURATION = re.compile(r"([0-9]{1,6}) ?([smhd])")
#: a version of the local file that is not the daemon's is normal while a change is carried out.
VERSION_GRACE_S = 30

#: after a longer time without a look, the answers that came in it are not known.
GAP_S = 3
#: what a look tells for this file alone; an event has no use of it.
COUNTS = ("downs", "pings", "pongs", "retransmits", "dead_for", "disturbed_for", "flapping")
#: since when links are dead or alive, for who asks this node (``corosync.facts``, ``corosync_look.look``).
NOTE = "/run/pve-corosync/watch.json"

#: a daemon loses pings in its first seconds, whatever the network does.
FRESH_S = 15
#: the rule of ``cluster/networks/flapping.py``, which a beacon cannot import. A test keeps the two equal.
FLAP_FAILURES = 3
FLAP_WINDOW_S = 120
FLAP_RECENT_S = 45
#: the seconds for which lost pings and retransmits count.
RECENT_S = 30
#: so many recent looks must have found new retransmits; a sound network has some after a new membership.
RETRANSMIT_LOOKS = 3

#: ``{node: {link: seconds since the boot}}``
Times = dict[str, dict[str, float]]

_SEEN: dict[str, Any] = {}


class LinkSample(NamedTuple):
    """The counters of a link at one look."""

    at: float
    sent: int
    lost: int
    downs: int


class History:
    """The recent counters of one daemon and configuration: no restart or link change counts as a fault."""

    def __init__(self, version: int | None) -> None:
        self.version = version
        self.links: dict[tuple[str, str], collections.deque[LinkSample]] = {}
        self.retransmits: collections.deque[tuple[float, int]] = collections.deque()

    def add(self, look: dict, now: float) -> None:
        """Add the counters of a look, and forget those that are too old to matter."""
        for node, links in (look.get("pings") or {}).items():
            for link, sent in links.items():
                pongs, downs = (look[key][node].get(link, 0) for key in ("pongs", "downs"))
                samples = self.links.setdefault((node, link), collections.deque())
                if samples and sent < samples[-1].sent:  # corosync-cmapctl -C knet
                    samples.clear()
                samples.append(LinkSample(now, sent, sent - pongs, downs))
                _forget(samples, now - FLAP_WINDOW_S)
        self.retransmits.append((now, look.get("retransmits") or 0))
        _forget(self.retransmits, now - RECENT_S)

    def find_flapping(self, now: float) -> dict[str, dict[str, dict[str, int]]]:
        """Return ``{node: {link: {"failures", "sent", "lost"}}}`` of the links that keep failing.

        A pause takes links down, too, but loses no ping: its node sends none, and answers late.
        """
        flapping: dict[str, dict[str, dict[str, int]]] = {}
        for (node, link), samples in self.links.items():
            last = samples[-1]
            failures, lost = last.downs - samples[0].downs, last.lost - samples[0].lost
            is_recent = any(row.downs < last.downs for row in samples if now - row.at <= FLAP_RECENT_S)
            if is_recent and FLAP_FAILURES <= failures <= 1 + _count_lost([*samples]):
                first = max(row for row in samples if row.lost <= samples[0].lost)  # before the first failure
                counts = {"failures": failures, "sent": last.sent - first.sent, "lost": lost}
                flapping.setdefault(node, {})[link] = counts
        return flapping

    def find_disturbed(self, now: float) -> Times:
        """Return since when each link loses pings, or this node resends messages, without a longer pause."""
        resent = [at for (_at, old), (at, new) in itertools.pairwise(self.retransmits) if old < new]
        disturbed: Times = {}
        for (node, link), samples in self.links.items():
            rows = itertools.pairwise(_settle([row for row in samples if now - row.at <= RECENT_S]))
            since = now
            for at in sorted([*resent, *(new.at for old, new in rows if old.lost < new.lost)], reverse=True):
                if since - at > GAP_S:
                    break
                since = disturbed.setdefault(node, {})[link] = at
        return disturbed

    def count_lost_pings(self, now: float) -> dict[str, dict[str, dict[str, int]]]:
        """Return ``{node: {link: {"sent", "lost"}}}`` of the links that have recently lost pings."""
        counts: dict[str, dict[str, dict[str, int]]] = {}
        for (node, link), samples in self.links.items():
            rows = [row for row in samples if now - row.at <= RECENT_S]
            if lost := _count_lost(rows):
                counts.setdefault(node, {})[link] = {"sent": rows[-1].sent - rows[0].sent, "lost": lost}
        return counts

    def describe_faults(self, now: float) -> list[str]:
        """Return what suggests an unstable network, one text each. The master measures before it acts."""
        flapping, lossy = self.find_flapping(now), self.count_lost_pings(now)
        texts = []
        for node, link in sorted(self.links):
            if link in flapping.get(node, ()):
                texts.append(f"link {link} to {node} keeps failing")
            elif link in lossy.get(node, ()):
                texts.append(f"link {link} to {node} loses packets")
        counts = [count for _at, count in self.retransmits]
        if sum(old < new for old, new in itertools.pairwise(counts)) >= RETRANSMIT_LOOKS:
            texts.append("messages have to be sent again")
        return texts


def _forget(samples: collections.deque, before: float) -> None:
    while samples[0][0] < before:
        samples.popleft()


def _settle(samples: list[LinkSample]) -> list[LinkSample]:
    """Return samples in which a late answer is no loss; not the last, whose ping may be on its way."""
    lost = [*itertools.accumulate((row.lost for row in reversed(samples)), min)][::-1]
    return [row._replace(lost=count) for row, count in zip(samples[:-1], lost)]


def _count_lost(samples: list[LinkSample]) -> int:
    """Return the lost pings, without the longest silence: that may be a cut, a reboot or a pause.

    This is the rule of ``cluster/networks/samples.py``. A test keeps the two equal.
    """
    silences = [0]
    for old, new in itertools.pairwise(_settle(samples)):
        has_ended = silences[-1] and new.sent - old.sent > new.lost - old.lost
        silences[-1] += new.lost - old.lost
        if has_ended:
            silences.append(0)
    return sum(silences) - max(silences)


def __virtual__() -> str:
    return __virtualname__


def validate(config: Any) -> tuple[bool, str]:
    """
    Tell whether the configuration can be used: ``(bool, text)``, every problem in the text.
    """
    if not isinstance(config, list):
        return False, "beacons: corosync: must be a list, for example: - interval: 1"
    problems = [f"{row!r} is not a 'key: value' pair" for row in config if not isinstance(row, dict)]
    for key, value in _options(config).items():
        if key in OWN or key == "interval":  # Salt compares it unseen, and an error there stops every beacon
            number = not isinstance(value, bool) and isinstance(value, (int, float))
            if not number or not 1 <= value <= 86400:
                problems.append(f"{key}: {value!r} is not a number of seconds from 1 to 86400")
        elif key not in SALTS:
            problems.append(f"{key}: no such key; allowed: interval, {', '.join(sorted(OWN))}")
    if problems:
        return False, "beacons: corosync: " + "; ".join(problems)
    return True, "Valid beacon configuration"


def beacon(config: list[dict]) -> list[dict]:
    """
    Look once and return the events: none or one.
    """
    options = OWN | _options(config)
    look = __salt__[LOOK](counts=True)
    now = time.monotonic()
    if look["state"] == "busy":
        return []
    booted = time.clock_gettime(time.CLOCK_BOOTTIME)
    note: dict[str, dict] = {**_track_links(look, booted)}
    history = _update_history(look, booted)
    look = {key: value for key, value in look.items() if key not in COUNTS}
    kind, changes = _news(look, _wrong(look, now) + history.describe_faults(booted), now, options)
    note["flapping"] = history.find_flapping(booted)
    note |= {"disturbed": history.find_disturbed(booted), "lost_pings": history.count_lost_pings(booted)}
    if kind or _SEEN.get("noted") != note:
        _keep_note(booted, note)
    if kind is None:
        return []
    return [{"tag": kind, "changes": changes, "wrong": _SEEN["wrong"], "look": look, "time": time.time()}]


def _options(config: list) -> dict:
    options: dict = {}
    for row in config:
        if isinstance(row, dict):
            options |= row
    for key in OWN.keys() & options.keys():  # not the interval: Salt reads that itself
        if duration := DURATION.fullmatch(str(options[key])):
            options[key] = int(duration[1]) * UNITS[duration[2]]
    return options


def _update_history(look: dict, now: float) -> History:
    history = _SEEN.get("history")
    version = look.get("version")
    is_fresh = (look.get("age") or FRESH_S) < FRESH_S
    if not history or is_fresh or look["state"] != "hung" and history.version != version:
        history = _SEEN["history"] = History(version)
    if look["state"] == "running":
        history.add(look, now)
    return history


def _news(look: dict, wrong: list[str], now: float, options: dict) -> tuple[str | None, list[str]]:
    """Return the kind of the event and what changed; None for no event. What was seen is kept for the next
    look."""
    before = _SEEN.get("look")
    said = _SEEN.get("said", now)
    had = _SEEN.get("wrong")
    changes = []
    if before:
        changes = _changes(before, look)
    _SEEN.update(look=look, wrong=wrong)
    if before is None:
        kind = "begin"
    elif changes or (had and not wrong) or set(wrong).difference(had or ()):
        kind = "change"
    elif wrong and now - said >= options["again"]:
        kind = "still"
    elif now - said >= options["alive"]:
        kind = "alive"
    else:
        return None, []
    _SEEN["said"] = now
    return kind, changes


def _track_links(look: dict, now: float) -> dict[str, Times]:
    """Return since when links are ``dead``, and since when ``alive``.

    A link is dead since the latest time at which its first unanswered ping can have been sent: one interval
    after the first look that saw its count of answers.
    """
    before, _SEEN["links"] = _SEEN.get("links", {}), {}
    has_gap = now - _SEEN.get("looked", now) > GAP_S  # this node may have stood still
    _SEEN["looked"] = now
    times: dict[str, Times] = {"dead": {}, "alive": {}}
    for (node, link), is_up in _links(look).items() if "links" in look else ():
        pongs = (look.get("pongs") or {}).get(node, {}).get(link)
        was_up, since, earlier_pongs, heard = before.get((node, link), (None, now, None, now))
        heard = heard if pongs == earlier_pongs and not has_gap else now
        if is_up:
            since = since if was_up else now
        elif was_up is not False:  # knet waits for its timeout before it calls a link dead
            interval = (look.get("interval") or {}).get(link, math.inf) if pongs is not None else math.inf
            since = min(now - (look.get("silent") or {}).get(link, 0), heard + interval)
        elif pongs is not None and heard == now:
            since = now
        _SEEN["links"][node, link] = is_up, since, pongs, heard
        times["alive" if is_up else "dead"].setdefault(node, {})[link] = since
    return times


def _keep_note(now: float, note: dict[str, dict]) -> None:
    """Write what is known of the links' past; without it the master only waits longer."""
    root = (__opts__.get("pve_corosync") or {}).get("root") or "/"
    path = os.path.join(root, NOTE.lstrip("/"))
    try:
        os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
        with open(f"{path}.new", "w", encoding="ascii") as file:
            json.dump({"at": now} | note, file)
        os.replace(f"{path}.new", path)
        _SEEN["noted"] = note
    except OSError as exc:
        log.warning("%s cannot be written: %s", path, exc.strerror)


def _changes(before: dict, look: dict) -> list[str]:
    """Return what is different between two looks, one text each."""
    if before["state"] != look["state"]:
        return [f"corosync is {look['state']}, was {before['state']}"]
    if look["state"] != "running":
        return []
    texts = []
    if before["quorate"] != look["quorate"]:
        texts.append("quorum is back" if look["quorate"] else "quorum is lost")
    texts += [f"{name} joined" for name in look["members"] if name not in before["members"]]
    texts += [f"{name} left" for name in before["members"] if name not in look["members"]]
    for key, text in (("version", "the running version"), ("local", "the local file's version")):
        if before[key] != look[key]:
            texts.append(f"{text} is {look[key]}, was {before[key]}")
    was = _links(before)
    now = _links(look)
    for place in sorted(set(was) | set(now)):
        if was.get(place) != now.get(place):
            words: dict[bool | None, str] = {True: "connected", False: "dead", None: "gone"}
            texts.append(f"link {place[1]} to {place[0]} is {words[now.get(place)]}")
    return texts


def _links(look: dict) -> dict[tuple[str, str], bool]:
    connected: dict[tuple[str, str], bool] = {}
    for node, links in look["links"].items():
        connected |= {(node, link): up for link, up in links.items()}
    return connected


def _wrong(look: dict, now: float) -> list[str]:
    """Return what is not as it should be, one text each."""
    if look["state"] != "running":
        return [f"corosync is {look['state']}"]
    texts = []
    if not look["quorate"]:
        texts.append("no quorum")
    texts += [f"{name} is not a member" for name in look["nodes"] if name not in look["members"]]
    texts += [f"link {link} to {node} is dead" for (node, link), up in sorted(_links(look).items()) if not up]
    if look["local"] == look["version"]:
        _SEEN.pop("drift", None)
    elif now - _SEEN.setdefault("drift", now) >= VERSION_GRACE_S:
        texts.append(f"the daemon runs version {look['version']}, the local file has {look['local']}")
    return texts
