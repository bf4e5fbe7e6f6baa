"""Waiting for conditions on this node, and returning the observed state."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from typing import TypedDict

from pve_corosync.cluster.step_outcome import ObservedState
from pve_corosync.node import daemon, etc_pve_client, files
from pve_corosync.tools import corosync, pve

#: timeout of one daemon check in ``wait``: cmapctl alone retries for 10 s while the daemon starts.
CHECK_TIMEOUT = 3.0
#: timeout for checking ``/etc/pve`` if the caller does not wait for it to be writable. The result then only
#: helps to choose the node that writes the next step's file.
EVIDENCE_TIMEOUT = 1.0
#: the pauses between the checks of :func:`wait`, as ``(until this many seconds have elapsed, pause in
#: seconds)``: short while the effect is due, longer once it is late. Each check starts three or four
#: processes.
PAUSES = ((3.0, 0.1), (10.0, 0.2), (float("inf"), 0.4))
MAX_DEADLINE = 600.0


class WaitResult(TypedDict):
    """The result of :func:`wait`: whether all conditions hold, the state last seen, and what is missing.

    Its keys mean the same as in the outcome of a step.
    """

    ok: bool
    seen: ObservedState
    missing: list[str]
    seconds: dict[str, float]
    without_quorum_s: float


def poll_until(find_obstacle: Callable[[], str], seconds: float, pause: float = 0.2) -> float:
    """Call ``find_obstacle`` until it returns "", and return the elapsed seconds.

    :param find_obstacle: A function that returns a message with the unmet condition and the remedy, or "".
    :raises files.Failed: on timeout, with the last message.
    """
    start = time.monotonic()
    while text := find_obstacle():
        elapsed = time.monotonic() - start
        if elapsed >= seconds:
            raise files.Failed(f"after {elapsed:.0f} s: {text}")
        time.sleep(pause)
    return round(time.monotonic() - start, 3)


def wait(
    version: int | None = None,
    connected: dict | None = None,
    gone: Iterable = (),
    quorate: bool = False,
    writable: bool = False,
    deadline: float = 20.0,
) -> WaitResult:
    """Wait up to ``deadline`` seconds until all given conditions hold at once on this node.

    After a timeout, the result has ``ok`` false. See ``corosync.wait`` for the arguments and the result.
    """
    try:
        connected = {int(link): list(peers) for link, peers in (connected or {}).items()}
        gone = [int(link) for link in gone]
    except (TypeError, ValueError) as exc:
        raise files.BadArgument(f"connected: {{link: [names]}}, gone: a list of links: {exc}") from None
    start = time.monotonic()
    end = start + min(deadline, MAX_DEADLINE)
    required = {
        "version": version is not None,
        "connected": any(connected.values()),
        "gone": gone,
        "quorate": quorate,
        "writable": writable,
    }
    met_since: dict[str, float | None] = {part: None for part in required if required[part]}
    without_quorum = 0.0
    quorum_lost_at = None
    reached = version is None
    while True:
        is_last_check = time.monotonic() >= end
        reached = reached or daemon.read_running_version() == version
        # Check links, quorum and /etc/pve only once the daemon runs the version, or at the deadline. These
        # checks start several processes.
        if reached or is_last_check:
            observed, write_error = _observe(writable)
            elapsed = time.monotonic() - start
            if quorum_lost_at is not None:
                without_quorum = without_quorum + elapsed - quorum_lost_at
                quorum_lost_at = elapsed
            if observed["quorate"] is not None:
                quorum_lost_at = None if observed["quorate"] else elapsed
            missing = list(_find_unmet(observed, version, connected, gone, quorate))
            if write_error:
                missing.append(("writable", write_error))
            for part in met_since:
                met_since[part] = None if part in dict(missing) else met_since[part] or elapsed
            if writable and not missing:
                # The test write comes last, because a write that is in progress when quorum is lost makes the
                # outage longer.
                write_error = etc_pve_client.why_no_write(max(CHECK_TIMEOUT, end - time.monotonic()))
                observed["writable"] = not write_error
                if write_error:
                    missing.append(("writable", write_error))
                    met_since["writable"] = None
                else:
                    met_since["writable"] = (met_since["writable"] or 0) + time.monotonic() - start - elapsed
            if is_last_check or not missing:
                break
        pause = next(pause for limit, pause in PAUSES if time.monotonic() - start < limit)
        time.sleep(min(pause, max(0.0, end - time.monotonic())))
    if observed["writable"] is None:
        observed["writable"] = etc_pve_client.look(EVIDENCE_TIMEOUT)["writable"]
    return {
        "ok": not missing,
        "seen": observed,
        "missing": [text for _part, text in missing],
        "seconds": {part: round(seconds, 4) for part, seconds in met_since.items() if seconds is not None},
        "without_quorum_s": round(without_quorum, 4),
    }


def _observe(with_pve: bool) -> tuple[ObservedState, str]:
    """Check the daemon once; return its state, and the reason why ``/etc/pve`` is not writable.

    ``/etc/pve`` is checked only with ``with_pve``, because that check can use up the whole timeout.
    """
    queries = ["cmap", "stats", "quorum"]
    if with_pve:
        queries.append("mount")
    results = daemon.query(*queries, timeout=CHECK_TIMEOUT)
    running = daemon.parse_runtime(results)
    quorum = daemon.parse_output(corosync.quorum, results["quorum"]) or {}
    state = etc_pve_client.looked(results["mount"]) if with_pve else {"writable": None}
    connected: dict[int, dict[str, bool]] = {}
    for peer, links in daemon.parse_links(results, running).items():
        for number, link in links.items():
            connected.setdefault(number, {})[peer] = bool(link["connected"])
    return {
        "version": running["version"] if running else None,
        "connected": connected,
        "quorate": quorum.get("quorate"),
        "ring_id": quorum.get("ring_id"),
        "writable": state["writable"],
    }, pve.why_not(state) if with_pve else ""


def _find_unmet(
    observed: ObservedState, version: int | None, connected: dict, gone: list[int], quorate: bool
) -> Iterator[tuple[str, str]]:
    """Yield ``(argument name, message)`` for each awaited condition that Corosync does not meet yet.

    The names are ``version``, ``connected``, ``gone`` (links that must be removed) and ``quorate``.
    """
    if version is not None and observed["version"] != version:
        actual = "not running" if observed["version"] is None else f"at version {observed['version']}"
        yield "version", f"runtime {actual}, version {version} wanted"
    reasons = {False: "not connected", None: "not configured in the running daemon"}
    for link, peers in sorted(connected.items()):
        for peer in peers:
            if not (up := observed["connected"].get(link, {}).get(peer)):
                yield "connected", f"link {link} to {peer} {reasons[up]}"
    for link in gone:
        if link in observed["connected"]:
            yield "gone", f"link {link} is still configured in the running daemon"
    if quorate and not observed["quorate"]:
        yield "quorate", "not quorate"
