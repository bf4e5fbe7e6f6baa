"""The alarm timer: a systemd timer by which a node notices that the watch has stopped checking it.

The timer starts :mod:`.node.watch_alarm`, and needs neither minion nor master. That program runs from a copy
of the package. A sync that deletes the package also stops the watch, and the alarm must still work then.
"""

from __future__ import annotations

import functools
import io
import os
import sys
import time

from pve_corosync.cluster.response_schemas import NODEID
from pve_corosync.node import files, runs, stored_records, subprocesses, upgrade

#: seconds without a check after which a node raises the alarm. The watch checks hourly.
LIMIT_S = 3 * 3600
TIMER = "pve-corosync-watch-alarm.timer"
TIMER_FILE = f"/etc/systemd/system/{TIMER}"
SERVICE_FILE = TIMER_FILE.replace(".timer", ".service")
PROGRAM = f"{files.STATE_DIR}/watch-alarm.pyz"
#: the file that notes the alarm that the watch has stopped: its time, and which node had to mail it. It
#: exists until the watch checks this node again.
RECORD = f"{files.STATE_DIR}/watch-alarm.json"
#: the file with the node ids of the members that cannot send mail, according to the watch.
MEMBERS_WITHOUT_MAIL = f"{files.STATE_DIR}/watch-members-without-mail.json"
#: the Python that runs the alarm program, if it exists. The path of Salt's own Python changes with an upgrade
#: of Salt.
SYSTEM_PYTHON = "/usr/bin/python3"

_TIMER_TEXT = """\
# Written by the state corosync.watch of pve-corosync.
[Unit]
Description=Mail root if the watch of pve-corosync stops checking this node

[Timer]
OnCalendar=*:0/10

[Install]
WantedBy=timers.target
"""
_SERVICE_TEXT = """\
# Written by the state corosync.watch of pve-corosync.
[Unit]
Description=Mail root if the watch of pve-corosync has stopped checking this node
ConditionPathExists={program}

[Service]
Type=oneshot
TimeoutStartSec=120
Environment=LIMIT_S={limit}
ExecStart="{python}" -I -S "{program}" $LIMIT_S "{package}"
"""
_MAIN_TEXT = 'import runpy\nrunpy.run_module("pve_corosync.node.watch_alarm", run_name="__main__")\n'


def measure_silence() -> float | None:
    """Return the seconds since the watch last checked this node; None if no check was ever expected.

    The count starts no earlier than the boot, or the installation of the timer.
    """
    since = max(runs.watch_looked() or 0, files.changed(files.path(TIMER_FILE)))
    return time.time() - max(since, files.booted()) if since else None


def list_members_without_mail() -> list[int]:
    return stored_records.read(files.path(MEMBERS_WITHOUT_MAIL), [NODEID]) or []


def install(test: bool) -> bool:
    """Install, enable and start the alarm timer. Return whether anything had to change."""
    package = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
    program = files.path(PROGRAM)
    python = SYSTEM_PYTHON if os.path.exists(SYSTEM_PYTHON) else sys.executable
    service = _SERVICE_TEXT.format(python=python, program=program, package=package, limit=LIMIT_S)
    wanted = {
        program: _build_program(package, frozenset(upgrade.stat_sources(package).items())),
        files.path(SERVICE_FILE): service.replace("%", "%%").encode(),
        files.path(TIMER_FILE): _TIMER_TEXT.encode(),
    }
    outdated = [path for path, data in wanted.items() if files.read(path) != data]
    if not outdated and _is_timer("is-enabled") and _is_timer("is-active"):
        return False
    if not test:
        files.ensure_folder(os.path.dirname(program))
        for path in outdated:
            files.install(path, wanted[path])
        subprocesses.output(["systemctl", "daemon-reload"], 60)
        subprocesses.output(["systemctl", "enable", "--now", TIMER], 60)
    return True


def remove(test: bool) -> bool:
    """Remove the alarm timer and its files. Return whether it was installed."""
    present = [path for path in (TIMER_FILE, SERVICE_FILE) if files.read(files.path(path)) is not None]
    if present and not test:
        if TIMER_FILE in present:
            subprocesses.output(["systemctl", "disable", "--now", TIMER], 60)
        for path in (RECORD, MEMBERS_WITHOUT_MAIL, PROGRAM, *present):
            files.remove(files.path(path))
        subprocesses.output(["systemctl", "daemon-reload"], 60)
    return bool(present)


@functools.lru_cache(maxsize=1)
def _build_program(package: str, _stats: frozenset[tuple[str, object]]) -> bytes:
    """Return an executable zip archive of the package. The same code always gives the same bytes."""
    import zipfile  # imported late, because every corosync.facts loads this module

    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        archive.writestr(zipfile.ZipInfo("__main__.py"), _MAIN_TEXT)
        for name, source in sorted(files.read_package(package).items()):
            archive.writestr(zipfile.ZipInfo(f"pve_corosync/{name}"), source)
    return data.getvalue()


def _is_timer(question: str) -> bool:
    return subprocesses.run(["systemctl", question, TIMER]).rc == 0
