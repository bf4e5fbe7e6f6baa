"""Waiting for conditions on this node, and returning the observed state."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator

from pve_corosync.node import daemon, etc_pve_client, files
from pve_corosync.tools import corosync, pve

#: timeout of one daemon check in ``wait``: cmapctl alone retries for 10 s while the daemon starts.
LOOK_TIMEOUT = 3.0
#: timeout for ``/etc/pve`` if it is not a condition: the result only helps to choose the next writer.
EVIDENCE_TIMEOUT = 1.0
#: pauses between checks, as (elapsed limit, pause): short while the effect is due, longer once it is late.
PAUSES = ((3.0, 0.05), (10.0, 0.15), (float("inf"), 0.4))
MAX_DEADLINE = 600.0


def until(missing: Callable[[], str], seconds: float, pause: float = 0.2) -> float:
    """Poll until nothing is missing, and return the elapsed seconds.

    :param missing: returns one message with the unmet condition and the remedy, or "".
    :raises files.Failed: on timeout, with the last message.
    """
    start = time.monotonic()
    while text := missing():
        passed = time.monotonic() - start
        if passed >= seconds:
            raise files.Failed(f"after {passed:.0f} s: {text}")
        time.sleep(pause)
    return round(time.monotonic() - start, 3)


def wait(
    version: int | None = None,
    connected: dict | None = None,
    gone: Iterable = (),
    quorate: bool = False,
    writable: bool = False,
    deadline: float = 20.0,
) -> dict:
    """Wait until all conditions hold at once. See ``corosync.wait`` for the arguments and the result."""
    try:
        connected = {int(link): list(peers) for link, peers in (connected or {}).items()}
        gone = [int(link) for link in gone]
    except (TypeError, ValueError) as exc:
        raise files.BadArgument(f"connected: {{link: [names]}}, gone: a list of links: {exc}") from None
    begun = time.monotonic()
    end = begun + min(deadline, MAX_DEADLINE)
    asked = {
        "version": version is not None,
        "connected": any(connected.values()),
        "gone": gone,
        "quorate": quorate,
        "writable": writable,
    }
    since: dict[str, float | None] = {part: None for part in asked if asked[part]}
    without_quorum = 0.0
    lost = None
    reached = version is None
    while True:
        last = time.monotonic() >= end
        reached = reached or daemon.running_version() == version
        if reached or last:  # the other checks cost processes, so they run only now
            seen, why = _seen(writable)
            passed = time.monotonic() - begun
            if lost is not None:
                without_quorum = without_quorum + passed - lost
                lost = passed
            if seen["quorate"] is not None:
                lost = None if seen["quorate"] else passed
            missing = list(_missing(seen, version, connected, gone, quorate))
            if why:
                missing.append(("writable", why))
            for part in since:
                since[part] = None if part in dict(missing) else since[part] or passed
            if writable and not missing:
                # checked last: a write in progress when quorum is lost makes the outage longer
                why = etc_pve_client.why_no_write(max(LOOK_TIMEOUT, end - time.monotonic()))
                seen["writable"] = not why
                if why:
                    missing.append(("writable", why))
                    since["writable"] = None
                else:
                    since["writable"] = (since["writable"] or 0) + time.monotonic() - begun - passed
            if last or not missing:
                break
        pause = next(pause for limit, pause in PAUSES if time.monotonic() - begun < limit)
        time.sleep(min(pause, max(0.0, end - time.monotonic())))
    if seen["writable"] is None:
        seen["writable"] = etc_pve_client.look(EVIDENCE_TIMEOUT)["writable"]
    return {
        "ok": not missing,
        "seen": seen,
        "missing": [text for _part, text in missing],
        "seconds": {part: round(seconds, 4) for part, seconds in since.items() if seconds is not None},
        "without_quorum_s": round(without_quorum, 4),
    }


def _seen(with_pve: bool) -> tuple[dict, str]:
    """Check the daemon once; return its state, and the reason why ``/etc/pve`` is not writable.

    ``/etc/pve`` is checked only with ``with_pve``, because that check can use up the whole timeout.
    """
    questions = ["cmap", "stats", "quorum"]
    if with_pve:
        questions.append("mount")
    answers = daemon.ask(*questions, timeout=LOOK_TIMEOUT)
    running = daemon.runtime(answers)
    quorum = daemon.parsed(corosync.quorum, answers["quorum"]) or {}
    state = etc_pve_client.looked(answers["mount"]) if with_pve else {"writable": None}
    connected: dict = {}
    for peer, links in daemon.links(answers, running).items():
        for number, link in links.items():
            connected.setdefault(number, {})[peer] = bool(link["connected"])
    return {
        "version": running and running["version"],
        "connected": connected,
        "quorate": quorum.get("quorate"),
        "ring_id": quorum.get("ring_id"),
        "writable": state["writable"],
    }, pve.why_not(state) if with_pve else ""


def _missing(
    seen: dict, version: int | None, connected: dict, gone: list[int], quorate: bool
) -> Iterator[tuple[str, str]]:
    """Yield the unmet conditions as ``(part, text)``."""
    if version is not None and seen["version"] != version:
        has = "not running" if seen["version"] is None else f"at version {seen['version']}"
        yield "version", f"runtime {has}, version {version} wanted"
    why = {False: "not connected", None: "not configured in the running daemon"}
    for link, peers in sorted(connected.items()):
        for peer in peers:
            if not (up := seen["connected"].get(link, {}).get(peer)):
                yield "connected", f"link {link} to {peer} {why[up]}"
    for link in gone:
        if link in seen["connected"]:
            yield "gone", f"link {link} is still configured in the running daemon"
    if quorate and not seen["quorate"]:
        yield "quorate", "not quorate"
