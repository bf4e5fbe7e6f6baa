"""The local Corosync daemon: status queries, logged errors, reload, and validation of a configuration."""

from __future__ import annotations

import json
import os
import shlex
import tempfile
import time
from collections.abc import Callable
from typing import Any

from pve_corosync.api.settings import FACTS_S
from pve_corosync.cluster import facts as node_facts
from pve_corosync.cluster.networks import external_servers
from pve_corosync.node import etc_pve, etc_pve_client, files, hung_requests, subprocesses
from pve_corosync.texts import split_lines
from pve_corosync.tools import corosync, system

#: timeout for all queries together; a healthy node answers each in milliseconds. It must be well below the
#: runner's timeout (``api``: gather_timeout), or a node on which one tool hangs counts as unreachable and
#: cannot report which tool it is.
TIMEOUT = FACTS_S
CHECK_TIMEOUT = 20.0
RELOAD_TIMEOUT = 30.0
#: seconds between two attempts at a reload that Corosync has put off (CS_ERR_TRY_AGAIN).
RETRY_PAUSE_S = 0.1
#: the minimum timeout, in seconds, of one attempt to reload Corosync.
MIN_ATTEMPT_S = 0.5
#: how many of the last journal lines are examined. ``--lines`` cannot select them: combined with ``--since``,
#: it returns the first lines in journalctl 252.
LAST_LINES = 200
_OTHER_FILES = (*external_servers.PVE_FILES, node_facts.CLUSTER_FW, node_facts.VMLIST)
#: ``{row of the facts: its file in /etc/pve}``, which the query ``pve`` reads.
PVE_FILES = node_facts.PVE_FILES | {name: name for name in _OTHER_FILES}


def query(*keys: str, timeout: float = TIMEOUT) -> dict[str, subprocesses.Result]:
    """Run the named status queries in parallel, and return their results by name.

    Corosync is queried with the same commands that are used on a peer over SSH.
    """
    command_lines = dict(node_facts.COMMANDS)
    pmxcfs_commands = {
        "pve": [*etc_pve.command(), hung_requests.READER],
        "mount": etc_pve_client.look_command(),
    }
    commands = {key: pmxcfs_commands.get(key) or shlex.split(command_lines[key]) for key in keys}
    request = {"do": "read", "names": [*PVE_FILES.values()], "base": files.path(etc_pve.BASE)}
    return subprocesses.run_all(commands, timeout=timeout, data={"pve": json.dumps(request).encode()})


def parse_output(parse: Callable, result: subprocesses.Result) -> Any:
    """Parse a tool's output; return None if it timed out, or the output is empty or invalid.

    A daemon that is starting or stopping gives partial output.
    """
    try:
        return None if result.late or not result.out.strip() else parse(result.out)
    except corosync.OutputError:
        return None


def parse_runtime(results: dict[str, subprocesses.Result]) -> dict | None:
    """Return the daemon's runtime configuration from cmap; None if it is not running or gave no answer."""
    cmap = parse_output(corosync.cmap, results["cmap"])
    return corosync.runtime(cmap) if cmap else None


def parse_links(results: dict[str, subprocesses.Result], running: dict | None) -> dict:
    """Return the status of the links to every peer, as the running daemon reports it."""
    stats = parse_output(corosync.cmap, results["stats"])
    return corosync.link_stats(stats, running) if running and stats else {}


def read_running_version() -> int | None:
    """Return the daemon's config version; None if it is not running or gave no answer. Runs one process."""
    result = subprocesses.run(["corosync-cmapctl", "totem.config_version"], timeout=TIMEOUT)
    return (parse_output(corosync.cmap, result) or {}).get("totem.config_version")


def read_unit_state() -> str:
    """Return the state of the corosync service, such as ``active`` or ``failed``."""
    return system.blocks(query("unit")["unit"].out)[0].get("ActiveState") or "unknown"


def find_own_name(text: str | None, timeout: float = TIMEOUT) -> str:
    """Return this node's name, from the running daemon or else from the node's entry in a corosync.conf.

    :param text: The content of that corosync.conf.
    """
    results = query("cmap", "addresses", timeout=timeout)
    known = node_facts.known_nodes(node_facts.described(text, "", []))
    addresses = parse_output(corosync.ip_addresses, results["addresses"])
    return node_facts.own_name(parse_runtime(results), known, addresses, files.host())


def check_config(data: bytes, timeout: float = CHECK_TIMEOUT) -> dict:
    """Validate a configuration with ``corosync -t``, in a private directory with this node's ``uidgid.d``.

    Return ``{"ok", "text", "rc", "warnings"}``, with the reason for a failure in ``text``.
    """
    with tempfile.TemporaryDirectory(prefix="pve-corosync-check.", ignore_cleanup_errors=True) as folder:
        path = os.path.join(folder, "corosync.conf")
        with open(path, "wb") as file:
            file.write(corosync.prepare_check(data))
        os.symlink(files.path("/etc/corosync/uidgid.d"), os.path.join(folder, "uidgid.d"))
        result = subprocesses.run(["corosync", "-t", "-c", path], timeout=timeout)
    if result.late:
        reason = f"corosync -t: no answer within {timeout:g} s: is a resolver of some ringX_addr dead?"
        verdict: dict = {"ok": False, "errors": [reason], "warnings": []}
    else:
        verdict = corosync.check_result(result.rc, result.out, result.err.replace(f"{folder}/", ""))
    text = "; ".join(verdict["errors"])
    return {"ok": verdict["ok"], "text": text, "rc": result.rc, "warnings": verdict["warnings"]}


def reload(timeout: float = RELOAD_TIMEOUT) -> dict:
    """Make every node of this partition reload its local corosync.conf.

    :param timeout: Seconds to wait for ``corosync-cfgtool``, which by itself would wait forever. Ending the
        tool does not cancel a reload that was sent. Corosync defers reloads while its membership changes; a
        deferred reload is sent again.
    :returns: ``{"ok", "refused", "running", "error"}``. ``running`` is false if the tool could not connect to
        Corosync. ``ok`` is only this node's response. A ``refused`` reload leaves the running links
        unchanged, but damages cmap (no ``nodelist.local_node_pos``) until a reload succeeds. Both are false
        if there was no response, or if the reload was still deferred at the timeout.
    """
    end = time.monotonic() + timeout
    while True:
        remaining = max(MIN_ATTEMPT_S, end - time.monotonic())
        result = subprocesses.run(["corosync-cfgtool", "-R"], timeout=remaining)
        if result.late:
            error = f"corosync-cfgtool -R did not end within {timeout:g} s"
            return {"ok": False, "refused": False, "running": True, "error": error}
        status = corosync.reload_result(result.out, result.err, result.rc)
        if not status["later"] or time.monotonic() + RETRY_PAUSE_S >= end:
            return status
        time.sleep(RETRY_PAUSE_S)


def read_errors(since: float) -> list[str]:
    """Return Corosync's last error lines in the journal after ``since``, in seconds since the epoch."""
    argv = ["journalctl", "-t", "corosync", f"--since=@{int(since)}", "-o", "cat", "--no-pager"]
    result = subprocesses.run(argv, timeout=5.0)
    return corosync.list_log_errors(split_lines(result.out)[-LAST_LINES:])


def describe_start_failure(since: float) -> str:
    """Return Corosync's reason for a failed start, as "; Corosync: REASON", or "" if it logged none."""
    reason = corosync.find_exit_reason(read_errors(since))
    return f"; Corosync: {reason}" if reason else ""
