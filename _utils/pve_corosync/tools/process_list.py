"""Another node's processes, as ``ps`` prints them (ps(1))."""

from __future__ import annotations

import re
from dataclasses import dataclass

#: the command that lists root's processes, with their PID, PID namespace, age and whole command line.
COMMAND = ["ps", "-ww", "-U", "0", "-o", "pid=,pidns=,etimes=,args="]

_ROW = re.compile(r"^ *(\d+) +(\d+|-) +(\d+) (.*)$", re.MULTILINE)


@dataclass(frozen=True)
class ListedProcess:
    pid: int
    age: int  #: seconds since the process started
    command: str


def parse_processes(text: str) -> list[ListedProcess]:
    """Return the processes outside containers; none if the output of :data:`COMMAND` lacks PID 1."""
    rows = _ROW.findall(text)
    own = next((namespace for pid, namespace, _age, _command in rows if pid == "1"), None)
    return [
        ListedProcess(int(pid), int(age), command)
        for pid, namespace, age, command in rows
        if namespace == own
    ]
