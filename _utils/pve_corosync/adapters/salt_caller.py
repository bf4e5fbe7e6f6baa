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

#: the user who logged in; su, sudo and setuid leave it alone. It is no user's id where nobody did.
LOGIN_UID = "/proc/self/loginuid"


def find_user(opts: Mapping, salt_user: str | None) -> str:
    """Return who started this job; "" if that is not known.

    salt-run becomes the master's user before Salt asks who runs it (``salt/cli/run.py``).

    :param salt_user: Salt's ``__user__``; for salt-api it is the login.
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
    """Return ``__user__`` for a file of the runner.

    Of the files that share a virtual name, Salt gives it to the first only (``salt/client/mixins.py``).

    :param runner: ``globals()`` of the file.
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
