"""A node's part in :mod:`.run.step_back`: the test write, the stop of Corosync, and the note of that stop."""

from __future__ import annotations

import contextlib
import math
import time

from pve_corosync.cluster.majority import WriteTest
from pve_corosync.cluster.node import Node
from pve_corosync.node import (
    cluster_file,
    daemon,
    etc_pve_client,
    files,
    ping,
    process_group,
    runs,
    subprocesses,
    systemd_timer,
)
from pve_corosync.tools import corosync, qdevice, system

#: exists from the stop until this node has quorum again; it stays over a boot.
NOTE = f"{files.STATE_DIR}/stepped-back"
#: the stop for which a watch has last tested the writes. It lasts for ``CLAIM_S`` beyond that test.
CLAIM = f"{files.RUN_DIR}/stop-claim.json"
CLAIM_S = 10.0
#: exists while the test of :func:`begin_write` waits, which it does for at most ``EARLY_S``.
EARLY = f"{files.RUN_DIR}/early-write.json"
EARLY_S = 30.0
UNIT = "corosync.service"
#: the seconds for a clean stop, which took up to 2.2 s at 30 % loss. A daemon that needs longer is killed.
STOP_S = 3.0
SYSTEMD_S = 10.0
#: the seconds for a query of Corosync or the QDevice. A daemon that is forming a membership does not answer.
QUERY_S = 0.5
#: the bytes a second from which a card counts as busy. TCP moves far less over a path with heavy loss.
BUSY_BYTES = 1_000_000
#: a long wait for a write looks for departed nodes this often, but leaves its last write ``LAST_WRITE_S``.
LOOK_S = 3.0
LAST_WRITE_S = 5.0


def begin_write() -> None:
    """Wait for a write to ``/etc/pve``, so that a later :func:`try_write` can count that time."""
    with contextlib.suppress(OSError, files.Failed):
        files.write_json(files.path(EARLY), time.monotonic())
        try:
            cluster_file.wait_writable(EARLY_S, is_large=True)
        finally:
            files.remove(files.path(EARLY))


def _does_early_write_hang(seconds: float, due: float) -> bool:
    """Return whether the write of :func:`begin_write` still waits after some seconds, and at a given time."""
    while (since := files.read_json(files.path(EARLY))) and time.monotonic() < since + EARLY_S:
        if time.monotonic() >= max(since + seconds, due):
            return bool(etc_pve_client.why_no_write(QUERY_S, is_large=True))  # its job may have been killed
        time.sleep(0.1)
    return False


def _does_write_pass(end: float, is_after_stop: bool) -> bool:
    while end - time.monotonic() >= LOOK_S + LAST_WRITE_S:
        if _can_write(LOOK_S):
            return True
        process_group.drop_departed_nodes(QUERY_S)
    if is_after_stop:  # not sooner: a write also hangs while Corosync forms its new membership
        node = Node(files.host(), {"local": {"text": files.read_text(files.path(files.LOCAL_CONF))}})
        turn_s = process_group.find_turn_s(node.name, (row["name"] for row in node.conf.nodes))
        if turn_s < math.inf:
            if turn_s and _can_write(turn_s):
                return True
            process_group.form_membership(QUERY_S)
        process_group.restart_synchronization(QUERY_S)
    return _can_write(max(LAST_WRITE_S, end - time.monotonic()))


def _can_write(seconds: float) -> bool:
    with contextlib.suppress(files.Failed):
        cluster_file.wait_writable(seconds, is_large=True)
        return True
    return False


def try_write(seconds: float, due_s: float | None = None, is_after_stop: bool = False) -> WriteTest:
    """Wait for a write to ``/etc/pve``. If none passes, report what this node's quorum could rest on.

    :param due_s: If given, a write of :func:`begin_write` may serve as the test, which then ends no sooner
        than after this many seconds.
    :param is_after_stop: Whether the Corosync of other nodes was just stopped.
    """
    began = time.monotonic()
    before = _count_traffic()
    # Only a run needs ``has_met``. A paused Corosync must not shorten the watch's test by this query.
    sent = {} if due_s is None else _count_sent(daemon.query("cmap", "stats", timeout=QUERY_S))
    has_hung = due_s is not None and _does_early_write_hang(seconds, began + due_s)
    if not has_hung and _does_write_pass(began + seconds, is_after_stop):
        return {"can_write": True}
    if daemon.read_unit_state() != "active":
        return {"can_write": False}
    results = daemon.query("cmap", "stats", "addresses", "quorum", timeout=QUERY_S)
    text = files.read_text(files.path(files.LOCAL_CONF))
    own = daemon.parse_output(corosync.ip_addresses, results["addresses"])
    node = Node(files.host(), {"addresses": own, "local": {"text": text}})
    links = daemon.parse_links(results, daemon.parse_runtime(results))
    pings = {} if links else ping.ping_all(node, [*node.configured.values()])
    reaches = {peer for peer, rows in links.items() if any(row["connected"] for row in rows.values())}
    reaches |= {peer for row in node.configured.values() for peer, at in row.items() if pings.get(at)}
    ids = (daemon.parse_output(corosync.quorum, results["quorum"]) or {}).get("members", ())
    has_arbiter = qdevice.is_connected(subprocesses.run(qdevice.STATUS_COMMAND, timeout=QUERY_S).out)
    limit = BUSY_BYTES * (time.monotonic() - began)
    busy = [card for card, count in _count_traffic().items() if count - before.get(card, count) > limit]
    return {
        "can_write": False,
        "reaches": sorted(reaches),
        "has_met": [peer for peer, count in _count_sent(results).items() if count > sent.get(peer, count)],
        "reaches_arbiter": has_arbiter,
        "membership": [row["name"] for row in node.conf.nodes if row["nodeid"] in ids],
        "busy_cards": busy,
    }


def claim_stop(nodes: list[str], seconds: float) -> WriteTest:
    """Note the nodes that a watch will stop after its test write, unless another master means other nodes.

    Loss is random, so two masters can blame different ends of a path. Both stops together would cost quorum.
    """
    path = files.path(CLAIM)
    now = time.monotonic()
    with contextlib.suppress(OSError), runs.locked("stop-claim", SYSTEMD_S):
        claim = files.read_json(path)
        if claim and claim["until"] > now and claim["nodes"] != nodes:
            return {"is_contested": True}
        files.write_json(path, {"nodes": nodes, "until": now + seconds + CLAIM_S})
    return {}


def _count_sent(results: dict[str, subprocesses.Result]) -> dict[str, int]:
    """Return Corosync's messages to each peer. knet sends them only over a link that is up."""
    links = daemon.parse_links(results, daemon.parse_runtime(results))
    return {peer: sum(row["data_packets"] or 0 for row in rows.values()) for peer, rows in links.items()}


def _count_traffic() -> dict[str, int]:
    return system.count_traffic(files.read_text(files.path("/proc/net/dev")))


def stop_corosync() -> None:
    """Stop Corosync within seconds, and note that. A full disk does not prevent the stop."""
    if subprocesses.run(["systemctl", "stop", UNIT], timeout=STOP_S).rc != 0:
        subprocesses.run(["systemctl", "kill", "--signal=KILL", UNIT], timeout=SYSTEMD_S)
        subprocesses.output(["systemctl", "stop", UNIT], SYSTEMD_S)
    with contextlib.suppress(OSError):
        files.write_json(files.path(NOTE), time.time())


def start_corosync() -> None:
    """Undo :func:`stop_corosync`. The caller knows that no node has got a newer corosync.conf since."""
    subprocesses.output(["systemctl", "start", UNIT], SYSTEMD_S)
    systemd_timer.start_qdevice()
    forget()


def restore_file(digest: str) -> None:
    """Put an earlier local corosync.conf back, so that a boot does not repeat the join."""
    for path in files.backups(files.LOCAL_COPIES):
        if (data := files.read(path)) and files.sha256(data) == digest:
            files.replace(files.path(files.LOCAL_CONF), data, None)


def renew_note(node: Node) -> bool:
    """Delete the note if the node has quorum again; return whether the note still exists.

    The node's facts may be older than the stop, so systemd is asked whether Corosync still runs.
    """
    if is_noted() and node.quorate and node.writable and daemon.read_unit_state() == "active":
        forget()
    return is_noted()


def is_noted() -> bool:
    return files.read(files.path(NOTE)) is not None


def forget() -> None:
    with contextlib.suppress(OSError):
        files.remove(files.path(NOTE))
