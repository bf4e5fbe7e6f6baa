"""What execution modules and states need of Salt: the node's files, its pillar, how functions are public, and
errors as Salt's own.

Every job of a node loads this file: what only a few of them need is imported where they need it.
"""

from __future__ import annotations

import contextlib
import json
import logging
import math
import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from pve_corosync.api.errors import RunError
from pve_corosync.api.public_function import PublicFunction
from pve_corosync.node import files, subprocesses, upgrade
from pve_corosync.tools.corosync import OutputError
from pve_corosync.tools.firewall import FirewallError
from salt.exceptions import CommandExecutionError, SaltInvocationError
from salt.loader.context import LoaderContext
from salt.utils.path import which

log = logging.getLogger(__name__)

#: what the loader says to lack when a module is not on this node.
_FUNCTION = re.compile(r"(ha_manager|pmxcfs|pve_certs|pve_guests|pve_node|pvesr)\.[a-z_]+")
#: the minion's configuration, as the function that runs has it in its own ``__opts__``.
OPTS = LoaderContext().named_context("__opts__", {})


def root(opts: Mapping = OPTS) -> str:
    """Return the directory below which every path of this project lies, for tests; "" on a node."""
    return (opts.get("pve_corosync") or {}).get("root") or ""


files.root = root


def over_ssh(opts: Mapping = OPTS) -> bool:
    """Tell whether a master asks this node by salt-ssh, and types there what a report names; the wrapper of
    ``_wrapper/corosync.py`` sets it."""
    return bool((opts.get("pve_corosync") or {}).get("over_ssh"))


def list_ssh_targets(opts: Mapping = OPTS) -> tuple[str, ...]:
    """Return the minion ids to which salt-ssh has sent this call; the wrapper sets them."""
    return tuple((opts.get("pve_corosync") or {}).get("ssh_targets", ()))


def virtual(name: str, program: str, package: str) -> str | tuple[bool, str]:
    """Return what ``__virtual__`` returns for a module that works with a program."""
    return name if which(program) else (False, f"{program} is not installed (package {package})")


def salt_call() -> list[str]:
    """Return the command line that calls a function on this node without a master, up to the function.

    It is the same salt-call as this minion's, with its configuration: both may stand outside of PATH.
    """
    beside = [os.path.join(os.path.dirname(path), "salt-call") for path in (sys.argv[0], sys.executable)]
    program = next((path for path in beside if os.access(path, os.X_OK)), which("salt-call"))
    return [program or "salt-call", f"--config-dir={os.path.dirname(OPTS['conf_file'])}", "--local"]


def pillar(own: dict, given: Any = None) -> Any:
    """Return the pillar ``corosync`` of a call as plain types: Salt 3008 masks what ``pillar.get`` returns.

    :param own: ``__pillar__``.
    :param given: the value of its key ``corosync`` as the caller brought it, also as JSON; it wins.
    """
    from pve_corosync.pillar import reader  # few jobs look at the pillar

    if isinstance(given, str):
        try:
            return json.loads(given)
        except ValueError as exc:
            raise SaltInvocationError(
                f"pillar={given[:40]!r}: the value of the pillar key corosync is needed, as YAML or JSON "
                f"({exc}); nothing was done"
            ) from None
    return reader.plain(own.get("corosync") if given is None else given)


@contextlib.contextmanager
def open_request(request: str, expected: str) -> Iterator[Any]:
    """Yield the data of a request that came as JSON in hexadecimal digits, which no shell interprets.

    :param expected: What the request must have, for the error.
    :raises SaltInvocationError: It cannot be decoded, or lacks what the block reads from it.
    """
    try:
        yield json.loads(bytes.fromhex(request))
    except (ValueError, KeyError, TypeError, AttributeError) as exc:
        raise SaltInvocationError(f"request: no {expected}: {exc!r}") from None


def public(work: Callable) -> Callable:
    """Have a function of an execution module check its arguments, and what the core refuses or fails in be an
    error of Salt's own, which is shown as its text alone."""
    function = PublicFunction(work)

    def answer(*args: Any, **kwargs: Any) -> Any:
        try:
            bound = function.parse_arguments(args, kwargs)
        except RunError as exc:
            raise SaltInvocationError(str(exc)) from None
        try:
            return work(*bound.args, **bound.kwargs)
        except (files.BadArgument, FirewallError) as exc:
            raise SaltInvocationError(str(exc)) from None
        except (OSError, OutputError, files.Failed) as exc:
            error = CommandExecutionError(files.why(exc))
            error.code = getattr(exc, "code", None)  # of the finding that it is
            raise error from exc
        except SaltInvocationError:  # a TypeError, but never one of an upgrade
            raise
        except (AttributeError, ImportError, TypeError) as exc:
            if upgrade.is_under_way(work.__globals__):  # the core lacks what this file uses
                raise CommandExecutionError(upgrade.UNDER_WAY) from exc
            raise

    return function.wrap(answer)


def state(work: Callable) -> Callable:
    """Have the function of a state check its arguments, and return only what is not as usual: no changes, no
    comment, success. What is wrong with the arguments, or goes wrong, fails it."""
    function = PublicFunction(work)

    def answer(*args: Any, **kwargs: Any) -> Any:
        given = dict(zip(function.signature.parameters, args)) | kwargs
        ret = {"name": given.get("name", ""), "changes": {}, "result": True, "comment": ""}
        try:
            bound = function.parse_arguments(args, kwargs)
            return ret | work(*bound.args, **bound.kwargs)
        except RunError as exc:
            said = f"{exc}. Nothing was done"
        except (CommandExecutionError, SaltInvocationError) as exc:
            said = str(exc)
        from pve_corosync.render import state_comments  # execution modules do without it

        return ret | {"result": False, "comment": state_comments.wrap_comment(said)}

    return function.wrap(answer)


def run(argv: Sequence[str], timeout: float = 15.0, data: bytes | None = None) -> str:
    """Do what ``subprocesses.output`` does, for a function that tells Salt's own errors apart."""
    try:
        return subprocesses.output(argv, timeout, data)
    except files.Failed as exc:
        raise CommandExecutionError(str(exc)) from exc


def together(parts: Mapping[str, Callable[[], Any]]) -> tuple[dict[str, Any], dict[str, str]]:
    """Read parts of an answer at once; return them, None for one that could not be read, and why."""
    # Few at a time, as most parts start a program. But each login to a silent peer waits for its timeout, and
    # these waits must not add up with the number of nodes.
    workers = max(4, math.ceil(len(parts) / 3))
    read = subprocesses.map_in_threads(lambda name: _read(parts[name]), parts, workers)
    answers = {name: value for name, (value, _) in read.items()}
    return answers, {name: problem for name, (_, problem) in read.items() if problem}


def _read(part: Callable[[], Any]) -> tuple[Any, str]:
    try:
        return part(), ""
    except KeyError as exc:
        name = str(exc.args[0] if exc.args else "")
        if not _FUNCTION.fullmatch(name):
            log.exception("a part of an answer")
            return None, f"a defect, see the minion's log: {exc!r}"
        return None, f"{name} is not available on this node"
    except (CommandExecutionError, SaltInvocationError) as exc:
        return None, str(exc)
