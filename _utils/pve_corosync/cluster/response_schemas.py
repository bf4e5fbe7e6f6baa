"""What other machines say, at the one door by which it comes in: facts that have the shape they promise.

Pure. Whoever holds a minion's key can answer anything, and so can a node with older or newer code. Rules,
plan and reports take what passed here without a second look; what does not pass is no facts at all
(:class:`BadAnswer`), and the node counts as one that gave none. Control characters are taken out of every
text but the files', whose bytes count: a text reaches the operator's terminal.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable
from typing import Any

from pve_corosync.texts import clean

#: of anything that no shape is known of.
MAX_DEPTH = 12
#: no number is larger.
MOST = 2**63

Check = Callable[[Any, str], Any]  # of value and place: returns the value, or raises BadAnswer


class BadAnswer(ValueError):
    """A value that an answer cannot have; the text names its place and what is allowed there."""

    def __init__(self, place: str, value: object, allowed: str) -> None:
        super().__init__(f"{place or 'the answer'}: {clean(repr(value))[:60]}; allowed: {allowed}")


def plain(value: object, place: str = "", depth: int = 0) -> Any:
    """Return a value of no known shape as plain data, its texts :func:`clean`.

    :raises BadAnswer: it is no plain data, or nested too deep.
    """
    if isinstance(value, str):
        return clean(value)
    if value is None or isinstance(value, (bool, int, float)):
        return value
    if depth < MAX_DEPTH and isinstance(value, (list, tuple)):
        return [plain(item, place, depth + 1) for item in value]
    if depth < MAX_DEPTH and isinstance(value, dict):
        return {
            clean(key) if isinstance(key, str) else key: plain(item, f"{place}.{key}".lstrip("."), depth + 1)
            for key, item in value.items()
            if key is None or isinstance(key, (str, int, float))
        }
    raise BadAnswer(place, type(value).__name__, "plain data")


def checked(value: object, form: Any = plain) -> tuple[Any, str]:
    """Return the value as it may be used and ``""``, or None and what is wrong.

    :param value: what a node returned. :param form: what it promises to be, see :func:`shaped`; default any
        plain data.
    """
    try:
        return shaped(form, value), ""
    except BadAnswer as exc:
        return None, f"its answer cannot be used: {exc}"


def shaped(form: Any, value: Any, place: str = "") -> Any:
    """Return a value that has the promised form, as it may be used.

    A form is a check; ``[form]``, a list; ``{check: form}``, a mapping with keys that are data; or
    ``{"one! other": form}``, a mapping with fixed keys: one with ``!`` must be there, another may be missing
    or None, as it could not be read. What else is in it stays, as plain data.

    :raises BadAnswer: it has not.
    """
    if callable(form):
        return form(value, place)
    if isinstance(form, list):
        if not isinstance(value, (list, tuple)):
            raise BadAnswer(place, value, "a list")
        return [shaped(form[0], item, f"{place}[{at}]") for at, item in enumerate(value)]
    if not isinstance(value, dict):
        raise BadAnswer(place, value, "a mapping")
    key = next(iter(form))
    if not callable(key):
        return _with_fixed_keys(form, value, place)
    result = {key(name, place): shaped(form[key], item, f"{place}.{name}") for name, item in value.items()}
    if len(result) != len(value):
        raise BadAnswer(place, sorted(map(str, value)), "each key once")
    return result


@functools.cache
def _index_keys(entries: tuple[str, ...]) -> tuple[dict[str, str], dict[str, str]]:
    """Return the required and the optional keys of a form, each with the entry that names it."""
    words = {word: entry for entry in entries for word in entry.split()}
    required = {word[:-1]: entry for word, entry in words.items() if word.endswith("!")}
    return required, {word: entry for word, entry in words.items() if not word.endswith("!")}


def _with_fixed_keys(form: dict[str, Any], value: dict, place: str) -> dict:
    required, optional = _index_keys(tuple(form))
    prefix = f"{place}.".lstrip(".")
    result = {}
    for name, item in value.items():
        if name in required:
            result[name] = shaped(form[required[name]], item, prefix + name)
        elif name in optional:
            result[name] = None if item is None else shaped(form[optional[name]], item, prefix + name)
        else:
            result |= plain({name: item}, f"{prefix}{name}")
    for name in required:
        if name not in value:
            raise BadAnswer(prefix + name, None, "a value, which is missing")
    return result


# ---- checks ------------------------------------------------------------------------------------------------


def fits(allowed: str, good: Callable[[Any], Any]) -> Check:
    def check(value: Any, place: str) -> Any:
        if not good(value):
            raise BadAnswer(place, value, allowed)
        return value

    return check


def one_of(*allowed: Any) -> Check:
    return fits(", ".join(map(str, allowed)), lambda value: value in allowed)


def maybe(form: Any) -> Check:
    """Return the check of a value that is None if it could not be read."""
    return lambda value, place: None if value is None else shaped(form, value, place)


_any_text = fits("a text", lambda value: isinstance(value, str))
flag = fits("true or false", lambda value: isinstance(value, bool))
number = fits("a number", lambda value: type(value) in (int, float) and abs(value) <= 1e15)
#: of a file, in octal digits.
mode = fits("a mode in octal digits", lambda value: re.fullmatch(r"[0-7]{1,4}", str(value)))
#: the text of a file as it is.
raw = fits(
    "a text with one character per byte (latin-1)",
    lambda value: isinstance(value, str) and (value.isascii() or max(value) <= "\xff"),
)


def text(value: Any, place: str) -> str:
    """Return a text, cleaned."""
    return clean(_any_text(value, place))


def whole(low: int = 0, high: int = MOST) -> Check:
    """Return the check of a whole number between two; keys of JSON are digits."""
    allowed = f"a whole number, {low} " + ("or more" if high == MOST else f"to {high}")

    def check(value: Any, place: str) -> int:
        if isinstance(value, str) and re.fullmatch(r"[0-9]{1,19}", value):
            value = int(value)
        if type(value) is not int or not low <= value <= high:
            raise BadAnswer(place, value, allowed)
        return value

    return check


def word(value: Any, place: str) -> str:
    """Return a value of cmap as text: it may have been read as a number."""
    return text(str(value) if type(value) is int else value, place)


def link_word(value: Any, place: str) -> str:
    """Return the number of a link as text, as the watch has them."""
    return str(LINK(value, place))


# ---- forms -------------------------------------------------------------------------------------------------

COUNT = whole()
NODEID = whole(0, 2**32 - 1)
LINK = whole(0, 7)
TEXTS = [text]
COPY = {"version!": maybe(COUNT), "text!": maybe(raw), "sha256": text}
RUNTIME = {
    "version! token consensus": COUNT,
    "cluster_name": word,
    "reload_status": whole(-(2**31)),
    "text": raw,
    "nodeid": NODEID,
    "nodes!": {text: {"nodeid": NODEID, "addresses!": {LINK: word}}},
    "interfaces": {LINK: {text: word}},
    "members": {NODEID: TEXTS},
    "joined": {NODEID: {"status": text, "version": COUNT}},
}
LINK_STATE = {"connected! enabled counting": flag, "mtu down_count pings pongs": COUNT, "latency_us": number}
QUORUM = {
    "quorate!": flag,
    "ring_id": text,
    "expected highest_expected total quorum qdevice_votes": COUNT,
    "nodeid": NODEID,
    "flags": TEXTS,
    "members": [NODEID],
    "votes": {NODEID: COUNT},
}
MEMBERS = {
    "nodename": text,
    "version": COUNT,
    "cluster": {"name": text, "version nodes": COUNT, "quorate": flag},
    "nodelist!": {text: {"id": NODEID, "online": flag, "ip": text}},
}
HA = {
    "armed!": maybe(flag),
    "configured": flag,
    "resources maintenance failed": TEXTS,
    "disarm": {"mode": text},
    "written": number,
    "late_manager": text,
    "lacks_manager": flag,
}
#: ``{sha256: version}`` of the cluster files that may still arrive (``node/sent_files.py``).
SENT_FILES = {text: COUNT}
#: what a node may have others called with: it notes what a run has to undo, and the next run calls that.
UNDO = one_of("ha_manager.arm", "ha_manager.start_crm", "ha_manager.start_lrm")
ENTRY = {"function!": UNDO, "nodes!": TEXTS, "kwargs!": one_of({}), "text!": text}
#: the guard over a change to ``layout``: when its network failed, the address that it blocks, the rollback.
GUARD = {
    "txn! layout! network!": text,
    "failed": number,
    "address blocked": text,
    "back": {"layout!": text, "pillar!": plain, "is_in_pillar!": flag},
}
SERVERS = {
    "storages!": {text: {"type!": text, "servers!": TEXTS}},
    "ceph! unlocated for_disks": TEXTS,
    "arbiter!": text,
    "interfaces!": {text: text},
}
#: as ``corosync.ping`` returns it.
PINGS = {text: maybe(flag)}
#: the bursts in what ``pve_probe.links`` returns.
EXCHANGED_WITH_PEER = {"sent lost limit route_mtu answers latency_us fastest_us": COUNT, "in out": flag}
EXCHANGED = {"links!": {text: {"interface_mtu": COUNT, "peers": {text: EXCHANGED_WITH_PEER}}}}
BURST = {"sent! lost! mtu": COUNT, "limit!": maybe(COUNT), "scattered": flag, "round_trip_ms": number}
LOST_PINGS = {text: {LINK: {"sent! lost!": COUNT}}}
#: as ``corosync.time_write`` returns it.
TIMED_WRITE = {
    "write_hangs! is_resending": flag,
    "io_pressure": number,
    "write_refused": text,
    "write_pings": LOST_PINGS,
}
#: the beacon's counts of the links that keep failing.
FLAP_PINGS = {text: {link_word: {"failures! sent! lost!": COUNT}}}
VMID = fits("a VMID", lambda value: isinstance(value, str) and value.isdecimal())
#: as ``pve_guests.missing_disks`` returns them.
MISSING_DISKS = {VMID: {"folder!": one_of("qemu-server", "lxc"), "disks! missing! unreadable!": TEXTS}}
TRANSFER = {"kind! guest! job! volume! task!": text, "pid!": COUNT}
STALL = {
    "kind!": one_of("send", "receive", "migration", "backup"),
    "cause!": one_of("unanswered", "orphaned"),
    "guest! job! volume! task! peer! address!": text,
    "pid! seconds!": COUNT,
    "can_stop": flag,
    "half_written": {text: text},
}
#: as ``pve_guests.moved_disks`` returns it.
MOVED_DISKS = {VMID: {"disks!": [{"drive! volume! path!": text}], "error!": text}}
#: as ``pvesr.end_stalled`` returns it.
ENDED_STALLS = {
    "ended! left!": [STALL],
    "migrations": [{"guest! task!": text, "addresses!": TEXTS}],
}
#: a ``stability.StablePeriod``.
PERIOD = {
    "since!": number,
    "booted": {text: number},
    "marks!": maybe([plain]),
    "pings!": [fits("two counts", lambda row: isinstance(row, list) and [*map(type, row)] == [int, int])],
}
JOB = {
    "enabled!": flag,
    "target! state! cause next_sync": text,
    "fail_count!": COUNT,
    "last_sync!": maybe(text),
}
#: as ``pve_guests.interrupted`` returns it.
INTERRUPTED_GUESTS = {
    "locked!": {VMID: one_of("qm", "pct")},
    "stale_locks": {VMID: {"lock!": text, "program!": one_of("qm", "pct")}},
    "unstarted! running": [VMID],
}
HOST_KEY = {"present! ok!": flag, "why!": text, "fingerprints": TEXTS}
#: what ``pve_certs.try_web_port`` returns.
HANDSHAKES = {text: text}
#: what ``corosync.exit_facts`` returns; a part that could not be read is None there, and why is in problems.
CERTIFICATES = {
    "problems! faults! host_key_problems! to_update": TEXTS,
    "certificate": {"days_left!": number},
    "kept": {"faults!": TEXTS},
    "host_key": {"fingerprint": text},
    "known_hosts!": {text: HOST_KEY},
}
EXIT = {
    "problems!": {text: text},
    "resolved": {text: TEXTS},
    "certificates": CERTIFICATES,
    "jobs": {text: JOB},
    "stalls": [STALL],
    "guests": INTERRUPTED_GUESTS,
    "unfinished_packages": TEXTS,
    "without_replica": {text: TEXTS},
    "joined": number,
    "last_tries": {text: {text: number}},
    "ssh": {text: maybe({"ok!": flag, "forwards": maybe(flag), "error": text, "connection": {"to": text}})},
    "web": HANDSHAKES,
    "ha": {
        "facts!": {
            "configured!": maybe(flag),
            "lrm! crm! state!": text,
            "disabled": TEXTS,
            "is_needed": flag,
        },
        "status!": maybe({"fencing": text, "services": {text: {"node! state!": text}}}),
    },
    "migration": {
        "networks!": {text: {"addresses!": TEXTS}},
        "problems!": [{"code! text!": text}],
    },
    "storages": {text: flag},
    "write_hangs is_resending": flag,
    "io_pressure": number,
    "write_pings": LOST_PINGS,
    "services error write_refused": text,
}
#: every fact of a node: those that ``corosync.facts`` returns, and those that later calls add to them. What
#: could not be read is None.
FACTS: dict[str, Any] = {
    "node minion pillar refused disk disk_folder gateway master_source": text,
    "time uptime unchecked_s": number,
    "has_newer_key stepped_back quit_on_old_file watch_blocked lacks_sendmail lacks_watch_timer": flag,
    "members_without_mail": [NODEID],
    "corosync": {"version state": text, "encrypts": flag},
    "local cluster_file": COPY,
    "runtime!": maybe(RUNTIME),
    "links!": maybe({text: {LINK: LINK_STATE}}),
    "quorum": QUORUM,
    "pmxcfs!": {"mounted! writable!": flag, "state": text, "members": MEMBERS},
    "addresses cards names": {text: TEXTS},
    "underlays": {text: text},
    "bonds": {text: {"mode! lacp_rate!": text, "cards!": TEXTS}},
    "authkey": {"sha256 owner": text, "mode": mode},
    "next_boot": {
        "units": {text: text},
        "name file unread": text,
        "addresses": {text: {"fate! cause!": text, "names!": TEXTS}},
    },
    "ha": HA,
    "busy": {"txn!": maybe(text), "by": text, "since": number},
    "alive_for dead_for": {text: {LINK: number}},
    "routes": [{"from! to! peer dev": text, "link": LINK}],
    "database": {"version! mtime!": COUNT, "files!": {text: text}},
    "package": {"version! release!": text},
    "datacenter": {text: {text: text}},
    "low_disks": [{"folder!": text, "lacks!": one_of("space", "inodes"), "percent!": COUNT}],
    "replaced": [text],
    "replaced_for": {text: text},
    "pings": PINGS,
    "flaps": {text: {LINK: COUNT}},
    "bursts": {text: BURST},
    "round_trips": {text: maybe(number)},
    "flap_pings": FLAP_PINGS,
    "lost_pings write_pings": LOST_PINGS,
    "pauses": [{"ago! seconds!": number}],
    "write_hangs is_resending": flag,
    "io_pressure": number,
    "undo": {"txn!": text, "since!": number, "undo!": [ENTRY]},
    "back": {"txn! layout!": text, "due!": number},
    "guard": GUARD,
    "sent": SENT_FILES,
    "stable": PERIOD,
    "servers": SERVERS,
    "damaged": [{"path! backup!": text, "in_place!": flag}],
    "lacks_access_entries": flag,
    "rolls_back disks_in_doubt lacks_qdevice reaches_arbiter manages_firewall": flag,
    "write_refused open_subnet disks_error": text,
    "restrictions": [{"service!": text, "sources!": TEXTS}],
    "lacks_port_rules has_open_ports has_bare_entries": flag,
    "pve_firewall_peers": TEXTS,
    "missing_disks": MISSING_DISKS,
    "receiving_guests failed_moves spoiled_replicas": [VMID],
    "abandoned_jobs": {VMID: TEXTS},
    "transfers": [TRANSFER],
    "moved_disks": MOVED_DISKS,
    "stalls": [STALL],
    "partial_volumes missing_addresses": TEXTS,
    "hosts_changed": number,
    "hosts_template": {"file!": text, "addresses!": TEXTS},
    "problems portless dummies in_vrf no_carrier noout stopped_services": TEXTS,
    "code": {"core modules": text},
    "reached": plain,  # a later release may have another format; ``LayoutRecord.read`` checks it
    "lacks_exchange": flag,
    "filtered": TEXTS,
    "write_error": text,
    "stalls_unknown": flag,
    "guests": INTERRUPTED_GUESTS,
    "exit": EXIT,
}
#: as ``corosync_look.look`` returns it.
LOOK = {
    "state! node": text,
    "age": number,
    "nodeid": NODEID,
    "quorate": flag,
    "members nodes": TEXTS,
    "version local": COUNT,
    "links": {text: {link_word: flag}},
    "downs pings pongs dead_for disturbed_for": {text: {link_word: number}},
    "flapping": FLAP_PINGS,
    "interval": {link_word: number},
}
#: as ``corosync.watch_facts`` returns it.
WATCHED = {"facts!": FACTS, "look!": LOOK, "ago": number}
#: as ``corosync.fleet_facts`` returns it in brief.
LAST_PILLAR = {
    "node! cluster!": maybe(text),
    "pillar!": maybe(plain),
    "since!": maybe(number),
    "is_good!": flag,
}
#: as ``corosync.stage`` returns it.
STAGED = {
    "ok!": flag,
    "checks": [{"ok!": flag, "text code": text}],
    "back": text,
    "ssh": {text: text},
    "no_forwarding": TEXTS,
}
#: what a step of a plan does.
ACTS = ("local", "publish", "cluster", "restart")
#: the outcome of a step, as ``corosync.step`` returns it; ``cluster.step_outcome`` decodes it.
OUTCOME = {
    "number!": COUNT,
    "ok!": flag,
    "node act phase error code": text,
    "seen": {
        "version file_version": COUNT,
        "connected": {LINK: {text: flag}},
        "quorate writable": flag,
        "ring_id": text,
    },
    "missing notes backups log": TEXTS,
    "seconds": {text: number},
    "without_quorum_s delivery_s": number,
}
