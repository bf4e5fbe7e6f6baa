"""
One cheap look at the corosync daemon of this node, for the beacon ``corosync`` and for the watch.

It asks the daemon over its own libraries (libcmap and libquorum by ctypes) and keeps the handles, so that a
look each second is cheap. It has a name of its own and imports nothing of ``pve_corosync`` on
purpose: while that package is being synced, only the keys from the beacon's note may be empty.

:depends: libcmap.so.4, libquorum.so.5 (package corosync)

.. versionadded:: 0.2.0
"""

import ctypes
import functools
import itertools
import os
import re
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from salt.exceptions import SaltInvocationError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __opts__, __salt__


# corosync/corotypes.h
CS_OK = 1
TRY_AGAIN = 6
NOT_EXIST = 12
# corosync/cmap.h
ICMAP = 0
STATS = 1
TYPE_STRING = 11
TEXT_MAX = 256

#: seconds that the caller is held up at most; a daemon that answers does so within 1 ms.
PATIENCE_S = 0.3
#: seconds without an answer after which the daemon counts as hung: a reload looks the same for about one.
HUNG_S = 3.0
THREAD = "pve-corosync-look"

LOCAL_CONF = "/etc/corosync/corosync.conf"
PID_FILE = "/run/corosync.pid"
HISTORY = "corosync.link_history"
VERSION = re.compile(rb"^[ \t]*config_version\s*:\s*(\d+)\s*$", re.MULTILINE)

_STATE: dict[str, Any] = {"holder": None}


def look(patience: Any = PATIENCE_S, counts: Any = False) -> dict[str, Any]:
    """
    Internal: this project's own commands call it.

    Return what the corosync daemon of this node says of links, quorum, members and versions.

    patience
        Seconds to wait for the daemon.

    counts
        Also return how often each link went down since it was made, how many pings were sent and answered on
        it, and for how long the dead ones have been dead.

    Returns a dict. ``state`` is ``running``, ``stopped`` (nobody listens), ``busy`` (no answer yet, as during
    a reload) or ``hung`` (none for 3 s; ``for`` has the seconds). With ``running``: ``age`` (seconds since
    the daemon started, None if not known), ``node`` and ``nodeid`` (this node's), ``quorate``, ``members``
    (names), ``nodes`` (names), ``version`` (of the running configuration), ``local`` (of the local file) and
    ``links`` (``{node: {number: connected}}``), with counts ``downs``, ``pings`` and ``pongs`` likewise. A
    link that is not known is left out. ``silent`` has ``{number: seconds}`` of numbers
    with a dead link: so long pings had gone unanswered at least when the daemon called it dead, which is
    knet's timeout less its interval; ``interval`` likewise that interval, in which at least one ping is sent.
    ``token_round_ms`` is the mean time of the token's last 100 rounds, including the time that an idle
    cluster holds it.
    With counts ``retransmits`` is the number of messages that this node sent again. More keys come from the
    beacon's note, and are empty without a beacon: ``dead_for`` has ``{node: {number: seconds}}``, and so does
    ``disturbed_for``, the time for which pings have been lost or messages resent without a pause.
    ``flapping`` has ``{node: {number: {"failures", "sent", "lost"}}}`` of the links that keep failing.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' corosync_look.look
    """
    try:
        seconds = float(str(patience))  # True is none
    except ValueError:
        seconds = 0
    if not 0 < seconds <= 60:
        raise SaltInvocationError(f"patience={patience!r}; allowed: seconds above 0, up to 60")
    if not isinstance(counts, bool):
        raise SaltInvocationError(f"counts={counts!r}; allowed: True, False")
    waiting: Any = next((t for t in threading.enumerate() if t.name == THREAD), None)
    if waiting is None:
        waiting = _Ask(_holder(), counts)
        waiting.start()
    waiting.join(seconds)
    if waiting.is_alive():
        passed = time.monotonic() - waiting.begun
        return {"state": "hung" if passed >= HUNG_S else "busy", "for": round(passed, 1)}
    if waiting.counts != counts or waiting.seen is None:
        return {"state": "busy", "for": 0.0}
    if not counts or waiting.seen["state"] != "running":
        return waiting.seen
    history = __salt__[HISTORY]() if HISTORY in __salt__ else {}
    return waiting.seen | {key: history.get(key, {}) for key in ("dead_for", "disturbed_for", "flapping")}


def _holder() -> "Holder":
    """Return the handles of this process; what another one made, before a fork, is not touched."""
    held = _STATE["holder"]
    if held is None or held.pid != os.getpid():
        held = _STATE["holder"] = Holder((__opts__.get("pve_corosync") or {}).get("root"))
    return held


class _Ask(threading.Thread):
    """One look in a thread: a call of the libraries waits for ever for a daemon that a signal has stopped.

    It holds the handles, so that no reload of this file takes them from under it.
    """

    def __init__(self, holder: "Holder", counts: bool) -> None:
        super().__init__(name=THREAD, daemon=True)
        self.holder = holder
        self.counts = counts
        self.begun = time.monotonic()
        self.seen: dict[str, Any] | None = None

    def run(self) -> None:
        self.seen = self.holder.look(self.counts)


class Gone(Exception):
    """The daemon is not there, or left while it was asked."""


class TryAgain(Exception):
    """The daemon answers no question now, as while a membership forms."""


def _ok(code: int) -> None:
    if code == TRY_AGAIN:
        raise TryAgain(code)
    if code != CS_OK:
        raise Gone(code)


@functools.cache
def _libraries() -> tuple[ctypes.CDLL, ctypes.CDLL]:
    """Return corosync's libraries for cmap and quorum, with the types of the few calls that a look needs."""
    cmap = ctypes.CDLL("libcmap.so.4")
    quorum = ctypes.CDLL("libquorum.so.5")
    handle = ctypes.c_uint64
    number = ctypes.c_int
    size = ctypes.c_size_t
    refer = ctypes.POINTER
    cmap.cmap_initialize_map.argtypes = [refer(handle), number]
    cmap.cmap_finalize.argtypes = quorum.quorum_finalize.argtypes = [handle]
    cmap.cmap_get.argtypes = [handle, ctypes.c_char_p, ctypes.c_void_p, refer(size), refer(number)]
    quorum.quorum_initialize.argtypes = [refer(handle), ctypes.c_void_p, refer(ctypes.c_uint32)]
    quorum.quorum_getquorate.argtypes = [handle, refer(number)]
    return cmap, quorum


def _get(handle: int, key: str) -> Any:
    """Return a value of a map as an int or text, None if there is no such key."""
    buffer = ctypes.create_string_buffer(TEXT_MAX)
    size = ctypes.c_size_t(TEXT_MAX)
    kind = ctypes.c_int()
    code = _libraries()[0].cmap_get(handle, key.encode(), buffer, ctypes.byref(size), ctypes.byref(kind))
    if code == NOT_EXIST:
        return None
    _ok(code)
    data = buffer.raw[: size.value]
    if kind.value == TYPE_STRING:
        return data.rstrip(b"\0").decode("utf-8", "replace")
    return int.from_bytes(data, "little", signed=kind.value % 2 == 1)


class Holder:
    """Handles of both maps and of the quorum, kept from look to look, and given back when nobody holds this
    object any more.

    root
        A directory that stands in front of every path.
    """

    def __init__(self, root: str | None = None) -> None:
        self.pid = os.getpid()
        self.root = root
        #: each with the function that gives it back
        self.handles: list[tuple[Callable[[int], int], int]] = []
        self.names: dict[int, str] = {}
        self.links: dict[int, list[str]] = {}
        self.names_of: int | None = None  #: the version that has these names
        self.started: float | None = None
        #: how the local file was when it was read, and its version
        self.local: tuple[tuple[int, int, int] | None, int | None] = (None, None)
        self.busy: float | None = None  #: since when

    def __del__(self) -> None:
        self.drop()

    def drop(self) -> None:
        """Give descriptors and shared memory back, unless another process made them: they are that one's."""
        handles = self.handles
        self.handles = []
        if self.pid == os.getpid():
            for finalize, handle in handles:
                finalize(handle)

    def look(self, counts: bool = False) -> dict[str, Any]:
        """Return what :func:`look` returns, however long the daemon takes."""
        for _ in range(2):  # a handle of the daemon before this one fails once
            kept = len(self.handles) == 3
            try:
                if not kept:
                    self._open()
                answer = self._look(counts)
                self.busy = None
                return answer
            except Gone:
                self.drop()
                if not kept:
                    break
            except TryAgain:
                self.busy = self.busy or time.monotonic()
                passed = round(time.monotonic() - self.busy, 1)
                return {"state": "hung" if passed >= HUNG_S else "busy", "for": passed}
            except OSError as exc:
                return {"state": "stopped", "why": f"corosync's libraries cannot be used: {exc}"}
        return {"state": "stopped", "local": self._local()}

    def _open(self) -> None:
        self.drop()  # a daemon may give two of them and be busy then
        handle = ctypes.c_uint64()
        kind = ctypes.c_uint32()
        callbacks = (ctypes.c_void_p * 2)()
        cmap, quorum = _libraries()
        for which in (ICMAP, STATS):
            _ok(cmap.cmap_initialize_map(ctypes.byref(handle), which))
            self.handles.append((cmap.cmap_finalize, handle.value))
        _ok(quorum.quorum_initialize(ctypes.byref(handle), callbacks, ctypes.byref(kind)))
        self.handles.append((quorum.quorum_finalize, handle.value))
        self.names_of = None
        self.started = _started(self.root)

    def _look(self, counts: bool) -> dict[str, Any]:
        icmap, stats, quorum = (handle for _finalize, handle in self.handles)
        version = _get(icmap, "totem.config_version")
        if self.names_of is None or self.names_of != version:
            self._read_nodes(icmap)
            self.names_of = version
        own = _get(icmap, "runtime.votequorum.this_node_id")
        members = [
            name for n, name in self.names.items() if _get(icmap, f"runtime.members.{n}.status") == "joined"
        ]
        quorate = ctypes.c_int()
        _ok(_libraries()[1].quorum_getquorate(quorum, ctypes.byref(quorate)))
        answer = {
            "state": "running",
            "age": self.started and round(time.clock_gettime(time.CLOCK_BOOTTIME) - self.started, 1),
            "node": self.names.get(own),
            "nodeid": own,
            "quorate": bool(quorate.value),
            "members": sorted(members),
            "nodes": sorted(self.names.values()),
            "version": version,
            "local": self._local(),
            "links": self._per_link(stats, own, "connected", bool),
            "token_round_ms": _get(stats, "stats.srp.mtt_rx_token"),
        }
        answer["silent"], answer["interval"] = self._timers(icmap, answer["links"])
        if counts:
            answer["retransmits"] = _get(stats, "stats.srp.mcast_retx")
            answer["pings"] = self._per_link(stats, own, "tx_ping_packets", int)
            answer["downs"] = self._per_link(stats, own, "down_count", int)
            answer["pongs"] = self._per_link(stats, own, "rx_pong_packets", int)
        return answer

    def _per_link(self, stats: int, own: int, what: str, kind: type) -> dict[str, dict[str, Any]]:
        counts: dict[str, dict[str, Any]] = {}
        for nodeid, name in self.names.items():
            if nodeid == own:
                continue
            counts[name] = {}
            for link in self.links[nodeid]:
                value = _get(stats, f"stats.knet.node{nodeid}.link{link}.{what}")
                if value is not None:
                    counts[name][link] = kind(value)
        return counts

    def _timers(self, icmap: int, links: dict) -> tuple[dict[str, float], dict[str, float]]:
        """Return ``({link number: seconds of silence}, {link number: interval})`` of the numbers with a dead
        link."""
        silent = {}
        intervals = {}
        down = {number for rows in links.values() for number, up in rows.items() if not up}
        for number in sorted(down):
            key = f"runtime.config.totem.interface.{number}.knet_ping_"
            timeout, interval = (_get(icmap, key + name) for name in ("timeout", "interval"))
            if isinstance(timeout, int) and isinstance(interval, int):
                silent[number] = max(0, timeout - interval) / 1000
                intervals[number] = interval / 1000
        return silent, intervals

    def _read_nodes(self, icmap: int) -> None:
        self.names = {}
        self.links = {}
        for place in itertools.count():  # coroparse.c counts the nodes of the file
            key = f"nodelist.node.{place}."
            if (nodeid := _get(icmap, f"{key}nodeid")) is None:
                return
            self.names[nodeid] = _get(icmap, f"{key}name") or f"node {nodeid}"
            self.links[nodeid] = [str(n) for n in range(8) if _get(icmap, f"{key}ring{n}_addr") is not None]

    def _local(self) -> int | None:
        """Return the version of the local file, None without; only another file is read again."""
        path = _under(self.root, LOCAL_CONF)
        try:
            stat = os.stat(path)
            mark = (stat.st_mtime_ns, stat.st_ino, stat.st_size)
            if mark != self.local[0]:
                with open(path, "rb") as file:
                    match = VERSION.search(file.read(2**20))  # pmxcfs takes no larger one
                self.local = (mark, int(match[1]) if match else None)
        except OSError:
            self.local = (None, None)
        return self.local[1]


def _under(root: str | None, path: str) -> str:
    return os.path.join(root, path.lstrip("/")) if root else path


def _started(root: str | None) -> float | None:
    """Return when the daemon started, in seconds since the boot (proc_pid_stat(5)); None if unknown."""
    try:
        with open(_under(root, PID_FILE), encoding="ascii") as file:
            pid = int(file.read())
        with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
            words = file.read().rsplit(")", 1)[1].split()
        return int(words[19]) / os.sysconf("SC_CLK_TCK")
    except (OSError, ValueError, IndexError):
        return None
