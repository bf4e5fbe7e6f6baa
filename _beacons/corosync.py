"""
Tell the master of every change of links, quorum, members and versions, within a second, and of links that
lose packets or keep failing. A disk's import that has fallen silent is reported within half a minute, and a
slow token within two minutes.

Each look costs the node a few milliseconds (``corosync_look.look``). An event goes out on each change,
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

import logging
import re
import time
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __salt__

log = logging.getLogger(__name__)


LOOK = "corosync_look.look"
HISTORY = "corosync.link_history"
IMPORTS = "corosync.has_silent_import"
#: seconds between two searches for such an import.
IMPORTS_S = 15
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
#: a steady delay may take no link down and lose no ping, but it shows in the token's round. A write to
#: /etc/pve takes up to two rounds. The limit is half of the round at which writes count as hanging, because
#: Corosync averages over 100 rounds (``corosync_totem_stats_updater`` in its ``exec/main.c``).
SLOW_TOKEN_MS = 1000

#: what a look tells for the history alone; an event has no use of it.
COUNTS = ("downs", "pings", "pongs", "retransmits", "dead_for", "disturbed_for", "flapping")

_SEEN: dict[str, Any] = {}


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
    try:
        faults = _describe_faults(__salt__[HISTORY](look))
    except Exception:  # as in the middle of an upgrade; a cut must be reported all the same
        log.debug("%s has failed", HISTORY, exc_info=True)
        faults = []
    look = {key: value for key, value in look.items() if key not in COUNTS}
    kind, changes = _news(look, _wrong(look, now) + faults + _describe_imports(now), now, options)
    if kind is None:
        return []
    return [{"tag": kind, "changes": changes, "wrong": _SEEN["wrong"], "look": look, "time": time.time()}]


def close(config: list[dict]) -> None:
    """
    Do nothing. Salt looks for this function at each refresh of the pillar or the modules. If it is
    missing, the minion loads every other beacon, and answers no job meanwhile.
    """


def _options(config: list) -> dict:
    options: dict = {}
    for row in config:
        if isinstance(row, dict):
            options |= row
    for key in OWN.keys() & options.keys():  # not the interval: Salt reads that itself
        if duration := DURATION.fullmatch(str(options[key])):
            options[key] = int(duration[1]) * UNITS[duration[2]]
    return options


def _describe_faults(history: dict) -> list[str]:
    """Return what suggests an unstable network, one text each. The master measures before it acts."""
    faults = {(node, link): "loses packets" for node, rows in history["lost_pings"].items() for link in rows}
    faults |= {(node, link): "keeps failing" for node, rows in history["flapping"].items() for link in rows}
    texts = [f"link {link} to {node} {fault}" for (node, link), fault in sorted(faults.items())]
    return [*texts, "messages have to be sent again"] if history["is_resending"] else texts


def _describe_imports(now: float) -> list[str]:
    """Return a text while an import is silent. The master has its source asked before anything is ended."""
    searched, is_silent = _SEEN.get("imports", (float("-inf"), False))
    if now - searched >= IMPORTS_S:
        try:
            is_silent = __salt__[IMPORTS]()
        except Exception:  # as for the history
            log.debug("%s has failed", IMPORTS, exc_info=True)
        _SEEN["imports"] = (now, is_silent)
    return ["the import of a disk receives nothing"] if is_silent else []


def _news(look: dict, wrong: list[str], now: float, options: dict) -> tuple[str | None, list[str]]:
    """Return the kind of the event and what changed; None for no event. What was seen is kept for the next
    look."""
    before = _SEEN.get("look")
    said = _SEEN.get("said", now)
    had = _SEEN.get("wrong")
    changes = _changes(before, look) if before else []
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
    return {(node, link): up for node, links in look["links"].items() for link, up in links.items()}


def _wrong(look: dict, now: float) -> list[str]:
    """Return what is not as it should be, one text each."""
    if look["state"] != "running":
        return [f"corosync is {look['state']}"]
    texts = []
    if not look["quorate"]:
        texts.append("no quorum")
    texts += [f"{name} is not a member" for name in look["nodes"] if name not in look["members"]]
    texts += [f"link {link} to {node} is dead" for (node, link), up in sorted(_links(look).items()) if not up]
    if (look.get("token_round_ms") or 0) >= SLOW_TOKEN_MS:
        texts.append("the token is slow")
    if look["local"] == look["version"]:
        _SEEN.pop("drift", None)
    elif now - _SEEN.setdefault("drift", now) >= VERSION_GRACE_S:
        texts.append(f"the daemon runs version {look['version']}, the local file has {look['local']}")
    return texts
