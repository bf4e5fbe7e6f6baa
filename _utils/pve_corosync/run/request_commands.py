"""Builds the command lines that repeat a request, for the master or for a node's console. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.diagnosis.pillar_edit import find_pillar_edit
from pve_corosync.plan.request import Request


def format_command(request: Request, function: str) -> str:
    """Return the command line that calls a function with the request's arguments."""
    if function == "apply" and request.console and request.console.moves_names:
        return format_console_move(request)
    arguments = request.options | (request.purpose if function == "apply" else {})
    if function not in ("apply", "plan"):  # the later phases and their check do not touch the links
        del arguments["strategy"]
    call = commands.call(function, request.layout.name, **arguments)
    return request.console.command(call) if request.console else commands.salt_run(call)


def format_console_move(request: Request, nodes: Iterable[str] = ()) -> str:
    """Return the command line for the whole change without a master, on these nodes or else on this one."""
    call = commands.call_move(request.layout.name, request.config.default_layout, **request.options)
    return (request.console or commands.Console()).command(call, nodes)


def format_master_command(request: Request) -> str:
    """Return the master's command line for the whole change: the links, and the phases after them."""
    arguments = request.options | request.purpose
    return commands.to_layout(
        request.layout.name, request.config.default_layout, request.restart_all, **arguments
    )


def suggest_command(request: Request, observed: Cluster) -> str:
    """Return the command line that executes the request's plan.

    On a node's console, it is the command that the preview was of. For a pillar edit that affects only links,
    it is ``corosync.apply``. Otherwise it is the master's command that also runs the later phases.
    """
    if request.console or _is_link_edit(request, observed):
        return format_command(request, "apply")
    return format_master_command(request)


def _is_link_edit(request: Request, observed: Cluster) -> bool:
    edit = find_pillar_edit(request.config, observed, request.skip)
    if not edit or request.restart_all:
        return False
    return edit.layout == request.layout.name and not edit.moves_names
