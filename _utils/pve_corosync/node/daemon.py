"""The Corosync daemon of this node: what its tools say, its reload, and its check of a file."""

from __future__ import annotations

import json
import os
import re
import shlex
import tempfile
import time
from collections.abc import Callable
from typing import Any

from pve_corosync import api
from pve_corosync.cluster import facts as node_facts
from pve_corosync.cluster import servers
from pve_corosync.node import children, etc_pve, etc_pve_client, files
from pve_corosync.tools import corosync, system

#: one deadline for all questions together; each is answered in some milliseconds by a healthy node. It must
#: lie well below what the runner waits for a node (``api``: gather_timeout), or a node on which one
#: tool hangs is taken for silent, and cannot say what hangs.
TIMEOUT = api.FACTS_S
CHECK_TIMEOUT = 20.0
RELOAD_TIMEOUT = 30.0
#: between two tries of a reload that is put off, and what the last of them has at least.
AGAIN_S = 0.1
LEAST_S = 0.5
#: would keep all but syntax errors from standard error.
QUIET = re.compile(rb"to_stderr\s*:\s*no\b")


def ask(*keys: str, timeout: float = TIMEOUT) -> dict[str, children.Result]:
    """Ask these questions at the same time; those about the daemon are asked of a peer by the same words."""
    lines = dict(node_facts.COMMANDS)
    own = {
        "pve": etc_pve.command(),
        "mount": etc_pve_client.look_command(),
    }
    commands = {key: own.get(key) or shlex.split(lines[key]) for key in keys}
    names = [*node_facts.PVE_FILES.values(), *servers.PVE_FILES]
    request = {"do": "read", "names": names, "base": files.path(etc_pve.BASE)}
    return children.run_all(commands, timeout=timeout, data={"pve": json.dumps(request).encode()})


def parsed(parse: Callable, result: children.Result) -> Any:
    """Return what a tool printed, parsed; None if it is late, silent or not understood: a daemon that just
    starts or stops leaves half an answer."""
    try:
        return None if result.late or not result.out.strip() else parse(result.out)
    except corosync.OutputError:
        return None


def runtime(answers: dict[str, children.Result]) -> dict | None:
    """Return what the running daemon has in cmap; None if it does not run."""
    cmap = parsed(corosync.cmap, answers["cmap"])
    return corosync.runtime(cmap) if cmap else None


def links(answers: dict[str, children.Result], running: dict | None) -> dict:
    """Return the links to every other node as the running daemon sees them."""
    stats = parsed(corosync.cmap, answers["stats"])
    return corosync.link_stats(stats, running) if running and stats else {}


def running_version() -> int | None:
    """Return the version that the daemon runs, None if it does not run: one short process."""
    result = children.run(["corosync-cmapctl", "totem.config_version"], timeout=TIMEOUT)
    return (parsed(corosync.cmap, result) or {}).get("totem.config_version")


def unit() -> dict:
    """Return the state of its service: ``{"state", "result", "exit_status"}``."""
    rows = system.blocks(ask("unit")["unit"].out)[0]
    status = rows.get("ExecMainStatus", "")
    return {
        "state": rows.get("ActiveState") or "unknown",
        "result": rows.get("Result"),
        "exit_status": int(status) if status.isdigit() else None,
    }


def own_name(text: str | None) -> str:
    """Return this node's name: from the running daemon, else the one in a configuration that fits.

    :param text: of the configuration.
    """
    answers = ask("cmap", "addresses")
    known = node_facts.known_nodes(node_facts.described(text, "", []))
    addresses = parsed(corosync.ip_addresses, answers["addresses"])
    return node_facts.own_name(runtime(answers), known, addresses, files.host())


def check(data: bytes, timeout: float = CHECK_TIMEOUT) -> dict:
    """Run ``corosync -t`` on a copy in a private directory, beside this node's own ``uidgid.d``; return
    ``{"ok", "text", "rc", "warnings"}``, with the reason in ``text``."""
    with tempfile.TemporaryDirectory(prefix="pve-corosync-check.", ignore_cleanup_errors=True) as folder:
        path = os.path.join(folder, "corosync.conf")
        with open(path, "wb") as file:
            # what the grammar does not catch goes through the log, which is to reach us (measured)
            file.write(QUIET.sub(b"to_stderr: yes", data))
        os.symlink(files.path("/etc/corosync/uidgid.d"), os.path.join(folder, "uidgid.d"))
        result = children.run(["corosync", "-t", "-c", path], timeout=timeout)
    if result.late:
        why = f"corosync -t: no answer within {timeout:g} s: is a resolver of some ringX_addr dead?"
        return {"ok": False, "text": why, "rc": None, "warnings": []}
    seen = corosync.check_result(result.rc, result.out, result.err.replace(f"{folder}/", ""))
    return {
        "ok": seen["ok"],
        "text": "; ".join(seen["errors"]),
        "rc": result.rc,
        "warnings": seen["warnings"],
    }


def reload(timeout: float = RELOAD_TIMEOUT) -> dict:
    """Have every node of this partition read its own local file again; ``corosync.reload`` says what this
    returns."""
    start = time.monotonic()
    end = start + timeout
    while True:
        result = children.run(["corosync-cfgtool", "-R"], timeout=max(LEAST_S, end - time.monotonic()))
        answer = corosync.reload_result(result.out, result.err, result.rc)
        if result.late or not answer["later"] or time.monotonic() + AGAIN_S >= end:
            break
        time.sleep(AGAIN_S)
    if result.late:
        text = f"corosync-cfgtool -R did not end within {timeout:g} s"
        answer = {"ok": False, "refused": False, "running": True, "error": text}
    return {
        "accepted": answer["ok"],
        "refused": answer["refused"],
        "running": answer["running"],
        "text": answer["error"],
        "seconds": time.monotonic() - start,
    }
