"""Who called a function of the runner, and what they typed before Salt parsed it."""

from __future__ import annotations

import contextlib
import os
import pwd
import re
from collections.abc import Mapping
from typing import Any

import salt.utils.args
import salt.utils.user
from pve_corosync import commands

#: the file with the ID of the user who logged in; su, sudo and setuid do not change it. In a process without
#: a login, the ID matches no user.
LOGIN_UID = "/proc/self/loginuid"


def find_user(opts: Mapping, salt_user: str | None) -> str:
    """Return who started this job; "" if that is not known.

    salt-run switches to the master's user before Salt determines the caller (``salt/cli/run.py``). So for
    salt-run, sudo's user and the login user take precedence over Salt's answer.

    :param salt_user: Salt's ``__user__``; for salt-api it is the login name.
    """
    if not opts.get("fun"):
        return salt_user or ""
    if name := os.environ.get("SUDO_USER"):
        return f"sudo_{name}"
    with contextlib.suppress(OSError, ValueError, KeyError, OverflowError):
        with open(LOGIN_UID, encoding="ascii") as file:
            return pwd.getpwuid(int(file.read())).pw_name
    return salt_user or salt.utils.user.get_specific_user()


def get_salt_user(runner: Mapping) -> str | None:
    """Return Salt's ``__user__``, the caller of the runner, from any of the runner's files.

    If several files share a virtual name, Salt sets ``__user__`` only in the first
    (``salt/client/mixins.py``).

    :param runner: The ``globals()`` of the calling file.
    """
    with contextlib.suppress(KeyError, AttributeError):
        return runner.get("__user__") or runner["__salt__"]["corosync.status"].__globals__["__user__"]
    return None


def restore_typed(opts: Mapping, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return arguments with ``until`` and ``why`` as they stand on the command line.

    Salt reads arguments as YAML 1.1, in which 1:30 is the number 90, and 15:00 is the same as 900.
    """
    restored = dict(arguments)
    line = " ".join(map(str, opts.get("arg") or ()))
    for key in commands.PLANNED:
        if type(restored.get(key)) not in (int, float):
            continue
        for typed in re.findall(rf"""\b{key}["']?(?:=|:\s*)([0-9][0-9:.]*)""", line):
            if salt.utils.args.yamlify_arg(typed) == arguments[key]:
                restored[key] = typed
    return restored
