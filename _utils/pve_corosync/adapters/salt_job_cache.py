"""Deleting the minion's job cache, which the state ``corosync.minion`` of 0.10.0 and older turned on.

Salt never prunes this cache (``cache_jobs`` in salt/utils/minion.py), and an idle watch adds millions of
files a year. ``saltutil.clear_job_cache`` would keep the highstate waiting, so a transient systemd unit
deletes the files.
"""

from __future__ import annotations

import enum
import os
from collections.abc import Mapping
from typing import Any

import salt.config
from pve_corosync.adapters.minion_restart import MARK
from pve_corosync.node import files, subprocesses

UNIT = "pve-corosync-job-cache"
#: the settings file that the state ``corosync.minion`` writes, relative to the minion's configuration folder.
OWN_SETTINGS = "minion.d/reconnect.conf"
#: a shell script that waits for the minion's restart ($1 exists until then), and deletes the minion's job
#: cache ($2). The minion adds to the cache until that restart, which the state postpones for at most ten
#: minutes.
_SCRIPT = 'for _ in $(seq 330); do [ -e "$1" ] || break; sleep 2; done; exec rm -rf --one-file-system "$2"'


class Outcome(enum.Enum):
    """Whether :func:`clear_cache` has started to delete the minion's job cache, or why not."""

    ABSENT = "absent"
    #: the cache is not deleted: the administrator's configuration enables it, or cannot be read
    KEPT = "kept"
    RUNNING = "running"  #: an earlier ``clear_cache`` is still deleting the job cache
    STARTED = "started"


def locate_cache(opts: Mapping[str, Any]) -> str:
    return os.path.join(opts["cachedir"], "minion_jobs")


def clear_cache(opts: Mapping[str, Any], test: bool) -> Outcome:
    """Start deleting the job cache in the background, unless the minion's configuration enables the cache.

    :param test: Delete nothing, and return the outcome that a real call would have.
    :raises files.Failed: the unit did not start.
    """
    if not os.path.isdir(locate_cache(opts)):
        return Outcome.ABSENT
    own_settings = files.read_text(os.path.join(os.path.dirname(opts["conf_file"]), OWN_SETTINGS))
    # With test=True, the state ``corosync.minion`` has not rewritten OWN_SETTINGS, which may still set
    # ``cache_jobs``. A real highstate would remove that setting, so it is no reason to keep the cache.
    is_own_setting = test and "cache_jobs" in own_settings
    if not is_own_setting and _is_configured(opts["conf_file"]):
        return Outcome.KEPT
    if subprocesses.run(["systemctl", "is-active", "--quiet", UNIT]).rc == 0:
        return Outcome.RUNNING
    if not test:
        options = ["--quiet", "--collect", f"--unit={UNIT}", "--nice=19", "--property=IOSchedulingClass=idle"]
        # "$$" is systemd's escape for "$"
        script = _SCRIPT.replace("$", "$$")
        subprocesses.output(["systemd-run", *options, "sh", "-c", script, "sh", MARK, locate_cache(opts)])
    return Outcome.STARTED


def _is_configured(conf_file: str) -> bool:
    """Return whether the minion's configuration files turn the job cache on, or cannot be parsed.

    The files are read from the disk, because the running minion may have read older ones.
    """
    try:
        return bool(salt.config.minion_config(conf_file, ignore_config_errors=False)["cache_jobs"])
    except SystemExit:
        # Salt exits if it cannot parse a file. The setting is then unknown, so keep the cache.
        return True
